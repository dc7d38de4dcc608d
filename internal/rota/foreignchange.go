package rota

import "time"

// ForeignChange is a change that somebody else has made to an RRset of rota, and that rota has undone.
type ForeignChange struct {
	Key         Key
	Data        []string // that the RRset had after the last such change; empty: it was deleted
	TTL         uint32   // likewise
	OnlyTTL     bool     // the data was still that of rota
	BroughtBack []string // the addresses in Data that rota had taken out, because they have failed or are drained

	// Since is the last time at which rota read its own records, so the change is not older. Dead has the addresses in
	// Data that were down. With Dead, Since is not before the first of them failed.
	Since time.Time
	Dead  []string

	Times int       // how often the RRset was changed, with at most about a day between two changes
	First time.Time // when rota undid the first change that is still shown
	Last  time.Time // when rota undid the last change
}

// IsRepeated reports whether the other writer seems to be a program, which would also undo the next failover.
func (c ForeignChange) IsRepeated() bool { return c.Times > 1 }
