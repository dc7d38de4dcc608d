package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Node is a node of the cluster. Whether it votes in elections is known only to internal/cluster.
type Node struct {
	ID   string `json:"id"` // never changes
	Name string `json:"name"`
	Site string `json:"site,omitempty"`

	// Only in an event:
	Gone  bool `json:"gone,omitempty"`  // it left the cluster
	Unmet bool `json:"unmet,omitempty"` // with Gone: it never answered after it was added, so it may be added again
}

// Removed is a node that left the cluster, or the key of one (NodeKey). Its certificate may still be valid, but is refused.
type Removed struct {
	ID   string    `json:"id"`             // of the node, or the Hash of a NodeKey
	Name string    `json:"name,omitempty"` // its last name; empty: unknown
	At   time.Time `json:"at"`

	GivenUp bool `json:"given_up,omitempty"` // nobody removed it, but another node continued alone without it (Recoveries)
}

// How many removed nodes a State remembers, and how long. The certificate of a node is valid for a year.
const (
	MaxRemoved  = 1000 // the latest ones
	RemovedLife = 400 * 24 * time.Hour
)

// ErrRemoved says that a node was removed from the cluster. A removed node recognizes this text in the errors of other nodes, which may have another
// version, so it must not change.
var ErrRemoved = errors.New("this node was removed from the cluster: let it join again with an empty data directory, as a new node")

// Members says who belongs to the cluster and who did, and which certificates count.
type Members struct {
	nodes      []Node     // sorted by id
	removed    []Removed  // the latest last
	keys       []NodeKey  // of nodes, the newest last
	joins      []Join     // of agents, the newest last
	authority  *Authority // nil: the CA was never changed
	recoveries uint64
}

// Members returns the members of the cluster.
func (s *State) Members() *Members { return &s.members }

// Nodes returns the nodes of the cluster, sorted by id. The slice must not be changed.
func (m *Members) Nodes() []Node { return m.nodes }

// Removed returns the nodes that left, the latest last. They are remembered for RemovedLife, and at most MaxRemoved. The slice must not be
// changed.
func (m *Members) Removed() []Removed { return m.removed }

// WasGivenUp reports whether another node continued alone without this one. This one may still run and not know it.
func (m *Members) WasGivenUp(id string) bool {
	return slices.ContainsFunc(m.removed, func(r Removed) bool { return r.ID == id && r.GivenUp })
}

// WasRemoved reports whether a node left the cluster. id is its id or the Hash of one of its keys. It can join again only with new ones.
func (m *Members) WasRemoved(id string) bool {
	return slices.ContainsFunc(m.removed, func(r Removed) bool { return r.ID == id })
}

// changeNodes adds, renames and removes nodes. Two nodes cannot have the same name, and a removed node does not come back.
func (m *Members) changeNodes(nodes []Node, vantages []rota.Vantage, now time.Time) error {
	next := slices.Clone(m.nodes)
	for _, node := range nodes {
		if node.ID == "" || node.Name == "" && !node.Gone {
			return errors.New("a node has no id or no name")
		}
		i, found := slices.BinarySearchFunc(next, node.ID, func(n Node, id string) int { return cmp.Compare(n.ID, id) })
		if node.Gone {
			if found {
				node.Name = next[i].Name
				next = slices.Delete(next, i, i+1)
			}
			if !node.Unmet {
				m.addRemoved(Removed{ID: node.ID, Name: node.Name, At: now})
			}
			m.dropKeysOf(node, now)
			continue
		}
		if m.WasRemoved(node.ID) {
			return fmt.Errorf("node %s: %w", node.ID, ErrRemoved)
		}
		node.Unmet = false
		if found {
			next[i] = node
		} else {
			next = slices.Insert(next, i, node)
		}
	}
	names := map[string]string{}
	for _, node := range next {
		if other := names[node.Name]; other != "" {
			return fmt.Errorf("the nodes %s and %s would both have the name %q: rename one of them", other, node.ID, node.Name)
		}
		names[node.Name] = node.ID
	}
	for _, v := range vantages {
		if id := names[v.Name]; v.Agent && id != "" {
			return fmt.Errorf("the node %s would have the name of agent %q, and its vote: rename one of them", id, v.Name)
		}
	}
	m.nodes = next
	return nil
}

// applyNodes changes the nodes, and with them the vantages.
func (t *transaction) applyNodes(nodes []Node) error {
	s := t.state.Catalog().configuration
	if err := t.state.members.changeNodes(nodes, s.spec.Vantages, t.now); err != nil {
		return err
	}
	if s.spec = t.state.members.withNodesVoting(s.spec); !slices.Equal(s.spec.Vantages, t.state.Catalog().spec.Vantages) {
		return t.useConfiguration(s)
	}
	return nil
}

// withNodesVoting replaces the voting nodes of a spec by the nodes of the cluster, if nodes vote in it. A configuration file or a backup may
// name other nodes, and a majority of those would be wrong.
func (m *Members) withNodesVoting(s rota.Spec) rota.Spec {
	if len(m.nodes) == 0 {
		return s
	}
	var out []rota.Vantage
	vote := false
	for _, v := range s.Vantages {
		switch {
		case !v.Agent:
			vote = true
		case !slices.ContainsFunc(m.nodes, func(n Node) bool { return n.Name == v.Name }):
			out = append(out, v)
		}
	}
	if vote {
		for _, n := range m.nodes {
			out = append(out, rota.Vantage{Name: n.Name, Site: n.Site})
		}
	}
	slices.SortStableFunc(out, func(a, b rota.Vantage) int { return cmp.Compare(a.Name, b.Name) })
	s.Vantages = out
	return s
}

// addRemoved remembers that a node left. The first time of its removal stays.
func (m *Members) addRemoved(r Removed) {
	if m.WasRemoved(r.ID) {
		return
	}
	i, _ := slices.BinarySearchFunc(m.removed, r, func(a, b Removed) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.ID, b.ID)) })
	next := slices.Insert(slices.Clone(m.removed), i, r)
	m.removed = next[max(0, len(next)-MaxRemoved):]
}

// dropExpired forgets old joins, and nodes that were removed long ago.
func (m *Members) dropExpired(now time.Time) {
	for len(m.joins) > 0 && now.Sub(m.joins[0].At) > RemovedLife {
		m.joins = m.joins[1:]
	}
	for len(m.removed) > 0 && now.Sub(m.removed[0].At) > RemovedLife {
		m.removed = m.removed[1:]
	}
}

// Recoveries returns how often a single node continued alone because the others were lost. It distinguishes the new cluster from the old one,
// whose nodes may return.
func (m *Members) Recoveries() uint64 { return m.recoveries }

// AfterRecovery returns the state with which one node continues alone: all others are removed. Its Recoveries are higher than those of this
// state, and than other: the Recoveries of another cluster with the same id, or 0.
func (s *State) AfterRecovery(node string, other uint64) *State {
	next := *s
	m := &next.members
	for _, n := range m.nodes {
		if n.ID != node {
			m.addRemoved(Removed{ID: n.ID, Name: n.Name, At: s.at, GivenUp: true})
		}
	}
	// Their machines may join again as new nodes with the same keys.
	m.keys = slices.DeleteFunc(slices.Clone(m.keys), func(k NodeKey) bool { return k.Node != node })
	m.recoveries = max(m.recoveries, other) + 1
	return &next
}

// NodeKey is the public key in a node's certificate. The state has it in clusters whose certificates do not contain the ids of nodes, to
// recognize removed nodes.
type NodeKey struct {
	Node string `json:"node"` // id
	Hash string `json:"hash"` // of the public key; cannot be the id of a node
}

// Join is the latest join of an agent with a join token. The certificates of an agent contain the id of its join, also after a renewal, and
// those of earlier joins are refused.
type Join struct {
	Agent string    `json:"agent"`
	ID    string    `json:"id"`
	At    time.Time `json:"at,omitzero"` // set by Apply
}

// Bounds of what a State remembers of certificates.
const (
	MaxKeys  = 8     // of one node, the newest
	MaxJoins = 10000 // the newest
)

// HasKey reports whether a node is known to have a key.
func (m *Members) HasKey(k NodeKey) bool { return slices.Contains(m.keys, k) }

// JoinOf returns the last join of an agent, and false if it is not known: the agent joined with an older version, or more than RemovedLife
// ago.
func (m *Members) JoinOf(agent string) (Join, bool) {
	i := slices.IndexFunc(m.joins, func(j Join) bool { return j.Agent == agent })
	if i < 0 {
		return Join{}, false
	}
	return m.joins[i], true
}

// LastJoin returns the newest join of any agent.
func (m *Members) LastJoin() Join {
	if len(m.joins) == 0 {
		return Join{}
	}
	return m.joins[len(m.joins)-1]
}

// addKeys stores keys of nodes.
func (m *Members) addKeys(keys []NodeKey) error {
	for _, k := range keys {
		if k.Node == "" || k.Hash == "" {
			return errors.New("a key has no node or no hash")
		}
		if m.HasKey(k) || !slices.ContainsFunc(m.nodes, func(n Node) bool { return n.ID == k.Node }) {
			continue
		}
		next, known := slices.Clone(m.keys), 0
		for i := len(next) - 1; i >= 0; i-- {
			if next[i].Node != k.Node {
				continue
			}
			if known++; known >= MaxKeys {
				next = slices.Delete(next, i, i+1)
			}
		}
		m.keys = append(next, k)
	}
	return nil
}

// dropKeysOf removes the keys of a node that left, and remembers them as removed, unless the node never answered.
func (m *Members) dropKeysOf(n Node, now time.Time) {
	left := slices.DeleteFunc(slices.Clone(m.keys), func(k NodeKey) bool { return k.Node == n.ID })
	for _, k := range m.keys {
		shared := slices.ContainsFunc(left, func(o NodeKey) bool { return o.Hash == k.Hash }) // by a node that stays
		if k.Node == n.ID && !n.Unmet && !shared {
			m.addRemoved(Removed{ID: k.Hash, Name: n.Name, At: now})
		}
	}
	m.keys = left
}

// applyJoin stores the join of an agent.
func (m *Members) applyJoin(j *Join, now time.Time) error {
	if j == nil || j.Agent == "" || j.ID == "" {
		return errors.New("names no agent or no join")
	}
	if len(j.ID) > MaxEventID {
		return fmt.Errorf("the id of the join takes %d bytes, want at most %d", len(j.ID), MaxEventID)
	}
	if last, ok := m.JoinOf(j.Agent); ok && last.ID == j.ID {
		return nil // the agent did not get the answer and asked again
	}
	next := slices.DeleteFunc(slices.Clone(m.joins), func(o Join) bool { return o.Agent == j.Agent })
	next = append(next, Join{j.Agent, j.ID, now})
	m.joins = next[max(0, len(next)-MaxJoins):]
	return nil
}
