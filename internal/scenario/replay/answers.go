package replay

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// margin is how much later than recorded an answer may come in a test: times are rounded, and reports and writes take a moment.
const margin = 3 * time.Second

// change is a change of the records of one type.
type change struct {
	at       time.Time
	of       rota.Type
	old, new records
}

type records struct {
	items []string
	mode  selection.Mode
}

// answer is what a name had from a time on.
type answer struct {
	at     time.Time
	byType map[rota.Type]records
}

// source is a name in the DNS of a publisher. With rota.Embedded it stands for rota's decisions.
type source struct {
	name      rota.Name
	publisher string
}

func (r *replay) addExpectations() {
	changes := r.changes()
	for _, v := range r.services {
		decided := r.decidedAnswers(v, changes[source{v.Name, rota.Embedded}])
		first := slices.IndexFunc(decided, answer.isDecided)
		if first < 0 {
			continue
		}
		for _, name := range v.Publish {
			p := r.publisher(name)
			routing, _ := p.Settings.(settings.Routing)
			switch {
			case p.DryRun:
			case name == rota.Embedded:
				r.expect(v, name, decided, v.Policy.Place == "") // events have the answers of all places together
			case v.Policy.Answers > 0 || len(v.Endpoints) > rota.MaxAnswer || routing != nil && routing.Routes():
				r.expect(v, name, decided, false) // the choice among them depends on names and addresses, which may be replaced
			default:
				r.expect(v, name, answersAfter(decided[first].asWritten(v), changes[source{v.Name, name}]), true)
			}
		}
	}
}

// changes returns what rota decided and what publishers wrote, oldest first.
func (r *replay) changes() map[source][]change {
	out := map[source][]change{}
	add := func(s source, c change) {
		if r.byName[s.name] != nil && (c.of == rota.TypeA || c.of == rota.TypeAAAA || c.of == rota.TypeCNAME) {
			out[s] = append(out[s], c)
		}
	}
	for _, x := range r.Records {
		for _, t := range x.Transitions {
			add(source{t.Service, rota.Embedded}, change{x.Event.At, t.Type, records{t.Before, t.Was}, records{t.After, t.Mode}})
		}
		if p := x.Event.Published; p != nil {
			for _, c := range p.Changes {
				add(source{c.Key().Name, p.Publisher}, change{x.Event.At, c.Key().Type, recordsOf(c.Old.Data), recordsOf(c.New.Data)})
			}
		}
	}
	return out
}

func recordsOf(data []string) records {
	return records{each(data, func(s string) string { return strings.TrimSuffix(s, ".") }), selection.ModeNormal}
}

// decidedAnswers returns the answers that rota chose. A type that never changed was as it is now.
func (r *replay) decidedAnswers(v *service, changes []change) []answer {
	now := answer{byType: map[rota.Type]records{}}
	for _, set := range r.State.Records(v.Name) {
		if set.Type != rota.TypeCNAME || len(changes) == 0 { // changes have aliases among the addresses
			now.byType[set.Type] = recordsOf(set.Data())
		}
	}
	return answersAfter(now, changes)
}

// answersAfter returns the answer before the changes and after each. base has the types that they do not concern, and the earliest time.
func answersAfter(base answer, changes []change) []answer {
	for _, c := range slices.Backward(changes) {
		base.byType[c.of] = c.old
	}
	out := []answer{base}
	for _, c := range changes {
		next := answer{rota.Later(base.at, c.at), maps.Clone(out[len(out)-1].byType)}
		next.byType[c.of] = c.new
		out = append(out, next)
	}
	return out
}

// isDecided reports whether the service exists and has its first verdicts.
func (a answer) isDecided() (exists bool) {
	for _, x := range a.byType {
		if x.mode == selection.ModeWarmup {
			return false
		}
		exists = exists || x.mode != selection.ModeAbsent
	}
	return exists
}

// hasUnused reports whether clients may never get some of the records: a panic puts dead ones last, and a limit cuts them off.
func (a answer) hasUnused(v *service) bool {
	limited := v.Policy.Answers > 0 || v.Policy.Pick == rota.PickSticky
	return limited && (a.byType[rota.TypeA].mode.Panic() || a.byType[rota.TypeAAAA].mode.Panic())
}

// items returns the records of all types, sorted.
func (a answer) items(v *service) (out []string) {
	fallback := false
	for _, x := range a.byType {
		out, fallback = append(out, x.items...), fallback || x.mode == selection.ModeFallback
	}
	if len(out) == 0 && fallback {
		return []string{v.Safety.Fallback.Short()}
	}
	return sortedSet(out)
}

// asWritten returns a decided answer with each item under the type that it has in a DNS.
func (a answer) asWritten(v *service) answer {
	out := answer{a.at, map[rota.Type]records{}}
	for _, item := range a.items(v) {
		t := rota.TypeCNAME
		if address, err := netip.ParseAddr(item); address.Is4() {
			t = rota.TypeA
		} else if err == nil {
			t = rota.TypeAAAA
		}
		out.byType[t] = recordsOf(append(out.byType[t].items, item))
	}
	return out
}

// expect adds an expectation for each answer that lasted longer than the times of the steps are uncertain. Unless exact, clients may get only a part of it.
func (r *replay) expect(v *service, publisher string, all []answer, exact bool) {
	all = slices.CompactFunc(slices.Clone(all), func(a, b answer) bool {
		return a.isDecided() == b.isDecided() && a.hasUnused(v) == b.hasUnused(v) && slices.Equal(a.items(v), b.items(v))
	})
	for i, a := range all {
		from := rota.Later(r.Since, a.at.Add(margin))
		to := rota.Later(from, r.Until)
		if i+1 < len(all) {
			to = rota.Earlier(all[i+1].at.Add(-v.early-margin), to)
		}
		if !v.edited.IsZero() {
			to = rota.Earlier(v.edited, to)
		}
		if a.at.After(r.Until) || to.Before(from) || !a.isDecided() {
			continue
		}
		text := r.condition(v, a.items(v), exact && !a.hasUnused(v))
		if text == "" {
			continue
		}
		if len(v.Publish) > 1 {
			text += ", publisher: " + quote(r.names.publisher(publisher))
		}
		if length := to.Sub(from).Truncate(time.Second); length > 0 {
			text += ", for: " + config.FormatDuration(length)
		}
		r.lines = append(r.lines, line{at: from, expect: fmt.Sprintf("{expect: %s, %s}", quote(r.names.domain(v.Name).Short()), text)})
	}
}

// condition returns what a test can say about an answer, or "".
func (r *replay) condition(v *service, items []string, exact bool) string {
	possible := v.items()
	if slices.ContainsFunc(items, func(s string) bool { return s != v.Safety.Fallback.Short() && !slices.Contains(possible, s) }) {
		r.note("Answers with addresses that %s does not have are left out.", ConfigFile)
		return ""
	}
	key := "answer"
	if !exact {
		key, items = "excludes", slices.DeleteFunc(possible, func(s string) bool { return slices.Contains(items, s) })
		if len(items) == 0 {
			return ""
		}
	}
	return key + ": " + list(each(items, r.names.item))
}
