package rota

import (
	"encoding/json"
	"strings"
)

// Older nodes send some facts only inside a sentence. This file searches for the words of those releases.

// ParseTrouble returns the trouble of which an older node has sent only the text.
func ParseTrouble(text string) Trouble {
	for _, x := range []struct {
		prefix string
		kind   TroubleKind
	}{
		{NoQuorumPrefix, TroubleNoQuorum},
		{UndecidedPrefix, TroubleUndecided},
		{DeadPrefix, TroubleDead},
		{TwoClustersPrefix, TroubleTwoClusters},
		{ClockPrefix, TroubleClock},
	} {
		if strings.HasPrefix(text, x.prefix) {
			return Trouble{Kind: x.kind, Cause: text}
		}
	}
	return Trouble{Cause: text}
}

// UnmarshalJSON takes Forceable from the reason if an older node has left the field out.
func (h *HeldChange) UnmarshalJSON(data []byte) error {
	type plain HeldChange
	sent := struct {
		*plain
		Forceable *bool `json:"forceable"`
	}{plain: (*plain)(h)}
	if err := json.Unmarshal(data, &sent); err != nil {
		return err
	}
	if sent.Forceable != nil {
		h.Forceable = *sent.Forceable
	} else {
		h.Forceable = strings.Contains(h.Why, "rota apply --force")
	}
	return nil
}
