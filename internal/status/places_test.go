package status_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
)

func TestProblemsOfGeoIP(t *testing.T) {
	for want, db := range map[string]*rota.GeoIPStatus{
		"!GeoIP":                       {Hash: "1", Built: statustest.Start.AddDate(0, 0, -89)},
		"more than 90 days ago":        {Hash: "1", Built: statustest.Start.AddDate(0, 0, -91)},
		"cut. The last valid database": {Hash: "1", Built: statustest.Start, Error: "cut"},
		"missing. This node cannot":    {Error: "missing"},
		"Set dns.geoip":                nil,
	} {
		x := statustest.WithSites(t, nil)
		code := x.Sources.Cluster()
		code.GeoIP = db
		x.Sources.Cluster, x.Sources.NameServer = func() status.ClusterStatus { return code }, func() status.NameServer { return status.NameServer{} }
		statustest.Mentions(t, x.List(), want)
	}
}

// In any state, a client gets a part of the answer of its service, and the summary has words for all that is wrong.
func TestRoutesInRandomStates(t *testing.T) {
	var st *state.State
	s := status.Sources{State: func() *state.State { return st }, Now: func() time.Time { return st.At() }}
	property.Check(t, func(t *rapid.T) {
		randomstate.WalkSteered(t, func(next *state.State) { st = next })
		v, cs := s.View(), clients.NewMap(st.Catalog().SiteMap(), nil)
		v.Summary(nil)
		for svc := range st.ServiceList().All() {
			d := v.Detail(svc)
			x := v.ExplainForClient(svc, rota.TypeA, netip.MustParsePrefix("10.0.0.1/32"), func() *clients.Map { return cs })
			for _, route := range append(d.Routes, status.RouteView{Answer: x.ForClient.Answer}) {
				if !x.ForClient.Spills && slices.ContainsFunc(route.Answer, func(a string) bool { return !slices.Contains(d.Service.Answer, a) }) {
					t.Fatalf("%+v is not within %v", route, d.Service.Answer)
				}
			}
		}
	})
}
