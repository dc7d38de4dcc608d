package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// RemovedService is a service that does not exist any more and whose records are still in another DNS.
type RemovedService struct {
	Service string        `json:"service"`
	Since   time.Time     `json:"since" doc:"When it was removed from the configuration, or the time of the instruction to remove its records."`
	Records []LeftRecords `json:"records" nullable:"false"`
}

// LeftRecords are records of a removed service in one DNS.
type LeftRecords struct {
	Publisher string    `json:"publisher"`
	Type      rota.Type `json:"type"`
	Data      []string  `json:"data" nullable:"false"`
	State     string    `json:"state" enum:"kept,removing,unreachable" doc:"kept: they stay until somebody removes them; removing: the publisher is removing them; unreachable: they stay, and the publisher was removed from the configuration, too, so rota cannot remove them."`
}

// The states of LeftRecords.
const (
	LeftKept        = "kept"
	LeftRemoving    = "removing"
	LeftUnreachable = "unreachable"
)

// String returns the records without their state.
func (r LeftRecords) String() string {
	return fmt.Sprintf("%s %s %s", r.Publisher, r.Type, strings.Join(r.Data, ", "))
}

// RemovedServices returns the services that were removed and left records, sorted by name.
func (v *View) RemovedServices() []RemovedService {
	st, pubs := v.State, v.Publishers
	out, places := []RemovedService{}, map[rota.Name]int{}
	add := func(l state.Leftover, state string) {
		i, known := places[l.Service()]
		if !known {
			i = len(out)
			places[l.Service()] = i
			out = append(out, RemovedService{Service: l.Service().Short(), Since: l.Since})
		}
		out[i].Records = append(out[i].Records, LeftRecords{Publisher: l.Publisher, Type: l.Key.Type, Data: l.Data, State: state})
	}
	for _, l := range st.Publishing().Unmanaged() {
		state := LeftKept
		if !pubs.Has(l.Publisher) {
			state = LeftUnreachable
		}
		add(l, state)
	}
	for _, l := range st.Publishing().Leftovers() {
		if l.Host == "" && st.Service(l.Service()) == nil {
			add(l, LeftRemoving)
		}
	}
	slices.SortFunc(out, func(a, b RemovedService) int { return cmp.Compare(a.Service, b.Service) })
	return out
}

// removedProblems returns the services that were removed from the configuration and whose records stay in another DNS: one problem for each edit.
func (in *situation) removedProblems() []Finding {
	edits := map[time.Time][]state.Leftover{}
	for _, l := range in.state.Publishing().Unmanaged() {
		edits[l.Since] = append(edits[l.Since], l)
	}
	var out []Finding
	for at, left := range edits {
		out = append(out, in.removedProblem(at, left))
	}
	return out
}

func (in *situation) removedProblem(at time.Time, left []state.Leftover) Finding {
	var names, publishers, records []string
	for _, l := range left {
		names, publishers = append(names, l.Service().Short()), append(publishers, l.Publisher)
	}
	names, publishers = slices.Compact(slices.Sorted(slices.Values(names))), humanize.Distinct(publishers)
	gone := slices.DeleteFunc(slices.Clone(publishers), in.publishers.Has)
	p := problem.Problem{Kind: problem.KindRemoved, Subject: humanize.Names(names, maxNamed), Since: at, Next: "rota get removed-services"}
	if len(publishers) == 1 {
		p.Publisher = publishers[0]
	}
	return Finding{Problem: p, About: names, write: func(p *problem.Problem) {
		for _, r := range in.history() {
			if r.Event.Kind == state.EventSpec && r.Event.At.Equal(at) {
				p.By = in.person(r.Event.Actor)
			}
		}
		day := at.UTC().Format(time.DateOnly)
		if len(names) > 1 {
			p.AddCause(fmt.Sprintf("They were removed from the configuration on %s; their records stay in %s.", day, humanize.Names(publishers, maxNamed)))
			p.AddAdvice("rota remove NAME... --reason TEXT removes the records. Add --keep to keep the records and only dismiss this notice.")
			return
		}
		for _, publisher := range publishers {
			var sets []string
			for _, l := range left {
				if l.Publisher == publisher {
					sets = append(sets, l.Key.Type.String()+" "+humanize.Names(l.Data, maxNamed))
				}
			}
			records = append(records, publisher+": "+strings.Join(sets, ", "))
		}
		p.AddCause(fmt.Sprintf("It was removed from the configuration on %s; its records stay in %s.", day, strings.Join(records, "; ")))
		if len(gone) == len(publishers) {
			p.Next = "rota remove " + text.ShellWord(names[0]) + " --keep"
			p.AddText("rota cannot remove them, because " + humanize.Names(gone, maxNamed) + " was removed from the configuration, too.")
			p.AddAdvice("Delete the records from that DNS by hand. The command below dismisses this notice.")
			return
		}
		p.Next = "rota remove " + text.ShellWord(names[0]) + " --reason TEXT"
		p.AddAdvice("The command below removes the records. Add --keep to keep the records and only dismiss this notice.")
	}}
}
