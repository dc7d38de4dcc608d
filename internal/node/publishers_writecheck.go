package node

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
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
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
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
func (t *trials) mayLead() bool { return t.leads() || t.isVoter() && lifecycle.CaughtUp(t.raft) }

func (t *trials) isVoter() bool {
	return slices.ContainsFunc(t.raft.Members(), func(m cluster.Member) bool { return m.Self && m.Voter })
}

// pending returns the publishers whose trial for the last start or reload has no result yet.
func (t *trials) pending() (names []string) {
	if !t.isVoter() {
		return nil
	}
	isStarting := !t.mayLead() // the node does not know yet which publishers the services name
	if isStarting && t.raft.Status().Leader == "" {
		return nil // no trial begins before there is a leader, which may take hours
	}
	for _, p := range t.current.Load().publishers {
		willBeTried := isStarting || slices.Contains(t.namedByServices(), p.Name())
		if willBeTried && p.AwaitsFirstTrial(t.leads()) {
			names = append(names, p.Name())
		}
	}
	return names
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
		if p.Try(provider.WithPurpose(ctx, provider.PurposeRoutine), t.optionsFor(p)) == nil {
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

// troubles says why this node would be unable to write a failover.
func (t *trials) troubles() []rota.Trouble {
	out := t.results().troubles(t.name, t.leads())
	if t.clustered {
		out = append(out, differenceTroubles(t.members.PublisherModes())...)
	}
	return out
}

// troubles returns at most one trouble for each publisher. It leaves out what a leader shows as a failing zone, and
// tells the other nodes by status.View.LeaderTroubles. The texts name the node, because the summary of `rota status` on
// another node shows only the text.
func (r trialResults) troubles(node string, leads bool) (out []rota.Trouble) {
	if !leads {
		for _, name := range r.Missing {
			out = append(out, rota.Trouble{
				Kind: rota.TroublePublisherMissing, Subject: name, Concerns: &rota.Concerned{Publisher: name},
				Cause: fmt.Sprintf("node %s would be unable to write a failover, because services name the publisher %s, "+
					"which its configuration lacks", node, name),
				Advice: "copy the newest configuration file to that node, and run `rota reload` there",
			})
		}
	}
	for _, report := range r.Publishers {
		faults := slices.DeleteFunc(slices.Clone(report.Faults), func(f publish.Fault) bool { return !f.Confirmed })
		if len(faults) == 0 {
			continue
		}
		if isFailingZone := leads && faults[0].Source == publish.FoundByRound; !isFailingZone {
			trouble := cannotWrite(node, report.Publisher, faults, leads)
			trouble.Concerns = &rota.Concerned{Publisher: report.Publisher, Zones: unwritableZones(report)}
			out = append(out, trouble)
		}
	}
	return out
}

// unwritableZones returns the zones with a confirmed fault, sorted. It returns nil if the other zones are no better:
// trials take one zone after the other, so most zones have not yet shown a fault of the key or of the network.
func unwritableZones(report publish.AccessReport) (zones []rota.Name) {
	if report.FailsEverywhere() {
		return nil
	}
	for _, f := range report.Faults {
		if !f.Confirmed {
			continue
		}
		switch f.Reason.Code {
		case provider.CodeUnreachable, provider.CodeBadKey, provider.CodeBadSig, provider.CodeBadTime:
			return nil
		}
		zones = append(zones, f.Zone)
	}
	slices.Sort(zones)
	return zones
}

// cannotWrite describes the first of the faults in the provider's words.
func cannotWrite(node, publisher string, faults []publish.Fault, leads bool) rota.Trouble {
	where := "publisher " + publisher
	if len(faults) > 1 {
		where += " for several names, for example"
	}
	trouble := rota.Trouble{
		Kind: rota.TroubleCannotWrite, Subject: publisher, Facts: rota.TroubleFacts{Code: string(faults[0].Reason.Code)},
		Cause: fmt.Sprintf("node %s would be unable to write a failover with %s: %s", node, where, text.Clean(faults[0].Reason.Error())),
	}
	if faults[0].Source == publish.FoundByTrial && faults[0].Reason.RefusesCredentials() {
		trouble.Cause = strings.TrimSuffix(trouble.Cause, ".") + "."
		trouble.Advice = "If another node has newer credentials, copy them to " + node + " and run `rota reload` there"
	}
	if faults[0].Source == publish.FoundByWrite {
		retry := "`rota cluster transfer " + node + "`"
		if leads {
			retry = "`rota reload`"
		}
		trouble.Cause += "."
		trouble.Advice = "This was the reply to its last write, so the warning stays until its credentials change or it writes again. " +
			"If you have corrected the permissions at the DNS, " + retry + " makes it write"
	}
	return trouble
}

// differenceTroubles compares the publishers of the voters. Only the first node that has the value reports a
// difference, so that every node shows it once.
func differenceTroubles(self string, voters map[string]leader.PublisherModes) []rota.Trouble {
	var out []rota.Trouble
	for _, d := range leader.ModeDifferences(voters) {
		if d.With[0] != self {
			continue
		}
		out = append(out, rota.Trouble{
			Kind: rota.TroublePublisherDiffers, Subject: d.Publisher + " " + d.Key, Concerns: &rota.Concerned{Publisher: d.Publisher},
			Cause: fmt.Sprintf("publisher %s has `%s: %s` on %s, but not on %s, so a failover depends on which node has to write it",
				d.Publisher, d.Key, d.Value, humanize.Names(d.With, 10), humanize.Names(d.Without, 10)),
			Advice: "write the same value into the configuration of every node, and run `rota reload` there",
		})
	}
	return out
}

// publisherModes returns what other nodes compare with their own publishers.
func (c *currentConfig) publisherModes() leader.PublisherModes {
	modes := leader.PublisherModes{}
	for _, p := range c.config().Publishers {
		modes[p.Name] = leader.PublisherMode{DryRun: p.DryRun, WritesAlone: p.WritesAlone()}
	}
	return modes
}
