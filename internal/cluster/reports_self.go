package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits for the reports about one endpoint.
const (
	selfReportBurst         = 10  // at once
	selfReportRate          = 1.0 // a second on average
	maxReporters            = 8   // whose numbers are remembered
	maxReporterIncarnations = 32  // former incarnations of one reporter
	expireInterval          = time.Second
	maxExpireGap            = 5 * time.Second // after a longer gap, this process was stopped and could not receive reports
	publishLoadsInterval    = 5 * time.Second // a new load alone is not urgent
)

// SelfReports receives on the leader what endpoints report about themselves. It is kept in memory only, and combined in
// the report of the vantage rota.OwnAgent. All methods may be called from any goroutine.
type SelfReports struct {
	node    *Node
	changed chan struct{} // the report must be published

	mu      sync.Mutex // guards the fields below
	targets map[rota.TargetID]*targetState
	seq     uint64

	catalog        *state.Catalog         // for which downIfSilent was found
	downIfSilent   map[rota.TargetID]bool // see state.Catalog.DownIfSilent
	listeningSince time.Time              // since when reports can reach this leader without a known break
	expiredAt      time.Time              // the last call of expire; zero: none in this term

	newLoads    bool // since the last report
	publishedAt time.Time

	refused     map[string]uint64 // by reason
	duplicateAt time.Time         // when two processes last used one name
	trouble     rota.Trouble      // about that
}

// targetState is the last self-report of a target.
type targetState struct {
	opinion    *rota.Opinion
	load       *float64  // nil: the last report had none, or is too old
	receivedAt time.Time // by this node's clock; before the first report, when this leader began to wait for it
	tokens     float64
	filled     time.Time
	reporters  map[string]*reporter
}

// reporter contains the numbers of the reports of one name.
type reporter struct {
	incarnation, seq uint64
	began            time.Time // when the first report of this incarnation arrived
	lastSeen         time.Time
	former           []uint64 // former incarnations, oldest first
}

// SelfReportRefusals are the reasons of refusals: too many reports, older than the last one, from a second process with
// the same name.
var SelfReportRefusals = []string{"often", "before", "twice"}

// Errors of SelfReports.Receive.
var (
	ErrOldSelfReport         = errors.New("a newer report was accepted before")
	ErrDuplicateSelfReporter = errors.New("two processes report with the same name")
	ErrTooManySelfReports    = errors.New("too many reports about one endpoint: wait before the next")
)

// NewSelfReports returns the self-reports that a node accepts.
func NewSelfReports(n *Node) *SelfReports {
	return &SelfReports{node: n, changed: make(chan struct{}, 1), targets: map[rota.TargetID]*targetState{}, refused: map[string]uint64{}}
}

// Receive accepts a self-report and returns its target. The caller has verified the sender. Errors are those of
// Catalog.ReportedTarget, ErrNotLeader, ErrTooManySelfReports, ErrOldSelfReport if the number is not new, and
// ErrDuplicateSelfReporter if two processes use the same name.
func (k *SelfReports) Receive(x state.EndpointReport) (rota.Target, error) {
	if !k.node.consensus.leading() {
		return rota.Target{}, ErrNotLeader
	}
	t, err := k.node.State().Catalog().ReportedTarget(x)
	if err != nil {
		return rota.Target{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.node.clock()
	s := k.stateOf(t.ID, now)
	s.tokens = min(selfReportBurst, s.tokens+selfReportRate*now.Sub(s.filled).Seconds())
	s.filled = now
	if s.tokens < 1 {
		k.refused["often"]++
		return t, ErrTooManySelfReports
	}
	s.tokens--
	if err := s.checkOrder(x, now); err != nil {
		kind := "before"
		if errors.Is(err, ErrDuplicateSelfReporter) {
			kind, k.duplicateAt = "twice", now
			k.trouble = rota.Trouble{Kind: rota.TroubleDuplicateReporter, Cause: fmt.Sprintf("two processes report as %s about %s", x.By, t.ID), Advice: "stop one of them"}
		}
		k.refused[kind]++
		k.node.log.Warn("a report about an endpoint was refused", "target", t.ID, "by", x.By, "err", err)
		return t, err
	}
	k.newLoads = k.newLoads || s.load != nil || x.Load != nil
	s.receivedAt, s.load = now, x.Load
	reason := "reported by " + x.By
	if x.Reason != "" {
		reason += ": " + x.Reason
	}
	next := rota.Opinion{Target: t.ID, Status: x.Status, Class: rota.ClassSaid, Reason: text.CleanReason("%s", reason), Since: now.UTC().Round(0)}
	if x.Status == rota.Up {
		last := uint8(0)
		if s.opinion != nil {
			last = s.opinion.Weight
		}
		next.Weight = rota.RoundWeight(last, x.Weight)
	}
	k.setOpinion(s, next)
	return t, nil
}

// stateOf returns the state of a target, and adds it if there is none.
func (k *SelfReports) stateOf(id rota.TargetID, now time.Time) *targetState {
	if k.targets[id] == nil {
		k.targets[id] = &targetState{receivedAt: now, tokens: selfReportBurst, filled: now, reporters: map[string]*reporter{}}
	}
	return k.targets[id]
}

// duplicateShownFor is how long Troubles reports a duplicate name.
const duplicateShownFor = 5 * time.Minute

// Troubles says whether two processes report under one name.
func (k *SelfReports) Troubles() []rota.Trouble {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.duplicateAt.IsZero() || k.node.clock().Sub(k.duplicateAt) >= duplicateShownFor {
		return nil
	}
	return []rota.Trouble{k.trouble}
}

// Stats returns the number of refused reports by reason.
func (k *SelfReports) Stats() map[string]uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.refused)
}

// checkOrder returns an error unless the report is newer than the last one of the same reporter.
func (s *targetState) checkOrder(x state.EndpointReport, now time.Time) error {
	if x.Incarnation == 0 && x.Seq == 0 {
		return nil // this reporter does not number its reports
	}
	p := s.reporters[x.By]
	if p == nil {
		if len(s.reporters) >= maxReporters {
			oldest := slices.MinFunc(slices.Collect(maps.Keys(s.reporters)), func(a, b string) int { return s.reporters[a].lastSeen.Compare(s.reporters[b].lastSeen) })
			delete(s.reporters, oldest)
		}
		p = &reporter{incarnation: x.Incarnation, began: now}
		s.reporters[x.By] = p
	}
	switch {
	case x.Incarnation == p.incarnation:
		if x.Seq <= p.seq {
			return fmt.Errorf("%w: number %d after %d", ErrOldSelfReport, x.Seq, p.seq)
		}
	case slices.Contains(p.former, x.Incarnation):
		if now.Sub(p.began) <= replacedGrace {
			return fmt.Errorf("%w: it is from the previous process", ErrOldSelfReport)
		}
		return fmt.Errorf("%w: stop one of the two that report as %s", ErrDuplicateSelfReporter, x.By)
	default:
		p.former = append(p.former, p.incarnation)
		p.former = p.former[max(0, len(p.former)-maxReporterIncarnations):]
		p.incarnation, p.began = x.Incarnation, now
	}
	p.seq, p.lastSeen = x.Seq, now
	return nil
}

// setOpinion replaces the opinion about a target. Changes are published together a little later, since a report
// contains all targets.
func (k *SelfReports) setOpinion(s *targetState, next rota.Opinion) {
	if was := s.opinion; was != nil {
		if was.Status == next.Status {
			next.Since = was.Since
		}
		if *was == next {
			return
		}
	}
	s.opinion = &next
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

// publish replaces the report of rota.OwnAgent.
func (k *SelfReports) publish() {
	r := &rota.Report{Vantage: rota.OwnAgent, At: k.node.clock()}
	k.newLoads, k.publishedAt = false, r.At
	for id, s := range k.targets {
		if s.load != nil && rota.IsLoad(*s.load) {
			r.Loads = append(r.Loads, rota.Measurement{Target: id, Load: float32(*s.load)})
		}
		if s.opinion != nil {
			r.Opinions = append(r.Opinions, s.opinion)
		}
	}
	slices.SortFunc(r.Opinions, func(a, b *rota.Opinion) int { return cmp.Compare(a.Target, b.Target) })
	slices.SortFunc(r.Loads, rota.Measurement.Compare)
	k.seq++
	r.Seq = k.seq
	k.node.reports.add(r)
}

// Run expires old reports until ctx ends, and then forgets all: the next leader receives new ones. Run it while this
// node leads.
func (k *SelfReports) Run(ctx context.Context) {
	tick := time.NewTimer(clock.Aligned(expireInterval))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			k.mu.Lock()
			clear(k.targets)
			k.catalog, k.expiredAt = nil, time.Time{}
			k.publish()
			k.mu.Unlock()
			return
		case <-k.changed:
			select {
			case <-ctx.Done():
			case <-time.After(gatherReports):
				k.mu.Lock()
				select {
				case <-k.changed: // it is published now
				default:
				}
				k.publish()
				k.mu.Unlock()
			}
		case <-tick.C:
			k.expire()
			tick.Reset(clock.Aligned(expireInterval))
		}
	}
}

// expire votes on targets without a recent report, and removes those that are no longer configured.
func (k *SelfReports) expire() {
	k.mu.Lock()
	defer k.mu.Unlock()
	now, st, gone := k.node.clock(), k.node.State(), false
	if now.Sub(k.expiredAt) > maxExpireGap || k.leaderAbstains() {
		k.listeningSince = now
	}
	k.expiredAt = now
	if catalog := st.Catalog(); catalog != k.catalog {
		k.catalog, k.downIfSilent = catalog, catalog.DownIfSilent()
		for id := range k.downIfSilent {
			k.stateOf(id, now) // its host may have died before this node became the leader
		}
	}
	for id, s := range k.targets {
		t, ok := st.Target(id)
		if !ok {
			delete(k.targets, id)
			gone = true
			continue
		}
		k.judgeSilence(t, s, now)
	}
	if gone || k.newLoads && now.Sub(k.publishedAt) >= publishLoadsInterval {
		k.publish()
	}
}

// leaderAbstains reports whether this node distrusts its own view, for example because it has lost its uplink.
func (k *SelfReports) leaderAbstains() bool {
	reports := k.node.Reports()
	i, found := findReport(reports, k.node.name)
	return found && reports[i].Abstain != ""
}

// judgeSilence replaces an opinion that is older than max_age. Silence means down only if the leader could have received
// a report during that whole time. Otherwise the opinion becomes unknown, which keeps the verdict.
func (k *SelfReports) judgeSilence(t rota.Target, s *targetState, now time.Time) {
	age := cmp.Or(t.Check.MaxAge, rota.DefaultMaxAge)
	if now.Sub(s.receivedAt) <= age {
		return
	}
	next := rota.Opinion{Target: t.ID, Class: rota.ClassStale, Since: now.UTC().Round(0)}
	if k.downIfSilent[t.ID] && now.Sub(k.listeningSince) > age {
		next.Status = rota.Down
	}
	switch last := s.opinion; {
	case last == nil && next.Status == rota.Unknown:
		return
	case last == nil:
		next.Reason = text.CleanReason("no report for %v", age)
	case last.Class != rota.ClassStale:
		next.Reason = text.CleanReason("no report for %v; the last one was %v, %s", age, last.Status, last.Reason)
	default:
		next.Reason = last.Reason
	}
	s.load = nil
	k.setOpinion(s, next)
}
