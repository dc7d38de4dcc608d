package readiness_test

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

func TestRefusedZoneLeavesOtherZonesReady(t *testing.T) {
	st := begin(t, "  www.example.org: {ttl: 60s, endpoints: [192.0.2.1, 192.0.2.2], check: 'https://{}/', publish: bind}\n").State()
	for _, c := range []struct {
		refused []rota.Name
		want    readiness.State
	}{
		{nil, readiness.NotReady}, // all zones
		{[]rota.Name{"example.net.", "example.org."}, readiness.NotReady},
		{[]rota.Name{"shop.example.org."}, readiness.NotReady}, // a name whose zone the node has not found
		{[]rota.Name{"example.net."}, readiness.Ready},
		{[]rota.Name{"lab.example.org."}, readiness.Ready},
	} {
		facts := goodFacts(st)
		facts.Publishers[0].Zones = append(facts.Publishers[0].Zones, readiness.Zone{Name: "lab.example.org."})
		facts.Nodes[0].Writes["bind"] = readiness.Evidence{Result: readiness.Fails, Text: "REFUSED"}
		facts.Nodes[0].UnwritableZones = map[string][]rota.Name{"bind": c.refused}
		if got := readiness.NewJudge(facts).Service(st.Service("www.example.org.")); got.State != c.want {
			t.Errorf("%v is refused, and the name is %s", c.refused, summary(got))
		}
	}
}
