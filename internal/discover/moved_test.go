package discover

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

var (
	checked   = []rota.Use{{Check: &connects}}
	flattened = rota.Endpoint{Name: "a.test.", Flattened: true, Checks: checked}
)

// afterMove lets a.test move from 192.0.2.1, which stays up, to 192.0.2.2. The standby is 192.0.2.9.
func afterMove(t *testing.T, main rota.Endpoint, then func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.mustApply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n1", Term: 1, Format: rota.NewestFormat}})
		w.mustApply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{{
			Name: "www.test.", Safety: rota.DefaultSafety(), Policy: rota.Policy{Failback: rota.FailbackManual},
			ByName: []rota.Endpoint{main}, Endpoints: []rota.Endpoint{{Address: addresses("9")[0], Priority: 2, Checks: checked}},
		}}}})
		w.set("a.test.", "192.0.2.1")
		w.run(func(*Names) {
			time.Sleep(time.Second)
			w.judge(rota.Up, "1 9")
			before := w.answer()
			w.set("a.test.", "192.0.2.2")
			time.Sleep(time.Minute)
			w.answers("without a verdict", before)
			then(w)
		})
	})
}

func (w *world) judge(s rota.Status, hosts string) {
	for _, a := range addresses(hosts) {
		w.mustApply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(a, connects).ID, Status: s}}})
	}
	time.Sleep(time.Second)
}

func (w *world) answer() string {
	r := w.names().State().Records("www.test.")
	return fmt.Sprint(r.Addresses(), r.Alias())
}

func (w *world) answers(when, want string) {
	w.t.Helper()
	if got := w.answer(); got != want {
		w.t.Errorf("%s: %s, want %s", when, got, want)
	}
}

func TestNameMovesToDeadAddress(t *testing.T) {
	for name, main := range map[string]rota.Endpoint{
		"alias":   {Name: "a.test.", Alias: true, Checks: checked},
		"apex":    flattened,
		"monitor": {Name: "tunnel.test.", Alias: true, Checks: []rota.Use{{Check: &connects, MonitorName: "a.test."}}},
	} {
		afterMove(t, main, func(w *world) {
			w.judge(rota.Down, "2")
			w.answers(name, "[192.0.2.9]")
			w.judge(rota.Up, "2")
			time.Sleep(time.Minute)
			w.answers(name+" before the failback", "[192.0.2.9]")
		})
	}
}

func TestApexFollowsItsAlias(t *testing.T) {
	afterMove(t, flattened, func(w *world) {
		w.judge(rota.Down, "9 2")
		w.answers("nothing else works", "[192.0.2.1]")
		w.judge(rota.Up, "2 9")
		w.answers("the new address works", "[192.0.2.2]")
		w.mustApply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
			Endpoint: rota.EndpointID{Service: "www.test.", Address: addresses("2")[0]}, Action: rota.ActionDrain, Author: "ops", Reason: "work",
			Set: time.Now(), Expires: time.Now().Add(time.Hour),
		}}})
		w.set("a.test.", "192.0.2.3")
		time.Sleep(time.Minute)
		w.judge(rota.Up, "3")
		w.answers("it is drained", "[192.0.2.9]")
	})
}

func TestApexWithVantagesThatLackIPv6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, other := twoNames(t, false), flattened
		other.Name = "b.test."
		w.mustApply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{{Name: "www.test.", Safety: rota.DefaultSafety(), ByName: []rota.Endpoint{flattened, other}}}}})
		w.set("a.test.", "192.0.2.1 2001:db8::1")
		w.set("b.test.", "192.0.2.9 2001:db8::9")
		w.run(func(*Names) {
			time.Sleep(time.Second)
			w.judge(rota.Up, "1 9")
			w.judge(rota.Down, "1")
			w.answers("a.test is down", "[192.0.2.9 2001:db8::9]")
		})
	})
}
