package dnswatch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/witness"
)

// maxFollowedAnswers limits how many answers of the own name server are followed after one event: it changes all of them at the same time. What is
// remembered of a change needs a kilobyte.
const maxFollowedAnswers = 1000

// maxFollowedInSurge is the same limit for verdicts during a surge, which consists of hundreds of events.
const maxFollowedInSurge = 10

// publishedKey identifies an RRset of one publisher.
type publishedKey struct {
	publisher string
	key       rota.Key
}

// publishedZone identifies a zone of one publisher.
type publishedZone struct {
	publisher string
	zone      rota.Name
}

// proxiedNames has the names of a zone that are proxied according to the provider's API. It is nil until the zone has
// been read.
type proxiedNames map[rota.Name]bool

// has reports whether a name may be proxied. Until the zone has been read, that is true for every name, because the
// addresses of the proxy would otherwise be reported as somebody else's records.
func (p proxiedNames) has(name rota.Name) bool {
	return p == nil || p[name]
}

func hasProxy(p *config.Publisher) bool {
	_, ok := p.Settings.(settings.Proxying)
	return ok
}

// dnsExpectations turns events into the answers that the witness should find.
type dnsExpectations struct {
	watch           *Watch
	last            map[publishedKey]rota.RRset // as last published
	zones           map[string][]rota.Name      // by publisher, sorted
	proxied         map[publishedZone]proxiedNames
	zonesChanged    bool // zones or proxied, since subjects was called last
	someNotFollowed bool // an event has changed more than maxFollowedAnswers
	began           time.Time
	own             ownKeys
}

// subjects returns the zones to watch: those of all publishers with a proof, and those of rota's own name server.
func (f *dnsExpectations) subjects(st *state.State, now Current) []witness.Subject {
	var out []witness.Subject
	f.addZonesOf(now)
	f.zonesChanged = false
	for _, running := range now.Publishers {
		p := now.Config.PublisherNamed(running.Name())
		if p.Proof.Off || p.DryRun {
			continue
		}
		byZone := map[rota.Name][]witness.Expect{}
		for _, w := range running.Wants(st.Committed()) {
			zone, ok := w.Zone, w.Zone != ""
			if !ok {
				zone, ok = rota.LongestZone(w.Service, f.zones[p.Name])
			}
			if ok && !w.Unproven { // an endpoint that was never up need not be in the answers
				byZone[zone] = append(byZone[zone], witness.Expect{
					Key: w.Set.Key(), TTL: w.Set.TTL, Data: w.Set.Data, Drop: w.Drop, Some: w.Set.Variants != nil,
					Known: slices.Concat(possibleAnswers(st.Service(w.Service)), f.last[publishedKey{p.Name, w.Set.Key()}].Data),
				})
			}
		}
		for _, zone := range slices.Sorted(maps.Keys(byZone)) {
			if wasReleased(st, p.Name, zone) {
				continue
			}
			subject := evidence.Subject(&p, zone)
			subject.OnlyServers = st.DecidesAlone() && running.WritesAlone() // neither node knows what the other one will write
			subject.Expects = byZone[zone]
			if hasProxy(&p) {
				subject.IsProxied = f.proxied[publishedZone{p.Name, zone}].has
			}
			out = append(out, subject)
		}
	}
	maps.DeleteFunc(f.last, func(p publishedKey, _ rota.RRset) bool {
		return st.Service(p.key.Name) == nil && st.Hosts().Claim(p.key) == nil
	})
	return append(out, f.embedded(st, now.Config)...)
}

// wasReleased reports whether a person released a zone. rota does not watch it then.
func wasReleased(st *state.State, publisher string, zone rota.Name) bool {
	out := false
	for _, x := range st.Publishing().Instructions(publisher, zone) {
		switch x.Verb {
		case state.VerbRelease:
			out = true
		case state.VerbImport:
			out = false
		}
	}
	return out
}

// addZonesOf records the zones that the publishers have found, and their proxied names.
func (f *dnsExpectations) addZonesOf(now Current) {
	for _, p := range now.Publishers {
		configured := now.Config.PublisherNamed(p.Name())
		for _, z := range p.Status().Zones {
			f.addZone(p.Name(), z.Zone)
			if hasProxy(&configured) {
				f.setProxied(publishedZone{p.Name(), z.Zone}, z.Proxied)
			}
		}
	}
}

// setProxied records what a publisher has read last. People can switch the proxy at any time, which causes no event.
func (f *dnsExpectations) setProxied(zone publishedZone, read proxiedNames) {
	if was := f.proxied[zone]; read != nil && (was == nil || !maps.Equal(was, read)) {
		f.proxied[zone], f.zonesChanged = read, true
	}
}

// addZone records that a publisher writes to a zone.
func (f *dnsExpectations) addZone(publisher string, zone rota.Name) {
	if i, known := slices.BinarySearch(f.zones[publisher], zone); !known {
		f.zones[publisher] = slices.Insert(f.zones[publisher], i, zone)
		f.zonesChanged = true
	}
}

// possibleAnswers returns all data that may correctly be in the answers for a service: its addresses, aliases and fallback.
func possibleAnswers(v *rota.Service) []string {
	if v == nil {
		return nil
	}
	var out []string
	for _, e := range v.Endpoints {
		out = append(out, e.Address.String())
	}
	return append(out, publish.CNAMETargets(v)...)
}

// changes returns the changes that an event makes in the DNS: what a publisher wrote and read back, and what this
// node's own name server answers from now on.
func (f *dnsExpectations) changes(e state.Event, moved []explain.Transition) []witness.Change {
	st, cfg := f.watch.o.Committed(), f.watch.o.Current().Config
	var out []witness.Change
	if p := e.Published; p != nil {
		f.addZone(p.Publisher, p.Zone)
		for _, c := range p.Changes {
			if c.Old.Equal(c.New) { // the records that it was to remove were gone
				continue
			}
			at := publishedKey{p.Publisher, c.Key()}
			was, seen := f.last[at]
			f.last[at] = c.New
			x := witness.Change{
				Publisher: p.Publisher, Zone: p.Zone, Event: e.Index, Decided: e.At.Add(-p.Took), At: e.At, Old: c.Old, Why: c.Why,
				Expect: witness.Expect{Key: c.Key(), TTL: c.New.TTL, Data: c.New.Data, Some: c.New.Variants != nil, Known: possibleAnswers(st.Service(c.Key().Name))},
			}
			if len(c.New.Data) == 0 {
				x.Expect.Drop = c.Removed()
			}
			x.Back = seen && len(was.Data) == 0 && len(c.Old.Data) == 0 && len(c.New.Data) > 0 && !hadAlias(p.Changes, c.Key().Name)
			var decided time.Time
			if sel := st.Selection(cmp.Or(c.DerivedFrom, c.Key().Name)); sel != nil {
				decided = sel.At
			} else if claim := st.Hosts().Claim(c.Key()); claim != nil {
				decided = claim.At
			}
			// The same data was published before, so somebody else had changed the DNS and this is a repair without a
			// decision.
			if repair := seen && was.Equal(c.New); !repair && decided.After(f.began) && decided.Before(e.At) {
				x.Decided = decided
			}
			out = append(out, x)
		}
	}
	if f.watch.o.DNS == nil {
		return out
	}
	limit := maxFollowedAnswers
	if e.Kind == state.EventVerdicts && f.watch.o.InSurge() {
		limit = maxFollowedInSurge
	}
	if len(moved) > limit {
		moved, f.someNotFollowed = moved[:limit], true
	}
	for _, t := range moved {
		v := st.Service(t.Service)
		if v == nil || !slices.Contains(v.Publish, rota.Embedded) || slices.Equal(t.Before, t.After) || answersWithFallback(v, st.Records(t.Service)) {
			continue
		}
		zone, ok := rota.LongestZone(v.Name, cfg.DNS.ZoneNames())
		if !ok {
			continue
		}
		x := witness.Change{
			Publisher: rota.Embedded, Zone: zone, Event: e.Index, Decided: e.At, At: e.At, Old: rota.RRset{Name: t.Service, Type: t.Type, TTL: v.TTL, Data: t.Before},
			Expect: witness.Expect{Key: rota.Key{Name: t.Service, Type: t.Type}, TTL: v.TTL, Data: t.After, Some: len(t.After) > 0, Known: possibleAnswers(v)},
		}
		if len(t.Why) > 0 {
			x.Why = t.Why[0]
		}
		if v.Policy.Place != "" || v.HasAliases() {
			out = append(out, steeredChanges(st, v, x)...)
		} else {
			out = append(out, x)
		}
	}
	return out
}

// hadAlias reports whether the changes remove an alias from a name. Then the name existed before.
func hadAlias(changes []rota.Change, name rota.Name) bool {
	return slices.ContainsFunc(changes, func(c rota.Change) bool {
		return c.Key() == rota.Key{Name: name, Type: rota.TypeCNAME} && len(c.Old.Data) > 0
	})
}
