package state_test

import (
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Nodes have different files, so the known services must not change the state.
func TestKnownServicesOnlySaveMemory(t *testing.T) {
	made := func(name rota.Name, address, path string) rota.Service {
		check := &rota.Check{Kind: rota.KindHTTP, Port: 80, Host: name.Short(), Path: path, Timing: rota.DefaultTiming()}
		return rota.Service{Name: name, TTL: 30, Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr(address), Weight: 1, Checks: []rota.Use{{Check: check}}}}}
	}
	known, err := state.ListOf([]rota.Service{
		made("address.test.", "192.0.2.2", "/"), made("check.test.", "192.0.2.1", "/other"), made("removed.test.", "192.0.2.1", "/"), made("same.test.", "192.0.2.1", "/"),
	})
	if err != nil {
		t.Fatal(err)
	}
	e := state.Event{Index: 1, Kind: state.EventSpec, Spec: &rota.Spec{}}
	for _, n := range []rota.Name{"address.test.", "check.test.", "new.test.", "same.test."} {
		e.Spec.Services = append(e.Spec.Services, made(n, "192.0.2.1", "/"))
	}
	valid := func(s *state.State, err error) *state.State {
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	plain := valid(new(state.State).Apply(e))
	want, _ := json.Marshal(plain.Snapshot())
	for how, s := range map[string]*state.State{
		"applied":  valid(new(state.State).ApplySharing(e, known)),
		"restored": valid((&state.Restorer{Known: known}).Restore(plain.Snapshot())),
	} {
		if got, _ := json.Marshal(s.Snapshot()); string(got) != string(want) {
			t.Errorf("%s:\n got %s\nwant %s", how, got, want)
		}
		if s.Service("same.test.").Endpoints[0].Checks[0].Check != known.Service("same.test.").Endpoints[0].Checks[0].Check {
			t.Errorf("%s: the state has its own copy of an equal service", how)
		}
	}
}
