package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/selfcheck"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/chance"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// publishing makes and runs the publishers, and tells them whether and as whom they may write.
type publishing struct {
	log              *slog.Logger
	raft             *cluster.Node
	current          *currentConfig
	members          *membership.Members
	clustered        bool // the node has a cluster port
	storage          storage
	freeze           *freezer
	clock            *clock.Clock
	jitter           chance.Seed
	selfCheck        *selfcheck.Check
	pairing          *pairing
	leads            func() bool
	decisionsChanged *lifecycle.Signal
	lookup           discover.Lookup
	previousNames    []string // under which the node published before

	confirmations confirmations // verdicts that were confirmed in this term
	writtenFences publish.WrittenFences
	interrupted   publish.InterruptedWrites
	access        accessByPublisher
	named         atomic.Pointer[namedPublishers] // nil: not needed yet
}

// namedPublishers has the publishers that some services name, because finding them takes a look at all services.
type namedPublishers struct {
	by    state.ServiceList
	names []string
}

// newPublishers makes the publishers of a configuration, sorted by name. They do not run yet.
func (pb *publishing) newPublishers(b *build.Built) []*publish.Publisher {
	var out []*publish.Publisher
	cfg := b.Config
	nodeName := ""
	if pb.clustered {
		nodeName = cfg.Node.Name
	}
	for i, p := range cfg.Publishers {
		var proxiesNew func(bool) bool
		if proxy, ok := p.Settings.(settings.Proxying); ok {
			proxiesNew = proxy.ProxiesNew
		}
		out = append(out, publish.New(publish.Options{
			Name: p.Name, Backend: b.Backends[i], Source: pb, UnconfirmedEndpoints: pb.unconfirmed,
			DryRun: p.DryRun, MinGap: p.MinGap, ReadEvery: p.ReadEvery, Registry: build.RegistryOf(cfg.Ownership),
			Owner: func() string { return pb.owner(cfg) }, ID: pb.installationID, FormerOwners: func() []string { return pb.previousOwners(cfg) },
			FixedReadEvery: p.ReadEveryWritten,
			MaxRecords:     p.MaxRecords,
			SameType:       build.SameType(cfg, p),
			Successor:      pb.members.Others.NoteOwner,
			OnlyWriter:     pb.members.WritesAlone, WrittenFences: &pb.writtenFences, Access: pb.access.of(cfg, p),
			InterruptedWrites: &pb.interrupted,
			ProxiesNew:        proxiesNew, LookUp: addressesBy(pb.lookup), NodeName: nodeName,
			Record: func(ctx context.Context, done state.Published) error {
				_, err := pb.raft.AppendLocal(ctx, state.Event{Kind: state.EventPublished, Actor: cfg.Node.Name, Published: &done})
				return err
			},
			Hold: func(ctx context.Context, zone rota.Name, failovers []state.Failover) (uint64, error) {
				reason := cfg.Node.Name + " found the standby in " + p.Name + " when it took over " + zone.Short()
				hold := state.Event{Kind: state.EventHold, Actor: "the zone's former owner", Reason: reason, Failovers: failovers}
				done, err := pb.raft.AppendLocal(ctx, hold)
				return done.Index, err
			},
			Recent:  func(zone rota.Name) []publish.PastWrite { return pb.recentChanges(p.Name, zone) },
			Confirm: pb.confirmLeader, CountLongStops: pb.countLongStops, Now: pb.raft.Now, Frozen: pb.whyFrozen, Pair: pb.pairing.optionsOf(p),
			Log: pb.log.With("component", "publish"), Jitter: pb.jitter,
		}))
	}
	return out
}

// recentChanges returns what a publisher wrote to a zone, by any leader, in the longest time that a limit of changes
// can have. The oldest comes first.
func (pb *publishing) recentChanges(publisher string, zone rota.Name) []publish.PastWrite {
	var out []publish.PastWrite
	since := pb.raft.Now().Add(-rota.MaxChangePer)
	for _, e := range pastWrites(pb.storage, pb.raft) {
		if p := e.Published; p.Publisher == publisher && p.Zone == zone && e.At.After(since) {
			out = append(out, publish.PastWrite{At: e.At, Published: *p})
		}
	}
	return out
}

// State returns the newest state. Before, it takes in the reports that confirm it.
func (pb *publishing) State() *state.State {
	st := pb.raft.State()
	pb.confirmations.update(st, pb.raft.Reports(), pb.clock.Now())
	return st
}

func (pb *publishing) Changed() <-chan struct{} { return pb.decisionsChanged.Wait() }

// publisherStatus returns the status of this node's publishers, sorted by name. On the leader it also has the publishers
// that services name and that the node lacks. These fail, because nobody else writes to their DNS.
func (n *Node) publisherStatus() []status.PublisherStatus {
	all := n.current.publisherStatus()
	own := n.own.Load()
	if own == nil || !n.Leads() {
		return all
	}
	st := own.raft.State()
	for _, name := range own.publishing.namedBy(st.ServiceList()) {
		if !slices.ContainsFunc(all, func(p status.PublisherStatus) bool { return p.Publisher == name }) {
			all = append(all, status.MissingPublisher(name, n.name, st, own.raft.Records(0, 0)))
		}
	}
	slices.SortFunc(all, func(a, b status.PublisherStatus) int { return cmp.Compare(a.Publisher, b.Publisher) })
	return all
}

// namedBy returns the publishers that the services name.
func (pb *publishing) namedBy(services state.ServiceList) []string {
	named := pb.named.Load()
	if named == nil || !named.by.Same(services) {
		named = &namedPublishers{by: services, names: status.NamedPublishers(services)}
		pb.named.Store(named)
	}
	return named.names
}

// wantsOf is api.Options.WantsOf.
func (c *currentConfig) wantsOf(st *state.State, svc *rota.Service, publisher string) ([]selection.Want, bool) {
	for _, p := range c.Load().publishers {
		if p.Name() == publisher {
			return p.WantsOf(st, svc), true
		}
	}
	return nil, false
}

// cuts is status.Sources.Cuts.
func (c *currentConfig) cuts(st *state.State, name rota.Name, publisher string) (out []status.Cut) {
	for _, p := range c.Load().publishers {
		if p.Name() != publisher {
			continue
		}
		for _, cut := range p.Cuts(st, name) {
			out = append(out, status.Cut{Publisher: publisher, Type: cut.Key.Type, MaxRecords: cut.MaxRecords, Omitted: cut.Omitted})
		}
	}
	return out
}

func (c *currentConfig) publisherStatus() []status.PublisherStatus {
	now := c.Load()
	var out []status.PublisherStatus
	for _, p := range now.publishers {
		s := p.Status()
		configured := now.cfg.PublisherNamed(s.Publisher)
		routing, canRoute := configured.Settings.(settings.Routing)
		view := status.PublisherStatus{Publisher: s.Publisher, Type: configured.Type, Alone: s.Alone, Routes: canRoute && routing.Routes(), Zones: []status.PublishedZone{}}
		for _, z := range s.Zones {
			view.Zones = append(view.Zones, publishedZone(s, z))
		}
		for _, r := range s.Lost {
			view.Zones = append(view.Zones, status.PublishedZone{State: status.ZoneFailing, Error: r.Error()})
		}
		out = append(out, view)
	}
	return out
}

// routeLimits returns the limits of the publishers whose DNS chooses by area or weight.
func (n *Node) routeLimits() map[string]*provider.RouteLimits {
	out := map[string]*provider.RouteLimits{}
	for _, p := range n.current.Load().cfg.Publishers {
		if routing, canRoute := p.Settings.(settings.Routing); canRoute && routing.Routes() {
			out[p.Name] = routing.RouteLimits()
		}
	}
	return out
}

// refusalsOf returns the names that cannot be written and their causes, or nothing if the whole zone cannot be written.
func refusalsOf(reasons []*provider.Reason) (names []rota.Name, refusals []provider.Refusal) {
	failing := immutable.Filter(reasons, func(r *provider.Reason) bool { return reasonState(r) == status.ZoneFailing })
	if slices.ContainsFunc(failing, func(r *provider.Reason) bool { return r.Name == "" }) {
		return nil, nil
	}
	refusals = provider.GroupByCause(failing)
	for i, r := range refusals {
		names = append(names, r.Names...)
		refusals[i].Cause, refusals[i].Text = text.Clean(r.Cause), text.Clean(r.Text)
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), refusals
}

func publishedZone(s publish.Status, z publish.ZoneStatus) status.PublishedZone {
	view := status.PublishedZone{
		Zone: z.Zone, Failures: z.Failures, Drift: z.Drift, Epoch: s.Term, Read: z.LastSuccess, Written: z.LastWrite, Took: z.Lag,
		Records: z.Records, Notes: z.Notes, Held: z.Held, Settling: z.Settling, Unproven: z.Unproven, Waits: z.Waits, Unmanaged: z.Unmanaged,
		SignsOfLife: z.SignsOfLife, Foreign: z.Foreign, AddressLimit: s.Capabilities.Addresses, MinTTL: z.MinTTL,
	}
	if z.Damage != nil && s.Leading {
		view.Damage, view.Damaged = text.Clean(z.Damage.Error()), z.Damaged
		view.Notes = append([]string{view.Damage}, view.Notes...)
	}
	state, why := status.ZoneState(""), (*provider.Reason)(nil)
	for _, r := range z.Reasons {
		if s := reasonState(r); state == "" || s == status.ZoneFailing && state != s {
			state, why = s, r
		}
	}
	switch {
	case !s.Leading:
		view.State = status.ZoneStandby
	case state != "":
		view.State, view.Error, view.Code = state, why.Error(), string(why.Code)
		if state == status.ZoneFailing {
			view.Since = z.FailingSince
			view.Names, view.Refusals = refusalsOf(z.Reasons)
		}
	case z.LastTry.IsZero():
		view.State = status.ZoneUnread
	case z.Drift > 0:
		view.State = status.ZonePending
	default:
		view.State = status.ZoneInStep
	}
	return view
}

// reasonState returns the state that the API shows for a reason. What a person decided is not "failing".
func reasonState(r *provider.Reason) status.ZoneState {
	switch r.Code {
	case provider.CodeHeld:
		return status.ZoneHeld
	case provider.CodeFrozen:
		return status.ZoneFrozen
	case provider.CodeDryRun:
		return status.ZoneDryRun
	case provider.CodeReleased:
		return status.ZoneReleased
	}
	return status.ZoneFailing
}

// plan asks all publishers, or one, what they would write now. They are asked at the same time.
func (pb *publishing) plan(ctx context.Context, publisher string) ([]api.Plan, error) {
	var asked []*publish.Publisher
	for _, p := range pb.current.Load().publishers {
		if publisher == "" || p.Name() == publisher {
			asked = append(asked, p)
		}
	}
	plans := make([]publish.Plan, len(asked))
	g, ctx := errgroup.WithContext(ctx)
	for i, p := range asked {
		g.Go(func() (err error) {
			plans[i], err = p.Plan(ctx)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	var out []api.Plan
	for _, plan := range plans {
		for _, z := range plan.Zones {
			view := api.Plan{Publisher: plan.Publisher, Zone: z.Zone, Changes: z.Changes, Unchanged: z.Unchanged, Unmanaged: z.Unmanaged, Held: z.Held, Owner: z.Owner, Offer: z.Offer}
			for _, r := range z.Replacements {
				view.Replacements = append(view.Replacements, api.Replacement(r))
			}
			var failing []string
			for _, r := range z.Reasons {
				view.Reasons = append(view.Reasons, api.PlanReason{Code: r.Code, Name: r.Name, Text: r.Error(), Transient: r.Transient})
				if reasonState(r) == status.ZoneFailing {
					failing = append(failing, r.Error())
				}
			}
			view.Error = strings.Join(failing, "; ")
			out = append(out, view)
		}
	}
	for _, p := range asked {
		out = withWaitingNames(out, p)
	}
	slices.SortFunc(out, func(x, y api.Plan) int {
		return cmp.Or(cmp.Compare(x.Publisher, y.Publisher), cmp.Compare(x.Zone, y.Zone))
	})
	return out, nil
}

// run runs the publishers of the configuration in force.
func (pb *publishing) run(ctx context.Context, term uint64) error {
	return pb.current.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
		if slices.ContainsFunc(now.publishers, (*publish.Publisher).WritesAlone) {
			g.Go(func() error { return pb.pairing.watchCopies(ctx) })
		}
		for _, p := range now.publishers {
			g.Go(func() error { return pb.runPublisher(ctx, p, term) })
		}
	})
}

// runPublisher runs one publisher, and starts it again after an error. Only provider.ErrFenced ends the leader's other
// tasks: then another node may lead.
func (pb *publishing) runPublisher(ctx context.Context, p *publish.Publisher, term uint64) error {
	for wait := time.Second; ; wait = min(2*wait, 30*time.Second) {
		err := pb.pairing.runAsLeader(ctx, p, term)
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, provider.ErrFenced) {
			return err
		}
		pb.log.Error("a publisher stopped with an error and is started again", "publisher", p.Name(), "again_in", wait, "err", err)
		if err := clock.Pause(ctx, wait, nil); err != nil {
			return nil
		}
	}
}

// confirmLeader returns nil only if this node still leads in a term, and no other replica can lead.
func (pb *publishing) confirmLeader(ctx context.Context, term uint64) error {
	if err := pb.storage.Confirm(ctx); err != nil {
		return err
	}
	return pb.raft.VerifyLeader(ctx, term)
}

// countLongStops is selfcheck.Check.CountLongStops. Its result also differs when the Lease was not renewed in time, so that publishers ask
// confirmLeader.
func (pb *publishing) countLongStops() uint64 {
	if pb.storage.Held() != nil {
		return math.MaxUint64
	}
	return pb.selfCheck.CountLongStops()
}

// whyFrozen returns why this node may publish nothing, or "".
func (pb *publishing) whyFrozen() string {
	if f := pb.freeze.frozen.Load(); f != nil {
		return "this node is " + f.String()
	}
	return pb.members.Others.WhyNoWrites()
}

// confirmations lets all publishers use the leader.Confirmations of the term.
type confirmations struct {
	mu     sync.Mutex // guards ofTerm
	ofTerm leader.Confirmations
}

// reset clears everything at the beginning of a term.
func (e *confirmations) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ofTerm = leader.Confirmations{}
}

func (e *confirmations) update(st *state.State, reports []*rota.Report, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ofTerm.Update(st, reports, now)
}

func (e *confirmations) unconfirmed(st *state.State, name rota.Name) []netip.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ofTerm.Unconfirmed(st, name)
}

// unconfirmed returns the endpoints of a service whose records must not change. Only the leader gets the reports that
// confirm them.
func (pb *publishing) unconfirmed(name rota.Name) []netip.Addr {
	if !pb.leads() {
		return nil
	}
	return pb.confirmations.unconfirmed(pb.raft.State(), name)
}

// owner returns the name of this installation in the DNS. It is the same on all nodes: the configured one, or the
// cluster's id. After `rota cluster recover` it gets a new suffix, so that the nodes that were given up cannot take
// back a zone.
func (pb *publishing) owner(cfg *config.Config) string {
	return membership.OwnerAfterRecoveries(pb.ownerWithoutRecoveries(cfg), pb.raft.State().Members().Recoveries())
}

func (pb *publishing) ownerWithoutRecoveries(cfg *config.Config) string {
	return cmp.Or(cfg.Ownership.Owner, pb.raft.Cluster())
}

// installationID returns the id of this installation. It was made with the data directory, and differs from that of any
// other installation with the same name.
func (pb *publishing) installationID() string {
	return membership.OwnerAfterRecoveries(pb.raft.Cluster(), pb.raft.State().Members().Recoveries())
}

// previousOwners returns the owners from which this installation takes over zones: itself before each recovery and,
// without a configured owner, the names of its nodes. Older versions used the name of a node that ran alone.
func (pb *publishing) previousOwners(cfg *config.Config) []string {
	st := pb.raft.State()
	var names []string
	for i := range st.Members().Recoveries() {
		names = append(names, membership.OwnerAfterRecoveries(pb.ownerWithoutRecoveries(cfg), i), membership.OwnerAfterRecoveries(pb.raft.Cluster(), i))
	}
	if cfg.Ownership.Owner == "" || !pb.clustered && cfg.Ownership.Owner == cfg.Node.Name {
		names = append(names, pb.previousNames...)
		for _, x := range st.Members().Nodes() {
			names = append(names, x.Name)
		}
	}
	return names
}

// previousNodeNames returns all names under which this data directory has published.
func previousNodeNames(raft *cluster.Node) []string {
	names := slices.Clone(raft.FormerNames())
	for _, r := range raft.Records(0, 0) {
		if r.Event.Published != nil && !slices.Contains(names, r.Event.Actor) {
			names = append(names, r.Event.Actor)
		}
	}
	return names
}
