package rota

import (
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

func TestTroubleString(t *testing.T) {
	for want, trouble := range map[string]Trouble{
		"it is full":                {Cause: "it is full"},
		"fra: it is full: empty it": {Node: "fra", Cause: "it is full", Advice: "empty it"},
		"it is full; empty it":      {Cause: "it is full;", Advice: "empty it"},
		"it is full. Empty it":      {Cause: "it is full.", Advice: "Empty it"},
		"fra does not answer":       {Kind: TroubleSilent, Node: "fra", Cause: "does not answer"},
	} {
		if got := trouble.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
