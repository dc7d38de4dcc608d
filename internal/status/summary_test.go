package status_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

func TestRememberedVerdictIsNoKnowledge(t *testing.T) {
	x := statustest.Newest(t)
	before := x.Sources.View().Summary(nil).Impacts[statustest.API]
	x.Silence(time.Minute, "ams", "fra", "nyc")
	if after := x.Sources.View().Summary(nil).Impacts[statustest.API]; before != status.ImpactNone || after != status.ImpactUnknown {
		t.Errorf("with votes %d, without %d", before, after)
	}
}

// A service can lose its only host in a site while the other hosts of that site work.
func TestSiteIsBlamedOnlyIfAllItsHostsFail(t *testing.T) {
	const host = "192.0.2.20"
	for site, want := range map[string][]string{
		"ams":   {"!Site ", host},
		"paris": {"Site paris failed. ", host},
	} {
		x := statustest.Newest(t)
		spec := x.Spec()
		svc := statustest.Service("a.example.org", host, "192.0.2.21")
		svc.Endpoints[0].Site, svc.Endpoints[1].Site = site, "fra"
		spec.Services = append(spec.Services, svc)
		x.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
		down := statustest.Verdict(host, rota.Down, "")
		down.Since = statustest.Start.Add(time.Minute)
		down.Unreachable = true
		x.Down[host] = map[string]string{"ams": statustest.Refused, "fra": statustest.Refused}
		x.Must(t, state.Event{At: down.Since, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{down}})
		statustest.Mentions(t, x.Sources.View().Summary(nil).Incidents[0].Cause, want...)
		if got := x.List(); site == "ams" && (strings.Contains(got, "site ams") || !strings.Contains(got, host)) {
			t.Errorf("other services work in the site, but the problems are %q", got)
		}
	}
}

func TestIncidents(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(x *statustest.Cluster)
		want []string
	}{
		"one host with two effects": {func(x *statustest.Cluster) {
			spec := x.Spec()
			spec.Services = append(spec.Services, statustest.Service("a.example.org", "192.0.2.20", "192.0.2.21"), statustest.Service("b.example.org", "192.0.2.20"))
			x.Must(x.T, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
			x.FailAll(time.Minute, "192.0.2.20")
		}, []string{"down 1, degraded 2"}},
		"two hosts at once": {func(x *statustest.Cluster) { x.FailAll(time.Minute, "192.0.2.20", "198.51.100.10") }, []string{"degraded 2"}},
		"two hosts at different times": {func(x *statustest.Cluster) {
			x.FailAll(time.Minute, "192.0.2.20")
			x.FailAll(5*time.Minute, "198.51.100.10")
		}, []string{"degraded 1", "degraded 1"}},
		"a publisher keeps a dead address": {func(x *statustest.Cluster) {
			x.Remembers()
			x.FailAll(2*time.Minute, "192.0.2.20")
			x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "failing", Error: "denied", Records: []rota.RRset{statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21")}})
		}, []string{"dead 1, failing 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.NewCluster(t)
			c.do(x)
			var got []string
			for _, incident := range x.Sources.View().Summary(nil).Incidents {
				var effects []string
				text := incident.Cause
				for _, e := range incident.Effects {
					effects, text = append(effects, fmt.Sprint(e.Kind, " ", max(len(e.Services), 1))), text+" "+e.Text
				}
				if strings.Count(text, "refused") != 1 || strings.Count(text, "denied") > 1 {
					t.Errorf("the cause is not there once: %s", text)
				}
				if strings.Contains(incident.Cause, "denied") != slices.Contains(effects, "failing 1") {
					t.Errorf("a failing publisher is not named first: %s", text)
				}
				got = append(got, strings.Join(effects, ", "))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

// Clients can fail although rota wants only healthy addresses.
func TestImpactOfNameServers(t *testing.T) {
	found := func(code string, states ...string) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			z := witness.ProofZone{Publisher: rota.Embedded, Zone: "example.org", Findings: []witness.ProofFinding{{Code: code, Server: "ns2", Text: "fails"}}}
			for _, state := range states {
				z.Servers = append(z.Servers, witness.ProofServer{State: witness.ServerState(state)})
			}
			other := z
			other.Zone = "example.net"
			x.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{other, z}} }
			x.Sources.Agreement = func(rota.Name) witness.Agreement { return witness.Agreement{Servers: 2, Agreeing: 1} }
			x.FailAll(time.Minute, "192.0.2.20")
		}
	}
	for name, c := range map[string]struct {
		do    func(*statustest.Cluster)
		harms bool
	}{
		"one server is stuck in two zones": {found("stuck-secondary", "in-step", "behind"), true},
		"one server has stopped":           {found("lame", "in-step", "silent"), false},
		"all servers have stopped":         {found("lame", "lame", "silent"), true},
		"no server has the zone":           {found("missing-zone", "lame"), true},
		"DNSSEC is broken":                 {found("wrong-ds", "in-step"), true},
		"the old records are right":        {func(x *statustest.Cluster) { x.InBind(status.PublishedZone{State: "failing"}) }, false},
		"the name was never written": {func(x *statustest.Cluster) {
			x.InBind(status.PublishedZone{})
			x.Sources.Publishers = nil
			x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "failing", Read: statustest.Start})
		}, true},
	} {
		x := statustest.Newest(t)
		c.do(x)
		if got := x.Sources.View().Summary(nil).Impacts[statustest.API]; got.Harms() != c.harms {
			t.Errorf("%s: the impact is %d", name, got)
		}
	}
}

func TestFailingPublisherNamesAllServices(t *testing.T) {
	x := statustest.Newest(t)
	x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
		all.Services = append(all.Services, statustest.Service("b.example.org", "192.0.2.20", "192.0.2.21"))
	})
	x.FailAll(time.Minute, "192.0.2.20")
	x.Publisher("bind", status.PublishedZone{
		Zone: "example.org.", State: "failing", Records: []rota.RRset{statustest.Addresses(statustest.API, "192.0.2.20"), statustest.Addresses("b.example.org", "192.0.2.20")},
	})
	if got := x.List(); !strings.Contains(got, "Clients of api.example.org and b.example.org may still get 192.0.2.20, which is down") {
		t.Error(got)
	}
}
