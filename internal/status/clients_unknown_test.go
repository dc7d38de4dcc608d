package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// withoutIPv6Verdicts returns a view in which a service has two IPv6 endpoints without a verdict. The second is a standby.
func withoutIPv6Verdicts(t *testing.T, publisher string) (*status.View, *rota.Service) {
	x := statustest.Newest(t)
	x.Edit(time.Second, func(api *rota.Service, _ *rota.Spec) {
		*api = statustest.Service("api.example.org", "192.0.2.20", "192.0.2.21", "2001:db8::1", "2001:db8::2")
		api.Publish = []string{publisher}
		for i := range api.Endpoints {
			api.Endpoints[i].Priority = uint16(1 + i%2)
		}
	})
	x.InStep("bind")
	x.FailAll(time.Minute, "192.0.2.20")
	v := x.Sources.View()
	return v, v.State.Service(rota.MustParseName("api.example.org"))
}

func TestUntouchedRecordsAreUnknown(t *testing.T) {
	v, svc := withoutIPv6Verdicts(t, "bind")
	if got := v.Service(svc).Untouched; !slices.Equal(got, []string{"AAAA"}) {
		t.Errorf("untouched: %q", got)
	}
	for _, family := range rota.AddressTypes {
		answer, _ := explain.Answer(v.State, svc.Name, family)
		if x := v.ExplainForAll(svc, answer); x.IsUntouched() != (family == rota.TypeAAAA) {
			t.Errorf("%v: %+v", family, x.Published)
		}
	}
	for _, e := range v.Endpoints(svc, func(*rota.Endpoint) bool { return true }) {
		if e.MayBeInDNS() != e.Endpoint.Is6() {
			t.Errorf("%v: untouched %v, published %v", e.Endpoint, e.Untouched, e.Published)
		}
	}
	statustest.Mentions(t, v.Problems(), "192.0.2.21 and any existing AAAA records")
}

func TestWarmupOfOneFamilyNamesItsRecords(t *testing.T) {
	x := statustest.Newest(t)
	x.Edit(time.Second, func(api *rota.Service, _ *rota.Spec) {
		*api = statustest.Service("api.example.org", "192.0.2.20", "2001:db8::1")
		api.Publish = []string{"bind"}
	})
	x.InStep("bind")
	statustest.Mentions(t, x.Sources.View().Problems(), "rota leaves the AAAA records unchanged")
}

func TestOwnNameServerLeavesNothingUntouched(t *testing.T) {
	v, svc := withoutIPv6Verdicts(t, rota.Embedded)
	for _, e := range v.Endpoints(svc, func(*rota.Endpoint) bool { return true }) {
		if e.Untouched {
			t.Errorf("%v is untouched", e.Endpoint)
		}
	}
}
