package status

import (
	"reflect"
	"strings"
	"testing"
)

// The API's description and the tests of all outputs take the kinds from the tag.
func TestTagHasAllKinds(t *testing.T) {
	var names []string
	for _, k := range kinds {
		names = append(names, k.Name)
	}
	field, _ := reflect.TypeFor[Problem]().FieldByName("Kind")
	if got, want := field.Tag.Get("enum"), strings.Join(names, ","); got != want {
		t.Errorf("the enum of Problem.Kind is %s, want %s", got, want)
	}
}
