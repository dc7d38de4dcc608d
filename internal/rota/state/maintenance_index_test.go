package state_test

import (
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The index must not hide a service that a window names, and must spare the others if the window has an address or a name.
func TestWindowIndex(t *testing.T) {
	const a, b, c rota.Name = "a.test.", "b.test.", "c.test."
	services := []rota.Service{
		statustest.Service("a.test", "192.0.2.1", "2001:db8::1"),
		statustest.Service("b.test", "192.0.2.1", "192.0.2.2"),
		statustest.Service("c.test", "192.0.2.3"),
	}
	services[1].Endpoints[1].Labels = map[string]string{rota.NodeLabel: "worker", "path": "x/y"}
	services[2].Endpoints[0].Site = "ams"
	services[2].ByName = []rota.Endpoint{{Name: "web.example.net.", Weight: 1}}
	list, err := state.ListOf(services)
	if err != nil {
		t.Fatal(err)
	}
	index := state.NewWindowIndex(list)
	for _, x := range []struct {
		match []string
		want  []rota.Name
	}{
		{[]string{"192.0.2.1"}, []rota.Name{a, b}},
		{[]string{"2001:0DB8::1"}, []rota.Name{a}},
		{[]string{"192.0.2.9"}, nil},
		{[]string{"B.test."}, []rota.Name{b}},
		{[]string{"*.test/192.0.2.2"}, []rota.Name{b}},
		{[]string{"web.example.net"}, []rota.Name{c}},
		{[]string{"*/worker"}, []rota.Name{b}},
		{[]string{"site:ams", "c.test"}, []rota.Name{c}},
		{[]string{"site:ams"}, []rota.Name{a, b, c}},
		{[]string{"label:path=x/y"}, []rota.Name{a, b, c}},
		{[]string{"*.test"}, []rota.Name{a, b, c}},
	} {
		w := &rota.Window{Match: x.match}
		var got []rota.Name
		for v := range index.Candidates(w) {
			got = append(got, v.Name)
		}
		if !slices.Equal(got, x.want) {
			t.Errorf("%q has the candidates %v, want %v", x.match, got, x.want)
		}
		matches := state.WindowMatcher(w)
		for v := range list.All() {
			isNamed := slices.ContainsFunc(slices.Concat(v.Endpoints, v.ByName), func(e rota.Endpoint) bool { return matches(v, &e) })
			if isNamed && !slices.Contains(got, v.Name) {
				t.Errorf("%q names %s, which is no candidate", x.match, v.Name)
			}
		}
	}
}
