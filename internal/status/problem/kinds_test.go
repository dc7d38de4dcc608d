package problem

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryKindHasTraits(t *testing.T) {
	var got []string
	for k := range AllTraits() {
		got = append(got, string(k.Kind))
	}
	if want, _ := Kind("").Enum(); !slices.Equal(got, want) {
		t.Errorf("the table has the kinds %v, want %v", got, want)
	}
}

// The same phrase follows one name and a list of names, and only its verb is adapted.
func TestPhrasesFitSeveralNames(t *testing.T) {
	for _, k := range kinds {
		if phrases := k.Is + ", " + k.Was; strings.Contains(phrases, " its ") {
			t.Errorf("%s: %q fits only one name", k.Kind, phrases)
		}
	}
}
