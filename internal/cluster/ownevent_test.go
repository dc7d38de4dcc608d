package cluster

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestOwnConfigurationIsNotDecoded(t *testing.T) {
	n := mustOpen(t, t.TempDir())
	defer mustClose(t, n)
	waitForLeader(t, n)
	before, large := n.State(), spec(1001, 1)
	applied := mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: large})
	firstCheck := func(s *rota.Spec) *rota.Check { return s.Services[0].Endpoints[0].Checks[0].Check }
	if firstCheck(applied.Spec) != firstCheck(large) || len(large.Services) != 1001 {
		t.Fatal("the state machine has decoded or changed the configuration")
	}

	// A restart reads the event from the log, and must reach the same state.
	frame, _, err := encodeEvent(applied)
	if err != nil {
		t.Fatal(err)
	}
	decoded, _, err := decodeEvent(frame)
	if err != nil {
		t.Fatal(err)
	}
	decoded.Index = applied.Index
	replayed, err := before.Apply(decoded)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, replayed, n.State())
}
