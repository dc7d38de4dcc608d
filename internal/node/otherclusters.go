package node

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Two clusters can have the same id. Without rota's own CA the id is configured, and each node that is started with
// --bootstrap before it can reach the others begins a cluster. And after `rota cluster recover` the nodes that were
// given up may run again. The fence record in the DNS does not always tell such clusters apart, so they compare their
// members and how often they were recovered. Only one of them writes to the DNS. The others stop, and say how to join
// it.

// otherCluster is a node of another cluster. That cluster has the id of this one, or its id is in Of and the node
// answers at an address of cluster.join. If only a fence record names the cluster, At is empty and ID is the owner there.
type otherCluster struct {
	Of         string `json:"of,omitempty"`
	At         string `json:"at"` // address of the node
	ID         string `json:"id"` // of the node
	Name       string `json:"name,omitempty"`
	Recoveries uint64 `json:"recoveries,omitempty"` // how often that cluster was recovered
	Yields     bool   `json:"yields,omitempty"`     // that cluster may write to the DNS, and this one may not
}

// String names the node for people.
func (r otherCluster) String() string {
	if r.At == "" {
		return fmt.Sprintf("a node of %s (the owner of the zone)", r.ID)
	}
	return fmt.Sprintf("node %s at %s", cmp.Or(r.Name, r.ID), r.At)
}

// otherClusterText says which clusters there are, which one writes to the DNS, and how to make them one.
func (n *Node) otherClusterText(r otherCluster) string {
	nodes := len(n.raft.Members())
	if r.Of != "" && nodes > 1 { // the size of the other cluster cannot be proven, so nobody is told to give up several nodes
		return fmt.Sprintf("cluster.join has the address %[2]s, but the node there is in another cluster, %[1]s. This cluster has %[3]d nodes. To keep this cluster: "+
			"`rota cluster token` here; then on each node of the other cluster stop rota, move its data directory away, `rota cluster join TOKEN`, and start it", r.Of, r.At, nodes)
	}
	if r.Of != "" {
		return fmt.Sprintf("cluster.join has the address %[2]s, but the node there is in another cluster, %[1]s. To join that cluster: %[3]s", r.Of, r.At, n.joinText())
	}
	if !r.Yields {
		theirs := "on each of its nodes stop rota, move its data directory away, and start it without --bootstrap"
		if n.net.ownCA {
			theirs = "`rota cluster token` here; on each of its nodes stop rota, move its data directory away, `rota cluster join TOKEN`, and start it"
		}
		return fmt.Sprintf(api.TroubleTwoClusters+": %v is in the other one. Only this cluster writes to the DNS. "+
			"To merge them: %s", r, theirs)
	}
	why := "is larger or older"
	if r.Recoveries > n.raft.State().Recoveries() {
		why = "was recovered without this node (`rota cluster recover`)"
	}
	return fmt.Sprintf(api.TroubleTwoClusters+": %v is in the other one, which %s. Only the other cluster writes to the DNS. "+
		"To join it: %s. If the other cluster was stopped permanently: stop this node, `rota cluster recover`, and start it", r, why, n.joinText())
}

// joinText returns the steps for this node to join another cluster with the same id.
func (n *Node) joinText() string {
	text := fmt.Sprintf("stop this node, %s, and start it without --bootstrap", n.net.moveAway)
	if n.net.ownCA {
		text = fmt.Sprintf("`rota cluster token` there; here stop this node, %s, `rota cluster join TOKEN`, and start it", n.net.moveAway)
	}
	return text + ". This deletes the state of this node, for example its drains"
}

const (
	findClustersEvery   = 5 * time.Second
	findClustersTimeout = 3 * time.Second

	findSilentEvery = time.Second // while an address does not answer: there may be a cluster that the network hides
)

// watchOtherClusters looks for other clusters until ctx ends.
func (n *Node) watchOtherClusters(ctx context.Context) error {
	for {
		pause, fenced := findClustersEvery, n.net.otherClusters.changed.wait()
		if len(n.raft.Members()) > 0 && !n.findOtherClusters(ctx) {
			pause = findSilentEvery
		}
		if clock.Pause(ctx, pause, fenced) != nil {
			return nil
		}
	}
}

// findOtherClusters asks where another cluster may be, and reports whether all addresses answered.
func (n *Node) findOtherClusters(ctx context.Context) bool {
	known := slices.Clone(n.net.otherClusters.all())
	told := n.net.otherClusters.takeFenced()
	for _, m := range n.raft.Members() { // the next leader must know it too
		told = append(told, n.net.otherNodes.get(m.ID).health.LeftTo...)
	}
	for _, r := range told {
		if !slices.ContainsFunc(known, func(x otherCluster) bool { return x.ID == r.ID }) {
			known = append(known, r)
		}
	}
	named := n.unknownJoinAddresses(ctx)
	at := slices.Concat(named, n.net.otherClusters.takeReported())
	for _, r := range known { // a host name may have another address by now
		at = append(at, r.At)
	}
	for _, m := range n.raft.Members() { // a node that went on in another cluster does not answer as a member
		if !m.Self && !n.net.otherNodes.get(m.ID).silentSince.IsZero() {
			at = append(at, cmp.Or(n.net.moved.newAddress(m), m.Address))
		}
	}
	slices.Sort(at)
	at = slices.DeleteFunc(slices.Compact(at), func(a string) bool { return a == "" })
	found, answered := n.askOtherClusters(ctx, at)
	if ctx.Err() != nil {
		return true
	}
	silent := slices.ContainsFunc(at, func(a string) bool {
		return !answered[a] && !slices.ContainsFunc(found, func(r otherCluster) bool { return r.At == a })
	})
	changing := n.raft.State().Authority().Changing()
	found = slices.DeleteFunc(found, func(r otherCluster) bool {
		// During a change of the CA, somebody with the old CA's key could claim to be any node.
		unknown := !slices.ContainsFunc(known, func(x otherCluster) bool { return x.ID == r.ID })
		return r.Of != "" && !slices.Contains(named, r.At) || r.Of == "" && changing && unknown
	})
	next := slices.DeleteFunc(slices.Clone(found), func(r otherCluster) bool { return r.Of != "" })
	own := n.raft.State().Recoveries()
	for _, r := range known { // a node that does not answer may still write to the DNS
		joined := r.Recoveries == own && n.isMember(link.Identity{ID: r.ID})
		if !answered[r.At] && !joined && !slices.ContainsFunc(next, func(x otherCluster) bool { return x.ID == r.ID }) {
			next = append(next, r)
		}
	}
	if err := n.net.otherClusters.keep(next); err != nil {
		n.log.Error("the other cluster with the same id could not be stored: after a restart this node does not know it until it answers", "err", err)
	}
	n.setOtherCluster(mostImportant(found, next))
	for _, r := range found {
		if r.Of == "" { // that node may not know this one; an older version answers with an error, which does not matter
			_ = n.net.call(ctx, r.At, http.MethodPost, otherClusterPath, otherClusterNotice{n.net.address}, nil)
		}
	}
	return !silent
}

// mostImportant returns the cluster to report, or nil. One that writes to the DNS comes first, even if it does not
// answer.
func mostImportant(found, known []otherCluster) *otherCluster {
	for _, all := range [][]otherCluster{found, known} {
		if i := slices.IndexFunc(all, func(r otherCluster) bool { return r.Yields }); i >= 0 {
			return &all[i]
		}
	}
	if len(found) == 0 {
		return nil
	}
	return &found[0]
}

// setOtherCluster stores which other cluster there is, or nil, and logs a change.
func (n *Node) setOtherCluster(r *otherCluster) {
	before := n.otherCluster.Swap(r)
	switch {
	case r != nil && (before == nil || *before != *r):
		n.log.Error("there are two clusters", "what", n.otherClusterText(*r))
	case r == nil && before != nil:
		n.log.Info("there is no other cluster any more", "was_at", before.At)
	default:
		return
	}
	n.decisionsChanged.fire() // wakes the publishers
}

// unknownJoinAddresses returns the addresses of cluster.join at which there is no known member. Host names are
// resolved, since they may have the address of this node or of several.
func (n *Node) unknownJoinAddresses(ctx context.Context) (out []string) {
	known := []string{n.net.address}
	for _, m := range n.raft.Members() {
		known = append(known, m.Address, n.net.moved.newAddress(m))
	}
	leads := n.net.moved.lookUp(ctx, n.net.cfg.Join)
	for _, at := range n.net.cfg.Join {
		if slices.Contains(known, at) {
			continue
		}
		to := leads[at]
		if len(to) == 0 {
			to = []string{at}
		}
		for _, x := range to {
			if !slices.Contains(known, x) && !slices.Contains(out, x) {
				out = append(out, x)
			}
		}
	}
	return out
}

// askOtherClusters asks at all addresses at the same time who is there. It returns the nodes of other clusters, first
// the one whose cluster may write to the DNS, and the addresses that answered.
func (n *Node) askOtherClusters(ctx context.Context, addresses []string) (found []otherCluster, answered map[string]bool) {
	ctx, cancel := context.WithTimeout(ctx, findClustersTimeout)
	defer cancel()
	said, clusters, errs := make([]description, len(addresses)), make([]string, len(addresses)), make([]error, len(addresses))
	var asked sync.WaitGroup
	for i, at := range addresses {
		asked.Go(func() {
			if n.net.ownCA { // a cluster with another CA cannot prove anything to this one
				if clusters[i], _ = clusterAt(ctx, at); clusters[i] != n.raft.Cluster() {
					return
				}
			}
			errs[i] = n.net.call(ctx, at, http.MethodGet, nodePath, nil, &said[i])
		})
	}
	asked.Wait()
	me := n.ownRank()
	best := *me.Standing
	answered = map[string]bool{}
	for i, at := range addresses {
		d, of := said[i], clusters[i]
		switch {
		case n.net.ownCA && of != n.raft.Cluster():
			if of != "" {
				found = append(found, otherCluster{Of: rota.CleanReason("%s", of), At: at})
			}
		case errs[i] == nil:
			answered[at] = true
			if !isOtherCluster(me, d, n.raft.State()) {
				continue
			}
			r := otherCluster{At: at, ID: d.ID, Name: rota.CleanReason("%s", d.Name), Recoveries: d.Standing.Recoveries, Yields: yields(me.Standing, d.Standing)}
			if r.Yields && yields(&best, d.Standing) {
				best = *d.Standing
				found = slices.Insert(found, 0, r)
			} else {
				found = append(found, r)
			}
		}
	}
	return found, answered
}

// clusterRank decides which of two clusters may write to the DNS.
type clusterRank struct {
	Members []string  `json:"members"` // ids, sorted
	Voters  int       `json:"voters"`
	Made    time.Time `json:"made,omitzero"` // when the only node of a cluster was made; zero: by a version that did not record it

	Recoveries uint64 `json:"recoveries,omitempty"` // as rota.State.Recoveries
}

// ownRank returns the rank of this node's cluster.
func (n *Node) ownRank() description {
	d := description{ID: n.raft.Status().NodeID, Standing: &clusterRank{}}
	for _, m := range n.raft.Members() {
		d.Standing.Members = append(d.Standing.Members, m.ID)
		if m.Voter {
			d.Standing.Voters++
		}
	}
	slices.Sort(d.Standing.Members)
	if len(d.Standing.Members) == 1 {
		d.Standing.Made = n.raft.CreatedAt()
	}
	d.Standing.Recoveries = n.raft.State().Recoveries() // after the members: a snapshot brings both, first the state
	return d
}

// isOtherCluster reports whether a node with this cluster's id is in another cluster: one was recovered more often, or
// neither has the other among its members. A node that was removed does not count. A node that was given up counts if
// it leads its own cluster.
func isOtherCluster(me, other description, st *rota.State) bool {
	s := other.Standing
	if s == nil || s.Voters == 0 || other.Status.Removed || st.WasRemoved(other.ID) && !st.WasGivenUp(other.ID) {
		return false
	}
	strangers := !slices.Contains(s.Members, me.ID) && !slices.Contains(me.Standing.Members, other.ID)
	return s.Recoveries != me.Standing.Recoveries || strangers && (!st.WasRemoved(other.ID) || other.Status.Leading)
}

// yields reports whether the other cluster may write to the DNS. The one that was recovered more often wins, as in the
// fence record, then the one with more voters, then the older one. So two clusters always agree.
func yields(me, other *clusterRank) bool {
	return cmp.Or(
		cmp.Compare(other.Recoveries, me.Recoveries),
		cmp.Compare(other.Voters, me.Voters),
		me.Made.Compare(other.Made),
		slices.Compare(me.Members, other.Members),
	) > 0
}

// writesAlone reports whether no other process may write as this installation. Another cluster with the same id may
// have done so until it was found.
func (n *Node) writesAlone() bool {
	r := n.otherCluster.Load()
	return n.isAlone() && (r == nil || r.Of != "")
}

// whyYields returns why this node may not write to the DNS nor add new nodes, or "".
func (n *Node) whyYields() string {
	if r := n.otherCluster.Load(); r != nil && r.Yields {
		return n.otherClusterText(*r)
	}
	return ""
}

// yieldsTo returns the nodes of the cluster that writes to the DNS instead of this one.
func (n *Node) yieldsTo() (out []string) {
	first := n.otherCluster.Load()
	if first == nil || !first.Yields {
		return nil
	}
	for _, r := range append([]otherCluster{*first}, n.net.otherClusters.all()...) {
		at := strings.TrimPrefix(r.String(), "node ")
		if r.Yields && r.Recoveries == first.Recoveries && !slices.Contains(out, at) {
			out = append(out, at)
		}
	}
	return out
}
