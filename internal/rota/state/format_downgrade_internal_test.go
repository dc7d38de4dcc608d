package state

import (
	"reflect"
	"slices"
	"testing"
)

// A renamed field would become a loss, and forbid harmless downgrades.
func TestNoLossNamesFields(t *testing.T) {
	var fields []string
	var walk func(reflect.Type)
	walk = func(x reflect.Type) {
		for x.Kind() == reflect.Pointer || x.Kind() == reflect.Slice {
			x = x.Elem()
		}
		for i := 0; x.Kind() == reflect.Struct && i < x.NumField(); i++ {
			if name := x.Name() + "." + x.Field(i).Name; !slices.Contains(fields, name) {
				fields = append(fields, name)
				walk(x.Field(i).Type)
			}
		}
	}
	walk(reflect.TypeFor[Snapshot]())
	for _, name := range noLoss {
		if !slices.Contains(fields, name) {
			t.Errorf("no snapshot has %s", name)
		}
	}
}
