package node

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/status"
)

func TestTroubleOfAPublisherNamesItsZones(t *testing.T) {
	for _, c := range []struct {
		code  provider.Code
		tried int    // zones
		want  string // an empty list stands for all zones
	}{
		{provider.CodeRefused, 2, "bind [example.net]"},
		{provider.CodeRefused, 1, "bind []"},
		{provider.CodeBadKey, 2, "bind []"},
		{provider.CodeUnreachable, 2, "bind []"},
	} {
		fault := publish.Fault{Zone: "example.net.", Reason: &provider.Reason{Code: c.code}, Source: publish.FoundByTrial, Confirmed: true}
		results := trialResults{Publishers: []publish.AccessReport{{Publisher: "bind", Zones: c.tried, Faults: []publish.Fault{fault}}}}
		concerned := results.troubles("ams", false)[0].Concerns
		if got := fmt.Sprint(concerned.Publisher, " ", status.ShortNames(concerned.Zones)); got != c.want {
			t.Errorf("%s in one of %d zones: got %q, want %q", c.code, c.tried, got, c.want)
		}
	}
}
