package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// yaml parses YAML.
func (p *parser) yaml(src *source) *node {
	if p.o.lenient {
		return p.firstDocument(src)
	}
	if p.o.perPart > 0 {
		if n := p.split(src); n != nil {
			return n
		}
	}
	var doc yaml.Node
	err := yaml.Load([]byte(src.text), &doc, yaml.WithPlugin(yamlLimits{}))
	if err != nil {
		if onlyComments(src.text) {
			if len(p.stack) > 0 && strings.Contains(src.text, "#") { // an included file of which all is commented out
				return &node{at: place{src, 1, 1, 1}, kind: isMap}
			}
			p.in.problem(Problem{File: src.name, Message: "is empty; it needs at least " + p.o.mainKey + ":"})
			return nil
		}
		p.yamlError(src, err)
		return nil
	}
	for doc.Kind == yaml.DocumentNode && len(doc.Content) > 0 {
		doc = *doc.Content[0]
	}
	n := p.yamlNode(src, &doc, nil)
	if n.kind == isNull {
		p.in.problem(Problem{File: src.name, Message: "is empty; it needs at least " + p.o.mainKey + ":"})
		return nil
	}
	return n
}

// firstDocument parses YAML up to the end of its first document. It returns nil after a problem, or if nothing is written there.
func (p *parser) firstDocument(src *source) *node {
	var doc yaml.Node
	documents, err := yaml.NewLoader(strings.NewReader(src.text), yaml.WithPlugin(yamlLimits{}))
	if err == nil {
		err = documents.Load(&doc)
	}
	if err != nil {
		p.yamlError(src, err)
		return nil
	}
	for doc.Kind == yaml.DocumentNode && len(doc.Content) > 0 {
		doc = *doc.Content[0]
	}
	if doc.Tag == "!!null" && doc.Value == "" {
		return nil
	}
	return p.yamlNode(src, &doc, nil)
}

// yamlLimits bounds the nesting while parsing; aliases are bounded when they are expanded.
type yamlLimits struct{}

// CheckDepth refuses nesting beyond maxDepth.
func (yamlLimits) CheckDepth(depth int, _ *yaml.DepthContext) error {
	if depth > maxDepth {
		return fmt.Errorf("more than %d levels of nesting", maxDepth)
	}
	return nil
}

// CheckAlias accepts every ratio: the parser counts expanded values itself.
func (yamlLimits) CheckAlias(_, _ int) error { return nil }

// fromYAML returns the tree of a value that the YAML library has parsed or that was made for it. src is its file, or nil.
func (p *parser) fromYAML(src *source, y *yaml.Node) *node { return p.yamlNode(src, y, nil) }

// yamlNode turns a parsed value into a node; aliases become copies, merge keys are merged.
func (p *parser) yamlNode(src *source, y *yaml.Node, aliases []*yaml.Node) *node {
	n := &node{at: place{src, max(y.Line, 1), max(y.Column, 1), 1}}
	if len(aliases) > 0 && !(p.count(n.at) && p.insert(n.at, len(y.Value))) {
		n.bad = true
		return n
	}
	switch y.Kind {
	case yaml.AliasNode:
		if y.Alias == nil || slices.Contains(aliases, y.Alias) || len(aliases) > maxDepth {
			p.in.fail(n.at, "", "alias *%s contains itself", y.Value)
			n.bad = true
			return n
		}
		m := *p.yamlNode(src, y.Alias, append(slices.Clip(aliases), y.Alias))
		return &m
	case yaml.MappingNode:
		n.kind = isMap
		n.keys = make([]entry, 0, len(y.Content)/2)
		var merged []entry
		for i := 0; i+1 < len(y.Content); i += 2 {
			k, v := y.Content[i], y.Content[i+1]
			at := place{src, k.Line, k.Column, 1}
			if k.Kind == yaml.AliasNode && k.Alias != nil {
				k = k.Alias
			}
			if k.Kind != yaml.ScalarNode {
				p.keyIsNoWord(at, k)
				n.bad = true
				continue
			}
			if (len(aliases) > 0 || k != y.Content[i]) && !p.insert(at, len(k.Value)) {
				n.bad = true
				return n
			}
			at.width = scalarWidth(k)
			value := p.yamlNode(src, v, aliases)
			if k.Tag == "!!merge" || k.Value == "<<" && k.Style == 0 {
				merged = append(merged, p.mergeKey(at, value)...)
				continue
			}
			p.in.warnOfLookalikes(at, k.Value, k.Style != 0)
			n.keys = append(n.keys, entry{k.Value, at, value})
		}
		p.unique(n)
		n.addMissing(merged)
	case yaml.SequenceNode:
		n.kind = isList
		n.items = make([]*node, 0, len(y.Content))
		for _, c := range y.Content {
			n.items = append(n.items, p.yamlNode(src, c, aliases))
		}
	case yaml.ScalarNode:
		n.at.width = scalarWidth(y)
		n.quoted = y.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) != 0
		n.block = y.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0
		if y.Style&yaml.TaggedStyle != 0 && !p.o.lenient {
			p.in.fail(n.at, "", "tag %s is not used here", y.Tag)
			n.bad = true
		}
		if y.Tag == "!!null" && !n.quoted {
			return n
		}
		n.kind, n.text = isScalar, y.Value
		p.in.warnOfLookalikes(n.at, n.text, n.quoted)
		p.substitute(n)
	}
	return n
}

// mergeKey returns the entries that << brings.
func (p *parser) mergeKey(at place, v *node) []entry {
	switch {
	case v.kind == isMap:
		return v.keys
	case v.kind == isList && !slices.ContainsFunc(v.items, func(n *node) bool { return n.kind != isMap }):
		var all []entry
		for _, m := range v.items {
			all = append(all, m.keys...)
		}
		return all
	}
	p.in.fail(at, "", "<< merges a map or a list of maps")
	return nil
}

// scalarWidth returns how many characters of the first line a scalar takes, or 0 for one in quotes.
func scalarWidth(y *yaml.Node) int {
	switch {
	case y.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0:
		return 0
	case y.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		return 1
	}
	return max(1, utf8.RuneCountInString(y.Value))
}
