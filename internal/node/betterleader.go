package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/util/clock"
)

// A leader hands over its leadership if it cannot reach a DNS that another node can reach.
const (
	dnsLostAfter     = scenario.DNSLostAfter
	askBetterEvery   = 10 * time.Second // between two rounds of questions
	askBetterTimeout = 10 * time.Second // for all nodes to answer
	tryDNSTimeout    = 8 * time.Second  // for a node to try its DNS servers
)

// handover finds nodes that reach the DNS better than this one.
type handover struct {
	raft    *cluster.Node
	net     *membership.Network // nil: the node runs alone
	current *currentConfig

	betterLeaders atomic.Pointer[betterLeaders]
}

// dnsReach is a node's answer to membership.DNSReachPath.
type dnsReach struct {
	Unreachable []string `json:"unreachable"` // publishers that cannot reach their DNS from that node
}

// unreachablePublishers returns the publishers that cannot reach the DNS of any of their zones.
func (h *handover) unreachablePublishers() []string {
	var out []string
	for _, p := range h.current.Load().publishers {
		if s := p.Status(); reachesNoZone(s) {
			out = append(out, p.Name())
		}
	}
	return out
}

// reachesNoZone reports whether a publisher that has zones gets no answer for any of them.
func reachesNoZone(s publish.Status) bool {
	for _, z := range s.Zones {
		if !isUnreachable(z.Reasons) {
			return false
		}
	}
	return len(s.Zones) > 0 || isUnreachable(s.Lost)
}

func isUnreachable(rs []*provider.Reason) bool {
	return slices.ContainsFunc(rs, func(r *provider.Reason) bool { return r.Code == provider.CodeUnreachable })
}

// watchDNSReach returns cluster.ErrUnfit if this leader cannot reach a DNS for a while, another voter reaches more than
// this node, and leadership may be handed over now.
func (h *handover) watchDNSReach(ctx context.Context) error {
	if h.net == nil {
		return nil
	}
	since := time.Time{}
	for {
		if err := clock.Pause(ctx, time.Second, nil); err != nil {
			return nil
		}
		lost := h.unreachablePublishers()
		switch {
		case len(lost) == 0:
			since = time.Time{}
			continue
		case since.IsZero():
			since = time.Now()
		}
		if time.Since(since) < dnsLostAfter || !h.raft.MayTransfer() {
			continue
		}
		if ms := h.findBetterLeaders(ctx, lost); len(ms) > 0 {
			h.betterLeaders.Store(&betterLeaders{time.Now(), ms})
			return fmt.Errorf("%w: the publishers %v cannot reach their DNS from this node, and %s can reach more of them", cluster.ErrUnfit, lost, ms[0].Label())
		}
		since = time.Now().Add(askBetterEvery - dnsLostAfter)
	}
}

// betterLeaders are the nodes that reach the DNS better than this node. It is never changed.
type betterLeaders struct {
	at      time.Time
	members []cluster.Member
}

// betterLeadersFor is how long these answers count. Within that time leadership is handed over.
const betterLeadersFor = 30 * time.Second

// findBetterLeaders returns the voters that reach every DNS that this node reaches, and at least one more.
func (h *handover) findBetterLeaders(ctx context.Context, lost []string) (out []cluster.Member) {
	ctx, cancel := context.WithTimeout(ctx, askBetterTimeout)
	defer cancel()
	var asked []cluster.Member
	for _, m := range h.raft.Members() {
		if m.Voter && !m.Self && h.raft.CheckSuccessor(m.ID) == nil {
			asked = append(asked, m)
		}
	}
	fits := make([]bool, len(asked))
	var wg sync.WaitGroup
	for i, m := range asked {
		wg.Go(func() {
			var f dnsReach
			fits[i] = h.net.Call(ctx, m.ID, http.MethodGet, membership.DNSReachPath, nil, &f) == nil && leader.ReachesMore(f.Unreachable, lost)
		})
	}
	wg.Wait()
	for i, m := range asked {
		if fits[i] {
			out = append(out, m)
		}
	}
	return out
}

// checkBetterLeader returns an error unless a voter is known to reach the DNS better than this node.
func (h *handover) checkBetterLeader(_ context.Context, m cluster.Member) error {
	a := h.betterLeaders.Load()
	if a == nil || time.Since(a.at) > betterLeadersFor || !slices.ContainsFunc(a.members, func(x cluster.Member) bool { return x.ID == m.ID }) {
		return errors.New("it does not reach the DNS better than this node")
	}
	return nil
}

// tryDNS checks which publishers reach their DNS from this node. It only reads.
func (h *handover) tryDNS(ctx context.Context, _ link.Identity, _ struct{}) (dnsReach, error) {
	ctx, cancel := context.WithTimeout(ctx, tryDNSTimeout)
	defer cancel()
	publishers := h.current.Load().publishers
	blind := make([]bool, len(publishers))
	var wg sync.WaitGroup
	for i, p := range publishers {
		wg.Go(func() {
			plan, err := p.Plan(ctx)
			blind[i] = len(plan.Zones) > 0 || err != nil
			for _, z := range plan.Zones {
				blind[i] = blind[i] && isUnreachable(z.Reasons)
			}
		})
	}
	wg.Wait()
	f := dnsReach{Unreachable: []string{}}
	for i, p := range publishers {
		if blind[i] {
			f.Unreachable = append(f.Unreachable, p.Name())
		}
	}
	return f, nil
}
