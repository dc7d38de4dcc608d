package rota

import "time"

// HeldChange is a change that a safety limit prevents, until a person says that it may be made.
type HeldChange struct {
	Why    string    `json:"why"`
	Change Change    `json:"change"`
	Since  time.Time `json:"since,omitzero"` // since when something of the RRset is held; zero: not known

	Forceable bool `json:"forceable" required:"false" doc:"Whether rota apply --force lets it be written. Older nodes leave it out."`
}
