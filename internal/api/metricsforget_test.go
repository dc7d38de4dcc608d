package api

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestCountsOfDeletedEndpointsAreForgotten(t *testing.T) {
	deleted := rota.Record{Event: rota.Event{Index: 1, Kind: rota.EventService}, Transitions: []rota.Transition{{Service: "gone.test.", Before: []string{"192.0.2.1"}}}}
	c := &Collector{transitions: map[rota.EndpointID]uint64{}, ordered: map[rota.EndpointID]uint64{}}
	c.o.Records = func(uint64, int) []rota.Record { return []rota.Record{deleted} }
	if counts := c.count(new(rota.State)); len(counts)+len(c.ordered) > 0 {
		t.Error(counts, c.ordered)
	}
}
