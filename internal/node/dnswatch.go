package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// dnsWatch compares what the authoritative servers answer with what was decided.
type dnsWatch struct {
	*witness.Witness
	log *slog.Logger
	*states
	surge   *surge
	dns     *nameserver.Server // nil: none
	current *currentConfig
	leads   func() bool

	comparison witness.PublisherComparison
	differing  atomic.Pointer[[]witness.Disagreement]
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

// maxFollowedInSurge is the same limit for verdicts during a surge, which consists of hundreds of events.
const maxFollowedInSurge = 10

// expect tells the witness which answers to expect, and compares the publishers, until ctx ends.
func (w *dnsWatch) expect(ctx context.Context) error {
	f := &dnsExpectations{watch: w, last: map[publishedKey]rota.RRset{}, zones: map[string][]rota.Name{}, began: time.Now()}
	defer w.Set(nil) // the witness may run on, on a standby
	defer w.differing.Store(nil)
	index := uint64(0)
	for _, r := range w.events.Records(0, 0) {
		index = r.Event.Index
		f.changes(r.Event, nil) // events from before this process: it is not known how long these changes took
	}
	compare := time.NewTicker(compareEvery)
	defer compare.Stop()
	look := time.NewTimer(clock.Aligned(expectEvery))
	defer look.Stop()
	var last *state.State
	var in *activeConfig
	var at time.Time
	var took time.Duration
	for {
		changed, decided, now := w.events.Changed(), w.local.changed.Wait(), w.current.Load()
		st := w.decided()
		var later <-chan time.Time
		wait := expectShare*took - time.Since(at)
		if last != nil && st.SameServices(last) && !st.IsLocal() && !last.IsLocal() { // no event has the changes of a local copy
			wait = max(wait, expectEvery-time.Since(at))
		}
		switch {
		case last == nil || now.cfg != in.cfg || wait <= 0 && st != last:
			at = time.Now()
			w.Set(f.subjects(st, now))
			last, in, took = st, now, time.Since(at)
		case st != last:
			later = time.After(wait)
		}
		var fresh []witness.Change
		for _, r := range w.events.Records(index, 0) {
			index = r.Event.Index
			fresh = append(fresh, f.changes(r.Event, r.Transitions)...)
			f.someNotFollowed = f.someNotFollowed || r.Omitted.Transitions > 0
		}
		// Changes that are not followed only matter if the services are others: then correct answers would seem to be wrong.
		if newest := w.decided(); f.zonesAdded || f.someNotFollowed && !newest.SameServices(last) {
			w.Set(f.subjects(newest, now))
			last = newest
		}
		f.someNotFollowed = false
		w.Follow(fresh)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-decided:
		case <-now.replaced:
		case <-later:
		case <-look.C: // a publisher can find a zone without any event, if the records are right already
			f.addZonesOf(now)
			w.passFailures(now)
			look.Reset(clock.Aligned(expectEvery))
		case <-compare.C:
			w.comparePublishers()
			w.passFences(now)
		}
	}
}

// passFences tells the witness the fences that the publishers have written, which show whether a name server follows.
// It also passes on what the publishers know about a server that does not.
func (w *dnsWatch) passFences(now *activeConfig) {
	for _, p := range now.publishers {
		for _, z := range p.Status().Zones {
			fence := ""
			if z.Fence != "" {
				fence = provider.QuoteTXT(z.Fence)
			}
			w.Written(p.Name(), z.Zone, fence)
			w.SetSerialCure(p.Name(), z.Zone, z.FixedSerial.Cure)
		}
	}
}

// passFailures lets the witness read the zones whose publishers fail. Only the name servers can then say what clients get.
func (w *dnsWatch) passFailures(now *activeConfig) {
	for _, p := range now.publishers {
		for _, z := range p.Status().Zones {
			if !z.FailingSince.IsZero() {
				w.PublisherFails(p.Name(), z.Zone, z.FailingSince)
			}
		}
	}
}

// passOtherAnswer returns the function with which the witness tells a publisher that its zone may have another writer.
func passOtherAnswer(current *currentConfig) func(string, rota.Name, rota.Key, []string) {
	return func(publisher string, zone rota.Name, k rota.Key, data []string) {
		for _, p := range current.Load().publishers {
			if p.Name() == publisher {
				p.NoteAnswer(zone, k, data)
			}
		}
	}
}

// publishedKey identifies an RRset of one publisher.
type publishedKey struct {
	publisher string
	key       rota.Key
}

// dnsExpectations turns events into the answers that the witness should find.
type dnsExpectations struct {
	watch           *dnsWatch
	last            map[publishedKey]rota.RRset // as last published
	zones           map[string][]rota.Name      // by publisher, sorted
	zonesAdded      bool                        // since subjects was called last
	someNotFollowed bool                        // an event has changed more than maxFollowedAnswers
	began           time.Time
	own             ownKeys
}

// subjects returns the zones to watch: those of all publishers with a proof, and those of rota's own name server.
func (f *dnsExpectations) subjects(st *state.State, now *activeConfig) []witness.Subject {
	var out []witness.Subject
	f.addZonesOf(now)
	f.zonesAdded = false
	for _, running := range now.publishers {
		p := publisherNamed(now.cfg, running.Name())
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
					Proxies: p.Proxies(), AtApex: w.Set.Name == zone,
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
			out = append(out, subject)
		}
	}
	maps.DeleteFunc(f.last, func(p publishedKey, _ rota.RRset) bool {
		return st.Service(p.key.Name) == nil && st.Hosts().Claim(p.key) == nil
	})
	return append(out, f.embedded(st, now.cfg)...)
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

// addZonesOf records the zones that the publishers have found.
func (f *dnsExpectations) addZonesOf(now *activeConfig) {
	for _, p := range now.publishers {
		for _, z := range p.Status().Zones {
			f.addZone(p.Name(), z.Zone)
		}
	}
}

// addZone records that a publisher writes to a zone.
func (f *dnsExpectations) addZone(publisher string, zone rota.Name) {
	if i, known := slices.BinarySearch(f.zones[publisher], zone); !known {
		f.zones[publisher] = slices.Insert(f.zones[publisher], i, zone)
		f.zonesAdded = true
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
	st, cfg := f.watch.committed(), f.watch.current.config()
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
	if f.watch.dns == nil {
		return out
	}
	limit := maxFollowedAnswers
	if e.Kind == state.EventVerdicts && f.watch.surge.isActive() {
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
		zone, ok := rota.LongestZone(v.Name, zoneNames(cfg.DNS))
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

// comparePublishers checks whether all publishers of a service have the same records. Only the leader reads them.
func (w *dnsWatch) comparePublishers() {
	var found []witness.Disagreement
	if w.leads() {
		found = w.comparison.Compare(publishedRecords(w.committed(), w.current.Load()), time.Now(), equalPatience)
	}
	was := w.disagreements()
	w.differing.Store(&found)
	for _, d := range found {
		if !slices.ContainsFunc(was, func(o witness.Disagreement) bool { return o.Service == d.Service && o.Text == d.Text }) {
			w.log.Warn("the publishers of a service have different records", "service", d.Service, "since", d.Since, "what", d.Text)
		}
	}
	for _, o := range was {
		if !slices.ContainsFunc(found, func(d witness.Disagreement) bool { return o.Service == d.Service }) {
			w.log.Info("the publishers of a service have the same records again", "service", o.Service)
		}
	}
}

func (w *dnsWatch) disagreements() []witness.Disagreement {
	if d := w.differing.Load(); d != nil {
		return *d
	}
	return nil
}

// publishedRecords returns the last known records of every service with several publishers. A publisher in a dry run does
// not count, since it writes nothing.
func publishedRecords(st *state.State, now *activeConfig) []witness.Holding {
	var out []witness.Holding
	status := map[string]publish.Status{}
	sets := map[string]map[rota.Name][]rota.RRset{}
	writers := func(v *rota.Service) []string {
		return slices.DeleteFunc(slices.Clone(v.Publish), func(name string) bool { return name == rota.Embedded || publisherNamed(now.cfg, name).DryRun })
	}
	for v := range st.ServiceList().Like(func(v *rota.Service) bool { return len(writers(v)) > 1 }) {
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

// proof returns what the witness found, for the API.
func (w *dnsWatch) proof() status.Proof {
	out := status.Proof{Disagreements: w.disagreements()}
	mayEmpty := sync.OnceValue(func() []*rota.Service { return slices.Collect(w.committed().ServiceList().Like(mayBeEmptied)) })
	for _, z := range w.Status() {
		if keepsDenialLong(z) {
			z.Notes = append(z.Notes, negativeTTLWarning(mayEmpty(), z)...)
		}
		out.Zones = append(out.Zones, z.ProofZone)
	}
	return out
}

// propagation asks every name server for a name now.
func (w *dnsWatch) propagation(ctx context.Context, name rota.Name, gone string) ([]witness.Propagation, error) {
	out, err := w.Ask(ctx, name, gone)
	if errors.Is(err, witness.ErrUnwatched) {
		return nil, fmt.Errorf("%w: %w (it has no publisher with propagation checks, or its zone is not known yet)", api.ErrUnseen, err)
	}
	return out, err
}

func (w *dnsWatch) metrics(m api.MetricWriter) { dnsWatchMetrics(m, w.Status(), w.disagreements()) }

func dnsWatchMetrics(m api.MetricWriter, zones []witness.ZoneStatus, differ []witness.Disagreement) {
	for _, z := range zones {
		labels := []string{"publisher", z.Publisher, "zone", z.Zone}
		m.Histogram("rota_visible_seconds", "From the decision until every server showed the change.", z.Visible, labels...)
		m.Gauge("rota_proof_pending_changes", "Changes that not every server shows yet.", float64(z.Pending), labels...)
		oldest := 0.0
		if !z.Oldest.IsZero() {
			oldest = time.Since(z.Oldest).Seconds()
		}
		m.Gauge("rota_proof_oldest_pending_seconds", "For how long the oldest of them is waited for.", oldest, labels...)
		m.Gauge("rota_proof_blind", "1 while something of the zone cannot be seen from here.", min(1, float64(len(z.Blind))), labels...)
		if z.Trust != "" {
			m.Bool("rota_dnssec_secure", "1 while the parent's servers have the DS of a key that signs.", z.Trust == dnssec.TrustSecure, "zone", z.Zone)
		}
		states, codes := map[string]int{}, map[string]int{}
		for _, s := range z.Servers {
			states[s.State]++
		}
		for _, f := range z.Findings {
			codes[f.Code]++
		}
		for _, s := range witness.States() {
			m.Gauge("rota_proof_servers", "Authoritative addresses by how they answer.", float64(states[s]), append(labels, "state", s)...)
		}
		for _, c := range witness.Codes() {
			m.Gauge("rota_proof_findings", "What is wrong, as seen from outside.", float64(codes[c]), append(labels, "code", c)...)
		}
	}
	for _, d := range differ {
		m.Gauge("rota_publishers_disagree", "1 for a service whose publishers do not hold the same.", 1, "service", d.Service)
	}
}

// hadAlias reports whether the changes remove an alias from a name. Then the name existed before.
func hadAlias(changes []rota.Change, name rota.Name) bool {
	return slices.ContainsFunc(changes, func(c rota.Change) bool {
		return c.Key() == rota.Key{Name: name, Type: rota.TypeCNAME} && len(c.Old.Data) > 0
	})
}

// mayBeEmptied reports whether a service has no records while all its endpoints are down.
func mayBeEmptied(v *rota.Service) bool { return v.Safety.OnAllDown == rota.OnAllDownNone }

// keepsDenialLong reports whether resolvers may keep for long that a name in the zone does not exist.
func keepsDenialLong(z witness.ZoneStatus) bool {
	return time.Duration(z.Denial)*time.Second > witness.ShortNegativeTTL
}

// negativeTTLWarning warns of such services if the zone's SOA lets resolvers keep for long that a name does not exist.
func negativeTTLWarning(emptied []*rota.Service, z witness.ZoneStatus) []string {
	var names []string
	keep := time.Duration(z.Denial) * time.Second
	for _, v := range emptied {
		if keepsDenialLong(z) && z.Denial > v.TTL && v.Name.In(z.Name) && slices.Contains(v.Publish, z.Publisher) {
			names = append(names, v.Name.Short())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: with on_all_down: none the name has no records during an outage, and resolvers cache this for %s (the minimum in the zone's SOA record). After an outage "+
		"clients may get no address for this time: lower the minimum to 60, or choose on_all_down: keep", humanize.Few(names, ", "), humanize.Span(keep))}
}
