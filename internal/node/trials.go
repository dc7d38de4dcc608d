package node

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// trials tries the publishers of a node that may lead, so that a refused key is found before a failover needs it.
// Under a Lease only the holder has publishers, so standbys try nothing.
type trials struct {
	log       *slog.Logger
	name      string // of the node
	raft      *cluster.Node
	members   *membership.Members
	current   *currentConfig
	clustered bool // the node has a cluster port
	leads     func() bool
	named     func(state.ServiceList) []string // see publishing.namedBy
}

// trialResults says whether this node could write a failover. It covers the publishers that services name.
type trialResults struct {
	Publishers []publish.AccessReport // sorted by name
	Missing    []string               // publishers that this node lacks, sorted
}

// results returns what this node knows now. It sends no request. It is empty for a node that cannot lead.
func (t *trials) results() trialResults {
	var out trialResults
	if !t.mayLead() {
		return out
	}
	publishers := t.current.Load().publishers
	for _, name := range t.namedByServices() {
		i := slices.IndexFunc(publishers, func(p *publish.Publisher) bool { return p.Name() == name })
		if i < 0 {
			out.Missing = append(out.Missing, name)
		} else {
			out.Publishers = append(out.Publishers, publishers[i].AccessReport())
		}
	}
	return out
}

// mayLead reports whether this node has a vote. A node that has just joined must also have caught up, because its
// state may still name publishers that were removed long ago.
func (t *trials) mayLead() bool {
	isVoter := slices.ContainsFunc(t.raft.Members(), func(m cluster.Member) bool { return m.Self && m.Voter })
	return t.leads() || isVoter && lifecycle.CaughtUp(t.raft)
}

// namedByServices returns the publishers that the services of the cluster name, without rota's own name server.
func (t *trials) namedByServices() []string { return t.named(t.raft.State().ServiceList()) }

// run tries each publisher at the start, after each reload, and whenever its next trial is due.
func (t *trials) run(ctx context.Context) error {
	return t.current.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
		for _, p := range now.publishers {
			g.Go(func() error {
				t.keepTrying(ctx, p)
				return nil
			})
		}
	})
}

func (t *trials) keepTrying(ctx context.Context, p *publish.Publisher) {
	first := true
	var logged *provider.Reason
	for clock.Pause(ctx, clock.Aligned(time.Second), nil) == nil {
		if !first && !p.TrialIsDue() {
			continue
		}
		if !t.mayLead() || !slices.Contains(t.namedByServices(), p.Name()) {
			continue
		}
		first = false
		if p.Try(provider.WithRoutine(ctx), t.optionsFor(p)) == nil {
			logged = t.logChange(p.AccessReport(), logged)
		}
	}
}

// logChange logs that trials have begun or ceased to fail, and returns the present reason. The running publisher logs
// its own faults.
func (t *trials) logChange(report publish.AccessReport, logged *provider.Reason) *provider.Reason {
	i := slices.IndexFunc(report.Faults, func(f publish.Fault) bool { return f.Confirmed && f.Source == publish.FoundByTrial })
	var failure *provider.Reason
	if i >= 0 {
		failure = report.Faults[i].Reason
	} else if len(report.Refused) > 0 {
		failure = report.Refused[0]
	}
	switch {
	case failure != nil && logged == nil:
		logged = failure
		t.log.Warn("this node would be unable to write a failover", "publisher", report.Publisher, "reason", logged.Error())
	case len(report.Faults)+len(report.Refused) == 0 && logged != nil:
		logged = nil
		t.log.Info("the trial of a publisher succeeds again", "publisher", report.Publisher)
	}
	return logged
}

// optionsFor describes this node for a trial. Publishers of one type may use one account, so they share its rate limit.
func (t *trials) optionsFor(p *publish.Publisher) publish.TrialOptions {
	voters := 0
	for _, m := range t.raft.Members() {
		voters += rota.OneIf(m.Voter)
	}
	cfg := t.current.config()
	kind := cfg.PublisherNamed(p.Name()).Type
	sameKind := 0
	for _, other := range cfg.Publishers {
		sameKind += rota.OneIf(other.Type == kind)
	}
	return publish.TrialOptions{Running: t.leads() || voters <= 1, Sharers: voters * sameKind}
}

// accessByPublisher keeps what the node knows about its publishers over reloads. The zero value is ready.
type accessByPublisher struct {
	mu     sync.Mutex // guards byName
	byName map[string]configuredAccess
}

type configuredAccess struct {
	publisher config.Publisher
	access    *publish.Access
}

// of returns publish.Options.Access for one publisher of a configuration. It is a new one if the credentials or the
// server have changed.
func (a *accessByPublisher) of(cfg *config.Config, p config.Publisher) *publish.Access {
	a.mu.Lock()
	defer a.mu.Unlock()
	if known, ok := a.byName[p.Name]; ok && sameCredentials(known.publisher, p) {
		return known.access
	}
	next := map[string]configuredAccess{}
	for _, configured := range cfg.Publishers {
		if known, ok := a.byName[configured.Name]; ok {
			next[configured.Name] = known
		}
	}
	next[p.Name] = configuredAccess{p, publish.NewAccess()}
	a.byName = next
	return next[p.Name].access
}

// sameCredentials reports whether two publishers ask the same DNS in the same way. Only its type knows which of the
// settings are credentials, so all are compared.
func sameCredentials(a, b config.Publisher) bool {
	return a.DryRun == b.DryRun && slices.Equal(a.Keys, b.Keys) && reflect.DeepEqual(a.Settings, b.Settings)
}
