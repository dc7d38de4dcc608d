package syntax

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// loadYAML parses a text with one document.
func loadYAML(text string, out any) error {
	return yaml.Load([]byte(withAcceptedVersion(text)), out, yaml.WithPlugin(yamlLimits{}))
}

var version12 = regexp.MustCompile(`(?m)^(%YAML[ \t]+1\.)2\b`)

// withAcceptedVersion replaces the directive %YAML 1.2 with %YAML 1.1, the only one that the library accepts. The
// directive has no effect on how the library parses, and all positions stay the same.
func withAcceptedVersion(text string) string {
	if !strings.Contains(text, "%YAML") {
		return text
	}
	return version12.ReplaceAllString(text, "${1}1")
}

// yaml parses YAML.
func (p *Parser) yaml(src *File) *Node {
	if p.o.Lenient {
		return p.firstDocument(src)
	}
	if p.o.PerPart > 0 {
		if n := p.split(src); n != nil {
			return n
		}
	}
	var doc yaml.Node
	err := loadYAML(src.Text, &doc)
	if err != nil {
		if onlyComments(src.Text) {
			if len(p.stack) > 0 && strings.Contains(src.Text, "#") { // an included file of which all is commented out
				return &Node{At: Place{src, 1, 1, 1}, Kind: Map}
			}
			p.in.Add(Problem{File: src.Name, Message: "is empty; it needs at least " + p.o.MainKey + ":"})
			return nil
		}
		p.yamlError(src, err)
		return nil
	}
	for doc.Kind == yaml.DocumentNode && len(doc.Content) > 0 {
		doc = *doc.Content[0]
	}
	n := p.yamlNode(src, &doc, nil)
	if n.Kind == Null {
		p.in.Add(Problem{File: src.Name, Message: "is empty; it needs at least " + p.o.MainKey + ":"})
		return nil
	}
	return n
}

// firstDocument returns the first document of a YAML file. It returns nil after a problem, or if nothing is written there.
func (p *Parser) firstDocument(src *File) *Node {
	var doc yaml.Node
	documents, err := yaml.NewLoader(strings.NewReader(withAcceptedVersion(src.Text)), yaml.WithPlugin(yamlLimits{}))
	if err == nil {
		err = documents.Load(&doc)
	}
	if err != nil {
		p.yamlError(src, err)
		return nil
	}
	if !p.canIgnoreRest(src, documents) {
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

// canIgnoreRest reports whether the remaining documents have no value for the main key. Otherwise it notes an error,
// because that value would be lost.
func (p *Parser) canIgnoreRest(src *File, documents *yaml.Loader) bool {
	for {
		var doc yaml.Node
		err := documents.Load(&doc)
		if errors.Is(err, io.EOF) {
			return true
		}
		if err != nil {
			p.yamlError(src, err)
			return false
		}
		if key := filledKey(&doc, p.o.MainKey); key != nil {
			at := Place{src, key.Line, key.Column, scalarWidth(key)}
			p.in.Fail(at, "remove the line --- between the documents", "only the first document of a file may have %s", p.o.MainKey)
			return false
		}
	}
}

// filledKey returns the first key with this name, at any depth, whose value is not empty. It returns nil if there is none.
func filledKey(y *yaml.Node, name string) *yaml.Node {
	for i, child := range y.Content {
		isKey := y.Kind == yaml.MappingNode && i%2 == 0 && strings.EqualFold(child.Value, name)
		if isKey && !isEmptyValue(y.Content[i+1]) {
			return child
		}
		if key := filledKey(child, name); key != nil {
			return key
		}
	}
	return nil
}

func isEmptyValue(y *yaml.Node) bool {
	return y.Tag == "!!null" || y.Value == "" && len(y.Content) == 0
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

// FromYAML returns the tree of a value that the YAML library has parsed or that was made for it. src is its file, or nil.
func (p *Parser) FromYAML(src *File, y *yaml.Node) *Node { return p.yamlNode(src, y, nil) }

// yamlNode turns a parsed value into a node; aliases become copies, merge keys are merged.
func (p *Parser) yamlNode(src *File, y *yaml.Node, aliases []*yaml.Node) *Node {
	n := &Node{At: Place{src, max(y.Line, 1), max(y.Column, 1), 1}}
	if len(aliases) > 0 && !(p.count(n.At) && p.insert(n.At, len(y.Value))) {
		n.Bad = true
		return n
	}
	switch y.Kind {
	case yaml.AliasNode:
		if y.Alias == nil || slices.Contains(aliases, y.Alias) || len(aliases) > maxDepth {
			p.in.Fail(n.At, "", "alias *%s contains itself", y.Value)
			n.Bad = true
			return n
		}
		m := *p.yamlNode(src, y.Alias, append(slices.Clip(aliases), y.Alias))
		return &m
	case yaml.MappingNode:
		n.Kind = Map
		n.Entries = make([]Entry, 0, len(y.Content)/2)
		var merged []Entry
		for i := 0; i+1 < len(y.Content); i += 2 {
			k, v := y.Content[i], y.Content[i+1]
			at := Place{src, k.Line, k.Column, 1}
			if k.Kind == yaml.AliasNode && k.Alias != nil {
				k = k.Alias
			}
			if k.Kind != yaml.ScalarNode {
				p.keyIsNoWord(at, k)
				n.Bad = true
				continue
			}
			if (len(aliases) > 0 || k != y.Content[i]) && !p.insert(at, len(k.Value)) {
				n.Bad = true
				return n
			}
			at.Width = scalarWidth(k)
			value := p.yamlNode(src, v, aliases)
			if k.Tag == "!!merge" || k.Value == "<<" && k.Style == 0 {
				merged = append(merged, p.mergeKey(at, value)...)
				continue
			}
			p.in.WarnOfLookalikes(at, k.Value, k.Style != 0)
			n.Entries = append(n.Entries, Entry{k.Value, at, value})
		}
		p.unique(n)
		n.AddMissing(merged)
	case yaml.SequenceNode:
		n.Kind = List
		n.Items = make([]*Node, 0, len(y.Content))
		for _, c := range y.Content {
			n.Items = append(n.Items, p.yamlNode(src, c, aliases))
		}
	case yaml.ScalarNode:
		n.At.Width = scalarWidth(y)
		n.Quoted = y.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) != 0
		n.Block = y.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0
		if y.Style&yaml.TaggedStyle != 0 && !p.o.Lenient {
			p.in.Fail(n.At, "", "tag %s is not used here", y.Tag)
			n.Bad = true
		}
		if y.Tag == "!!null" && !n.Quoted {
			return n
		}
		n.Kind, n.Text = Scalar, y.Value
		n.folding = foldingOf(y)
		p.in.WarnOfLookalikes(n.At, n.Text, n.Quoted)
		p.substitute(n)
	}
	return n
}

// mergeKey returns the entries that << brings.
func (p *Parser) mergeKey(at Place, v *Node) []Entry {
	switch {
	case v.Kind == Map:
		return v.Entries
	case v.Kind == List && !slices.ContainsFunc(v.Items, func(n *Node) bool { return n.Kind != Map }):
		var all []Entry
		for _, m := range v.Items {
			all = append(all, m.Entries...)
		}
		return all
	}
	p.in.Fail(at, "", "<< merges a map or a list of maps")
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
