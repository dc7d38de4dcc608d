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

// The same phrase follows one name and a list of names, and only its verb is adapted.
func TestPhrasesFitSeveralNames(t *testing.T) {
	for _, k := range kinds {
		if phrases := k.Is + ", " + k.Was; strings.Contains(phrases, " its ") {
			t.Errorf("%s: %q fits only one name", k.Name, phrases)
		}
	}
}
