package api

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestCountsOfDeletedEndpointsAreForgotten(t *testing.T) {
	deleted := explain.Record{Event: state.Event{Index: 1, Kind: state.EventService}, Transitions: []explain.Transition{{Service: "gone.test.", Before: []string{"192.0.2.1"}}}}
	c := &Collector{transitions: map[rota.EndpointID]uint64{}, ordered: map[rota.EndpointID]uint64{}}
	c.o.Records = func(uint64, int) []explain.Record { return []explain.Record{deleted} }
	if counts := c.count(new(state.State)); len(counts)+len(c.ordered) > 0 {
		t.Error(counts, c.ordered)
	}
}
