package status_test

import (
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
)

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
