package node

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/selfcheck"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// probing makes a node a vantage: it gives the prober its targets, and has the node's report.
type probing struct {
	log              *slog.Logger
	name             string // of the node
	events           eventLog
	current          *currentConfig
	network          sockets.Network // for the checks of the uplink
	prober           *probe.Prober
	selfCheck        *selfcheck.Check
	local            *localDecider
	contact          func() rota.Contact
	votesUsed        func() bool // by a leader or the node itself
	decisionsChanged *lifecycle.Signal

	uplink        uplinkAnswers
	reportChanged lifecycle.Signal // fired when this vantage's report may have changed
	inAdvance     atomic.Bool      // see setInAdvance
	noting        sync.Mutex       // held by noteContact, so that the prober gets no older value after a newer one
}

func (p *probing) needed() bool { return p.votesUsed() || p.inAdvance.Load() }

// setInAdvance says whether to probe because the node may soon decide alone.
func (p *probing) setInAdvance(on bool) {
	if p.inAdvance.Swap(on) != on {
		p.local.changed.Fire() // wakes followState
	}
}

// ownReport returns the results of this node's probes, and why it abstains if it does.
func (p *probing) ownReport() *rota.Report { return p.complete(*p.prober.Report()) }

// votes is ownReport for a leader.
func (p *probing) votes() *rota.Report {
	p.noteContact()
	return p.complete(*p.prober.Votes())
}

func (p *probing) noteContact() {
	p.noting.Lock()
	defer p.noting.Unlock()
	p.prober.SetContact(p.contact())
}

func (p *probing) complete(r rota.Report) *rota.Report {
	r.Vantage = p.name
	r.Abstain = p.selfCheck.Abstention().Text
	return &r
}

// troubles warns if this node cannot keep up with its checks.
func (p *probing) troubles() []rota.Trouble {
	worst, late := p.prober.Lateness()
	if !late {
		return nil
	}
	t := rota.Troublef(rota.TroubleProbesLate,
		"probes start up to %v late, so this node may need %v instead of %v to notice a failure and begin the failover;",
		worst.Delay.Round(time.Second), worst.Expected.Round(time.Second), worst.Usual.Round(time.Second))
	t.Advice = "give rota more processor time, or raise the interval of the checks"
	return []rota.Trouble{t}
}

// followState gives the current targets to the prober, and wakes all who wait for changes.
func (p *probing) followState(ctx context.Context) error {
	for probed := (state.TargetSet{}); ; {
		applied, leader, decided := p.events.Changed(), p.events.LeaderChanged(), p.local.changed.Wait()
		opinions, abstention := p.prober.Changed(), p.selfCheck.Changed.Wait()
		var ts state.TargetSet
		if st := p.events.State(); p.needed() && p.hasVote(st) {
			ts = st.TargetSet()
		}
		p.prober.Edit(ts.Since(probed))
		probed = ts // also if the same: the next comparison is then fast, and an old configuration is freed
		p.reportChanged.Fire()
		p.decisionsChanged.Fire()
		select {
		case <-ctx.Done():
			return nil
		case <-applied:
		case <-leader:
		case <-decided:
		case <-opinions:
		case <-abstention:
		}
	}
}

// hasVote reports whether this node is a vantage. A replica takes the place of the one that led last.
func (p *probing) hasVote(st *state.State) bool {
	return slices.ContainsFunc(st.SpecWithoutServices().Vantages, func(v rota.Vantage) bool { return !v.Agent && (v.Name == p.name || p.local.replica != nil) })
}

// runSelfCheck checks this node until ctx ends: its contact, its uplink, and what it can no longer probe.
// While it abstains its report says why, and the log has the begin and the end.
func (p *probing) runSelfCheck(ctx context.Context) error {
	seen := filepath.Join(p.current.config().Node.DataDir, probe.SeenFile+"-uplink")
	uplink := probe.New(probe.Options{Vantage: p.name, Network: p.network, Log: p.log.With("component", "uplink"), Uplink: true, SeenFile: seen})
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { _ = uplink.Run(ctx) }) // returns only when ctx ends
	var given *config.Uplink
	for {
		p.noteContact()
		now := p.current.config().Uplink
		if !p.needed() {
			now = nil
		}
		if now != given {
			given = now
			uplink.Set(uplinkTargets(now))
			p.uplink.use(uplinkTargets(now))
		}
		report := uplink.Report()
		p.uplink.note(report)
		other := uplinkAbstention(given, report)
		if other.Cause == "" {
			other = p.selfCheck.VisibilityAbstention(p.prober.VisibilityLoss())
		}
		p.selfCheck.Update(other)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(clock.Aligned(selfcheck.Every)):
		}
	}
}

func uplinkTargets(u *config.Uplink) []rota.Target {
	if u == nil {
		return nil
	}
	return u.Checks
}

// uplinkAbstention returns a reason to abstain if too many uplink checks fail.
func uplinkAbstention(u *config.Uplink, r *rota.Report) rota.Abstention {
	if u == nil {
		return rota.Abstention{}
	}
	var down []string
	for _, o := range r.Opinions {
		if o.Status == rota.Down {
			down = append(down, o.Target.Question())
		}
	}
	return rota.CutOff(len(down), len(u.Checks), u.Need, humanize.Few(down, ", "))
}

// uplinkAnswersWithin is how long a new check of the uplink may take until it has answered. It is tried every second.
const uplinkAnswersWithin = 15 * time.Second

// uplinkAnswers remembers which checks of vantage.uplink have ever answered this process. A check that never answers
// either makes the node abstain for no reason, or has no result, and then hides that the node is cut off. The zero value
// is ready.
type uplinkAnswers struct {
	mu     sync.Mutex // guards checks
	checks []uplinkCheck
}

type uplinkCheck struct {
	id       rota.TargetID
	since    time.Time // when the node began to try it
	answered bool
}

// use replaces the checks. What is known about a check that stays is kept.
func (u *uplinkAnswers) use(targets []rota.Target) {
	u.mu.Lock()
	defer u.mu.Unlock()
	var next []uplinkCheck
	for _, t := range targets {
		check := uplinkCheck{id: t.ID, since: time.Now()}
		for _, known := range u.checks {
			if known.id == t.ID {
				check = known
			}
		}
		next = append(next, check)
	}
	u.checks = next
}

// note takes in the report of the checks.
func (u *uplinkAnswers) note(r *rota.Report) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, o := range r.Opinions {
		for i := range u.checks {
			if c := &u.checks[i]; c.id == o.Target && o.Status == rota.Up {
				c.answered = true
			}
		}
	}
}

// evidence is readiness.Node.Uplink.
func (u *uplinkAnswers) evidence() *readiness.Evidence {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.checks) == 0 {
		return nil
	}
	out := &readiness.Evidence{Result: readiness.Holds}
	var silent []string
	for _, c := range u.checks {
		switch {
		case c.answered:
		case time.Since(c.since) < uplinkAnswersWithin:
			out = &readiness.Evidence{Result: readiness.NotTried, Text: "the node has just begun to try it"}
		default:
			silent = append(silent, c.id.Question())
		}
	}
	if len(silent) == 0 {
		return out
	}
	return &readiness.Evidence{
		Result: readiness.Fails,
		Text:   "no probe of " + humanize.Few(silent, ", ") + " has succeeded since rota started",
		Cure:   "in vantage.uplink, list only checks that this node can reach while its network works",
	}
}
