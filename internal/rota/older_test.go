package rota

import (
	"encoding/json"
	"testing"
)

// The texts are those that released versions send.
func TestParseTrouble(t *testing.T) {
	for text, kind := range map[string]TroubleKind{
		"nothing new can be decided: this node leads, and its disk does not answer":     TroubleUndecided,
		"nothing new can be decided: too few vantages vote, 1 of the 2 that are needed": TroubleNoQuorum,
		"clients get a dead address: www.example.org":                                   TroubleDead,
		"there are two clusters with the same id: nyc is in the other one":              TroubleTwoClusters,
		"the clocks of nodes differ: by 5s":                                             TroubleClock,
		"the log file cannot be written":                                                "",
	} {
		if got := ParseTrouble(text); got.Kind != kind || got.String() != text {
			t.Errorf("%q: got %#v, want the kind %q", text, got, kind)
		}
	}
}

func TestHeldChangeFromJSON(t *testing.T) {
	for sent, want := range map[string]bool{
		`{"why": "in other words", "forceable": true}`:                    true,
		`{"why": "rota apply --force does not help", "forceable": false}`: false,
		// from an older node
		`{"why": "too many; rota apply --force releases it"}`: true,
		`{"why": "these are the last records"}`:               false,
	} {
		var h HeldChange
		if err := json.Unmarshal([]byte(sent), &h); err != nil || h.Why == "" || h.Forceable != want {
			t.Errorf("%s: got %+v, %v", sent, h, err)
		}
	}
}
