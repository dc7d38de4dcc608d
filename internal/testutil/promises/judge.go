package promises

import (
	"fmt"
	"slices"
	"time"
)

// Promise is the number of a promise.
type Promise int

// The promises.
const (
	ClientsAreServed Promise = iota + 1
	NobodyMovesNeedlessly
	OutagesAreTold
	NothingIsInvented
	LostProtectionIsTold
	NothingEndsEarly
	EverythingEnds
	NoFlood
	RecordIsTrue
)

var titles = map[Promise]string{
	ClientsAreServed:      "Clients get a working server",
	NobodyMovesNeedlessly: "Nobody moves needlessly",
	OutagesAreTold:        "An outage is told",
	NothingIsInvented:     "Nothing is invented",
	LostProtectionIsTold:  "A lost protection is told",
	NothingEndsEarly:      "Nothing is called over while it lasts",
	EverythingEnds:        "It ends",
	NoFlood:               "People are not flooded",
	RecordIsTrue:          "The record is true",
}

func (p Promise) String() string { return fmt.Sprintf("%d %s", int(p), titles[p]) }

// Breach is a broken promise.
type Breach struct {
	Promise Promise
	Name    string // the DNS name that it concerns; empty: no particular name
	Text    string
}

func (b Breach) String() string {
	if b.Name == "" {
		return fmt.Sprintf("promise %d: %s", b.Promise, b.Text)
	}
	return fmt.Sprintf("promise %d: %s: %s", b.Promise, b.Name, b.Text)
}

// Aftermath is how long a story goes on after its last event, unless it is settled earlier. It is the longest hold, and
// the time for the last move and the last message.
const Aftermath = 10*time.Minute + 2*time.Minute

// IsSettled reports whether all names are back, and no alert is open that should end by itself.
func (r *Record) IsSettled() bool { return len(r.away()) == 0 && len(r.unresolved()) == 0 }

type judge struct {
	*Record
	known    []alerts // see Record.knowledge
	breaches []Breach
}

// Judge returns the breaches of a story: for each promise and name, the first.
func Judge(r *Record) []Breach {
	j := &judge{Record: r, known: r.knowledge()}
	for _, n := range r.Names {
		j.checkServed(n)
		j.checkMoves(n)
		j.checkOutagesAreTold(n)
		j.checkCalledDown(n)
		j.checkOutageEndsEarly(n)
		j.checkIncidents(n)
	}
	j.checkNameServersAreTold()
	j.checkNeedlessMessages()
	j.checkFaultsAreNamed()
	j.checkFaultsEndEarly()
	j.checkEnd()
	j.checkFlood()
	slices.SortStableFunc(j.breaches, func(a, b Breach) int { return int(a.Promise - b.Promise) })
	return j.breaches
}

func (j *judge) breach(p Promise, name, format string, args ...any) {
	isKnown := slices.ContainsFunc(j.breaches, func(b Breach) bool { return b.Promise == p && b.Name == name })
	if !isKnown {
		j.breaches = append(j.breaches, Breach{Promise: p, Name: name, Text: fmt.Sprintf(format, args...)})
	}
}

// seconds formats a time as the time line does.
func seconds(d time.Duration) string { return fmt.Sprintf("%.0f s", d.Seconds()) }
