package dnswatch

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/witness"
)

// comparePublishers checks whether all publishers of a service have the same records. Only the leader reads them.
func (w *Watch) comparePublishers() {
	var found []witness.Disagreement
	if w.o.Leads() {
		found = w.comparison.Compare(publishedRecords(w.o.Committed(), w.o.Current()), time.Now(), equalPatience)
	}
	was := w.Disagreements()
	w.differing.Store(&found)
	for _, d := range found {
		if !slices.ContainsFunc(was, func(o witness.Disagreement) bool { return o.Service == d.Service && o.Text == d.Text }) {
			w.o.Log.Warn("the publishers of a service have different records", "service", d.Service, "since", d.Since, "what", d.Text)
		}
	}
	for _, o := range was {
		if !slices.ContainsFunc(found, func(d witness.Disagreement) bool { return o.Service == d.Service }) {
			w.o.Log.Info("the publishers of a service have the same records again", "service", o.Service)
		}
	}
}

// Disagreements returns the services whose publishers have different records.
func (w *Watch) Disagreements() []witness.Disagreement {
	if d := w.differing.Load(); d != nil {
		return *d
	}
	return nil
}

// publishedRecords returns the last known records of every service with several publishers. A publisher in a dry run does
// not count, since it writes nothing.
func publishedRecords(st *state.State, now Current) []witness.Holding {
	var out []witness.Holding
	status := map[string]publish.Status{}
	sets := map[string]map[rota.Name][]rota.RRset{}
	writers := func(v *rota.Service) []string {
		return slices.DeleteFunc(slices.Clone(v.Publish), func(name string) bool { return name == rota.Embedded || now.Config.PublisherNamed(name).DryRun })
	}
	for v := range st.ServiceList().Like(func(v *rota.Service) bool { return len(writers(v)) > 1 }) {
		if len(status) == 0 {
			for _, p := range now.Publishers {
				s := p.Status()
				status[p.Name()], sets[p.Name()] = s, map[rota.Name][]rota.RRset{}
				for _, z := range s.Zones {
					for _, r := range z.Records {
						sets[p.Name()][r.Name] = append(sets[p.Name()][r.Name], r)
					}
				}
			}
		}
		for _, name := range writers(v) {
			h := witness.Holding{Service: v.Name, Publisher: name, Sets: sets[name][v.Name], Unread: !wasRead(status[name], v.Name)}
			if sites := st.Catalog().SiteMap(); slices.ContainsFunc(h.Sets, func(s rota.RRset) bool { return s.Variants != nil }) {
				h.View = "all clients"
			} else if v.Policy.Place != "" {
				h.View = "clients of " + sites.Name(sites.OfPublisher(name))
			}
			out = append(out, h)
		}
	}
	return out
}

// wasRead reports whether the zone of a name was read in this term.
func wasRead(s publish.Status, name rota.Name) bool {
	var zones []rota.Name
	for _, z := range s.Zones {
		zones = append(zones, z.Zone)
	}
	zone, ok := rota.LongestZone(name, zones)
	return ok && slices.ContainsFunc(s.Zones, func(z publish.ZoneStatus) bool { return z.Zone == zone && z.Records != nil })
}
