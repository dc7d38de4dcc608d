package config

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// Position is a line of a file. The zero value is none.
type Position struct {
	File string `json:"file"`
	Line int    `json:"line"`
}

func (p Position) String() string { return fmt.Sprintf("%s:%d", p.File, p.Line) }

// Positions knows where the keys of a configuration are written. It keeps all files in memory, so only Options.Positions makes it.
type Positions struct {
	root     syntax.Entry
	services map[rota.Name]syntax.Entry
}

func newPositions(root *syntax.Node) *Positions {
	p := &Positions{syntax.Entry{At: root.At, Value: root}, map[rota.Name]syntax.Entry{}}
	for _, e := range slices.Concat(domainNames.entries(root.Child("services")), lookups(root.Get("discover"))) {
		if name, err := parseName(e.Key); err == nil {
			p.services[name] = e
		}
	}
	return p
}

// Of returns the position of a key, such as "cluster", "election", if it is written. Without a path, it is the beginning of the first file.
func (p *Positions) Of(path ...string) Position { return positionOf(p.root, path) }

// OfService is Of for a key of a service, or else for the key of defaults or safety that it inherits. Without a path, it is the name of the service.
func (p *Positions) OfService(n rota.Name, path ...string) Position {
	own := positionOf(p.services[n], path)
	switch {
	case len(path) == 0:
		return own
	case path[0] == "safety":
		return cmp.Or(own, p.Of(path...))
	}
	return cmp.Or(own, p.Of(append([]string{"defaults"}, path...)...))
}

func positionOf(e syntax.Entry, path []string) Position {
	if e.Value == nil {
		return Position{}
	}
	if len(path) == 0 {
		return Position{e.At.File.Name, e.At.Line}
	}
	for _, inner := range e.Value.Entries {
		if inner.Key == path[0] {
			return positionOf(inner, path[1:])
		}
	}
	return Position{}
}
