package migrate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

// json parses a JSON file. YAML would do for most, but not for all escapes in texts.
func (s *source) json() (*tree, error) {
	text := []byte(s.text)
	if !json.Valid(text) {
		return nil, s.errorf(0, "this is not JSON")
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	line, counted := 1, 0
	next := func() (json.Token, int, error) {
		t, err := d.Token()
		end := int(d.InputOffset())
		line += strings.Count(s.text[counted:end], "\n")
		counted = end
		return t, line, err
	}
	var value func(t json.Token, at, depth int) (*tree, error)
	value = func(t json.Token, at, depth int) (*tree, error) {
		if depth > maxDepth {
			return nil, s.errorf(at, "more than %d levels of nesting", maxDepth)
		}
		out := &tree{line: at, kind: yaml.ScalarNode}
		switch t := t.(type) {
		case json.Delim:
			if out.kind = yaml.SequenceNode; t == '{' {
				out.kind = yaml.MappingNode
			}
			keys := map[string]int{}
			for d.More() {
				token, at, err := next()
				if err != nil {
					return nil, err
				}
				key, isKey := token.(string)
				if isKey = isKey && t == '{'; isKey {
					if token, _, err = next(); err != nil {
						return nil, err
					}
				}
				v, err := value(token, at, depth+1)
				if err != nil {
					return nil, err
				}
				i, again := keys[key]
				switch {
				case !isKey:
					out.items = append(out.items, v)
				case again: // the last value counts
					out.pairs[i] = pair{key, at, v}
				default:
					keys[key] = len(out.pairs)
					out.pairs = append(out.pairs, pair{key, at, v})
				}
			}
			_, _, err := next()
			return out, err
		case nil:
			out.null = true
		default:
			out.text = fmt.Sprint(t)
			_, out.quoted = t.(string)
		}
		return out, nil
	}
	t, at, err := next()
	if err != nil {
		return nil, err
	}
	return value(t, at, 0)
}
