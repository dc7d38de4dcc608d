package state

import (
	"errors"
	"fmt"
	"slices"
)

// Told is what a receiver of notifications knows. It is part of the state, so that the next leader neither repeats it nor forgets to say that something is
// over.
type Told struct {
	Receiver string `json:"receiver"`         // its name in the configuration
	Memory   string `json:"memory,omitempty"` // as internal/notify writes it; the state only stores it
}

// Bounds of what the state stores about receivers.
const (
	MaxReceivers  = 100       // the one that was told least recently is forgotten first
	MaxToldMemory = 512 << 10 // bytes, of one receiver
)

// receivers has what each receiver knows, the one that was told last at the end.
type receivers []Told

// Told returns the memory of a receiver, or "" if there is none.
func (s *State) Told(receiver string) string {
	for _, x := range s.told {
		if x.Receiver == receiver {
			return x.Memory
		}
	}
	return ""
}

// tell replaces what a receiver knows.
func (r *receivers) tell(x *Told) error {
	switch {
	case x == nil || x.Receiver == "":
		return errors.New("names no receiver")
	case len(x.Receiver)+len(x.Memory) > MaxToldMemory:
		return fmt.Errorf("what the receiver knows takes %d bytes, want at most %d", len(x.Memory), MaxToldMemory)
	}
	others := slices.DeleteFunc(slices.Clone(*r), func(o Told) bool { return o.Receiver == x.Receiver })
	*r = append(others[max(0, len(others)-MaxReceivers+1):], *x)
	return nil
}
