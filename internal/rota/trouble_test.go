package rota

import "testing"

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
