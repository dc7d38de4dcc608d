package status_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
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

	x.Sources.Publishers = nil
	statustest.Mentions(t, x.List(), "rota has chosen the standby", "!failed over")
	statustest.Mentions(t, x.Sources.View().Findings()[0].Title(), "api.example.org is failing over to the standby")
}

// The endpoint itself may be healthy, so the texts send people to its monitor.
func TestFailedMonitorIsNamed(t *testing.T) {
	x := statustest.Newest(t)
	x.Edit(0, func(api *rota.Service, _ *rota.Spec) { api.Endpoints[0].Monitor = netip.MustParseAddr("192.0.2.5") })
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("192.0.2.5", rota.Up, "")}})
	x.FailAll(time.Minute, "192.0.2.5")
	v := x.Sources.View()
	statustest.Mentions(t, x.List(), "cannot connect to the monitor 192.0.2.5 of 192.0.2.20 (refused)")
	statustest.Mentions(t, v.Service(v.State.Service(statustest.API+".")).Failing, "at its monitor 192.0.2.5")
	title, _ := v.FaultsByCause(nil)[0].Describe()
	statustest.Mentions(t, title, "The monitor 192.0.2.5 of 192.0.2.20 failed")
}

func TestSingleVote(t *testing.T) {
	x := statustest.Newest(t)
	x.Edit(0, func(_ *rota.Service, all *rota.Spec) { all.Vantages = all.Vantages[:1] })
	x.Silence(time.Minute, "ams")
	statustest.Mentions(t, x.List(), "rota receives 0 of 1 vote, but needs 1 to declare")
}
