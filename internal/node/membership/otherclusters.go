package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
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

// ClusterWatch looks for other clusters with the id of this one.
type ClusterWatch struct {
	log              *slog.Logger
	raft             *cluster.Node
	net              *Network // nil: the node runs alone
	leads            func() bool
	decisionsChanged *lifecycle.Signal

	otherCluster atomic.Pointer[otherCluster] // the most important one; nil: none was found
}

// troubleWith says which clusters there are, which one writes to the DNS, and how to make them one.
func (w *ClusterWatch) troubleWith(r otherCluster) rota.Trouble {
	const twoClusters = "there are two clusters with the same id"
	if r.Of != "" {
		t := rota.Troublef(rota.TroubleForeignCluster, "cluster.join has the address %s, but the node there is in another cluster, %s.", r.At, r.Of)
		t.Advice = "To join that cluster: " + w.joinText()
		if nodes := len(w.raft.Members()); nodes > 1 { // the size of the other cluster cannot be proven, so nobody is told to give up several nodes
			t.Cause += fmt.Sprintf(" This cluster has %d nodes.", nodes)
			t.Advice = "To keep this cluster: `rota cluster token` here; then on each node of the other cluster stop rota, move its data directory away, `rota cluster join TOKEN`, and start it"
		}
		return t
	}
	if !r.Yields {
		theirs := "on each of its nodes stop rota, move its data directory away, and start it without --bootstrap"
		if w.net.ownCA {
			theirs = "`rota cluster token` here; on each of its nodes stop rota, move its data directory away, `rota cluster join TOKEN`, and start it"
		}
		return rota.Trouble{
			Kind:   rota.TroubleTwoClusters,
			Cause:  fmt.Sprintf(twoClusters+": %v is in the other one. Only this cluster writes to the DNS.", r),
			Advice: "To merge them: " + theirs,
		}
	}
	why := "is larger or older"
	if r.Recoveries > w.raft.State().Members().Recoveries() {
		why = "was recovered without this node (`rota cluster recover`)"
	}
	return rota.Trouble{
		Kind:   rota.TroubleTwoClusters,
		Cause:  fmt.Sprintf(twoClusters+": %v is in the other one, which %s. Only the other cluster writes to the DNS.", r, why),
		Advice: "To join it: " + w.joinText() + ". If the other cluster was stopped permanently: stop this node, `rota cluster recover`, and start it",
	}
}

// joinText returns the steps for this node to join another cluster with the same id.
func (w *ClusterWatch) joinText() string {
	text := fmt.Sprintf("stop this node, %s, and start it without --bootstrap", w.net.moveAway)
	if w.net.ownCA {
		text = fmt.Sprintf("`rota cluster token` there; here stop this node, %s, `rota cluster join TOKEN`, and start it", w.net.moveAway)
	}
	return text + ". This deletes the state of this node, for example its drains"
}

const (
	findClustersEvery   = 5 * time.Second
	findClustersTimeout = 3 * time.Second

	findSilentEvery = time.Second // while an address does not answer: there may be a cluster that the network hides
)

// watchOtherClusters looks for other clusters until ctx ends.
func (w *ClusterWatch) watchOtherClusters(ctx context.Context) error {
	for {
		pause, fenced := findClustersEvery, w.net.otherClusters.changed.Wait()
		if len(w.raft.Members()) > 0 && !w.Find(ctx) {
			pause = findSilentEvery
		}
		if clock.Pause(ctx, pause, fenced) != nil {
			return nil
		}
	}
}

// Find asks where another cluster may be, and reports whether all addresses answered.
func (w *ClusterWatch) Find(ctx context.Context) bool {
	known := slices.Clone(w.net.otherClusters.all())
	told := w.net.otherClusters.takeFenced()
	for _, m := range w.raft.Members() { // the next leader must know it too
		told = append(told, w.net.otherNodes.get(m.ID).health.LeftTo...)
	}
	for _, r := range told {
		if !slices.ContainsFunc(known, func(x otherCluster) bool { return x.ID == r.ID }) {
			known = append(known, r)
		}
	}
	named := w.unknownJoinAddresses(ctx)
	at := slices.Concat(named, w.net.otherClusters.takeReported())
	for _, r := range known { // a host name may have another address by now
		at = append(at, r.At)
	}
	for _, m := range w.raft.Members() { // a node that went on in another cluster does not answer as a member
		if !m.Self && !w.net.otherNodes.get(m.ID).silentSince.IsZero() {
			at = append(at, cmp.Or(w.net.moved.newAddress(m), m.Address))
		}
	}
	slices.Sort(at)
	at = slices.DeleteFunc(slices.Compact(at), func(a string) bool { return a == "" })
	found, answered := w.askOtherClusters(ctx, at)
	if ctx.Err() != nil {
		return true
	}
	silent := slices.ContainsFunc(at, func(a string) bool {
		return !answered[a] && !slices.ContainsFunc(found, func(r otherCluster) bool { return r.At == a })
	})
	changing := w.raft.State().Members().Authority().Changing()
	found = slices.DeleteFunc(found, func(r otherCluster) bool {
		// During a change of the CA, somebody with the old CA's key could claim to be any node.
		unknown := !slices.ContainsFunc(known, func(x otherCluster) bool { return x.ID == r.ID })
		return r.Of != "" && !slices.Contains(named, r.At) || r.Of == "" && changing && unknown
	})
	next := slices.DeleteFunc(slices.Clone(found), func(r otherCluster) bool { return r.Of != "" })
	own := w.raft.State().Members().Recoveries()
	for _, r := range known { // a node that does not answer may still write to the DNS
		joined := r.Recoveries == own && isMember(w.raft.Members(), link.Identity{ID: r.ID})
		if !answered[r.At] && !joined && !slices.ContainsFunc(next, func(x otherCluster) bool { return x.ID == r.ID }) {
			next = append(next, r)
		}
	}
	if err := w.net.otherClusters.keep(next); err != nil {
		w.log.Error("the other cluster with the same id could not be stored: after a restart this node does not know it until it answers", "err", err)
	}
	w.setOtherCluster(mostImportant(found, next))
	for _, r := range found {
		if r.Of == "" { // that node may not know this one
			_ = w.net.Call(ctx, r.At, http.MethodPost, otherClusterPath, otherClusterNotice{w.net.Address}, nil)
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
func (w *ClusterWatch) setOtherCluster(r *otherCluster) {
	before := w.otherCluster.Swap(r)
	switch {
	case r != nil && (before == nil || *before != *r):
		w.log.Error("there are two clusters", "what", w.troubleWith(*r).Text())
	case r == nil && before != nil:
		w.log.Info("there is no other cluster any more", "was_at", before.At)
	default:
		return
	}
	w.decisionsChanged.Fire() // wakes the publishers
}

// unknownJoinAddresses returns the addresses of cluster.join at which there is no known member. Host names are
// resolved, since they may have the address of this node or of several.
func (w *ClusterWatch) unknownJoinAddresses(ctx context.Context) (out []string) {
	known := []string{w.net.Address}
	for _, m := range w.raft.Members() {
		known = append(known, m.Address, w.net.moved.newAddress(m))
	}
	leads := w.net.moved.lookUp(ctx, w.net.cfg.Join)
	for _, at := range w.net.cfg.Join {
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
func (w *ClusterWatch) askOtherClusters(ctx context.Context, addresses []string) (found []otherCluster, answered map[string]bool) {
	ctx, cancel := context.WithTimeout(ctx, findClustersTimeout)
	defer cancel()
	said, clusters, errs := make([]description, len(addresses)), make([]string, len(addresses)), make([]error, len(addresses))
	var asked sync.WaitGroup
	for i, at := range addresses {
		asked.Go(func() {
			if w.net.ownCA { // a cluster with another CA cannot prove anything to this one
				if clusters[i], _ = clusterAt(ctx, w.net.over, at); clusters[i] != w.raft.Cluster() {
					return
				}
			}
			errs[i] = w.net.Call(ctx, at, http.MethodGet, nodePath, nil, &said[i])
		})
	}
	asked.Wait()
	me := w.ownRank()
	best := *me.Standing
	answered = map[string]bool{}
	for i, at := range addresses {
		d, of := said[i], clusters[i]
		switch {
		case w.net.ownCA && of != w.raft.Cluster():
			if of != "" {
				found = append(found, otherCluster{Of: text.CleanReason("%s", of), At: at})
			}
		case errs[i] == nil:
			answered[at] = true
			if !isOtherCluster(me, d, w.raft.State()) {
				continue
			}
			r := otherCluster{At: at, ID: d.ID, Name: text.CleanReason("%s", d.Name), Recoveries: d.Standing.Recoveries, Yields: yields(me.Standing, d.Standing)}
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

	Recoveries uint64 `json:"recoveries,omitempty"` // as state.Members.Recoveries
}

// ownRank returns the rank of this node's cluster.
func (w *ClusterWatch) ownRank() description {
	d := description{ID: w.raft.Status().NodeID, Standing: &clusterRank{}}
	for _, m := range w.raft.Members() {
		d.Standing.Members = append(d.Standing.Members, m.ID)
		if m.Voter {
			d.Standing.Voters++
		}
	}
	slices.Sort(d.Standing.Members)
	if len(d.Standing.Members) == 1 {
		d.Standing.Made = w.raft.CreatedAt()
	}
	d.Standing.Recoveries = w.raft.State().Members().Recoveries() // after the members: a snapshot brings both, first the state
	return d
}

// isOtherCluster reports whether a node with this cluster's id is in another cluster: one was recovered more often, or
// neither has the other among its members. A node that was removed does not count. A node that was given up counts if
// it leads its own cluster.
func isOtherCluster(me, other description, st *state.State) bool {
	s := other.Standing
	if s == nil || s.Voters == 0 || other.Status.Removed || st.Members().WasRemoved(other.ID) && !st.Members().WasGivenUp(other.ID) {
		return false
	}
	strangers := !slices.Contains(s.Members, me.ID) && !slices.Contains(me.Standing.Members, other.ID)
	return s.Recoveries != me.Standing.Recoveries || strangers && (!st.Members().WasRemoved(other.ID) || other.Status.Leading)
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

// Troubles says whether there is another cluster.
func (w *ClusterWatch) Troubles() []rota.Trouble {
	if r := w.otherCluster.Load(); r != nil {
		return []rota.Trouble{w.troubleWith(*r)}
	}
	return nil
}

// WhyNoWrites is a shorter WhyYields for publishers.
func (w *ClusterWatch) WhyNoWrites() string {
	if r := w.otherCluster.Load(); r != nil && r.Yields {
		return "another cluster with the same id has " + r.String() + ": `rota cluster status` shows how this node can join it"
	}
	return ""
}

// WhyYields returns why this node may not write to the DNS nor add new nodes, or "".
func (w *ClusterWatch) WhyYields() string {
	if r := w.otherCluster.Load(); r != nil && r.Yields {
		return w.troubleWith(*r).Text()
	}
	return ""
}

// YieldsTo returns the nodes of the cluster that writes to the DNS instead of this one.
func (w *ClusterWatch) YieldsTo() (out []string) {
	first := w.otherCluster.Load()
	if first == nil || !first.Yields {
		return nil
	}
	for _, r := range append([]otherCluster{*first}, w.net.otherClusters.all()...) {
		at := strings.TrimPrefix(r.String(), "node ")
		if r.Yields && r.Recoveries == first.Recoveries && !slices.Contains(out, at) {
			out = append(out, at)
		}
	}
	return out
}

// OwnerAfterRecoveries returns the name or id of an owner in the DNS after so many recoveries.
func OwnerAfterRecoveries(owner string, recoveries uint64) string {
	if recoveries == 0 {
		return owner
	}
	return fmt.Sprintf("%s.r%d", owner, recoveries)
}

// maxMissedRecoveries is how many more recoveries a fence record may claim than this cluster has had. `rota cluster recover`
// takes the number over, and previousOwners has names for each.
const maxMissedRecoveries = 100

// NoteOwner is told the id of another owner that a publisher has read in a fence record. If that is this cluster after a
// recovery without this node, it returns how to join it, otherwise "". This cluster then yields as if a node of the other
// one had answered: the network between them may be down.
func (w *ClusterWatch) NoteOwner(owner string) string {
	times, ok := strings.CutPrefix(owner, w.raft.Cluster()+".r")
	r, err := strconv.ParseUint(times, 10, 64)
	if own := w.raft.State().Members().Recoveries(); !ok || err != nil || r <= own || r-own > maxMissedRecoveries || w.net == nil {
		return ""
	}
	if w.leads() { // the state of another node may still lack the recovery
		w.net.otherClusters.noteFence(otherCluster{ID: OwnerAfterRecoveries(w.raft.Cluster(), r), Recoveries: r, Yields: true})
	}
	return "to join it: " + w.joinText()
}

// otherClustersFile has the nodes of other clusters with this one's id. They are kept over a restart, since a node that
// does not answer may still run.
const otherClustersFile = "other-clusters.json"

// otherClusters has the known nodes of other clusters. Its methods may be called from any goroutine.
type otherClusters struct {
	dir string

	mu       sync.Mutex // guards the fields below
	known    []otherCluster
	reported []string       // addresses of nodes that say they are in another cluster, not asked yet
	fenced   []otherCluster // clusters that a fence record names, not in known yet

	changed lifecycle.Signal // fired when one was added to fenced
}

// readOtherClusters reads the file. Without a file no other cluster is known.
func readOtherClusters(dir string) (*otherClusters, error) {
	o := &otherClusters{dir: dir}
	path := filepath.Join(dir, otherClustersFile)
	if err := lifecycle.ReadJSON(path, &o.known); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return o, fmt.Errorf("%s, the file with another cluster of the same id, cannot be read: %w; remove it if there never was such a cluster", path, err)
	}
	return o, nil
}

func (o *otherClusters) all() []otherCluster {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.known
}

// keep replaces the known nodes, and writes the file if they changed.
func (o *otherClusters) keep(known []otherCluster) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if slices.Equal(o.known, known) {
		return nil
	}
	o.known = known
	path := filepath.Join(o.dir, otherClustersFile)
	if len(known) == 0 {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	return lifecycle.WriteJSON(path, known)
}

// recoveries returns how often the cluster was recovered that writes to the DNS instead of this one.
func (o *otherClusters) recoveries() (most uint64) {
	for _, r := range o.all() {
		if r.Yields {
			most = max(most, r.Recoveries)
		}
	}
	return most
}

// saveRecoveries takes over how often this cluster was recovered. One that was recovered less often no longer has
// precedence.
func (o *otherClusters) saveRecoveries(times uint64) error {
	next := slices.Clone(o.all())
	for i := range next {
		next[i].Yields = next[i].Yields && next[i].Recoveries >= times
	}
	return o.keep(next)
}

// maxReported limits how many reported addresses are kept.
const maxReported = 16

// takeReported returns and clears the reported addresses.
func (o *otherClusters) takeReported() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := o.reported
	o.reported = nil
	return at
}

// noteFence stores a cluster that a fence record names, unless it is known.
func (o *otherClusters) noteFence(r otherCluster) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Contains(o.known, r) && !slices.Contains(o.fenced, r) {
		o.fenced = append(o.fenced, r)
		o.changed.Fire()
	}
}

// takeFenced returns and clears the clusters that fence records name.
func (o *otherClusters) takeFenced() []otherCluster {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := o.fenced
	o.fenced = nil
	return all
}

// otherClusterNotice tells a node that there is another cluster with the same id.
type otherClusterNotice struct {
	Address string `json:"address"` // of the sender
}

// serveOtherCluster stores the address of a node that says it is in another cluster. That node is asked next.
func (w *ClusterWatch) serveOtherCluster(_ context.Context, _ link.Identity, met otherClusterNotice) (struct{}, error) {
	o := w.net.otherClusters
	o.mu.Lock()
	defer o.mu.Unlock()
	if met.Address != "" && len(o.reported) < maxReported && !slices.Contains(o.reported, met.Address) {
		o.reported = append(o.reported, met.Address)
	}
	return struct{}{}, nil
}
