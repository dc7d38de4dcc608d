package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

// newPublishers makes the publishers of a configuration, sorted by name. They do not run yet.
func (n *Node) newPublishers(b *Built) []*publish.Publisher {
	var out []*publish.Publisher
	cfg := b.Config
	if b.kubernetes != nil {
		b.kubernetes.node.Store(n)
	}
	for i, p := range cfg.Publishers {
		out = append(out, publish.New(publish.Options{
			Name: p.Name, Backend: b.Backends[i], Source: source{n}, UnconfirmedEndpoints: n.unconfirmed,
			DryRun: p.DryRun, MinGap: p.MinGap, ReadEvery: p.ReadEvery, Registry: registryOf(cfg.Ownership),
			Owner: func() string { return n.owner(cfg) }, ID: n.installationID, FormerOwners: func() []string { return n.previousOwners(cfg) },
			Successor:  n.noteOwner,
			OnlyWriter: n.writesAlone, WrittenFences: &n.writtenFences,
			Record: func(ctx context.Context, done rota.Published) error {
				_, err := n.raft.AppendLocal(ctx, rota.Event{Kind: rota.EventPublished, Actor: cfg.Node.Name, Published: &done})
				return err
			},
			Recent:  func(zone rota.Name) []publish.PastWrite { return n.recentChanges(p.Name, zone) },
			Confirm: n.confirmLeader, CountLongStops: n.countLongStops, Now: n.raft.Now, Frozen: n.whyFrozen,
			Log: n.log.With("component", "publish"),
		}))
	}
	return out
}

// recentChanges returns what a publisher wrote to a zone, by any leader, in the longest time that a limit of changes
// can have. The oldest comes first.
func (n *Node) recentChanges(publisher string, zone rota.Name) []publish.PastWrite {
	var out []publish.PastWrite
	since := n.raft.Now().Add(-rota.MaxChangePer)
	for _, e := range n.environment.lease.writes(n.raft) {
		if p := e.Published; p.Publisher == publisher && p.Zone == zone && e.At.After(since) {
			out = append(out, publish.PastWrite{At: e.At, Published: *p})
		}
	}
	return out
}

// registryOf returns the registry of ownership that is configured, or nil.
func registryOf(o config.Ownership) *publish.Registry {
	if o.Registry != config.RegistryTXT {
		return nil
	}
	return &publish.Registry{Prefix: o.Prefix}
}

// source gives the state to publishers.
type source struct{ n *Node }

// State returns the newest state. Before, it takes in the reports that confirm it.
func (s source) State() *rota.State {
	st := s.n.raft.State()
	s.n.confirmations.update(st, s.n.raft.Reports(), s.n.clock.Now())
	return st
}

func (s source) Changed() <-chan struct{} { return s.n.decisionsChanged.wait() }

func (n *Node) publisherStatus() []api.PublisherStatus {
	now := n.current.Load()
	var out []api.PublisherStatus
	for _, p := range now.publishers {
		s := p.Status()
		view := api.PublisherStatus{Publisher: s.Publisher, Type: publisherType(now.cfg, s.Publisher), Zones: []api.PublishedZone{}}
		for _, z := range s.Zones {
			view.Zones = append(view.Zones, publishedZone(s, z))
		}
		for _, r := range s.Lost {
			view.Zones = append(view.Zones, api.PublishedZone{State: "failing", Error: r.Error()})
		}
		out = append(out, view)
	}
	return out
}

func publisherType(cfg *config.Config, name string) string {
	i := slices.IndexFunc(cfg.Publishers, func(p config.Publisher) bool { return p.Name == name })
	if i < 0 {
		return ""
	}
	return cfg.Publishers[i].Type
}

// failingNames returns the names that cannot be written, or nil if the whole zone cannot.
func failingNames(reasons []*publish.Reason) []rota.Name {
	var out []rota.Name
	for _, r := range reasons {
		switch {
		case reasonState(r) != "failing":
		case r.Name == "":
			return nil
		case !slices.Contains(out, r.Name):
			out = append(out, r.Name)
		}
	}
	return out
}

func publishedZone(s publish.Status, z publish.ZoneStatus) api.PublishedZone {
	view := api.PublishedZone{
		Zone: z.Zone, Failures: z.Failures, Drift: z.Drift, Epoch: s.Term, Read: z.LastSuccess, Written: z.LastWrite, Took: z.Lag,
		Records: z.Records, Notes: z.Notes, Held: z.Held,
	}
	if z.Damage != nil && s.Leading {
		view.Damage, view.Damaged = rota.CleanText(z.Damage.Error()), z.Damaged
		view.Notes = append([]string{view.Damage}, view.Notes...)
	}
	state, why := "", (*publish.Reason)(nil)
	for _, r := range z.Reasons {
		if s := reasonState(r); state == "" || s == "failing" && state != s {
			state, why = s, r
		}
	}
	switch {
	case !s.Leading:
		view.State = "standby"
	case state != "":
		view.State, view.Error, view.Code = state, why.Error(), string(why.Code)
		if state == "failing" {
			view.Since, view.Names = z.FailingSince, failingNames(z.Reasons)
		}
	case z.LastTry.IsZero():
		view.State = "unread"
	case z.Drift > 0:
		view.State = "pending"
	default:
		view.State = "in-step"
	}
	return view
}

// reasonState returns the state that the API shows for a reason. What a person decided is not "failing".
func reasonState(r *publish.Reason) string {
	switch r.Code {
	case publish.CodeHeld, publish.CodeFrozen, publish.CodeDryRun, publish.CodeReleased:
		return string(r.Code)
	}
	return "failing"
}

// plan asks all publishers, or one, what they would write now. They are asked at the same time.
func (n *Node) plan(ctx context.Context, publisher string) ([]api.Plan, error) {
	var asked []*publish.Publisher
	for _, p := range n.current.Load().publishers {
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
			view := api.Plan{Publisher: plan.Publisher, Zone: z.Zone, Changes: z.Changes, Unchanged: z.Unchanged, Held: z.Held, Owner: z.Owner, Offer: z.Offer}
			var failing []string
			for _, r := range z.Reasons {
				view.Reasons = append(view.Reasons, api.PlanReason{Code: string(r.Code), Name: r.Name, Text: r.Error(), Transient: r.Transient})
				if reasonState(r) == "failing" {
					failing = append(failing, r.Error())
				}
			}
			view.Error = strings.Join(failing, "; ")
			out = append(out, view)
		}
	}
	slices.SortFunc(out, func(x, y api.Plan) int {
		return cmp.Or(cmp.Compare(x.Publisher, y.Publisher), cmp.Compare(x.Zone, y.Zone))
	})
	return out, nil
}
