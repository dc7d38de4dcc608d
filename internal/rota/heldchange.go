package rota

import (
	"encoding/json"
	"strings"
	"time"
)

// HeldChange is a change that a safety limit prevents, until a person says that it may be made.
type HeldChange struct {
	Why    string    `json:"why"`
	Change Change    `json:"change"`
	Since  time.Time `json:"since,omitzero"` // since when something of the RRset is held; zero: not known

	Forceable bool `json:"-"` // `rota apply --force` lets it be written
}

// UnmarshalJSON also sets Forceable. The API of all releases has no other sign of it than the reason.
func (h *HeldChange) UnmarshalJSON(data []byte) error {
	type plain HeldChange
	err := json.Unmarshal(data, (*plain)(h))
	h.Forceable = strings.Contains(h.Why, "rota apply --force")
	return err
}
