package nodes

import (
	"flag"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/testutil/promises"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var chosenStories = flag.String("stories", "", "the stories that TestStories runs: names or patterns such as 'two/drain+*', or all")

// TestStories plays pairs of ordinary events with whole nodes and the default settings, and lets the package promises
// judge them. Without -stories it plays storySample. See contributing/stories.md.
func TestStories(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	t.Parallel()
	stories := chooseStories(t, *chosenStories)

	var mu sync.Mutex // guards verdicts
	var verdicts []promises.Verdict
	t.Cleanup(func() {
		if *chosenStories != "" && len(stories) > 1 {
			fmt.Print(knownCauses.Table(verdicts))
		}
		if *chosenStories == "all" && len(verdicts) == len(stories) {
			for _, title := range knownCauses.Unneeded(verdicts) {
				fmt.Printf("This cause explains no breach any more: %s\n", title)
			}
		}
	})
	for _, s := range stories {
		t.Run(s.name(), func(t *testing.T) {
			t.Parallel()
			verdict := s.test(t, len(stories) == 1)
			mu.Lock()
			defer mu.Unlock()
			verdicts = append(verdicts, verdict)
		})
	}
}

// chooseStories returns the stories that match some patterns, which are separated by spaces.
func chooseStories(t *testing.T, choice string) (chosen []story) {
	patterns := strings.Fields(choice)
	switch choice {
	case "":
		patterns = storySample
	case "all":
		return slices.DeleteFunc(possibleStories(), story.isUnlikely)
	}
	for _, pattern := range patterns {
		before := len(chosen)
		for _, s := range possibleStories() {
			if matches, _ := path.Match(pattern, s.name()); matches && (pattern == s.name() || !s.isUnlikely()) {
				chosen = append(chosen, s)
			}
		}
		if len(chosen) == before {
			t.Fatalf("no story is named %q: write LAYOUT/EVENT, LAYOUT/EVENT+EVENT or LAYOUT/EVENT,EVENT, with the events of stories_events_test.go", pattern)
		}
	}
	return chosen
}

// test plays the story, and fails for each breach without a known cause.
func (s story) test(t *testing.T, printsTimeline bool) promises.Verdict {
	var record promises.Record
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) { record = s.play(t, dir) })

	verdict := promises.Verdict{Story: s.name(), Layout: s.layout.name, Breaches: promises.Judge(&record)}
	for _, e := range s.events {
		verdict.Events = append(verdict.Events, e.name)
	}
	if printsTimeline {
		fmt.Print(record.Timeline())
		for _, b := range verdict.Breaches {
			fmt.Println(b)
		}
	}
	unexplained := knownCauses.Unexplained(verdict)
	for _, b := range unexplained[:min(len(unexplained), 10)] {
		t.Error(b)
	}
	if len(unexplained) > 0 && *chosenStories == "" {
		t.Logf("no cause in stories_knowncauses_test.go covers this; the time line:\n%s", record.Timeline())
	}
	return verdict
}

func (s story) play(t *testing.T, dir string) promises.Record {
	w := newStoryWorld(t, dir, s.layout, s.services())
	var events sync.WaitGroup
	for i, e := range s.events {
		if i > 0 && s.overlaps {
			time.Sleep(secondEventAfter)
		} else {
			events.Wait()
		}
		w.note("EVENT %s", e.name)
		events.Go(func() { e.happens(w, e.lasts) })
	}
	events.Wait()
	w.settle()
	record := w.finishRecord()
	record.Events = len(s.events)
	return record
}

// story is one event, or an ordered pair of different events, in a layout.
type story struct {
	layout   routineLayout
	events   []storyEvent
	overlaps bool // the second event begins secondEventAfter the start of the first, and not at its end
}

const secondEventAfter = 30 * time.Second

// name is like two/drain+api-fails for events that overlap, and two/drain,api-fails for one after the other.
func (s story) name() string {
	var names []string
	for _, e := range s.events {
		names = append(names, e.name)
	}
	separator := ","
	if s.overlaps {
		separator = "+"
	}
	return s.layout.name + "/" + strings.Join(names, separator)
}

// services returns the names on the servers. A single event has no databases: they are never drained for a reboot, so
// their messages would hide whether rota tells of a server that only has drained names.
func (s story) services() []storyService {
	all := slices.Clone(webServices)
	if len(s.events) > 1 {
		all = append(all, databaseServices...)
	}
	if slices.ContainsFunc(s.events, func(e storyEvent) bool { return e.manyNames }) {
		all = append(all, manyServices()...)
	}
	return all
}

// possibleStories returns all stories that can happen.
func possibleStories() (all []story) {
	for _, layout := range routineLayouts {
		for _, first := range storyEvents {
			all = append(all, story{layout: layout, events: []storyEvent{first}})
			for _, second := range storyEvents {
				if first.name == second.name {
					continue
				}
				pair := []storyEvent{first, second}
				isOverEarly := first.lasts < secondEventAfter
				if isOverEarly || first.takes.in(layout)&second.takes.in(layout) == 0 {
					all = append(all, story{layout: layout, events: pair, overlaps: true})
				}
				if !isOverEarly {
					all = append(all, story{layout: layout, events: pair})
				}
			}
		}
	}
	return all
}

// isUnlikely reports whether a story runs only if somebody asks for it by its name. All possible stories
// would take over half an hour on two processors.
func (s story) isUnlikely() bool {
	if len(s.events) == 1 {
		return false
	}
	first, second := s.events[0], s.events[1]
	const longest = 10 * time.Minute
	if second.lasts > longest || first.lasts > longest && !s.overlaps {
		return true // the other order, or a shorter event of that kind, shows the same
	}
	const servers = mainApplication | mainMachine | standbyMachine | person
	if !s.overlaps && (first.takes&servers == 0 || second.takes&servers == 0) {
		return true // only work on the servers goes on at the very moment at which other work ends
	}
	if len(s.layout.machines) > 1 && (second.manyNames || first.manyNames && second.takes != firstNode) {
		return true // 60 names cost five times as much, so in a cluster they only meet the events of its nodes
	}
	// Three nodes cost most, and differ from two only in that they keep a leader. They get one order of each pair.
	return len(s.layout.machines) > 2 && s.overlaps && first.position() > second.position()
}

func (e storyEvent) position() int {
	return slices.IndexFunc(storyEvents, func(other storyEvent) bool { return other.name == e.name })
}
