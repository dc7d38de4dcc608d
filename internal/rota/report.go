package rota

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Report has all opinions of one vantage, never only the changes. So the next report replaces a lost one.
type Report struct {
	Vantage     string     `json:"vantage"`
	Incarnation uint64     `json:"incarnation,omitempty"` // start time of the vantage's process by its own clock, in Unix nanoseconds; 0: unknown
	Seq         uint64     `json:"seq"`                   // number of the report of this process, from 1
	Sent        time.Time  `json:"sent,omitzero"`         // by the clock of the vantage; not used for decisions
	At          time.Time  `json:"at"`                    // when it was received, by the clock of the receiver
	Abstain     string     `json:"abstain,omitempty"`
	Opinions    []*Opinion `json:"opinions"` // sorted by Target, each once

	// Starting has the addresses of the node's own machine while they are within StartGrace, sorted.
	Starting []netip.Addr `json:"-"`

	// OutOfContact is set by the leader on the last report of a node, or on an empty one, while that node does not answer it.
	OutOfContact bool `json:"-"`

	Times []ProbeTime   `json:"-"` // how long the vantage's probes take, for each of Opinions; shorter, or nil: the others are unknown
	Loads []Measurement `json:"-"` // sorted; see Target.Measures
}

// Opinion returns the report's opinion of a target, or nil.
func (r *Report) Opinion(t TargetID) *Opinion {
	o, _ := r.Find(t)
	return o
}

// Find returns the report's opinion of a target, or nil, and how long its probes take.
func (r *Report) Find(t TargetID) (*Opinion, ProbeTime) {
	i, ok := slices.BinarySearchFunc(r.Opinions, t, func(o *Opinion, t TargetID) int { return cmp.Compare(o.Target, t) })
	if !ok {
		return nil, 0
	}
	return r.Opinions[i], r.TimeAt(i)
}

// TimeAt returns the probe time that belongs to the opinion at a position.
func (r *Report) TimeAt(i int) ProbeTime {
	if i < len(r.Times) {
		return r.Times[i]
	}
	return 0
}

// Replace returns the report with the opinions that f returns; r itself if they are the same.
func (r *Report) Replace(f func(*Opinion) *Opinion) *Report {
	out := r
	for i, o := range r.Opinions {
		next := f(o)
		if next == o {
			continue
		}
		if out == r {
			out = new(*r)
			out.Opinions = slices.Clone(r.Opinions)
		}
		out.Opinions[i] = next
	}
	return out
}

// Validate returns an error if the report has no vantage, or if opinions are missing, without a target, not sorted or duplicate.
func (r *Report) Validate() error {
	if r.Vantage == "" {
		return errors.New("report names no vantage")
	}
	last := TargetID("")
	for i, o := range r.Opinions {
		if o == nil || o.Target <= last {
			return fmt.Errorf("report of %s: opinion %d is missing, without a target, out of order or a duplicate", r.Vantage, i)
		}
		last = o.Target
	}
	return nil
}

// ChangedOpinions lists the targets with different opinions in a and b, sorted. For an unchanged target it only compares two pointers.
func ChangedOpinions(a, b *Report) []TargetID {
	if a == nil {
		a = &Report{}
	}
	if b == nil {
		b = &Report{}
	}
	all := a.Abstain != b.Abstain // then all opinions begin or stop counting
	i, j := 0, 0
	if n := len(a.Opinions); !all && n > 0 && n == len(b.Opinions) && &a.Opinions[0] == &b.Opinions[0] {
		return nil // the same slice
	}
	if !all {
		n := min(len(a.Opinions), len(b.Opinions))
		x, y := a.Opinions[:n], b.Opinions[:n]
		for i < len(x) && i < len(y) && x[i] == y[i] {
			i++
		}
		j = i
	}
	var moved []TargetID
	for i < len(a.Opinions) || j < len(b.Opinions) {
		switch {
		case i == len(a.Opinions):
			moved = append(moved, b.Opinions[j].Target)
			j++
		case j == len(b.Opinions):
			moved = append(moved, a.Opinions[i].Target)
			i++
		case !all && a.Opinions[i] == b.Opinions[j]:
			i++
			j++
		default:
			x, y := a.Opinions[i], b.Opinions[j]
			switch c := cmp.Compare(x.Target, y.Target); {
			case c < 0:
				moved = append(moved, x.Target)
				i++
			case c > 0:
				moved = append(moved, y.Target)
				j++
			default:
				if all || *x != *y {
					moved = append(moved, x.Target)
				}
				i++
				j++
			}
		}
	}
	return moved
}

// ChangedTimes lists the targets with different probe times in a and b, sorted. Either may be nil.
func ChangedTimes(a, b *Report) []TargetID {
	if a == nil {
		a = &Report{}
	}
	if b == nil {
		b = &Report{}
	}
	if n := len(a.Times); n == len(b.Times) && len(a.Opinions) == len(b.Opinions) && (n == 0 || &a.Times[0] == &b.Times[0]) {
		return nil // the same slice
	}
	var changed []TargetID
	for i, j := 0, 0; i < len(a.Opinions) || j < len(b.Opinions); {
		order := 0
		switch {
		case i == len(a.Opinions):
			order = 1
		case j == len(b.Opinions):
			order = -1
		case a.Opinions[i] != b.Opinions[j]:
			order = cmp.Compare(a.Opinions[i].Target, b.Opinions[j].Target)
		}
		var was, is ProbeTime
		var target TargetID
		if order <= 0 {
			target, was = a.Opinions[i].Target, a.TimeAt(i)
			i++
		}
		if order >= 0 {
			target, is = b.Opinions[j].Target, b.TimeAt(j)
			j++
		}
		if was != is {
			changed = append(changed, target)
		}
	}
	return changed
}

// When a vantage sends its report.
const (
	ReportInterval    = 10 * time.Second       // even if nothing has changed
	MinReportInterval = 500 * time.Millisecond // between two reports
	ReportGather      = 50 * time.Millisecond  // changes within this time are sent together
)

// StartGrace is how long a server whose own node has just started may take to start its application. Services that wait
// for a person do not leave the server in this time. Otherwise a reboot would move them: the node returns before the
// application, and brings back the leader whose absence had made them wait.
const StartGrace = 2 * time.Minute

const (
	msPerDay   = 24 * 60 * 60 * 1000
	latestTime = 2_900_000 * msPerDay // before the year 10000, which JSON cannot have
)

// PlainlyUp reports whether a target is up and nothing else is to be said. A packed report has neither the reason of such an opinion nor its time.
func PlainlyUp(s Status, c Class) bool {
	return s == Up && (c == ClassOK || c == ClassNone)
}

// TimeOfMillis returns the time that many milliseconds after 1970, or the zero time if it is out of range.
func TimeOfMillis(ms int64) time.Time {
	if ms <= 0 || ms >= latestTime {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
