package membership

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// movedNodes finds nodes that are no longer at the address in the cluster's state. It asks only at addresses that an
// operator named (cluster.join, a join token, `rota cluster add`). While a node still answers at its known address, no
// other address counts: a copy of its disk would have the same identity.
type movedNodes struct {
	own    func() string                                                  // address of this node
	nodeAt func(ctx context.Context, address string) (id string, ok bool) // which node of the cluster answers at an address
	hosts  resolve.Hosts                                                  // resolves the host names among the addresses
	wanted chan struct{}                                                  // somebody needs a node that was not looked for recently

	mu             sync.Mutex // guards the fields below
	named          []string
	resolved       []string             // addresses of the host names in named, at the last search
	resolvedAt     time.Time            // time of the last search
	found          map[string]movedNode // by id: nodes that have moved
	atKnownAddress map[string]time.Time // by id: when a node answered at its known address
}

// movedNode is where a node was found that is no longer at its known address. A host name has several entries: the name
// and its addresses, since the node itself may use any of them.
type movedNode struct {
	addresses  []string
	oldAddress string
}

const (
	searchEvery         = time.Second      // while there is no leader
	searchEveryWhileLed = 10 * time.Second // while this node leads and cannot reach all others
	searchTimeout       = 2 * time.Second  // for all answers
	resolveTimeout      = time.Second      // for host names; part of searchTimeout
	resolveAgainAfter   = 3 * time.Second  // host names may have other addresses by then
)

func newMovedNodes(named []string, own func() string, who func(context.Context, string) (string, bool)) *movedNodes {
	return &movedNodes{own: own, nodeAt: who, wanted: make(chan struct{}, 1), named: named, found: map[string]movedNode{}, atKnownAddress: map[string]time.Time{}}
}

// newAddress returns where a member answers that has moved, or "".
func (v *movedNodes) newAddress(m cluster.Member) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if p := v.found[m.ID]; p.oldAddress == m.Address && len(p.addresses) > 0 {
		return p.addresses[0]
	}
	return ""
}

// hasMovedTo reports whether a member has moved to an address, and whether that is certain. If it is not, a search
// begins.
func (v *movedNodes) hasMovedTo(m cluster.Member, address string) (yes, certain bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	at, seen := v.atKnownAddress[m.ID]
	switch p := v.found[m.ID]; {
	case p.oldAddress == m.Address && slices.Contains(p.addresses, address):
		return true, true
	case !v.mayResolveTo(address), seen && time.Since(at) < searchEveryWhileLed:
		return false, true
	}
	v.requestSearch()
	return false, false
}

// mayResolveTo reports whether an operator named an address, or a host name that may have this address. v.mu must be
// held.
func (v *movedNodes) mayResolveTo(address string) bool {
	return slices.Contains(v.named, address) || slices.Contains(v.resolved, address) ||
		time.Since(v.resolvedAt) > resolveAgainAfter && slices.ContainsFunc(v.named, isHostName)
}

// isHostName reports whether the host of an address with a port is a name.
func isHostName(address string) bool {
	_, err := netip.ParseAddrPort(address)
	return err != nil
}

// addAddresses adds addresses at which nodes may be.
func (v *movedNodes) addAddresses(addresses ...string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, at := range addresses {
		if !slices.Contains(v.named, at) {
			v.named = append(slices.Clip(v.named), at)
		}
	}
	v.requestSearch()
}

// requestSearch begins a search soon.
func (v *movedNodes) requestSearch() {
	select {
	case v.wanted <- struct{}{}:
	default:
	}
}

// search asks at all known addresses which node is there.
func (v *movedNodes) search(ctx context.Context, members []cluster.Member) {
	v.mu.Lock()
	named := v.named
	v.mu.Unlock()
	if len(named) == 0 {
		return
	}
	own := v.own()
	begun := time.Now()
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	leads := v.lookUp(ctx, named)
	ask := map[string]bool{}
	for _, m := range members {
		ask[m.Address] = true
	}
	var where, addresses []string // all named addresses, and the addresses of their host names
	for _, at := range named {
		if len(leads[at]) == 0 { // the resolver of host names remembers the last address that answered
			ask[at] = true
		}
		for _, to := range leads[at] {
			ask[to] = true
		}
		where = append(append(where, leads[at]...), at)
		addresses = append(addresses, leads[at]...)
	}
	for _, at := range append(leads[own], own) {
		delete(ask, at)
	}
	var answering sync.Mutex
	answers := map[string]string{}
	var asked sync.WaitGroup
	for at := range ask {
		asked.Go(func() {
			if id, ok := v.nodeAt(ctx, at); ok {
				answering.Lock()
				defer answering.Unlock()
				answers[at] = id
			}
		})
	}
	asked.Wait()
	for at, to := range leads {
		for _, x := range to {
			answers[at] = cmp.Or(answers[at], answers[x])
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.resolved, v.resolvedAt = addresses, time.Now()
	for _, m := range members {
		if answers[m.Address] == m.ID {
			v.atKnownAddress[m.ID] = begun
		}
		if p, ok := findMovedNode(m, where, answers, v.found[m.ID]); ok {
			v.found[m.ID] = p
		} else {
			delete(v.found, m.ID)
		}
	}
}

// lookUp returns the addresses of host names, with their ports. A node that has moved tells its address, not its host
// name.
func (v *movedNodes) lookUp(ctx context.Context, named []string) map[string][]string {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	var mu sync.Mutex // guards leads
	leads := map[string][]string{}
	var looking sync.WaitGroup
	for _, at := range named {
		host, port, err := net.SplitHostPort(at)
		if err != nil || !isHostName(at) {
			continue
		}
		looking.Go(func() {
			found, _ := v.hosts.Addresses(ctx, host)
			mu.Lock()
			defer mu.Unlock()
			for _, a := range found {
				leads[at] = append(leads[at], net.JoinHostPort(a.String(), port))
			}
		})
	}
	looking.Wait()
	return leads
}

// findMovedNode returns where a member answers that does not answer at its known address. answers has the ids of the
// nodes that answered, by address. If the member answers nowhere, its previous place stays, unless another node answers
// there.
func findMovedNode(m cluster.Member, named []string, answers map[string]string, before movedNode) (movedNode, bool) {
	if m.Self || answers[m.Address] == m.ID {
		return movedNode{}, false
	}
	now := movedNode{oldAddress: m.Address}
	for _, at := range named {
		if answers[at] == m.ID && !slices.Contains(now.addresses, at) {
			now.addresses = append(now.addresses, at)
		}
	}
	if len(now.addresses) > 0 {
		return now, true
	}
	return before, before.oldAddress == m.Address && !slices.ContainsFunc(before.addresses, func(at string) bool { return answers[at] != "" })
}

func (v *movedNodes) all() map[string]movedNode {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.found)
}

// findMovedNodes searches for members while there is no leader, while this node leads and cannot reach them, and on
// request.
func (ms *Members) findMovedNodes(ctx context.Context) error {
	v := ms.net.moved
	for {
		changed := ms.raft.LeaderChanged()
		wait, missing := searchEvery, ms.raft.Members()
		if leader, led := ms.raft.Leader(); led {
			wait = searchEveryWhileLed
			missing = slices.DeleteFunc(missing, func(m cluster.Member) bool {
				return !leader.Self || m.LastContact >= 0 && m.LastContact < searchEveryWhileLed
			})
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-v.wanted:
			missing = ms.raft.Members()
		case <-changed:
			missing = nil
		case <-ctx.Done():
		}
		t.Stop()
		if ctx.Err() != nil {
			return nil
		}
		if len(missing) == 0 {
			continue
		}
		before := v.all()
		v.search(ctx, missing)
		for id, p := range v.all() {
			if !slices.Equal(before[id].addresses, p.addresses) {
				ms.log.Info("a node has moved", "node", id, "from", p.oldAddress, "to", p.addresses[0])
			}
		}
	}
}

// moveNotice has addresses of nodes that have moved.
type moveNotice struct {
	Addresses []string `json:"addresses"`
}

// reportMove follows up an operator's word about where a member is now, while no leader can order the change. If that
// member answers there, this node tells it its own address. Then both can reach each other and vote.
func (ms *Members) reportMove(ctx context.Context, c command) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	id, ok := ms.net.nodeAt(ctx, c.Address)
	if !ok || !slices.ContainsFunc(ms.raft.Members(), func(m cluster.Member) bool { return m.ID == id && !m.Self && (c.ID == m.ID || c.ID == m.Name) }) {
		return
	}
	ms.net.moved.addAddresses(c.Address)
	if err := ms.net.Call(ctx, c.Address, http.MethodPost, movedPath, moveNotice{[]string{ms.net.Address}}, nil); err != nil {
		ms.log.Warn("the address of this node could not be sent to a node that has moved", "node", c.ID, "address", c.Address, "err", err)
	}
}

// checkMove checks whether a member is at a new address and no longer at its known one. It may have answered at the
// known one a moment ago.
func (ms *Members) checkMove(ctx context.Context, said cluster.Member) {
	for _, m := range ms.raft.Members() {
		if m.ID == said.ID && !m.Self && m.Address != said.Address {
			ms.net.moved.addAddresses(said.Address)
			ms.net.moved.search(ctx, []cluster.Member{m})
		}
	}
}

// serveMoved takes the address of a node that has moved.
func (ms *Members) serveMoved(_ context.Context, _ link.Identity, m moveNotice) (struct{}, error) {
	ms.net.moved.addAddresses(m.Addresses...)
	return struct{}{}, nil
}
