package state_test

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// ServiceList.Like yields the same services as a test of each one.
func TestServicesLike(t *testing.T) {
	spec := rota.Spec{}
	for i := range 20 {
		spec.Services = append(spec.Services, rota.Service{Name: rota.Name(fmt.Sprintf("s%02d.example.org.", i)), TTL: uint32(i % 3), Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: pool[i%2]}}})
	}
	s, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		t.Fatal(err)
	}
	var got []rota.Name
	asked := 0
	for v := range s.ServiceList().Like(func(v *rota.Service) bool { asked++; return v.TTL == 1 }) {
		if v.TTL != 1 || !v.Endpoints[0].Address.IsValid() {
			t.Errorf("got %+v", v)
		}
		got = append(got, v.Name)
	}
	if len(got) != 7 || asked != 3 {
		t.Errorf("got %v after %d questions", got, asked)
	}
	if name, ok := s.Undecided(); ok {
		t.Errorf("%s is undecided", name)
	}
	s = s.WithoutSelection("s07.example.org.")
	if name, ok := s.Undecided(); !ok || name != "s07.example.org." {
		t.Errorf("undecided: %q", name)
	}
}
