package syntax

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/source"
)

// Options say what a parser accepts.
type Options struct {
	// Env returns the value of ${NAME}. If it is nil, there are no variables.
	Env func(name string) (string, bool)
	// Lenient accepts what Prometheus does: YAML may have tags, and further documents without MainKey. Of equal keys in
	// JSON the last counts.
	Lenient bool
	// PerPart has the services left out of the tree, and kept as parts of about so many. 0: they stay in the tree.
	PerPart uint32
	// StandIn returns the text to read instead of an include that does not exist. If it is nil, or
	// returns no text, the missing include is an error.
	StandIn func(root *Node, pattern string) string

	// For messages.
	MainKey  string                   // what an empty file lacks, and what only the first document may have
	CheckURL func(text string) string // returns the URL that a text such as {}:443 probably stands for, or ""

	// LongEntry returns how to write a plain entry of a list together with a key and its value, or "".
	LongEntry func(list, entry, key, value string) string
}

// Parser turns the texts of files into trees of nodes. Its limits are for all files together.
type Parser struct {
	in *Input
	o  Options

	budget   int // bytes of configuration left
	aliased  int // values that aliases may still bring
	entries  int // of the files that were parsed
	inserted int // bytes that aliases and variables have brought
	included int
	stack    []string // files being read, for loops

	parts  []Part
	around map[string][]byte // by name of a file that was split: digest of what is not in parts; nil: that is nothing
}

// NewParser returns a parser that reads included files by in, and notes its problems there.
func NewParser(in *Input, o Options) *Parser {
	return &Parser{in: in, o: o, budget: source.MaxSize, aliased: maxAliased, around: map[string][]byte{}}
}

// Parse parses one file, as JSON or YAML. It returns nil after a problem that leaves nothing to look at.
func (p *Parser) Parse(src *File) *Node {
	if !p.fits(src) {
		return nil
	}
	switch strings.ToLower(filepath.Ext(src.Name)) {
	case ".json", ".jsonc", ".hujson":
		return p.json(src, true)
	}
	// What begins like JSON may be YAML in flow style, too.
	s := strings.TrimSpace(src.Text)
	commented := strings.HasPrefix(s, "//") || strings.HasPrefix(s, "/*")
	if commented || strings.HasPrefix(s, "{") {
		if n := p.json(src, commented); n != nil || commented {
			return n
		}
	}
	return p.yaml(src)
}

// unique drops the later ones of keys that stand twice in one map. That is an error, unless the values are equal: a script
// may add a setting that a newer `rota init` has written already, and the file still has only one meaning.
func (p *Parser) unique(n *Node) {
	if len(n.Entries) <= 16 && !hasTwice(n.Entries) { // most maps are small, and a map of entries takes longer
		return
	}
	seen := make(map[string]Entry, len(n.Entries))
	n.Entries = slices.DeleteFunc(n.Entries, func(e Entry) bool {
		first, twice := seen[e.Key]
		switch {
		case !twice:
			seen[e.Key] = e
		case first.Value.equals(e.Value):
			message := fmt.Sprintf("key %q is repeated with the same value: first at %s", e.Key, first.At.SeenFrom(e.At))
			p.in.Note(e.At, "remove one of them", message)
		default:
			p.in.Fail(e.At, "", "key %q appears twice in one map: first at %s", e.Key, first.At.SeenFrom(e.At))
		}
		return twice
	})
}

func hasTwice(keys []Entry) bool {
	for i := range keys {
		for j := range i {
			if keys[i].Key == keys[j].Key {
				return true
			}
		}
	}
	return false
}
