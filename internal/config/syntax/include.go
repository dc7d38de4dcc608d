package syntax

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/source"
)

// Load reads one file's text and what it includes, merged. It returns nil after a problem that leaves nothing to look at.
func (p *Parser) Load(name, text string) *Node {
	src, ok := p.in.Decode(name, text, p.budget)
	if len(text) <= p.budget {
		p.budget -= len(text)
	}
	if !ok {
		return nil
	}
	root := p.Parse(src)
	if root == nil {
		return nil
	}
	if root.Kind != Map {
		p.in.Fail(root.At, "", "a configuration is a map, such as services: {…}; this is %s", root.Kind)
		return nil
	}
	if p.o.PerPart > 0 {
		p.takeServices(root)
	}
	p.stack = append(p.stack, filepath.Clean(name))
	defer func() { p.stack = p.stack[:len(p.stack)-1] }()
	inc := root.Get("include")
	if inc == nil {
		return root
	}
	patterns := inc.Items
	if inc.Kind == Scalar {
		patterns = []*Node{inc}
	}
	for _, pattern := range patterns {
		if pattern.Kind == Scalar && pattern.Text != "" {
			root = p.include(root, pattern)
		}
	}
	return root
}

// include merges the files that a pattern names into root.
func (p *Parser) include(root, pattern *Node) *Node {
	paths, err := p.in.Glob(pattern.At.Pattern(pattern.Text))
	lacksFolder := errors.Is(err, fs.ErrNotExist)
	lacksNamedFile := err == nil && len(paths) == 0 && !HasWildcard(pattern.Text)
	isMissing := lacksFolder || lacksNamedFile
	var standIn string
	if isMissing && p.o.StandIn != nil {
		standIn = p.o.StandIn(root, pattern.At.Pattern(pattern.Text))
	}
	switch {
	case standIn != "":
		return p.merge(root, cmp.Or(p.Load(pattern.At.Path(pattern.Text), standIn), &Node{Kind: Null}), "")
	case errors.Is(err, filepath.ErrBadPattern):
		p.in.Fail(pattern.At, "", "include %q: malformed pattern", pattern.Text)
		return root
	case err != nil:
		// What could not be seen is unknown. Taken for empty, it would remove services from the DNS.
		p.in.Fail(pattern.At, "", "include %q: %v", pattern.Text, err)
		return root
	case isMissing:
		p.in.Fail(pattern.At, "", "include %q: no such file", pattern.Text)
	}
	for part := range strings.SplitSeq(pattern.Text, "/") {
		if strings.Contains(part, "**") && part != "**" {
			p.in.Warn(pattern.At, "for files in all folders below write **/ before the name: **/*.yaml",
				"include %q: ** means folders only where it stands alone between slashes; here it means the same as *", pattern.Text)
		}
	}
	for _, path := range paths {
		path = filepath.Clean(path)
		if slices.Contains(p.stack, path) {
			p.in.Fail(pattern.At, "", "include %q: %s includes itself", pattern.Text, path)
			continue
		}
		if slices.Contains(p.in.Paths(), path) {
			p.in.Fail(pattern.At, "", "include %q: %s is included twice", pattern.Text, path)
			continue
		}
		if p.included++; p.included > MaxIncluded {
			if p.included == MaxIncluded+1 {
				p.in.Fail(pattern.At, "", "more than %d files are included", MaxIncluded)
			}
			return root
		}
		text, _, err := p.in.Open(path, source.MaxSize)
		if err != nil {
			p.in.Fail(pattern.At, "", "include %s: %v", path, err)
			continue
		}
		if more := p.Load(path, text); more != nil {
			root = p.merge(root, more, "")
		}
	}
	return root
}

// HasWildcard reports whether a pattern can match several files.
func HasWildcard(pattern string) bool { return strings.ContainsAny(pattern, `*?[`) }

// merge joins two trees: maps deep, lists one after the other; a scalar that both set is an error.
func (p *Parser) merge(a, b *Node, path string) *Node {
	switch {
	case a.Kind == Null:
		return b
	case b.Kind == Null:
		return a
	case a.Kind == Map && b.Kind == Map:
		index := make(map[string]int, len(a.Entries))
		for i, e := range a.Entries {
			index[e.Key] = i
		}
		out := *a
		out.Entries = slices.Clone(a.Entries)
		for _, e := range b.Entries {
			i, ok := index[e.Key]
			switch {
			case path == "" && e.Key == "include": // done when its own file was read
			case ok:
				out.Entries[i].Value = p.merge(out.Entries[i].Value, e.Value, path+"."+e.Key)
			default:
				out.Entries = append(out.Entries, e)
			}
		}
		return &out
	case a.Kind == List && b.Kind == List:
		out := *a
		out.Items = slices.Concat(a.Items, b.Items)
		return &out
	}
	name := strings.TrimPrefix(path, ".")
	if a.Kind == b.Kind {
		p.in.Fail(b.At, "", "%s is set twice: first at %s", name, a.At)
	} else {
		p.in.Fail(b.At, "", "%s is %s here and %s at %s", name, b.Kind, a.Kind, a.At)
	}
	a.Bad = true
	return a
}
