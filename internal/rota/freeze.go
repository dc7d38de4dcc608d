package rota

import (
	"fmt"
	"time"
)

// Freeze says that a person stopped all automatic changes. Neither verdicts nor time change an answer until a person ends the freeze.
type Freeze struct {
	At     time.Time `json:"at"`
	Actor  string    `json:"actor"`  // at most MaxReason bytes
	Reason string    `json:"reason"` // at most MaxReason bytes
}

// String says who began the freeze, when and why.
func (f Freeze) String() string {
	return fmt.Sprintf("frozen by %s since %s: %s", f.Actor, f.At.UTC().Format(time.DateTime+"Z"), f.Reason)
}
