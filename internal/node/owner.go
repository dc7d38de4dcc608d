package node

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
)

// owner returns the name of this installation in the DNS. It is the same on all nodes: the configured one, or the
// cluster's id. After `rota cluster recover` it gets a new suffix, so that the nodes that were given up cannot take
// back a zone.
func (n *Node) owner(cfg *config.Config) string {
	return ownerAfterRecoveries(n.ownerWithoutRecoveries(cfg), n.raft.State().Recoveries())
}

func (n *Node) ownerWithoutRecoveries(cfg *config.Config) string {
	return cmp.Or(cfg.Ownership.Owner, n.raft.Cluster())
}

// installationID returns the id of this installation. It was made with the data directory, and differs from that of any
// other installation with the same name.
func (n *Node) installationID() string {
	return ownerAfterRecoveries(n.raft.Cluster(), n.raft.State().Recoveries())
}

func ownerAfterRecoveries(owner string, recoveries uint64) string {
	if recoveries == 0 {
		return owner
	}
	return fmt.Sprintf("%s.r%d", owner, recoveries)
}

// previousOwners returns the owners from which this installation takes over zones: itself before each recovery and,
// without a configured owner, the names of its nodes. Older versions used the name of a node that ran alone.
func (n *Node) previousOwners(cfg *config.Config) []string {
	st := n.raft.State()
	var names []string
	for i := range st.Recoveries() {
		names = append(names, ownerAfterRecoveries(n.ownerWithoutRecoveries(cfg), i), ownerAfterRecoveries(n.raft.Cluster(), i))
	}
	if cfg.Ownership.Owner == "" || n.net == nil && cfg.Ownership.Owner == cfg.Node.Name {
		names = append(names, n.previousNames...)
		for _, x := range st.Nodes() {
			names = append(names, x.Name)
		}
	}
	return names
}

// maxMissedRecoveries is how many more recoveries a fence record may claim than this cluster has had. `rota cluster recover`
// takes the number over, and previousOwners has names for each.
const maxMissedRecoveries = 100

// noteOwner is told the id of another owner that a publisher has read in a fence record. If that is this cluster after a
// recovery without this node, it returns how to join it, otherwise "". This cluster then yields as if a node of the other
// one had answered: the network between them may be down.
func (n *Node) noteOwner(owner string) string {
	times, ok := strings.CutPrefix(owner, n.raft.Cluster()+".r")
	r, err := strconv.ParseUint(times, 10, 64)
	if own := n.raft.State().Recoveries(); !ok || err != nil || r <= own || r-own > maxMissedRecoveries || n.net == nil {
		return ""
	}
	if n.Leads() { // the state of another node may still lack the recovery
		n.net.otherClusters.noteFence(otherCluster{ID: ownerAfterRecoveries(n.raft.Cluster(), r), Recoveries: r, Yields: true})
	}
	return "to join it: " + n.joinText()
}

// previousNodeNames returns all names under which this data directory has published.
func previousNodeNames(raft *cluster.Node) []string {
	names := slices.Clone(raft.FormerNames())
	for _, r := range raft.Records(0, 0) {
		if r.Event.Published != nil && !slices.Contains(names, r.Event.Actor) {
			names = append(names, r.Event.Actor)
		}
	}
	return names
}
