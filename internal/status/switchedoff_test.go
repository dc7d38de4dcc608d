package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
)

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
		if got := services[0].Status; got != c.want {
			t.Errorf("%s: the service is %s, want %s", what, got, c.want)
		}
		statustest.Mentions(t, services[0].Notes, off+": switched off by `state: "+string(c.state))
	}
}
