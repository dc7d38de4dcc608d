package rota

import (
	"strings"
	"time"
)

// HeldChange is a change that a safety limit prevents, until a person says that it may be made.
type HeldChange struct {
	Why    string    `json:"why"`
	Change Change    `json:"change"`
	Since  time.Time `json:"since,omitzero"` // since when something of the RRset is held; zero: not known
}

// Releasable reports whether `rota apply --force` lets the change be written. The reason says so then; nodes of all releases exchange no other sign of it.
func (h *HeldChange) Releasable() bool { return strings.Contains(h.Why, "rota apply --force") }
