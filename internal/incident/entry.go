package incident

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
)

// Limits of an entry. Of episodes and notes, the first and the last ones stay.
const (
	maxMembers  = 20
	maxNames    = 20
	maxEpisodes = 4
	maxNotes    = 20
	maxReasons  = 3 // of a row
)

// entry is an incident as it is stored and sent to other nodes. Other releases read its JSON.
type entry struct {
	ID       string        `json:"id"`
	Title    string        `json:"title"`
	Cause    string        `json:"cause"`
	Size     int           `json:"size"` // the most faults at one time; Title and Cause are from that time
	Level    problem.Level `json:"level"`
	Sites    []string      `json:"sites,omitempty"`
	Services []string      `json:"services,omitempty"` // the first ones
	Count    int           `json:"count,omitempty"`    // of all services
	AtLeast  bool          `json:"at_least,omitempty"`
	Members  []member      `json:"members"`
	Episodes []episode     `json:"episodes"` // at least one, oldest first
	Notes    []Step        `json:"notes,omitempty"`
	NotesCut bool          `json:"notes_cut,omitempty"`
	Rows     rows          `json:"rows,omitempty"` // fewer than Count: an older release recorded it, or there was no room

	IsOfSites bool `json:"of_sites,omitempty"` // Title names sites that have failed as a whole
	// HasOwnTimes is false if a01eecf3 or an earlier release has opened the entry. People may have quoted its report, so
	// each of its names keeps the times of the whole incident.
	HasOwnTimes bool `json:"own_times,omitempty"`
	// SeenAlone is when a node last saw failed endpoints of this incident without its cluster.
	SeenAlone time.Time `json:"seen_alone,omitzero"`

	// Dropped says that the journal may lack other incidents that ended up to this time. It is a part of an entry, so
	// that it reaches the file and the other nodes.
	Dropped time.Time `json:"dropped,omitzero"`

	seen    time.Time // when this process last saw it last
	read    uint64    // index of the last event that was read for it
	encoded []byte    // nil: it may have changed
	digest  string    // of encoded

	isTooLarge bool // encoded lacks the rows
}

// member is a fault by which an entry is recognized.
type member struct {
	Key      string          `json:"key"`
	Endpoint rota.EndpointID `json:"endpoint,omitzero"`
	Gone     time.Time       `json:"gone,omitzero"`
	Unused   bool            `json:"unused,omitempty"` // the endpoint was in no answer, as a standby is, so it need not come back
	Alone    bool            `json:"alone,omitempty"`  // a node saw this failure while it decided alone

	missed time.Time // the first look that lacked the fault, while the member awaits a verdict
}

func (m member) isEndpoint() bool { return m.Endpoint.Service != "" }

func (e *entry) last() *episode    { return &e.Episodes[len(e.Episodes)-1] }
func (e *entry) began() time.Time  { return e.Episodes[0].began() }
func (e *entry) isOpen() bool      { return e.last().Ended.IsZero() }
func (e *entry) ofEndpoints() bool { return slices.ContainsFunc(e.Members, member.isEndpoint) }

// previousEnd returns the end of the episode before the last, or zero.
func (e *entry) previousEnd() time.Time {
	if len(e.Episodes) < 2 {
		return time.Time{}
	}
	return e.Episodes[len(e.Episodes)-2].Ended
}

func (e *entry) takesFaultsAt(t time.Time) bool { return e.last().takesFaultsAt(t) }

func (e *entry) has(key string) bool {
	return slices.ContainsFunc(e.Members, func(m member) bool { return m.Key == key })
}

// addMember adds a new member. If there is no room, it takes the place of one that is gone.
func (e *entry) addMember(m member) {
	if e.has(m.Key) {
		return
	}
	if len(e.Members) < maxMembers {
		e.Members = append(e.Members, m)
	} else if i := slices.IndexFunc(e.Members, func(x member) bool { return !x.Gone.IsZero() }); i >= 0 && m.Gone.IsZero() {
		e.Members[i] = m
	}
}

// countRows brings the number of services up to date. mayHitMore says that services of this moment may lack a row.
func (e *entry) countRows(mayHitMore bool) {
	if len(e.Rows) > e.Count { // the services that were missing may have got their rows
		e.Count, e.AtLeast = len(e.Rows), false
	}
	e.AtLeast = e.AtLeast || mayHitMore
}

// names returns the services that the incident lists, sorted. It concerns no other service.
func (e *entry) names() []string {
	names := slices.Clone(e.Services)
	for i := range e.Rows {
		names = append(names, e.Rows[i].name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func firstNames(a, b []string) []string {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
	return slices.Clone(all[:min(len(all), maxNames)])
}

func (e *entry) note(at time.Time, kind, text string) {
	s := Step{At: stamp(at), Kind: kind, Text: text}
	i, known := slices.BinarySearchFunc(e.Notes, s, func(a, b Step) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Text, b.Text)) })
	if !known {
		e.NotesCut = e.NotesCut || len(e.Notes) == maxNotes
		e.Notes = withoutMiddle(slices.Insert(e.Notes, i, s), maxNotes)
	}
}

func withoutMiddle[T any](all []T, most int) []T {
	if len(all) <= most {
		return all
	}
	return slices.Delete(all, most/2, len(all)-most/2)
}

func (e *entry) concerns(n rota.Name) bool { return e.hits(n.Short(), time.Time{}, time.Time{}) }

func (e *entry) hasSameID(o *entry) bool { return e.ID == o.ID }

// isSame reports whether two nodes have recorded the same incident.
func (e *entry) isSame(o *entry) bool {
	overlapsInTime := e.takesFaultsAt(o.began()) && o.takesFaultsAt(e.began())
	sharesMember := slices.ContainsFunc(o.Members, func(m member) bool { return e.has(m.Key) })
	return overlapsInTime && (sharesMember || e.Rows.overlap(o.Rows))
}

// merge adds what another entry knows of the same incident. An older copy of e changes nothing.
func (e *entry) merge(o *entry) {
	e.changed()
	if o.Size > e.Size {
		e.Title, e.Cause, e.Size, e.IsOfSites = o.Title, o.Cause, o.Size, o.IsOfSites
	}
	e.Level, e.Sites, e.NotesCut = e.Level.Worse(o.Level), firstNames(e.Sites, o.Sites), e.NotesCut || o.NotesCut
	e.Dropped = later(e.Dropped, o.Dropped)
	e.Services, e.Rows = firstNames(e.Services, o.Services), e.Rows.merged(o.Rows)
	if o.Count > e.Count {
		e.Count, e.AtLeast = o.Count, o.AtLeast
	}
	e.Count = max(e.Count, len(e.Rows), len(e.Services))
	for _, m := range o.Members {
		if len(e.Members) < maxMembers {
			e.addMember(m)
		}
	}
	for _, s := range o.Notes {
		e.note(s.At, s.Kind, s.Text)
	}
	for _, p := range o.Episodes {
		e.mergeEpisode(p)
	}
	for i := 1; i < len(e.Episodes); i++ {
		e.Episodes[i].follow(&e.Episodes[i-1])
	}
	e.Episodes = withoutMiddle(e.Episodes, maxEpisodes)
}

func (e *entry) mergeEpisode(p episode) {
	i := slices.IndexFunc(e.Episodes, func(x episode) bool { return x.Ended.IsZero() || x.Ended.After(p.Down) || x.Down.Equal(p.Down) })
	switch {
	case i < 0:
		e.Episodes = append(e.Episodes, p)
	case i > 0 && e.Episodes[i-1].Number < p.Number && p.Number < e.Episodes[i].Number: // it was left out
	case !p.Ended.IsZero() && p.Ended.Before(e.Episodes[i].Down):
		e.Episodes = slices.Insert(e.Episodes, i, p)
	default:
		e.Episodes[i].merge(&p)
	}
}

// stamp returns a time as it is stored.
func stamp(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// earlier returns the earlier of the times that are known.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return stamp(b)
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return stamp(b)
	}
	return a
}
