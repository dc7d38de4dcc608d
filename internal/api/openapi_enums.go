package api

import (
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// enum is a type whose values are a fixed set of words. tools/enum writes the method.
type enum interface {
	Enum() (values, meanings []string)
}

// describeEnums gives each field of such a type the values and the description of its type. huma would ask the types
// only if their packages imported it. The tag `except` names a value that a field never has. A field with
// `words:"open"` gets no list, so that generated clients accept any value.
func describeEnums(schemas huma.Registry) {
	for name, schema := range schemas.Map() {
		described := schemas.TypeFromRef(schemaPrefix + name)
		if described == nil || described.Kind() != reflect.Struct {
			continue
		}
		for _, field := range reflect.VisibleFields(described) {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			words, isEnum := reflect.Zero(field.Type).Interface().(enum)
			isClosed := isEnum && field.Tag.Get("words") != "open"
			if property := schema.Properties[key]; isClosed && property != nil && property.Enum == nil {
				addEnum(property, words, field.Tag.Get("except"))
			}
		}
	}
}

func addEnum(to *huma.Schema, words enum, except string) {
	values, meanings := words.Enum()
	for i, value := range values {
		if value != except {
			to.Enum = append(to.Enum, value)
			to.Description = strings.TrimSpace(to.Description + " " + meanings[i])
		}
	}
}

// TransformSchema lets huma refuse other values in a query.
func (s RecordState) TransformSchema(_ huma.Registry, schema *huma.Schema) *huma.Schema {
	addEnum(schema, s, "")
	return schema
}
