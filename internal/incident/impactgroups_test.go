package incident

import (
	"slices"
	"testing"
	"time"
)

func TestSimilarImpactsAreOneRange(t *testing.T) {
	x := Incident{Impacts: []ServiceImpact{
		{Service: "db", Impact: ImpactOutage, Affected: time.Hour},
		{Service: "mail", Impact: ImpactOutage, Affected: 9 * time.Second},
		{Service: "www", Impact: ImpactFailover, Affected: 9 * time.Second},
		{Service: "api", Impact: ImpactFailover, Affected: 8 * time.Second},
		{Service: "shop", Impact: ImpactFailover, Affected: 6 * time.Second},
	}}
	var got []string
	for _, g := range groupImpacts(x.Impacts) {
		got = append(got, g.line())
	}
	want := []string{"Outage for 1h: db", "Outage for 9s: mail", "Failover after 6s to 9s: api, shop, www"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
