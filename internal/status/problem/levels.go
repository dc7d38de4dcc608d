package problem

import (
	"cmp"
	"slices"
)

// Level says how bad a problem is, or the worst problem of a service. Only package status chooses levels. The commands,
// the pages, Nagios and the pagers translate them.
type Level string

// The levels, the worst first.
const (
	LevelOutage  Level = "outage"  // clients fail, or their answer does not follow the checks any more
	LevelWarning Level = "warning" // something is broken or waits for a person, and no client is known to fail
	LevelUnknown Level = "unknown" // there is no verdict yet
	LevelNote    Level = "note"    // failover works, and nothing is urgent
	LevelOK      Level = "ok"      // of a service that no problem affects
)

var levels = []Level{LevelOK, LevelNote, LevelUnknown, LevelWarning, LevelOutage}

// Compare orders levels, the worst first.
func (l Level) Compare(other Level) int {
	return cmp.Compare(slices.Index(levels, other), slices.Index(levels, l))
}

// Worse returns the worse of two levels.
func (l Level) Worse(other Level) Level {
	if other.Compare(l) < 0 {
		return other
	}
	return l
}
