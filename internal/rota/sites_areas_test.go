package rota

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseArea(t *testing.T) {
	for text, want := range map[string]string{
		"NA": "NA Namibia africa", "sa": "SA Saudi Arabia asia", "AF": "AF Afghanistan asia", "AS": "AS American Samoa oceania",
		"North-America": "north-america North America", "us-ca": "US-CA region CA of United States north-america", "default": "default all",
		"EU": "write europe", "OC": "write oceania", "UK": "write GB", "new-zealand": "its code NZ",
		"US-": "no region", "US-Texas": "no region", "US-A-B": "no region", "ZZ": "unknown", "": "unknown",
	} {
		a, err := ParseArea(text)
		if got := fmt.Sprintln(a, a.Describe(), a.Continent(), err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s want %s", text, got, want)
		}
	}
}
