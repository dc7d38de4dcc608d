package node

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A pod may restart while the API server is away, and still get queries. It must not deny the names that it could not read.
func TestReplicaAnswersOnlyFromAStateThatWasRead(t *testing.T) {
	r := &replica{log: slog.New(slog.DiscardHandler)}
	r.current.Store(&activeConfig{cfg: new(config.Config)})
	if r.knowsServices() {
		t.Error("it answers before the first read")
	}
	if r.keep(nil, errors.New("connection refused")); r.knowsServices() {
		t.Error("it answers after a read that failed")
	}
	r.stored.Store(&map[string][]byte{onlyOrders: []byte("yes")})
	if r.takeStored(); r.knowsServices() {
		t.Error("it answers from a state that was stored without its services")
	}
	if r.keep(new(state.State), nil); r.knowsServices() {
		t.Error("it answers before the first leader has stored a state")
	}
	empty, err := new(state.State).Apply(state.Event{Kind: state.EventLead, Index: 1, At: time.Now(), Lead: &state.Lead{Node: "a", Term: 1}})
	if err != nil {
		t.Fatal(err)
	}
	if r.keep(empty, nil); !r.knowsServices() {
		t.Error("it does not answer for its static records, although it has read that there are no services")
	}
}
