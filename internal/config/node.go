package config

import "slices"

// shapeOf is what kind of value a node is.
type shapeOf uint8

// The kinds of values.
const (
	isNull shapeOf = iota
	isScalar
	isList
	isMap
)

func (k shapeOf) String() string {
	return [...]string{"nothing", "a value", "a list", "a map"}[k]
}

// node is a value of the configuration with its place. Trees are built once and then only read, but for bad.
type node struct {
	at     place
	text   string  // of a scalar, as written, variables replaced
	items  []*node // of a list
	keys   []entry // of a map, in order
	kind   shapeOf
	quoted bool   // a scalar in quotes or a block
	block  bool   // a literal block: its text starts on the next line
	bad    bool   // a problem was noted for it or for something it is made of
	varied bool   // a variable is part of it
	secret string // one whose name says that it is secret; empty: none
	whole  string // the one that is all of it; empty: none
}

// entry is one key of a map and its value.
type entry struct {
	key   string
	at    place
	value *node
}

// get returns the value of a key, or nil when there is none or it was found bad.
func (n *node) get(key string) *node {
	if n == nil || n.kind != isMap {
		return nil
	}
	for _, e := range n.keys {
		if e.key == key {
			if e.value.bad {
				return nil
			}
			return e.value
		}
	}
	return nil
}

// child returns the map under a key, though it may lack something, or nil when there is none.
func (n *node) child(key string) *node {
	if n == nil || n.kind != isMap {
		return nil
	}
	for _, e := range n.keys {
		if e.key == key && e.value.kind == isMap {
			return e.value
		}
	}
	return nil
}

// has reports whether a key is there, right or wrong.
func (n *node) has(key string) bool {
	return n != nil && n.kind == isMap && slices.ContainsFunc(n.keys, func(e entry) bool { return e.key == key })
}

// addMissing adds the entries whose keys a map does not have. Of several with the same key the first counts.
func (n *node) addMissing(more []entry) {
	if len(more) == 0 {
		return
	}
	has := make(map[string]bool, len(n.keys)+len(more))
	for _, e := range n.keys {
		has[e.key] = true
	}
	for _, e := range more {
		if !has[e.key] {
			has[e.key] = true
			n.keys = append(n.keys, e)
		}
	}
}

// placeOr returns where n stands, or def when there is no n.
func (n *node) placeOr(def place) place {
	if n == nil {
		return def
	}
	return n.at
}

// walk calls visit for n and for each node below it.
func (n *node) walk(visit func(*node)) {
	visit(n)
	for _, item := range n.items {
		item.walk(visit)
	}
	for _, e := range n.keys {
		e.value.walk(visit)
	}
}
