package view

import (
	"testing"

	"github.com/rota-dns/rota/internal/status"
)

func TestAnsweredCellClaimsNothingAboutUntouchedRecords(t *testing.T) {
	const yes, no, unknown = status.InDNSYes, status.InDNSNo, status.InDNSUnknown
	for name, c := range map[string]struct {
		endpoint status.EndpointView
		want     string
	}{
		"in the DNS":               {status.EndpointView{InAnswer: true, InDNS: yes}, "yes"},
		"a standby":                {status.EndpointView{InDNS: no}, "no"},
		"on a follower":            {status.EndpointView{InAnswer: true, InDNS: unknown}, "wanted"},
		"untouched":                {status.EndpointView{InAnswer: true, Untouched: true, InDNS: unknown}, "unknown"},
		"an untouched standby":     {status.EndpointView{Untouched: true, InDNS: unknown}, "unknown"},
		"also in rota's own zones": {status.EndpointView{InAnswer: true, Untouched: true, InDNS: yes}, "yes"},
	} {
		if got := answeredCell(&c.endpoint); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
