package node

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/witness"
)

// dnsWatch compares what the authoritative servers answer with what was decided.
type dnsWatch struct {
	*witness.Witness
	comparison    witness.PublisherComparison
	disagreements atomic.Pointer[[]rota.Disagreement]
}

// How often the witness gets the expected answers, and how often publishers are compared. Changes of answers are passed on at once.
const (
	expectEvery   = 5 * time.Second  // after other changes of the state
	compareEvery  = 15 * time.Second // the records of several publishers of one service
	equalPatience = time.Minute      // how long they may differ before it is reported
	expectShare   = 50               // with many services the expected answers take long to find, and at most this part of the time
)

// maxFollowedAnswers limits how many answers of the own name server are followed after one event: it changes all of them at the same time. What is
// remembered of a change needs a kilobyte.
const maxFollowedAnswers = 1000

// runDNSWatch tells the witness which answers to expect, and compares the publishers, until ctx ends.
func (n *Node) runDNSWatch(ctx context.Context) error {
	f := &dnsExpectations{n: n, last: map[publishedKey]rota.RRset{}, zones: map[string][]rota.Name{}, began: time.Now()}
	index := uint64(0)
	for _, r := range n.raft.Records(0, 0) {
		index = r.Event.Index
		f.changes(r.Event, nil) // events from before this process: it is not known how long these changes took
	}
	compare := time.NewTicker(compareEvery)
	defer compare.Stop()
	var last *rota.State
	var in *activeConfig
	var at time.Time
	var took time.Duration
	for {
		changed, now := n.raft.Changed(), n.current.Load()
		st := n.raft.State()
		var later <-chan time.Time
		wait := expectShare*took - time.Since(at)
		if last != nil && st.SameServices(last) {
			wait = max(wait, expectEvery-time.Since(at))
		}
		switch {
		case now.cfg != cfgOf(in) || last == nil || wait <= 0 && st != last:
			at = time.Now()
			n.dnsWatch.Set(f.subjects(st, now))
			last, in, took = st, now, time.Since(at)
		case st != last:
			later = time.After(wait)
		}
		var fresh []witness.Change
		for _, r := range n.raft.Records(index, 0) {
			index = r.Event.Index
			fresh = append(fresh, f.changes(r.Event, r.Transitions)...)
			f.someNotFollowed = f.someNotFollowed || r.Omitted.Transitions > 0
		}
		// Changes that are not followed only matter if the services are others: then correct answers would seem to be wrong.
		if newest := n.raft.State(); f.zonesAdded || f.someNotFollowed && !newest.SameServices(last) {
			n.dnsWatch.Set(f.subjects(newest, now))
			last = newest
		}
		f.someNotFollowed = false
		n.dnsWatch.Follow(fresh)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-now.replaced:
		case <-later:
		case <-compare.C:
			n.comparePublishers()
		}
	}
}

func cfgOf(in *activeConfig) *config.Config {
	if in == nil {
		return nil
	}
	return in.cfg
}

// publishedKey identifies an RRset of one publisher.
type publishedKey struct {
	publisher string
	key       rota.Key
}

// dnsExpectations turns events into the answers that the witness should find.
type dnsExpectations struct {
	n               *Node
	last            map[publishedKey]rota.RRset // as last published
	zones           map[string][]rota.Name      // by publisher
	zonesAdded      bool                        // since subjects was called last
	someNotFollowed bool                        // an event has changed more than maxFollowedAnswers
	began           time.Time
	own             ownKeys
}

// subjects returns the zones to watch: those of all publishers with a proof, and those of rota's own name server.
func (f *dnsExpectations) subjects(st *rota.State, now *activeConfig) []witness.Subject {
	var out []witness.Subject
	for _, p := range now.publishers {
		for _, z := range p.Status().Zones {
			f.addZone(p.Name(), z.Zone)
		}
	}
	f.zonesAdded = false
	for _, p := range now.cfg.Publishers {
		if p.Proof.Off || p.DryRun {
			continue
		}
		byZone := map[rota.Name][]witness.Expect{}
		for w := range st.Wants(p.Name) {
			zone, ok := w.Zone, w.Zone != ""
			if !ok {
				zone, ok = rota.LongestZone(w.Service, f.zones[p.Name])
			}
			if ok && !w.Unproven { // an endpoint that was never up need not be in the answers
				byZone[zone] = append(byZone[zone], witness.Expect{
					Key: w.Set.Key(), TTL: w.Set.TTL, Data: w.Set.Data, Drop: w.Drop,
					Known: slices.Concat(possibleAnswers(st.Service(w.Service)), f.last[publishedKey{p.Name, w.Set.Key()}].Data),
				})
			}
		}
		for _, zone := range slices.Sorted(maps.Keys(byZone)) {
			if wasReleased(st, p.Name, zone) {
				continue
			}
			out = append(out, witness.Subject{
				Publisher: p.Name, Zone: zone, Servers: p.Proof.Servers, Origins: origins(p), Resolvers: p.Proof.Resolvers,
				Within: p.Proof.Within, Every: p.Proof.Every, Expects: byZone[zone],
			})
		}
	}
	maps.DeleteFunc(f.last, func(p publishedKey, _ rota.RRset) bool {
		return st.Service(p.key.Name) == nil && st.Claim(p.key) == nil
	})
	return append(out, f.embedded(st, now.cfg)...)
}

// wasReleased reports whether a person released a zone. rota does not watch it then.
func wasReleased(st *rota.State, publisher string, zone rota.Name) bool {
	out := false
	for _, x := range st.Instructions(publisher, zone) {
		switch x.Verb {
		case rota.VerbRelease:
			out = true
		case rota.VerbImport:
			out = false
		}
	}
	return out
}

// addZone records that a publisher writes to a zone.
func (f *dnsExpectations) addZone(publisher string, zone rota.Name) {
	if !slices.Contains(f.zones[publisher], zone) {
		f.zones[publisher] = append(f.zones[publisher], zone)
		f.zonesAdded = true
	}
}

// origins returns the name servers that a publisher writes to by DNS.
func origins(p config.Publisher) []string {
	switch s := p.Settings.(type) {
	case *publish.RFC2136Options:
		return s.Servers
	case *publish.NSUpdateOptions:
		return s.Servers.Servers
	}
	return nil
}

// possibleAnswers returns all data that may correctly be in the answers for a service: its endpoints and its fallback.
func possibleAnswers(v *rota.Service) []string {
	if v == nil {
		return nil
	}
	var out []string
	for _, e := range v.Endpoints {
		out = append(out, e.Address.String())
	}
	if v.Safety.Fallback != "" {
		out = append(out, v.Safety.Fallback.String())
	}
	return out
}

// changes returns the changes that an event makes in the DNS: what a publisher wrote and read back, and what this
// node's own name server answers from now on.
func (f *dnsExpectations) changes(e rota.Event, moved []rota.Transition) []witness.Change {
	st, cfg := f.n.raft.State(), f.n.current.Load().cfg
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
				Expect: witness.Expect{Key: c.Key(), TTL: c.New.TTL, Data: c.New.Data, Known: possibleAnswers(st.Service(c.Key().Name))},
			}
			if len(c.New.Data) == 0 {
				x.Expect.Drop = c.Removed()
			}
			x.Back = seen && len(was.Data) == 0 && len(c.Old.Data) == 0 && len(c.New.Data) > 0 && !hadAlias(p.Changes, c.Key().Name)
			var decided time.Time
			if sel := st.Selection(c.Key().Name); sel != nil {
				decided = sel.At
			} else if claim := st.Claim(c.Key()); claim != nil {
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
	if f.n.dns == nil {
		return out
	}
	if len(moved) > maxFollowedAnswers {
		moved, f.someNotFollowed = moved[:maxFollowedAnswers], true
	}
	for _, t := range moved {
		v := st.Service(t.Service)
		if v == nil || !slices.Contains(v.Publish, rota.Embedded) || slices.Equal(t.Before, t.After) || st.Records(t.Service).Alias() != "" {
			continue
		}
		zone, ok := embeddedZone(cfg, v.Name)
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
		out = append(out, x)
	}
	return out
}

// comparePublishers checks whether all publishers of a service have the same records. Only the leader reads them.
func (n *Node) comparePublishers() {
	var found []rota.Disagreement
	if n.leadingTerm.Load() != 0 {
		found = n.dnsWatch.comparison.Compare(publishedRecords(n.raft.State(), n.current.Load()), time.Now(), equalPatience)
	}
	was := n.disagreements()
	n.dnsWatch.disagreements.Store(&found)
	for _, d := range found {
		if !slices.ContainsFunc(was, func(o rota.Disagreement) bool { return o.Service == d.Service && o.Text == d.Text }) {
			n.log.Warn("the publishers of a service have different records", "service", d.Service, "since", d.Since, "what", d.Text)
		}
	}
	for _, o := range was {
		if !slices.ContainsFunc(found, func(d rota.Disagreement) bool { return o.Service == d.Service }) {
			n.log.Info("the publishers of a service have the same records again", "service", o.Service)
		}
	}
}

func (n *Node) disagreements() []rota.Disagreement {
	if d := n.dnsWatch.disagreements.Load(); d != nil {
		return *d
	}
	return nil
}

// publishedRecords returns the last known records of every service with several publishers. A publisher in a dry run does
// not count, since it writes nothing.
func publishedRecords(st *rota.State, now *activeConfig) []witness.Holding {
	var out []witness.Holding
	tries := func(name string) bool {
		return slices.ContainsFunc(now.cfg.Publishers, func(p config.Publisher) bool { return p.Name == name && p.DryRun })
	}
	status := map[string]publish.Status{}
	sets := map[string]map[rota.Name][]rota.RRset{}
	writers := func(v *rota.Service) []string {
		return slices.DeleteFunc(slices.Clone(v.Publish), func(name string) bool { return name == rota.Embedded || tries(name) })
	}
	for v := range st.ServicesLike(func(v *rota.Service) bool { return len(writers(v)) > 1 }) {
		if len(status) == 0 {
			for _, p := range now.publishers {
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
			out = append(out, witness.Holding{Service: v.Name, Publisher: name, Sets: sets[name][v.Name], Unread: !wasRead(status[name], v.Name)})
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
