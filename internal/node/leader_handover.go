package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/util/clock"
)

// A leader hands over its leadership if it cannot write to a DNS to which another node can write.
const (
	dnsLostAfter     = scenario.DNSLostAfter
	askBetterEvery   = 10 * time.Second // between two rounds of questions
	askBetterTimeout = 10 * time.Second // for all nodes to answer
	tryDNSTimeout    = 8 * time.Second  // for a node to try its DNS servers
	maxAskedZones    = 3                // of one publisher, because each costs the other nodes a request
)

// handover finds a node that can write to more DNS servers than this one.
type handover struct {
	raft    *cluster.Node
	net     *membership.Network // nil: the node runs alone
	current *currentConfig
	trials  *trials
	frozen  func() string // why this node may publish nothing, or ""

	successor atomic.Pointer[successor]
}

// reach returns to which DNS a node with these results can write.
func (r trialResults) reach() leader.Reach {
	out := leader.Reach{Publishers: []string{}, Except: map[string][]rota.Name{}}
	for _, report := range r.Publishers {
		if report.DryRun {
			out.DryRun = append(out.DryRun, report.Publisher)
		}
		if report.FailsEverywhere() {
			continue
		}
		out.Publishers = append(out.Publishers, report.Publisher)
		for _, f := range report.Faults {
			out.Except[report.Publisher] = append(out.Except[report.Publisher], f.Zone)
		}
	}
	return out
}

// losses returns the faults of which another node may be free. overdue means that trials have shown one of them for
// dnsLostAfter, so a node that was elected with a refused key need not wait again. A refused write is never overdue:
// a new leader writes at once, which may end it.
func (r trialResults) losses(now time.Time) (lost []leader.Loss, overdue bool) {
	for _, name := range r.Missing {
		lost = append(lost, leader.Loss{Publisher: name})
	}
	for _, report := range r.Publishers {
		asked := 0
		for _, f := range report.Faults {
			if !f.MayBeLocal() {
				continue
			}
			if asked < maxAskedZones {
				lost = append(lost, leader.Loss{Publisher: report.Publisher, Zone: f.Zone})
				asked++
			}
			isLasting := f.Confirmed && now.Sub(f.Since) >= dnsLostAfter
			if isLasting && f.Source != publish.FoundByWrite {
				overdue = true
			}
		}
	}
	return lost, overdue
}

// watchDNSReach returns cluster.ErrUnfit if this leader cannot write to a DNS for a while, another voter can write
// more than this node, and leadership may be handed over now.
func (h *handover) watchDNSReach(ctx context.Context) error {
	if h.net == nil {
		return nil
	}
	var lostSince, askedAt time.Time
	for clock.Pause(ctx, clock.Aligned(time.Second), nil) == nil {
		lost, overdue := h.trials.results().losses(time.Now())
		if len(lost) == 0 {
			lostSince = time.Time{}
			continue
		}
		if lostSince.IsZero() {
			lostSince = time.Now()
		}
		isLasting := overdue || time.Since(lostSince) >= dnsLostAfter
		if !isLasting || time.Since(askedAt) < askBetterEvery || !h.raft.MayTransfer() {
			continue
		}
		if m, found := h.findSuccessor(ctx, lost); found {
			h.successor.Store(&successor{time.Now(), m.ID})
			return fmt.Errorf("%w: it cannot write with the publishers %v, and %s can write more", cluster.ErrUnfit, publishersOf(lost), m.Label())
		}
		askedAt = time.Now()
	}
	return nil
}

func publishersOf(lost []leader.Loss) []string {
	var names []string
	for _, l := range lost {
		names = append(names, l.Publisher)
	}
	return slices.Compact(names)
}

// findSuccessor lets the other voters try their publishers again, and returns the first that proves better than this
// node. It does not wait for the others, because a dead node would delay the failover by askBetterTimeout.
func (h *handover) findSuccessor(ctx context.Context, lost []leader.Loss) (cluster.Member, bool) {
	ctx, cancel := context.WithTimeout(ctx, askBetterTimeout)
	defer cancel()
	question := url.Values{}
	for _, l := range lost {
		question.Add(l.Publisher, string(l.Zone))
	}
	path := membership.DNSReachPath + "?" + question.Encode()
	var first atomic.Pointer[cluster.Member]
	var requests sync.WaitGroup
	for _, m := range h.raft.Members() {
		if !m.Voter || m.Self || h.raft.CheckSuccessor(m.ID) != nil {
			continue
		}
		requests.Go(func() {
			var there leader.Reach
			if h.net.Call(ctx, m.ID, http.MethodGet, path, nil, &there) == nil && h.isBetter(there, lost) {
				first.CompareAndSwap(nil, &m)
				cancel()
			}
		})
	}
	requests.Wait()
	if m := first.Load(); m != nil {
		return *m, true
	}
	return cluster.Member{}, false
}

// isBetter compares an answer with what this node knows now, because the DNS may have come back during the question.
func (h *handover) isBetter(there leader.Reach, asked []leader.Loss) bool {
	here := h.trials.results()
	lost, _ := here.losses(time.Now())
	lost = slices.DeleteFunc(lost, func(l leader.Loss) bool { return !slices.Contains(asked, l) })
	return leader.ReachesMore(there, here.reach(), lost)
}

// successor is a node that can write more than this node. It is never changed.
type successor struct {
	at time.Time
	id string
}

// successorFor is how long its answer counts. Within that time leadership is handed over.
const successorFor = 30 * time.Second

// checkBetterLeader returns an error unless a voter has just proved that it can write more than this node.
func (h *handover) checkBetterLeader(_ context.Context, m cluster.Member) error {
	s := h.successor.Load()
	if s == nil || s.id != m.ID || time.Since(s.at) > successorFor {
		return errors.New("it cannot write to more DNS servers than this node")
	}
	return nil
}

// serveReach answers membership.DNSReachPath. The query has, by publisher, the zones that the leader has lost.
func (h *handover) serveReach(w http.ResponseWriter, r *http.Request) {
	membership.NodeHandler(membership.MaxRequest, func(ctx context.Context, _ link.Identity, _ struct{}) (leader.Reach, error) {
		return h.tryDNS(ctx, r.URL.Query()), nil
	})(w, r)
}

// tryDNS tries the publishers of this node now. A publisher whose trial does not end in time counts as unreachable.
//
// A leader may ask every ten seconds for weeks, for example about a mistyped name that no node can write. So this node
// first tries what the leader has lost, and tries its other publishers only if it can do better there.
func (h *handover) tryDNS(ctx context.Context, lost url.Values) leader.Reach {
	ctx, cancel := context.WithTimeout(ctx, tryDNSTimeout)
	defer cancel()
	var asked, others []*publish.Publisher
	for _, p := range h.current.Load().publishers {
		if lost.Has(p.Name()) {
			asked = append(asked, p)
		} else {
			others = append(others, p)
		}
	}
	var results trialResults
	if h.frozen() == "" {
		results.Publishers = h.tryPublishers(ctx, asked, lost)
	}
	mayHelp := func(r publish.AccessReport) bool { return !failsInAll(r, zonesOf(lost, r.Publisher)) }
	if slices.ContainsFunc(results.Publishers, mayHelp) {
		results.Publishers = append(results.Publishers, h.tryPublishers(ctx, others, lost)...)
	}
	return results.reach()
}

// tryPublishers tries publishers at the same time, and returns the reports of those whose trials have ended.
func (h *handover) tryPublishers(ctx context.Context, publishers []*publish.Publisher, lost url.Values) []publish.AccessReport {
	answered := make([]bool, len(publishers))
	var tries sync.WaitGroup
	for i, p := range publishers {
		tries.Go(func() { answered[i] = h.tryPublisher(ctx, p, lost) })
	}
	tries.Wait()
	var reports []publish.AccessReport
	for i, p := range publishers {
		if answered[i] {
			reports = append(reports, p.AccessReport())
		}
	}
	return reports
}

// tryPublisher reports whether the publisher's AccessReport is complete.
func (h *handover) tryPublisher(ctx context.Context, p *publish.Publisher, lost url.Values) bool {
	options := h.trials.optionsFor(p)
	options.Zones = zonesOf(lost, p.Name())
	if failsInAll(p.AccessReport(), options.Zones) { // the regular trials notice when that ends
		return true
	}
	if p.Try(ctx, options) != nil {
		return false
	}
	return !lost.Has(p.Name()) || p.ScriptAnswers(ctx, options.Zones)
}

// zonesOf returns the zones of a publisher that a leader has asked about.
func zonesOf(lost url.Values, publisher string) (zones []rota.Name) {
	for _, text := range lost[publisher] {
		if zone, err := rota.ParseName(text); err == nil && text != "" && len(zones) < maxAskedZones {
			zones = append(zones, zone)
		}
	}
	return zones
}

// failsInAll reports whether each of the zones has a confirmed fault. It is false without zones.
func failsInAll(r publish.AccessReport, zones []rota.Name) bool {
	for _, zone := range zones {
		if !slices.ContainsFunc(r.Faults, func(f publish.Fault) bool { return f.Zone == zone && f.Confirmed }) {
			return false
		}
	}
	return len(zones) > 0
}
