package config

import (
	"path/filepath"
	"slices"
	"strings"
)

// parserOptions say what a parser accepts.
type parserOptions struct {
	// env returns the value of ${NAME}. If it is nil, there are no variables.
	env func(name string) (string, bool)
	// lenient accepts what Prometheus does: YAML may have tags and further documents, and of equal keys in JSON the last
	// counts.
	lenient bool
	// perPart has the services left out of the tree, and kept as parts of about so many. 0: they stay in the tree.
	perPart uint32

	// For messages.
	mainKey  string                   // what an empty file lacks
	checkURL func(text string) string // returns the URL that a text such as {}:443 probably stands for, or ""
}

// parser turns the texts of files into trees of nodes. Its limits are for all files together.
type parser struct {
	in *fileInput
	o  parserOptions

	budget   int // bytes of configuration left
	aliased  int // values that aliases may still bring
	entries  int // of the files that were parsed
	inserted int // bytes that aliases and variables have brought
	included int
	stack    []string // files being read, for loops

	parts  []textPart
	around map[string][]byte // by name of a file that was split: digest of what is not in parts; nil: that is nothing
}

// newParser returns a parser that reads included files by in, and notes its problems there.
func newParser(in *fileInput, o parserOptions) *parser {
	return &parser{in: in, o: o, budget: maxConfig, aliased: maxAliased, around: map[string][]byte{}}
}

// tree parses one file, as JSON or YAML. It returns nil after a problem that leaves nothing to look at.
func (p *parser) tree(src *source) *node {
	if !p.fits(src) {
		return nil
	}
	switch strings.ToLower(filepath.Ext(src.name)) {
	case ".json", ".jsonc", ".hujson":
		return p.json(src, true)
	}
	// What begins like JSON may be YAML in flow style, too.
	s := strings.TrimSpace(src.text)
	commented := strings.HasPrefix(s, "//") || strings.HasPrefix(s, "/*")
	if commented || strings.HasPrefix(s, "{") {
		if n := p.json(src, commented); n != nil || commented {
			return n
		}
	}
	return p.yaml(src)
}

// unique notes keys that stand twice in one map and drops the later ones.
func (p *parser) unique(n *node) {
	if len(n.keys) <= 16 && !hasTwice(n.keys) { // most maps are small, and a map of places takes longer
		return
	}
	first := make(map[string]place, len(n.keys))
	n.keys = slices.DeleteFunc(n.keys, func(e entry) bool {
		if at, twice := first[e.key]; twice {
			p.in.fail(e.at, "", "key %q appears twice in one map: first at %s", e.key, at.as(e.at))
			return true
		}
		first[e.key] = e.at
		return false
	})
}

func hasTwice(keys []entry) bool {
	for i := range keys {
		for j := range i {
			if keys[i].key == keys[j].key {
				return true
			}
		}
	}
	return false
}
