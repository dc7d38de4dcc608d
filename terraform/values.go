package main

import (
	"encoding/json"
	"maps"
	"math/big"
	"reflect"
	"slices"

	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// numberPrecision is that of Terraform's numbers, in bits.
const numberPrecision = 512

// as returns a known value as a Go type, or the zero value if it is null or has another type.
func as[T any](v tftypes.Value) (out T) {
	_ = v.As(&out)
	return out
}

// attributesOf returns a copy of the attributes of an object, or of the elements of a map.
func attributesOf(v tftypes.Value) map[string]tftypes.Value {
	return maps.Clone(as[map[string]tftypes.Value](v))
}

// toJSON converts a value that is fully known. It leaves out keys that are null, as rota does.
func toJSON(v tftypes.Value) any { return convert(v, false) }

func convert(v tftypes.Value, keepNulls bool) any {
	if v.IsNull() {
		return nil
	}
	switch v.Type().(type) {
	case tftypes.Object, tftypes.Map:
		out := map[string]any{}
		for key, x := range attributesOf(v) {
			if keepNulls || !x.IsNull() {
				out[key] = convert(x, key == "json") // a check may expect null in a JSON answer
			}
		}
		return out
	case tftypes.Tuple, tftypes.List, tftypes.Set:
		out := []any{}
		for _, x := range as[[]tftypes.Value](v) {
			out = append(out, toJSON(x))
		}
		return out
	}
	switch {
	case v.Type().Is(tftypes.Bool):
		return as[bool](v)
	case v.Type().Is(tftypes.Number):
		return json.Number(new(as[big.Float](v)).Text('f', -1))
	}
	return as[string](v)
}

// fromJSON returns a value with the types that it would have as a literal in HCL.
func fromJSON(x any) tftypes.Value {
	switch x := x.(type) {
	case map[string]any:
		types, values := map[string]tftypes.Type{}, map[string]tftypes.Value{}
		for key := range x {
			values[key] = fromJSON(x[key])
			types[key] = values[key].Type()
		}
		return tftypes.NewValue(tftypes.Object{AttributeTypes: types}, values)
	case []any:
		values := make([]tftypes.Value, len(x))
		for i := range x {
			values[i] = fromJSON(x[i])
		}
		return tupleOf(values...)
	case json.Number:
		number, _ := new(big.Float).SetPrec(numberPrecision).SetString(string(x))
		return tftypes.NewValue(tftypes.Number, number)
	case bool:
		return tftypes.NewValue(tftypes.Bool, x)
	case string:
		return tftypes.NewValue(tftypes.String, x)
	}
	return tftypes.NewValue(tftypes.DynamicPseudoType, nil)
}

func tupleOf(values ...tftypes.Value) tftypes.Value {
	types := make([]tftypes.Type, len(values))
	for i, v := range values {
		types[i] = v.Type()
	}
	return tftypes.NewValue(tftypes.Tuple{ElementTypes: types}, values)
}

// refreshed returns rota's value of a key for the state. What has not changed keeps its form, also in a list, so that a plan shows only the drift.
func refreshed(key string, was, now tftypes.Value) tftypes.Value {
	if same(key, was, now) {
		return was
	}
	if _, isList := now.Type().(tftypes.Tuple); !isList {
		return now
	}
	textOf := func(item tftypes.Value) string {
		text, _ := json.Marshal(stored(key, tupleOf(item))) // it is a result of toJSON
		return string(text)
	}
	known := map[string]tftypes.Value{}
	for _, item := range as[[]tftypes.Value](was) {
		known[textOf(item)] = item
	}
	items := slices.Clone(as[[]tftypes.Value](now))
	for i := range items {
		if old, ok := known[textOf(items[i])]; ok {
			items[i] = old
		}
	}
	return tupleOf(items...)
}

// same reports whether rota stores two values of a service's key in the same way.
func same(key string, a, b tftypes.Value) bool {
	return a.IsFullyKnown() && b.IsFullyKnown() && reflect.DeepEqual(stored(key, a), stored(key, b))
}

func stored(key string, v tftypes.Value) any {
	x := toJSON(v)
	if endpoints, ok := x.([]any); ok && key == "endpoints" {
		for i := range endpoints {
			if e, _ := endpoints[i].(map[string]any); len(e) == 1 && e["address"] != nil {
				endpoints[i] = e["address"]
			}
		}
	}
	return x
}
