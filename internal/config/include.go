package config

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
)

// file reads one file's text and what it includes, merged. It returns nil after a problem that leaves nothing to look at.
func (p *parser) file(name, text string) *node {
	src, ok := p.in.clean(name, text, p.budget)
	if len(text) <= p.budget {
		p.budget -= len(text)
	}
	if !ok {
		return nil
	}
	root := p.tree(src)
	if root == nil {
		return nil
	}
	if root.kind != isMap {
		p.in.fail(root.at, "", "a configuration is a map, such as services: {…}; this is %s", root.kind)
		return nil
	}
	if p.o.perPart > 0 {
		p.takeServices(root)
	}
	p.stack = append(p.stack, filepath.Clean(name))
	defer func() { p.stack = p.stack[:len(p.stack)-1] }()
	inc := root.get("include")
	if inc == nil {
		return root
	}
	patterns := inc.items
	if inc.kind == isScalar {
		patterns = []*node{inc}
	}
	for _, pattern := range patterns {
		if pattern.kind == isScalar && pattern.text != "" {
			root = p.include(root, pattern)
		}
	}
	return root
}

// include merges the files that a pattern names into root.
func (p *parser) include(root, pattern *node) *node {
	paths, err := p.in.glob(pattern.at.pattern(pattern.text))
	switch {
	case errors.Is(err, filepath.ErrBadPattern):
		p.in.fail(pattern.at, "", "include %q: malformed pattern", pattern.text)
		return root
	case err != nil:
		// What could not be seen is unknown. Taken for empty, it would remove services from the DNS.
		p.in.fail(pattern.at, "", "include %q: %v", pattern.text, err)
		return root
	case len(paths) == 0 && !strings.ContainsAny(pattern.text, `*?[`):
		p.in.fail(pattern.at, "", "include %q: no such file", pattern.text)
	}
	for part := range strings.SplitSeq(pattern.text, "/") {
		if strings.Contains(part, "**") && part != "**" {
			p.in.warn(pattern.at, "for files in all folders below write **/ before the name: **/*.yaml",
				"include %q: ** means folders only where it stands alone between slashes; here it means the same as *", pattern.text)
		}
	}
	for _, path := range paths {
		path = filepath.Clean(path)
		if slices.Contains(p.stack, path) {
			p.in.fail(pattern.at, "", "include %q: %s includes itself", pattern.text, path)
			continue
		}
		if slices.Contains(p.in.paths(), path) {
			p.in.fail(pattern.at, "", "include %q: %s is included twice", pattern.text, path)
			continue
		}
		if p.included++; p.included > maxInclude {
			if p.included == maxInclude+1 {
				p.in.fail(pattern.at, "", "more than %d files are included", maxInclude)
			}
			return root
		}
		text, _, err := p.in.open(path, maxConfig)
		if err != nil {
			p.in.fail(pattern.at, "", "include %s: %v", path, err)
			continue
		}
		if more := p.file(path, text); more != nil {
			root = p.merge(root, more, "")
		}
	}
	return root
}

// merge joins two trees: maps deep, lists one after the other; a scalar that both set is an error.
func (p *parser) merge(a, b *node, path string) *node {
	switch {
	case a.kind == isNull:
		return b
	case b.kind == isNull:
		return a
	case a.kind == isMap && b.kind == isMap:
		index := make(map[string]int, len(a.keys))
		for i, e := range a.keys {
			index[e.key] = i
		}
		out := *a
		out.keys = slices.Clone(a.keys)
		for _, e := range b.keys {
			i, ok := index[e.key]
			switch {
			case path == "" && e.key == "include": // done when its own file was read
			case ok:
				out.keys[i].value = p.merge(out.keys[i].value, e.value, path+"."+e.key)
			default:
				out.keys = append(out.keys, e)
			}
		}
		return &out
	case a.kind == isList && b.kind == isList:
		out := *a
		out.items = slices.Concat(a.items, b.items)
		return &out
	}
	name := strings.TrimPrefix(path, ".")
	if a.kind == b.kind {
		p.in.fail(b.at, "", "%s is set twice: first at %s", name, a.at)
	} else {
		p.in.fail(b.at, "", "%s is %s here and %s at %s", name, b.kind, a.kind, a.at)
	}
	a.bad = true
	return a
}
