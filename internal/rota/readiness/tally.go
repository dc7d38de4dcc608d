package readiness

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// tally adds up the judgments of services. Its memory does not grow with their number.
type tally struct {
	report   Report
	position map[Finding]int // in report.Entries
	entries  map[Failure]int // how many entries each kind of finding has
}

func newTally() *tally {
	return &tally{
		report:   Report{Entries: []Entry{}, Failing: map[Failure]int{}},
		position: map[Finding]int{}, entries: map[Failure]int{},
	}
}

func (t *tally) add(name rota.Name, s Service) {
	switch s.State {
	case Ready:
		t.report.Ready++
	case NotReady:
		t.report.NotReady++
	case NoFailover:
		t.report.NoFailover++
	case Unknown:
		t.report.Unknown++
	}
	var counted []Failure
	for _, f := range s.Findings {
		kind := Failure{f.Condition, f.Severity, f.Cause}
		if f.Counts() && !slices.Contains(counted, kind) {
			counted = append(counted, kind)
			t.report.Failing[kind]++
		}
		if f.Accepted { // accepted risks must not take the places of those that count
			kind.Severity = ""
		}
		if f.Pending { // nor may other conditions that were not tried take the places of these
			kind.Cause = "pending"
		}
		t.enter(name, f, kind)
	}
}

func (t *tally) enter(name rota.Name, f Finding, kind Failure) {
	i, known := t.position[f]
	if !known && t.entries[kind] == MaxEntries {
		t.report.LeftOut++
		return
	}
	if !known {
		i = len(t.report.Entries)
		t.position[f] = i
		t.entries[kind]++
		t.report.Entries = append(t.report.Entries, Entry{Finding: f})
	}
	entry := &t.report.Entries[i]
	entry.Count++
	if len(entry.Names) < MaxNames {
		entry.Names = append(entry.Names, name)
	}
}

func (t *tally) finish() *Report {
	report := t.report
	slices.SortStableFunc(report.Entries, func(a, b Entry) int { return compareFindings(a.Finding, b.Finding) })
	return &report
}
