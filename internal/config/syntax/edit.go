package syntax

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v4"
)

// These functions edit the text itself, so that comments and layout stay. They know the usual ways to write YAML and JSON, and parse their result to
// refuse all others.

var errUnusualText = errors.New("it is written in an unusual form, such as with an alias or as JSON with comments")

// document is a file that is being edited.
type document struct {
	*File
	root  *yaml.Node
	value map[string]any
}

func parseDocument(text string) (*document, error) {
	var doc yaml.Node
	d := &document{File: NewFile("", text)}
	if loadYAML(text, &doc) != nil || len(doc.Content) != 1 || doc.Content[0].Kind != yaml.MappingNode {
		return nil, errUnusualText
	}
	d.root = doc.Content[0]
	if loadYAML(text, &d.value) != nil {
		return nil, errUnusualText
	}
	return d, nil
}

// confirm returns text if it says what d.value does.
func (d *document) confirm(text string) (string, error) {
	if after, err := parseDocument(text); err != nil || !reflect.DeepEqual(after.value, d.value) {
		return "", errUnusualText
	}
	return text, nil
}

// offset returns where a value begins, in bytes.
func (d *document) offset(n *yaml.Node) int {
	line := []rune(d.Line(n.Line))
	return int(d.lines[n.Line-1]) + len(string(line[:min(n.Column-1, len(line))]))
}

// RemoveKey returns text without the key at a path, and without the maps that have nothing else.
func RemoveKey(text string, path ...string) (string, error) {
	d, err := parseDocument(text)
	if err != nil {
		return "", err
	}
	var parent, key *yaml.Node
	var values map[string]any
	n, value := d.root, d.value
	for _, step := range path {
		i := 0
		for i < len(n.Content) && n.Content[i].Value != step {
			i += 2
		}
		if n.Kind != yaml.MappingNode || i >= len(n.Content) {
			return "", errUnusualText
		}
		if parent == nil || len(n.Content) > 2 {
			parent, key, values = n, n.Content[i], value
		}
		n = n.Content[i+1]
		value, _ = value[step].(map[string]any)
	}
	delete(values, key.Value)
	from, to := d.blockEntry(key)
	if parent.Style&yaml.FlowStyle != 0 {
		from, to = d.flowEntry(key)
	}
	return d.confirm(text[:from] + text[to:])
}

// blockEntry returns the range of the lines of a key and its value.
func (d *document) blockEntry(key *yaml.Node) (from, to int) {
	last := key.Line
	for n := last + 1; n <= len(d.lines); n++ {
		line := d.Line(n)
		body := strings.TrimLeft(line, " \t")
		if body == "" || body[0] == '#' {
			continue
		}
		if column := len(line) - len(body) + 1; column < key.Column || column == key.Column && !strings.HasPrefix(body, "- ") {
			break
		}
		last = n
	}
	if to = len(d.Text); last < len(d.lines) {
		to = int(d.lines[last])
	}
	return int(d.lines[key.Line-1]), to
}

// flowEntry returns the range of a key and its value between braces, with one comma.
func (d *document) flowEntry(key *yaml.Node) (from, to int) {
	const space = " \t\r\n"
	from = d.offset(key)
	depth, quote := 0, byte(0)
	for to = from; to < len(d.Text); to++ {
		switch c := d.Text[to]; {
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == '[' || c == '{':
			depth++
		case depth > 0 && (c == ']' || c == '}'):
			depth--
		case depth == 0 && c == ',':
			return from, len(d.Text) - len(strings.TrimLeft(d.Text[to+1:], space))
		case c == '}':
			return len(strings.TrimSuffix(strings.TrimRight(d.Text[:from], space), ",")), len(strings.TrimRight(d.Text[:to], space))
		}
	}
	return from, to
}

// AddInclude returns text with one more included file.
func AddInclude(text, file string) (string, error) {
	d, err := parseDocument(text)
	if err != nil {
		return "", err
	}
	var all []any
	if have, ok := d.value["include"]; ok {
		if all, ok = have.([]any); !ok && have != nil {
			all = []any{have}
		}
		if text, err = RemoveKey(text, "include"); err != nil {
			return "", err
		}
		if d, err = parseDocument(text); err != nil {
			return "", err
		}
	}
	all = append(all, file)
	d.value["include"] = all
	list, err := json.Marshal(all)
	if err != nil {
		return "", errUnusualText
	}
	if d.root.Style&yaml.FlowStyle != 0 {
		at, comma := d.offset(d.root)+1, ","
		if len(d.root.Content) == 0 {
			comma = ""
		}
		return d.confirm(fmt.Sprintf(`%s"include": %s%s%s`, text[:at], list, comma, text[at:]))
	}
	return d.confirm(fmt.Sprintf("%s\n%*sinclude: %s\n", strings.TrimSuffix(text, "\n"), d.root.Column-1, "", list))
}
