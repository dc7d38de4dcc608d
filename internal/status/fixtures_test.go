package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const first, second = "192.0.2.20", "192.0.2.21"

// The layouts of a name with two endpoints.
var (
	twoActive   = func(*rota.Service) {}
	withBackup  = func(s *rota.Service) { s.Endpoints[0].Priority, s.Endpoints[1].Priority = 1, 2 }
	withSpare   = func(s *rota.Service) { s.Endpoints[1].Weight = 0 }
	withReplica = func(s *rota.Service) { s.Policy.ExpectUp = 1 }
	withStrict  = func(s *rota.Service) { withBackup(s); s.Policy.Failback = rota.FailbackStrict }
	withSorry   = func(s *rota.Service) {
		s.Safety.OnAllDown, s.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
	}
)

func withLayout(t *testing.T, layout func(*rota.Service)) *statustest.Cluster {
	x := statustest.Newest(t)
	x.Edit(0, func(api *rota.Service, _ *rota.Spec) {
		api.Endpoints, api.Publish = api.Endpoints[:2], []string{"cf"}
		api.Safety.MinHold = 5 * time.Minute
		layout(api)
	})
	x.InStep("cf")
	return x
}

// stall lets the publisher fail, and keeps the records that its DNS has now.
func stall(x *statustest.Cluster) {
	all := x.Sources.Publishers()
	all[0].Zones[1].State, all[0].Zones[1].Error = "failing", "REFUSED"
	x.Sources.Publishers = func() []status.PublisherStatus { return all }
}

func viewOfAPI(x *statustest.Cluster) status.ServiceView {
	v := x.Sources.View()
	return v.Service(v.State.Service(statustest.API + "."))
}

// ago returns a time before the present of a statustest.Cluster.
func ago(d time.Duration) time.Time { return statustest.Start.Add(statustest.ProblemsAt - d) }

func findingOf(x *statustest.Cluster, kind string) *status.Finding {
	x.Helper()
	found := x.Sources.View().Findings()
	i := slices.IndexFunc(found, func(f status.Finding) bool { return string(f.Kind) == kind })
	if i < 0 {
		x.Fatalf("there is no problem of the kind %s:\n%s", kind, x.List())
	}
	return &found[i]
}

func publishInBind(all *rota.Spec) {
	for i := range all.Services {
		all.Services[i].Publish = []string{"bind"}
	}
}

// withStandby returns a cluster in which api.example.org has a main server and a standby, and holds for five minutes.
func withStandby(t *testing.T) *statustest.Cluster {
	x := statustest.Newest(t)
	x.Edit(0, func(api *rota.Service, _ *rota.Spec) {
		api.Endpoints, api.Safety.MinHold = api.Endpoints[:2], 5*time.Minute
		api.Endpoints[0].Priority, api.Endpoints[1].Priority = 1, 2
	})
	return x
}

// mixedNames returns a cluster whose names differ in publisher, zone and origin. All their endpoints are up.
//
//	api.example.org    rota's own name server
//	cdn.example.net    bind
//	db.lab.example.org bind, in a zone of its own
//	found.example.org  cf, discovered by the source hosts
//	www.example.org    bind
func mixedNames(t *testing.T) *statustest.Cluster {
	x := statustest.Newest(t)
	x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
		all.Services = slices.Insert(all.Services, 2, statustest.Service("db.lab.example.org", "203.0.113.24"))
		for i := 1; i < len(all.Services); i++ {
			all.Services[i].Publish = []string{"bind"}
		}
	})
	found := &rota.Discovered{Source: "hosts", Services: []rota.Service{statustest.Service("found.example.org", "203.0.113.24")}}
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventDiscover, Discovered: found})
	return x
}

// withBind gives the publisher bind its zones, of which those with these names fail.
func withBind(x *statustest.Cluster, failing ...rota.Name) {
	var zones []status.PublishedZone
	for _, name := range []rota.Name{"example.net.", "example.org.", "lab.example.org."} {
		z := status.PublishedZone{Zone: name, State: "in-step"}
		if slices.Contains(failing, name) {
			z.State, z.Error = "failing", "REFUSED"
		}
		zones = append(zones, z)
	}
	x.Publisher("bind", zones...)
}
