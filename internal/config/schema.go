package config

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/google/jsonschema-go/jsonschema"
)

// schemaBase begins the name of a schema; nothing is fetched from there.
const schemaBase = "https://rota-dns.org/schema/"

// Schema returns the JSON Schema (2020-12) of the format with the checks, publishers and receivers of o, for editors: indented, with a newline at
// its end. What it accepts has the right keys and kinds of values; only Load judges the rest.
func Schema(o Options) []byte {
	w := &schemaWriter{checks: newCheckFormat(o.Checks)}
	return w.document(grammar(w.checks, o.Publishers, o.Receivers), "rota", "Configuration of rota, DNS load balancing and failover.")
}

// DefinitionSchemas returns the schemas of what requests to the API write, by the names "request.service" and "request.endpoint", and those that they refer to. A reference is
// prefix and a name.
func DefinitionSchemas(o Options, prefix string) map[string]any {
	w := &schemaWriter{checks: newCheckFormat(o.Checks), defs: map[string]*jsonschema.Schema{}, prefix: prefix, literal: true}
	whole, one := w.object(service().fields), w.object(endpointKeys)
	for _, s := range []*jsonschema.Schema{whole, one} { // a service may keep its endpoints, and the path has the address
		s.Required, s.AnyOf, s.OneOf = nil, nil, nil
	}
	out := map[string]any{"request.service": whole, "request.endpoint": one}
	for name, s := range w.defs {
		out[name] = s
	}
	return out
}

// document writes the schema of a whole file.
func (w *schemaWriter) document(format object, name, description string) []byte {
	w.defs, w.prefix = map[string]*jsonschema.Schema{}, "#/$defs/"
	root := w.object(format.fields)
	root.Schema = "https://json-schema.org/draft/2020-12/schema"
	root.ID = schemaBase + name + ".schema.json"
	root.Title = name + ".yaml"
	root.Description = description
	root.Defs = w.defs
	raw, err := json.Marshal(root)
	if err != nil {
		panic(fmt.Sprintf("config: schema of the format: %v", err)) // the format is fixed; a test writes it
	}
	var out bytes.Buffer
	_ = json.Indent(&out, raw, "", "  ")
	out.WriteByte('\n')
	return out.Bytes()
}

// schemaWriter turns shapes into schemas; named shapes become definitions.
type schemaWriter struct {
	checks  *checkFormat
	defs    map[string]*jsonschema.Schema
	prefix  string // of references
	literal bool   // the format has no variables
}

func (w *schemaWriter) of(s shape) *jsonschema.Schema {
	switch s := s.(type) {
	case object:
		return w.named(s.name, func() *jsonschema.Schema { return w.object(s.fields) })
	case variants:
		return w.named(s.name, func() *jsonschema.Schema { return w.variants(s) })
	case dict:
		out := &jsonschema.Schema{Type: "object", AdditionalProperties: w.of(s.of)}
		switch s.keys {
		case words:
			out.PatternProperties = map[string]*jsonschema.Schema{ignoredKeys: {}}
		case domainNames:
			out.PatternProperties = map[string]*jsonschema.Schema{`^(_|x-)[^.]*$`: {}}
		}
		return out
	case timedStep:
		return &jsonschema.Schema{
			Type: "object", PropertyNames: &jsonschema.Schema{Pattern: durationForm}, MinProperties: new(1), MaxProperties: new(1), AdditionalProperties: w.of(s.of),
		}
	case list:
		out := &jsonschema.Schema{Type: "array", Items: w.of(s.of)}
		if s.least > 0 {
			out.MinItems = &s.least
		}
		if s.most > 0 {
			out.MaxItems = &s.most
		}
		if s.single {
			return &jsonschema.Schema{AnyOf: []*jsonschema.Schema{out, w.of(s.of)}}
		}
		return out
	case scalar:
		return w.scalar(s)
	case inlineCheck:
		return w.named("inlineCheck", func() *jsonschema.Schema { return w.of(either{checkWord, w.checks.use, w.checks.typed}) })
	case either:
		var out []*jsonschema.Schema
		for _, s := range s {
			out = append(out, w.of(s))
		}
		return &jsonschema.Schema{AnyOf: out}
	}
	return &jsonschema.Schema{}
}

const ignoredKeys = "^(_|x-)"

// named writes a schema once under $defs and refers to it.
func (w *schemaWriter) named(name string, write func() *jsonschema.Schema) *jsonschema.Schema {
	if name == "" {
		return write()
	}
	if w.defs[name] == nil {
		w.defs[name] = &jsonschema.Schema{}
		*w.defs[name] = *write()
	}
	return &jsonschema.Schema{Ref: w.prefix + name}
}

func (w *schemaWriter) object(fields []field) *jsonschema.Schema {
	out := &jsonschema.Schema{
		Type: "object", Properties: map[string]*jsonschema.Schema{},
		PatternProperties:    map[string]*jsonschema.Schema{ignoredKeys: {}},
		AdditionalProperties: &jsonschema.Schema{Not: &jsonschema.Schema{}},
	}
	for _, f := range fields {
		if f.shape == nil {
			continue
		}
		s := w.of(f.shape)
		if f.doc != "" {
			s.Description = f.doc
		}
		out.Properties[f.key] = s
		out.PropertyOrder = append(out.PropertyOrder, f.key)
		if f.or != "" {
			out.OneOf = []*jsonschema.Schema{{Required: []string{f.key}}, {Required: []string{f.or}}}
		} else if f.must {
			out.Required = append(out.Required, f.key)
		}
	}
	return out
}

func joinDoc(a, b string) string {
	if a == "" {
		return b
	}
	return a + " " + b
}

func (w *schemaWriter) variants(s variants) *jsonschema.Schema {
	out := &jsonschema.Schema{}
	for _, v := range s.of {
		word := any(v.word)
		one := w.object(slices.Concat([]field{{key: s.tag, shape: scalar{json: "string"}, must: true}}, v.fields, s.common))
		one.Properties[s.tag] = &jsonschema.Schema{Const: &word}
		out.AnyOf = append(out.AnyOf, one)
	}
	return out
}

// variablePattern finds a variable, which may complete any text.
const variablePattern = `\$\{[A-Za-z_][A-Za-z0-9_]*\}`

func (w *schemaWriter) scalar(s scalar) *jsonschema.Schema {
	withVariable := func(out *jsonschema.Schema) *jsonschema.Schema {
		if w.literal {
			return out
		}
		return &jsonschema.Schema{AnyOf: []*jsonschema.Schema{out, {Type: "string", Pattern: variablePattern}}}
	}
	switch s.json {
	case "boolean":
		return withVariable(&jsonschema.Schema{Type: "boolean"})
	case "integer":
		return withVariable(&jsonschema.Schema{Type: "integer", Minimum: s.from, Maximum: s.to})
	case "string":
		if s.words != nil {
			var words []any
			for _, word := range s.words {
				words = append(words, word)
				if word == "true" || word == "false" {
					words = append(words, word == "true")
				}
			}
			return withVariable(&jsonschema.Schema{Enum: words})
		}
		out := &jsonschema.Schema{Type: "string", Pattern: s.pattern}
		// A bare number is a text to the reader of a text; a TTL in seconds is one.
		if slices.Contains([]string{ttl.want, plainText.want, namespace.want, "a word"}, s.want) {
			out.Type, out.Types = "", []string{"string", "integer", "number"}
		}
		if s.pattern != "" {
			return withVariable(out)
		}
		return out
	}
	types := []string{"string", "integer", "number", "boolean"}
	if s.null {
		types = append(types, "null")
	}
	return &jsonschema.Schema{Types: types, Pattern: s.pattern}
}
