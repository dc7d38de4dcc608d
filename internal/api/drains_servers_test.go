package api

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// A host is not safe to stop while it has the clients of another service as their fallback.
func TestFallbackKeepsItsHostInUse(t *testing.T) {
	const host, address, other = "web1.example.net.", "192.0.2.1", "192.0.2.2"
	named, falling := statustest.Service("a.example.org", address), statustest.Service("b.example.org", other)
	named.Endpoints[0].Name = host
	falling.Safety.OnAllDown, falling.Safety.Fallback = rota.OnAllDownFallback, host
	x := statustest.Newest(t)
	spec := &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{named, falling}}
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
	ids := []rota.EndpointID{{Service: named.Name, Address: netip.MustParseAddr(address)}}

	x.Recover(time.Second, other)
	if n := fallbacksTo(x.State(), ids); n != 0 {
		t.Errorf("%d services use the host while their own endpoints work", n)
	}
	x.FailAll(time.Minute, other)
	if n := fallbacksTo(x.State(), ids); n != 1 {
		t.Errorf("%d services use the host as their fallback, want 1", n)
	}
}
