package node

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
)

const (
	judgeEvery       = 3 * time.Second
	judgeShare       = 300 // with many services, judging takes at most this part of the time
	judgeChangeShare = 20  // the same while the state changes, because people then watch the report

	copyFailoverEvery   = 5 * time.Second // there may be hundreds of standbys
	copyFailoverTimeout = 3 * time.Second
	copyFailoverLasts   = 30 * time.Second // without an answer; longer than an election, so that warnings do not pause
)

// failoverKeeper keeps the report on whether the next failovers would work. It judges the services while this node
// leads. Otherwise it copies the leader's report, because only the leader reads the other DNS, and a standby under a
// Lease does not even probe.
type failoverKeeper struct {
	name string // of the node
	*states
	surge  *surge
	facts  func(*state.State) *readiness.Facts
	leads  func() bool
	leader func() leaderAccess

	evidenceChanges func() uint64 // of the prober

	started   time.Time // when the node was made
	deadlines evidence.Deadlines

	kept atomic.Pointer[keptFailover] // nil: there is no report
}

type keptFailover struct {
	report *status.FailoverReport
	reply  func() failoverReply // for other nodes
}

// failoverRequest asks the leader for its report.
type failoverRequest struct {
	Has time.Time `json:"has,omitzero"` // Changed of the copy that the node has
}

// failoverReply has the report, unless the node has it already.
type failoverReply struct {
	Report  *status.FailoverReport `json:"report,omitempty"`
	Failing []failureCount         `json:"failing,omitempty"` // Report.Failing, which the JSON of a report lacks
}

type failureCount struct {
	Condition rota.FailoverCondition `json:"condition"`
	Severity  readiness.Severity     `json:"severity"`
	Cause     readiness.Cause        `json:"cause"`
	Services  int                    `json:"services"`
}

// report is status.Sources.Failover.
func (k *failoverKeeper) report() *status.FailoverReport {
	if kept := k.kept.Load(); kept != nil {
		return kept.report
	}
	return nil
}

// judgeService is status.Sources.Judge.
func (k *failoverKeeper) judgeService(st *state.State, svc *rota.Service) readiness.Service {
	return readiness.NewJudge(k.facts(st)).Service(svc)
}

func (k *failoverKeeper) run(ctx context.Context) error {
	var current time.Time   // when the report was last known to be current
	var rest judgeRest      // until the next judgment
	var usual time.Duration // that judging takes
	var judged judgedInputs // of the report, while this node leads
	for wait := time.Second; clock.Pause(ctx, wait, nil) == nil; {
		if k.leads() {
			wait = clock.Aligned(judgeEvery) // also between rare judgments, to notice the end of the term
			current = time.Now()
			if !rest.isOver(judged.state.Value() != k.decided()) {
				continue
			}
			k.surge.giveWay(ctx)
			if ctx.Err() != nil || !k.leads() {
				continue
			}
			current = time.Now()
			evidenceChanges := k.evidenceChanges()
			facts := k.facts(k.decided())
			inputs := inputsOf(facts, evidenceChanges)
			if judged.stillHoldFor(inputs) {
				rest = judgeRest{time.Now(), min(time.Since(current), usual)}
				continue
			}
			judged = inputs
			k.judgeAll(facts)
			took := time.Since(current)
			// A single slow round, as after a stop of the process, must not delay the next round by hours.
			rest = judgeRest{time.Now(), min(took, usual)}
			usual = took
			continue
		}
		wait = copyFailoverEvery
		rest = judgeRest{}
		judged = judgedInputs{}
		if k.copyFromLeader(ctx) == nil {
			current = time.Now()
			continue
		}
		if time.Since(current) > copyFailoverLasts {
			k.kept.Store(nil)
		}
	}
	return nil
}

// judgeRest is the pause after a round of judging.
type judgeRest struct {
	began time.Time
	work  time.Duration // that the round took
}

func (r judgeRest) isOver(hasNewState bool) bool {
	if hasNewState {
		return time.Since(r.began) >= judgeChangeShare*r.work
	}
	return time.Since(r.began) >= judgeShare*r.work
}

// judgeAll replaces the report if the judgment has changed.
func (k *failoverKeeper) judgeAll(facts *readiness.Facts) {
	next := &status.FailoverReport{Node: k.name, Report: *readiness.NewJudge(facts).All(nil)}
	if last := k.report(); last != nil {
		next.Changed = last.Changed
		if reflect.DeepEqual(next, last) {
			return
		}
	}
	next.Changed = time.Now().UTC()
	k.keep(next)
}

func (k *failoverKeeper) keep(r *status.FailoverReport) {
	k.kept.Store(&keptFailover{r, sync.OnceValue(func() failoverReply { return replyWith(*r) })})
}

func (k *failoverKeeper) copyFromLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, copyFailoverTimeout)
	defer cancel()
	var q failoverRequest
	if last := k.report(); last != nil {
		q.Has = last.Changed
	}
	reply, err := failoverCall.ask(ctx, k.leader(), q)
	if err != nil || reply.Report == nil {
		return err
	}
	reply.Report.Failing = map[readiness.Failure]int{}
	for _, f := range reply.Failing {
		reply.Report.Failing[readiness.Failure{Condition: f.Condition, Severity: f.Severity, Cause: f.Cause}] = f.Services
	}
	k.keep(reply.Report)
	return nil
}

// answer answers the request of another node.
func (k *failoverKeeper) answer(_ context.Context, q failoverRequest) (failoverReply, error) {
	kept := k.kept.Load()
	switch {
	case !k.leads() || kept == nil:
		return failoverReply{}, cluster.ErrNoLeader
	case kept.report.Changed.Equal(q.Has):
		return failoverReply{}, nil
	}
	return kept.reply(), nil
}

// maxCopyBytes leaves room for the counts in a reply. A line of 6 Mbit/s carries it within copyFailoverTimeout.
const maxCopyBytes = membership.MaxPeerAnswer / 2

// replyWith returns a reply that fits into an answer to another node. A report that is too large loses names first, and
// then its last entries. The counts stay, so the other node knows that its list is incomplete.
func replyWith(r status.FailoverReport) failoverReply {
	r.Entries = slices.Clone(r.Entries)
	for names := readiness.MaxNames; jsonSize(r) > maxCopyBytes; {
		if names == 1 {
			kept := len(r.Entries) / 2
			r.LeftOut += len(r.Entries) - kept
			r.Entries = r.Entries[:kept]
			continue
		}
		names /= 2
		for i := range r.Entries {
			e := &r.Entries[i]
			e.Names = e.Names[:min(len(e.Names), names)]
		}
	}
	out := failoverReply{Report: &r}
	for f, n := range r.Failing {
		out.Failing = append(out.Failing, failureCount{f.Condition, f.Severity, f.Cause, n})
	}
	return out
}

func jsonSize(r status.FailoverReport) int {
	b, _ := json.Marshal(r) // texts and numbers cause no error
	return len(b)
}

// rejudgeAfter is how long a judgment lasts while nothing but the time changes, as when a certificate nears its end.
const rejudgeAfter = 30 * time.Second

// judgedInputs stands for the facts of a judgment, in a form that can be compared. Judging 60 services every 3 seconds
// would take a fifth of the processor time of a node at rest.
type judgedInputs struct {
	at              time.Time
	state           weak.Pointer[state.State] // weak, because a former state may take hundreds of megabytes
	evidenceChanges uint64                    // stands for Facts.Probe
	proxying        []bool                    // stands for Publisher.ProxiesNew: its results for both arguments
	others          readiness.Facts           // without the time, the state and the functions
}

func inputsOf(facts *readiness.Facts, evidenceChanges uint64) judgedInputs {
	others := *facts
	others.Now = time.Time{}
	others.State = nil
	others.Probe = nil
	others.OldTTLs = nil     // they change only with the state and the time
	others.IdlePattern = nil // an edit of a check changes the state too
	others.Publishers = slices.Clone(facts.Publishers)
	var proxying []bool
	for i, p := range facts.Publishers {
		if p.ProxiesNew != nil {
			proxying = append(proxying, p.ProxiesNew(false), p.ProxiesNew(true))
		}
		others.Publishers[i].ProxiesNew = nil
	}
	return judgedInputs{
		at: time.Now(), state: weak.Make(facts.State), evidenceChanges: evidenceChanges, proxying: proxying, others: others,
	}
}

// stillHoldFor reports whether the judgment of the inputs is also the judgment of later inputs.
func (in judgedInputs) stillHoldFor(later judgedInputs) bool {
	isRecent := later.at.Sub(in.at) < rejudgeAfter
	isSameHealth := later.state == in.state && later.evidenceChanges == in.evidenceChanges
	isSameSetup := slices.Equal(later.proxying, in.proxying) && reflect.DeepEqual(later.others, in.others)
	return isRecent && isSameHealth && isSameSetup
}
