package rota

import (
	"encoding/json"
	"testing"
)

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
