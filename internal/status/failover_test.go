package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestFailoverIsCalledSo(t *testing.T) {
	x := statustest.WithPolicy(t, rota.Policy{})
	x.InStep("cf")
	x.FailAll(time.Minute, "192.0.2.20")
	statustest.Mentions(t, x.List()+x.Sources.View().Findings()[0].Title(), "!standby")

	x.FailAll(time.Minute, "192.0.2.21")
	v := x.Sources.View()
	statustest.Mentions(t, x.List(), "The service failed over to the standby. Clients get 192.0.2.22.")
	statustest.Mentions(t, v.Service(v.State.Service(statustest.API+".")).Notes, "the service failed over to the standby")
	statustest.Mentions(t, v.Findings()[0].Title(), "api.example.org failed over to the standby")
	statustest.Mentions(t, v.Problems()[0].Word(), "failover")

	x.Sources.Publishers = nil
	statustest.Mentions(t, x.List(), "rota has chosen the standby", "!failed over")
	statustest.Mentions(t, x.Sources.View().Findings()[0].Title(), "api.example.org is failing over to the standby")
}

func TestReturnNeedsAReading(t *testing.T) {
	x := statustest.WithPolicy(t, rota.Policy{})
	expect := func(when string, want status.Return) {
		t.Helper()
		if got := x.Sources.View().ReturnOf(statustest.API); got != want {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	expect("the DNS is unread", status.ReturnChosen)
	x.InStep("cf")
	expect("the DNS was read", status.ReturnWritten)
	x.Override(time.Minute, "tom", "repair", rota.ActionDrain, statustest.API, "192.0.2.20", "192.0.2.21")
	expect("the main servers are drained", status.ReturnUnknown)
}

func TestReturnWithFewerAnswersThanEndpoints(t *testing.T) {
	limited := statustest.WithPolicy(t, rota.Policy{Answers: 1})
	withSpare := statustest.Newest(t)
	withSpare.Edit(0, func(api *rota.Service, _ *rota.Spec) { api.Endpoints[0].Weight = 0 })
	for name, x := range map[string]*statustest.Cluster{"answers: 1": limited, "weight: 0": withSpare} {
		if x.Sources.View().ReturnOf(statustest.API) == status.ReturnUnknown {
			t.Errorf("%s: the clients never count as back", name)
		}
	}
}

func TestWhatIsAFailover(t *testing.T) {
	const main = "192.0.2.20"
	for _, c := range []struct {
		name     string
		want     bool
		patience time.Duration
		do       func(*statustest.Cluster)
	}{
		{"the main server is down", true, 0, func(x *statustest.Cluster) { x.FailAll(time.Minute, main) }},
		{"it is up, but held", true, time.Minute, func(x *statustest.Cluster) {
			x.FailAll(8*time.Minute, main)
			x.Recover(9*time.Minute, main)
		}},
		{"it is drained, and then stopped", false, 0, func(x *statustest.Cluster) {
			x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, statustest.API, main)
			x.FailAll(2*time.Minute, main)
		}},
		{"it is back from a maintenance", false, 0, func(x *statustest.Cluster) {
			x.Override(time.Minute, "mira", "kernel", rota.ActionMaintenance, statustest.API, main)
			x.FailAll(8*time.Minute, main)
			x.Recover(9*time.Minute, main)
			x.Must(t, state.Event{At: ago(time.Minute), Kind: state.EventLift, Lift: []rota.EndpointID{x.State().Overrides()[0].Endpoint}})
		}},
		{"the standby is down", false, 0, func(x *statustest.Cluster) { x.FailAll(time.Minute, "192.0.2.21") }},
	} {
		x := withStandby(t)
		c.do(x)
		found := x.Sources.View().Findings()
		i := slices.IndexFunc(found, func(f status.Finding) bool { return f.FailedOver })
		if i >= 0 != c.want {
			t.Errorf("%s: it is a failover: %v", c.name, i >= 0)
		} else if c.want && (found[i].Patience() != c.patience || found[i].Title() != "api.example.org failed over to the standby") {
			t.Errorf("%s: %q with a patience of %v", c.name, found[i].Title(), found[i].Patience())
		}
	}
}
