package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestFailedOver(t *testing.T) {
	for _, failback := range []rota.Failback{rota.FailbackAutomatic, rota.FailbackManual} {
		x := statustest.WithPolicy(t, rota.Policy{Failback: failback})
		want := func(when string, failedOver bool) {
			t.Helper()
			if s := viewOfAPI(x); s.FailedOver != failedOver {
				t.Errorf("failback %q, %s: want %v in %+v", failback, when, failedOver, s)
			}
		}
		x.InStep("cf")
		x.FailAll(time.Minute, "192.0.2.20")
		want("one main server is left", false)
		x.FailAll(time.Minute, "192.0.2.21")
		want("the standby serves", true)

		publishers := x.Sources.Publishers
		x.Sources.Publishers = nil
		want("the DNS was not read", false)
		x.Sources.Publishers = publishers

		x.Recover(time.Hour, "192.0.2.20")
		want("a main server is up again", false)
	}
}

// withFailingTrial returns a cluster in which a new check is on trial, and a function that lets this check fail.
func withFailingTrial(t *testing.T) (x *statustest.Cluster, fail func()) {
	x = statustest.Newest(t)
	check := statustest.Check()
	check.Name, check.Port = "new", 8443
	use := rota.Use{Check: &check}
	x.Edit(0, func(api *rota.Service, _ *rota.Spec) { api.Endpoints[0].Checks = []rota.Use{use} })
	return x, func() {
		verdict := statustest.Verdict("192.0.2.20", rota.Down, statustest.Refused)
		verdict.Target = x.State().Service(statustest.API + ".").Endpoints[0].Target(use).ID
		x.Must(t, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}})
	}
}

func TestFailsOnTrial(t *testing.T) {
	x, fail := withFailingTrial(t)
	if s := viewOfAPI(x); s.FailsOnTrial {
		t.Errorf("before a verdict: %+v", s)
	}
	fail()
	if s := viewOfAPI(x); !s.FailsOnTrial {
		t.Errorf("after the verdict: %+v", s)
	}
	x.FailAll(2*time.Minute, "192.0.2.21")
	if s := viewOfAPI(x); s.FailsOnTrial {
		t.Errorf("while another endpoint is down: %+v", s)
	}
}

func TestSwitchedOffEndpointDegradesNoService(t *testing.T) {
	const off, second, third = "192.0.2.20", "192.0.2.21", "192.0.2.22"
	for what, c := range map[string]struct {
		state         rota.Action
		down, drained []string
		want          string
	}{
		"drain":                {state: rota.ActionDrain, want: "up"},
		"maintenance":          {state: rota.ActionMaintenance, want: "up"},
		"its machine is off":   {state: rota.ActionMaintenance, down: []string{off}, want: "up"},
		"another is down":      {state: rota.ActionMaintenance, down: []string{second}, want: "degraded"},
		"another is drained":   {state: rota.ActionDrain, drained: []string{second}, want: "degraded"},
		"all others are down":  {state: rota.ActionMaintenance, down: []string{second, third}, want: "panic"},
		"all machines are off": {state: rota.ActionDrain, down: []string{off, second, third}, want: "down"},
	} {
		x := statustest.Newest(t)
		x.Edit(0, func(svc *rota.Service, _ *rota.Spec) {
			svc.Endpoints = svc.Endpoints[:3]
			svc.Endpoints[0].State = c.state
		})
		x.FailAll(time.Minute, c.down...)
		for _, address := range c.drained {
			x.Override(time.Minute, "tom", "deploy", rota.ActionDrain, statustest.API, address)
		}
		services, _ := x.Sources.View().Overview()
		if got := services[0].Status; string(got) != c.want {
			t.Errorf("%s: the service is %s, want %s", what, got, c.want)
		}
		statustest.Mentions(t, services[0].Notes, off+": switched off by `state: "+string(c.state))
	}
}

func TestUnstableEndpointIsShown(t *testing.T) {
	x := statustest.Newest(t)
	svc := slices.Collect(x.State().ServiceList().All())[0]
	x.Sources.Unstable = func() map[rota.TargetID]int {
		return map[rota.TargetID]int{svc.Endpoints[0].Target(svc.Endpoints[0].Checks[0]).ID: 7}
	}
	v := x.Sources.View()
	d := v.Detail(svc)
	if !v.Unusual()[svc.Name] || !d.Members[0].Unstable || d.Members[1].Unstable || d.Service.Status != "up" {
		t.Errorf("%+v", d)
	}
	statustest.Mentions(t, d.Service.Unstable, svc.Endpoints[0].Address.String(), "7 recent probes")
}
