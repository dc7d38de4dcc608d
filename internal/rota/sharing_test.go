package rota

import (
	"encoding/json"
	"net/netip"
	"testing"
)

// Nodes have different files, so the known services must not change the state.
func TestKnownServicesOnlySaveMemory(t *testing.T) {
	made := func(name Name, address, path string) Service {
		check := &Check{Kind: KindHTTP, Port: 80, Host: name.Short(), Path: path, Timing: DefaultTiming()}
		return Service{Name: name, TTL: 30, Endpoints: []Endpoint{{Address: netip.MustParseAddr(address), Weight: 1, Checks: []Use{{Check: check}}}}}
	}
	known, err := ListOf([]Service{
		made("address.test.", "192.0.2.2", "/"), made("check.test.", "192.0.2.1", "/other"), made("removed.test.", "192.0.2.1", "/"), made("same.test.", "192.0.2.1", "/"),
	})
	if err != nil {
		t.Fatal(err)
	}
	e := Event{Index: 1, Kind: EventSpec, Spec: &Spec{}}
	for _, n := range []Name{"address.test.", "check.test.", "new.test.", "same.test."} {
		e.Spec.Services = append(e.Spec.Services, made(n, "192.0.2.1", "/"))
	}
	valid := func(s *State, err error) *State {
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	plain := valid(new(State).Apply(e))
	want, _ := json.Marshal(plain.Snapshot())
	for how, s := range map[string]*State{
		"applied":  valid(new(State).ApplySharing(e, known)),
		"restored": valid((&Restorer{Known: known}).Restore(plain.Snapshot())),
	} {
		if got, _ := json.Marshal(s.Snapshot()); string(got) != string(want) {
			t.Errorf("%s:\n got %s\nwant %s", how, got, want)
		}
		if s.Service("same.test.").Endpoints[0].Checks[0].Check != known.Service("same.test.").Endpoints[0].Checks[0].Check {
			t.Errorf("%s: the state has its own copy of an equal service", how)
		}
	}
}
