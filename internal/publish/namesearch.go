package publish

import (
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// searchLimit limits the halvings of a round among names that were refused before, and after transient faults. Others have no limit, or many
// refused names would stop all behind them.
const searchLimit = 40

// searchAfter is the number of failed rounds after which a search starts even if no probe was written. With the default pauses these are
// between one and four minutes.
const searchAfter = 10

// nameSearch is the state of one round's search for the names that make a write fail.
//
// A transient fault in doubt is usually one of the whole provider, where halving would only send many requests. So one name is written alone
// first, as a probe. Halving starts when the provider has accepted a probe.
type nameSearch struct {
	budget   int  // halvings that are left of searchLimit
	started  bool // the DNS has accepted a change of the fence alone
	halved   bool
	probe    int  // number of the next probe since the zone began to fail
	probes   int  // that this round may still send
	probing  bool // the next write is a probe
	mayHalve bool // also after a transient fault in doubt
}

// newNameSearch returns the search of a round that follows so many failed ones. The first round has two probes, so one name cannot make both fail.
func newNameSearch(failedRounds int) *nameSearch {
	if failedRounds == 0 {
		return &nameSearch{budget: searchLimit, probes: 2}
	}
	return &nameSearch{budget: searchLimit, probes: 1, probe: failedRounds + 1, mayHalve: failedRounds >= searchAfter}
}

// mayBeOutage reports whether a fault of a write looks the same for one name as for the whole provider.
func mayBeOutage(r *provider.Reason) bool { return r.Transient && r.InDoubt }

// withProbe makes one name of the first write a write of its own, before all others.
func (s *nameSearch) withProbe(g registry, todo [][]rota.Change) [][]rota.Change {
	names := slices.Collect(g.bySubject(todo[0]))
	// Steps of the golden ratio spread the probes evenly, because names that fail are often neighbours.
	i := len(names) - 1 - s.probe*618%1000*len(names)/1000
	s.probe, s.probes, s.probing = s.probe+1, s.probes-1, true
	if len(names) == 1 {
		return todo
	}
	return slices.Replace(todo, 0, 1, names[i], slices.Concat(slices.Concat(names[:i]...), slices.Concat(names[i+1:]...)))
}
