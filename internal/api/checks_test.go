package api

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The leader knows how long the probes of each vantage take, another node only how long its own do.
func TestVotesHaveProbeTimes(t *testing.T) {
	o := options(t, statustest.Night(t))
	known := o.Reports()
	for i, r := range known {
		r.Times = slices.Repeat([]rota.ProbeTime{rota.ProbeTimeOf(time.Duration(i+1) * 10 * time.Millisecond)}, len(r.Opinions))
	}
	o.Reports = func() []*rota.Report { return known }
	other := follower(o, "fra1")
	other.Reports = func() []*rota.Report { return known[:1] }
	for _, c := range []struct {
		name, endpoint string
		o              Options
		want           []float64
	}{
		{"leader", "192.0.2.10", o, []float64{10, 20, 31.5}},
		{"leader, down at two vantages", "192.0.2.11", o, []float64{0, 20, 0}},
		{"another node", "192.0.2.10", other, []float64{10, 0, 0}},
	} {
		checks := decode[List[status.CheckView]](t, get(server(t, c.o), "/api/v1/checks?match="+c.endpoint))
		var got []float64
		for _, v := range checks.Items[0].Votes {
			got = append(got, v.Took)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v ms, want %v", c.name, got, c.want)
		}
	}
}
