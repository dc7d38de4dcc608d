package witness

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Removal says when the name servers answered without some data.
type Removal struct {
	Visible time.Time // by the clock for decisions; zero: not yet, or the change was not followed
	Unseen  []string  // as in Visible
}

// Removal returns what was seen of the last change of an RRset, if the data is gone since then. It asks no server.
func (w *Witness) Removal(publisher string, key rota.Key, data string) Removal {
	var z *zone
	w.mu.Lock()
	for name, left := key.Name, key.Name.Labels(); z == nil && left > 0; name, left = name.Parent(), left-1 {
		z = w.zones[id{publisher: publisher, zone: name}]
	}
	w.mu.Unlock()
	if z == nil {
		return Removal{}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	f := z.tracked[key]
	if f == nil || f.visible.IsZero() || !slices.ContainsFunc(f.removed, func(r *removedData) bool { return r.data == data && !r.ttlChanged }) {
		return Removal{}
	}
	if f.sampled {
		return Removal{f.Decided.Add(f.took), f.unseen}
	}
	unseen := z.unknownServers()
	for _, s := range z.publicServers() {
		if s.hasNoAnswer() {
			unseen = append(unseen, s.String())
		}
	}
	return Removal{f.Decided.Add(f.took), unseen}
}
