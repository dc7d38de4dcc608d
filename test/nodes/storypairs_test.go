package nodes

import (
	"slices"
	"strings"
	"time"
)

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
