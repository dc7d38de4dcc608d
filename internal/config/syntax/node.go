package syntax

import (
	"slices"

	"github.com/rota-dns/rota/internal/util/text"
)

// Kind is what kind of value a node is.
type Kind uint8

// The kinds of values.
const (
	Null Kind = iota
	Scalar
	List
	Map
)

func (k Kind) String() string {
	return [...]string{"nothing", "a value", "a list", "a map"}[k]
}

// Node is a value of the configuration with its place. Trees are built once and then only read, but for Bad.
type Node struct {
	At            Place
	Text          string  // of a scalar, as written, variables replaced
	Items         []*Node // of a list
	Entries       []Entry // of a map, in order
	Kind          Kind
	Quoted        bool   // a scalar in quotes or a block
	Block         bool   // a block after | or >: its text starts on the next line
	Bad           bool   // a problem was noted for it or for something it is made of
	HasVariable   bool   // a variable is part of it
	WholeVariable string // the one that is all of it; empty: none
	EmptyVariable string // the last one in it whose value is empty; empty: none

	folding folding // see Joints

	SecretVariables []Variable // those whose names say that they are secret
}

// Variable is a variable of the environment that was replaced in a scalar.
type Variable struct {
	Name  string
	Value text.Secret
}

// Entry is one key of a map and its value.
type Entry struct {
	Key   string
	At    Place
	Value *Node
}

// Get returns the value of a key, or nil when there is none or it was found bad.
func (n *Node) Get(key string) *Node {
	if n == nil || n.Kind != Map {
		return nil
	}
	for _, e := range n.Entries {
		if e.Key == key {
			if e.Value.Bad {
				return nil
			}
			return e.Value
		}
	}
	return nil
}

// Child returns the map under a key, though it may lack something, or nil when there is none.
func (n *Node) Child(key string) *Node {
	if n == nil || n.Kind != Map {
		return nil
	}
	for _, e := range n.Entries {
		if e.Key == key && e.Value.Kind == Map {
			return e.Value
		}
	}
	return nil
}

// Has reports whether a key is there, right or wrong.
func (n *Node) Has(key string) bool {
	return n != nil && n.Kind == Map && slices.ContainsFunc(n.Entries, func(e Entry) bool { return e.Key == key })
}

// AddMissing adds the entries whose keys a map does not have. Of several with the same key the first counts.
func (n *Node) AddMissing(more []Entry) {
	if len(more) == 0 {
		return
	}
	has := make(map[string]bool, len(n.Entries)+len(more))
	for _, e := range n.Entries {
		has[e.Key] = true
	}
	for _, e := range more {
		if !has[e.Key] {
			has[e.Key] = true
			n.Entries = append(n.Entries, e)
		}
	}
}

// equals reports whether two values are the same, apart from their places and quotes. Two variables are different even
// if they have the same value here, because another machine may set them differently.
func (n *Node) equals(other *Node) bool {
	sameVariable := n.HasVariable == other.HasVariable && n.WholeVariable == other.WholeVariable
	sameEntry := func(a, b Entry) bool { return a.Key == b.Key && a.Value.equals(b.Value) }
	return n.Kind == other.Kind && n.Text == other.Text && sameVariable &&
		slices.EqualFunc(n.Items, other.Items, (*Node).equals) && slices.EqualFunc(n.Entries, other.Entries, sameEntry)
}

// PlaceOr returns where n stands, or def when there is no n.
func (n *Node) PlaceOr(def Place) Place {
	if n == nil {
		return def
	}
	return n.At
}

// Walk calls visit for n and for each node below it.
func (n *Node) Walk(visit func(*Node)) {
	visit(n)
	for _, item := range n.Items {
		item.Walk(visit)
	}
	for _, e := range n.Entries {
		e.Value.Walk(visit)
	}
}
