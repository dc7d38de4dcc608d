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
			t.Fatalf("no story is named %q: write LAYOUT/EVENT, LAYOUT/EVENT+EVENT or LAYOUT/EVENT,EVENT, with the events of storyevents_test.go", pattern)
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
		t.Logf("no cause in storycauses_test.go covers this; the time line:\n%s", record.Timeline())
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
