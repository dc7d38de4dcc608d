package state

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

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
