package config

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/tailscale/hujson"
)

// json parses JSON with comments. Unless loud, a text that is none is no problem.
func (p *parser) json(src *source, loud bool) *node {
	if at := tooDeep(src.text); at >= 0 {
		if loud {
			line, column := src.position(at)
			p.in.fail(place{src, line, column, 1}, "", "more than %d levels of nesting", maxDepth)
		}
		return nil
	}
	v, err := hujson.Parse([]byte(src.text))
	if err != nil {
		if loud {
			problem := Problem{File: src.name, Message: strings.TrimPrefix(err.Error(), "hujson: ")}
			if m := hujsonLine.FindStringSubmatch(problem.Message); m != nil {
				var line, column int
				_, _ = fmt.Sscan(m[1], &line)
				_, _ = fmt.Sscan(m[2], &column)
				problem = place{src, line, utf8.RuneCountInString(bytePrefix(src.line(line), column-1)) + 1, 1}.problem(m[3], "")
			}
			p.in.problem(problem)
		}
		return nil
	}
	return p.jsonNode(src, v)
}

// hujsonLine takes line, column (in bytes) and message out of an error of hujson, which offers them only as text.
var hujsonLine = regexp.MustCompile(`^line (\d+), column (\d+): (.*)$`)

func bytePrefix(s string, n int) string { return s[:max(0, min(n, len(s)))] }

// tooDeep returns the offset at which brackets outside strings and comments nest too deep for parsers that recurse, or -1.
func tooDeep(s string) int {
	depth := 0
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '"':
			for i++; i < len(s) && s[i] != '"' && s[i] != '\n'; i++ {
				if s[i] == '\\' {
					i++
				}
			}
		case '/':
			if strings.HasPrefix(s[i:], "//") {
				if n := strings.IndexByte(s[i:], '\n'); n >= 0 {
					i += n
				} else {
					i = len(s)
				}
			} else if strings.HasPrefix(s[i:], "/*") {
				if n := strings.Index(s[i+2:], "*/"); n >= 0 {
					i += n + 3
				} else {
					i = len(s)
				}
			}
		case '{', '[':
			if depth++; depth > maxDepth {
				return i
			}
		case '}', ']':
			depth--
		}
	}
	return -1
}

func (p *parser) jsonNode(src *source, v hujson.Value) *node {
	line, column := src.position(v.StartOffset)
	n := &node{at: place{src, line, column, 1}}
	switch x := v.Value.(type) {
	case *hujson.Object:
		n.kind = isMap
		for _, m := range x.Members {
			key := p.jsonNode(src, m.Name)
			n.keys = append(n.keys, entry{key.text, key.at, p.jsonNode(src, m.Value)})
		}
		if !p.o.lenient {
			p.unique(n)
		}
	case *hujson.Array:
		n.kind = isList
		for _, e := range x.Elements {
			n.items = append(n.items, p.jsonNode(src, e))
		}
	case hujson.Literal:
		n.at.width = utf8.RuneCount(x)
		switch x.Kind() {
		case 'n':
			n.kind = isNull
		case '"':
			n.kind, n.text, n.quoted = isScalar, x.String(), true
			p.substitute(n)
		default:
			n.kind, n.text = isScalar, string(x)
		}
	}
	return n
}

// json writes a tree as JSON with sorted keys, so that the layout of its text does not count.
func (n *node) json() string {
	text, _ := json.Marshal(n.plain()) // it has only texts and valid literals
	return string(text)
}

func (n *node) plain() any {
	switch {
	case n.kind == isNull:
		return nil
	case n.kind == isMap:
		out := map[string]any{}
		for _, e := range n.keys {
			out[e.key] = e.value.plain()
		}
		return out
	case n.kind == isList:
		out := []any{}
		for _, item := range n.items {
			out = append(out, item.plain())
		}
		return out
	case !n.quoted && json.Valid([]byte(n.text)):
		return json.RawMessage(n.text)
	}
	return n.text
}

// storedTree reads what the method json wrote. Its nodes have no place, since nobody sees that text. Another text gives an empty map.
func storedTree(text string) *node {
	p := &parser{in: &fileInput{report: &report{said: map[Problem]bool{}}}}
	n := p.json(newSource("", text), false)
	if n == nil {
		return &node{kind: isMap}
	}
	n.walk(func(n *node) { n.at = place{} })
	return n
}
