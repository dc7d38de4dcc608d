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
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// After a failover, no failure or drain brings clients to the main site while the last standby is up.
func TestOnlyAPersonEndsAFailover(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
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

// failedOver returns a state in which the clients of fra stay at lon, although all sites are up.
func failedOver(t *testing.T, more string) *scenario {
	w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
	for _, line := range []string{
		fmt.Sprint("format ", rota.NewestFormat), "site fra default next=lon", "site lon GB", "site nyc US",
		"service www.example.org 192.0.2.1,site=fra 192.0.2.2,site=lon" + more + " nearest manual",
		"load", "verdict all up", "verdict 192.0.2.1 down", "at 1h verdict all up",
	} {
		if err := w.do(line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return w
}

func TestRoutesNameHeldSites(t *testing.T) {
	for more, want := range map[string]string{"": "[lon] [fra] []", " 192.0.2.3,site=nyc": "[lon] [nyc] [fra]"} {
		r := failedOver(t, more).state.Routes(localName)[rota.DefaultPlace]
		if got := fmt.Sprint(r.Serving, r.Standby, r.Held); got != want {
			t.Errorf("serving, standby and held: %s, want %s", got, want)
		}
	}
}

func TestOnlyRoutineWorkOnTheLastStandbyIsRefused(t *testing.T) {
	w := failedOver(t, "")
	id, _ := parseID("www.example.org/192.0.2.2")
	for action, want := range map[rota.Action]int{rota.ActionDrain: 1, rota.ActionMaintenance: 1, rota.ActionForceDown: 0} {
		if got := w.state.OverrideRules().OnlyDownLeft([]rota.Override{{Endpoint: id, Action: action}}, "", w.now); len(got) != want {
			t.Errorf("%s is refused for %v", action, got)
		}
	}
}
