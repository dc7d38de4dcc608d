package state_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// After a failover, no failure or drain brings clients to the main site while the last standby is up.
func TestOnlyAPersonEndsAFailover(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		one := func(of ...string) string { return rapid.SampledFrom(of).Draw(r, "word") }
		w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
		do := func(lines ...string) {
			for _, line := range lines {
				r.Log(w.now.Sub(statetest.Epoch), line)
				if err := w.do(line); err != nil {
					r.Fatalf("%s: %v", line, err)
				}
			}
		}
		do(fmt.Sprint("format ", rota.NewestFormat), "site fra default next=lon", "site lon GB next=nyc", "site nyc US next=lon",
			"service www.example.org 192.0.2.1,site=fra,priority=1 2001:db8::1,site=fra,priority=1 192.0.2.2,site=lon,priority=2 192.0.2.3,site=nyc,priority=3"+
				one("", " 2001:db8::3,site=nyc,priority=3")+" manual"+one("", " nearest")+one("", " together")+one("", " hold 30s"),
			"load", "verdict all up", "verdict 192.0.2.1 down", "verdict 2001:db8::1 down")
		for range 15 {
			w.now = w.now.Add(time.Duration(rapid.IntRange(0, 60).Draw(r, "seconds")) * time.Second)
			address := one("192.0.2.1", "2001:db8::1", "192.0.2.2")
			endpoint := "www.example.org/" + address
			do("tick", one("verdict "+address+" up", "verdict "+address+" down", "drain "+endpoint+" 2m test", "maintenance "+endpoint+" 2m test",
				"drain www.example.org/192.0.2.3 2m test", "restart"))
			for p := range w.state.Catalog().SiteMap().Places() {
				sel := w.state.SelectionFor(localName, p)
				if slices.ContainsFunc(sel.Candidates(), func(m selection.Candidate) bool { return m.Serves() && m.Address.As16()[15] == 1 }) {
					r.Fatalf("place %d gets %v", p, w.state.RecordsFor(localName, p).Addresses())
				}
			}
		}
	})
}
