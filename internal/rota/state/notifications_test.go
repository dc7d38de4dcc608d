package state_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// The state keeps what the latest receivers know, also in a snapshot.
func TestTold(t *testing.T) {
	s := &state.State{}
	apply := func(e state.Event) error {
		t.Helper()
		e.Index, e.At = s.Index()+1, statetest.Epoch
		next, err := s.Apply(e)
		s = next
		return err
	}
	for i := range state.MaxReceivers + 1 {
		for _, memory := range []string{"old", fmt.Sprint(i)} {
			if err := apply(state.Event{Kind: state.EventTold, Told: &state.Told{Receiver: fmt.Sprint("r", i), Memory: memory}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, wrong := range []*state.Told{nil, {Memory: "x"}, {Receiver: "r7", Memory: strings.Repeat("x", state.MaxToldMemory)}} {
		if err := apply(state.Event{Kind: state.EventTold, Told: wrong}); err == nil {
			t.Errorf("%.30v was taken", wrong)
		}
	}
	restored, err := state.Restore(s.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []*state.State{s, restored} {
		if x.Told("r0") != "" || x.Told("r1") != "1" || x.Told("r100") != "100" || x.Told("other") != "" {
			t.Errorf("the state has %q, %q, %q", x.Told("r0"), x.Told("r1"), x.Told("r100"))
		}
	}
}
