package syntax

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/tailscale/hujson"
)

// json parses JSON with comments. Unless loud, a text that is none is no problem.
func (p *Parser) json(src *File, loud bool) *Node {
	if at := tooDeep(src.Text); at >= 0 {
		if loud {
			line, column := src.position(at)
			p.in.Fail(Place{src, line, column, 1}, "", "more than %d levels of nesting", maxDepth)
		}
		return nil
	}
	v, err := hujson.Parse([]byte(src.Text))
	if err != nil {
		if loud {
			problem := Problem{File: src.Name, Message: strings.TrimPrefix(err.Error(), "hujson: ")}
			if m := hujsonLine.FindStringSubmatch(problem.Message); m != nil {
				var line, column int
				_, _ = fmt.Sscan(m[1], &line)
				_, _ = fmt.Sscan(m[2], &column)
				problem = Place{src, line, utf8.RuneCountInString(bytePrefix(src.Line(line), column-1)) + 1, 1}.Problem(m[3], "")
			}
			p.in.Add(problem)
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

func (p *Parser) jsonNode(src *File, v hujson.Value) *Node {
	line, column := src.position(v.StartOffset)
	n := &Node{At: Place{src, line, column, 1}}
	switch x := v.Value.(type) {
	case *hujson.Object:
		n.Kind = Map
		for _, m := range x.Members {
			key := p.jsonNode(src, m.Name)
			n.Entries = append(n.Entries, Entry{key.Text, key.At, p.jsonNode(src, m.Value)})
		}
		if !p.o.Lenient {
			p.unique(n)
		}
	case *hujson.Array:
		n.Kind = List
		for _, e := range x.Elements {
			n.Items = append(n.Items, p.jsonNode(src, e))
		}
	case hujson.Literal:
		n.At.Width = utf8.RuneCount(x)
		switch x.Kind() {
		case 'n':
			n.Kind = Null
		case '"':
			n.Kind, n.Text, n.Quoted = Scalar, x.String(), true
			p.substitute(n)
		default:
			n.Kind, n.Text = Scalar, string(x)
		}
	}
	return n
}

// JSON writes a tree as JSON with sorted keys, so that the layout of its text does not count.
func (n *Node) JSON() string {
	text, _ := json.Marshal(n.plain()) // it has only texts and valid literals
	return string(text)
}

func (n *Node) plain() any {
	switch {
	case n.Kind == Null:
		return nil
	case n.Kind == Map:
		out := map[string]any{}
		for _, e := range n.Entries {
			out[e.Key] = e.Value.plain()
		}
		return out
	case n.Kind == List:
		out := []any{}
		for _, item := range n.Items {
			out = append(out, item.plain())
		}
		return out
	case !n.Quoted && json.Valid([]byte(n.Text)):
		return json.RawMessage(n.Text)
	}
	return n.Text
}

// FromJSON reads what Node.JSON wrote. Its nodes have no place, since nobody sees that text. Another text gives an empty map.
func FromJSON(text string) *Node {
	p := &Parser{in: &Input{Report: &Report{said: map[Problem]bool{}}}}
	n := p.json(NewFile("", text), false)
	if n == nil {
		return &Node{Kind: Map}
	}
	n.Walk(func(n *Node) { n.At = Place{} })
	return n
}
