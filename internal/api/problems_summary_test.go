package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
)

func TestImpact(t *testing.T) {
	a, ab := []string{"a"}, []string{"a", "b"}
	for name, c := range map[string]struct {
		s     ServiceView
		stale bool
		want  Impact
	}{
		"handled":                {s: ServiceView{Status: "degraded", Down: 1, Clients: a}, want: ImpactNone},
		"not written yet":        {s: ServiceView{Status: "degraded", Down: 1, Clients: ab, Blocked: "pending"}, want: ImpactUpdating},
		"a dead one is held":     {s: ServiceView{Status: "degraded", Clients: ab, Dead: a, Blocked: "held"}, want: ImpactDead},
		"a healthy one is held":  {s: ServiceView{Status: "up", Clients: ab, Blocked: "held"}, want: ImpactNotInSync},
		"standby not written":    {s: ServiceView{Status: "degraded", Clients: a, Dead: a, Blocked: "failing"}, want: ImpactDown},
		"the DNS cannot be read": {s: ServiceView{Status: "degraded", Down: 1, Answer: a, Blocked: "failing"}, want: ImpactMaybeDead},
		"a stuck secondary":      {s: ServiceView{Status: "degraded", Down: 1, Clients: a, Servers: 2, Agreeing: 1}, stale: true, want: ImpactMaybeDead},
		"fallback":               {s: ServiceView{Status: "down", Clients: a, ModeA: rota.ModeFallback}, want: ImpactFallback},
		"all drained":            {s: ServiceView{Status: "panic", Clients: a}, want: ImpactPanic},
		"all drained, no answer": {s: ServiceView{Status: "panic"}, want: ImpactDown},
		"no IPv6":                {s: ServiceView{Status: "degraded", Clients: a, Lost: "IPv6"}, want: ImpactFamilyDown},
		"starting":               {s: ServiceView{Status: "warmup"}, want: ImpactUnknown},
		"on trial":               {s: ServiceView{Status: "up", Clients: a, Trials: a}, want: ImpactUnknown},
	} {
		if got := impactOf(&c.s, ImpactNone, c.stale); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestRememberedVerdictIsNoKnowledge(t *testing.T) {
	x := newest(t)
	before := x.o.view().Summary(nil).Impacts[apiName]
	x.silence(time.Minute, "ams", "fra", "nyc")
	if after := x.o.view().Summary(nil).Impacts[apiName]; before != ImpactNone || after != ImpactUnknown {
		t.Errorf("with votes %d, without %d", before, after)
	}
}

func TestIncidents(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(x *troubled)
		want []string
	}{
		"one host with two effects": {func(x *troubled) {
			spec := x.spec()
			spec.Services = append(spec.Services, service("a.example.org", "192.0.2.20", "192.0.2.21"), service("b.example.org", "192.0.2.20"))
			x.must(x.T, rota.Event{At: t0, Kind: rota.EventSpec, Spec: spec})
			x.failAll(time.Minute, "192.0.2.20")
		}, []string{"down 1, degraded 2"}},
		"two hosts at once": {func(x *troubled) { x.failAll(time.Minute, "192.0.2.20", "198.51.100.10") }, []string{"degraded 2"}},
		"two hosts at different times": {func(x *troubled) {
			x.failAll(time.Minute, "192.0.2.20")
			x.failAll(5*time.Minute, "198.51.100.10")
		}, []string{"degraded 1", "degraded 1"}},
		"a publisher keeps a dead address": {func(x *troubled) {
			x.remembers()
			x.failAll(2*time.Minute, "192.0.2.20")
			x.publisher("bind", PublishedZone{Zone: "example.org.", State: "failing", Error: "denied", Records: []rota.RRset{addresses(apiName, "192.0.2.20", "192.0.2.21")}})
		}, []string{"dead 1, failing 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTroubled(t)
			c.do(x)
			var got []string
			for _, incident := range x.o.view().Summary(nil).Incidents {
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

// The same change of several services is one row, but an address that left twice is not.
func TestLatestChanges(t *testing.T) {
	at := time.Date(2026, 11, 21, 2, 14, 0, 0, time.UTC)
	var records []rota.Record
	for _, c := range [][3]string{{"a.", "x y", "y"}, {"a.", "y", "x y"}, {"b.", "x z", "z"}, {"a.", "x y", "y"}} {
		records = append(records, rota.Record{
			Event:       rota.Event{At: at},
			Transitions: []rota.Transition{{Service: rota.Name(c[0]), Before: strings.Fields(c[1]), After: strings.Fields(c[2])}},
		})
	}
	want := []LatestChange{{at, "x removed", []string{"a", "b"}}, {at, "x added", []string{"a"}}, {at, "x removed", []string{"a"}}}
	for most := 1; most <= len(want); most++ {
		if diff := cmp.Diff(want[:most], latestChanges(&rota.State{}, records, "", most)); diff != "" {
			t.Error(diff)
		}
	}
}

// Clients can fail although rota wants only healthy addresses.
func TestImpactOfNameServers(t *testing.T) {
	found := func(code string, states ...string) func(*troubled) {
		return func(x *troubled) {
			z := rota.ProofZone{Publisher: rota.Embedded, Zone: "example.org", Findings: []rota.ProofFinding{{Code: code, Server: "ns2", Text: "fails"}}}
			for _, state := range states {
				z.Servers = append(z.Servers, rota.ProofServer{State: state})
			}
			other := z
			other.Zone = "example.net"
			x.o.Proof = func() Proof { return Proof{Zones: []rota.ProofZone{other, z}} }
			x.o.Agreement = func(rota.Name) rota.Agreement { return rota.Agreement{Servers: 2, Agreeing: 1} }
			x.failAll(time.Minute, "192.0.2.20")
		}
	}
	for name, c := range map[string]struct {
		do    func(*troubled)
		harms bool
	}{
		"one server is stuck in two zones": {found("stuck-secondary", "in-step", "behind"), true},
		"one server has stopped":           {found("lame", "in-step", "silent"), false},
		"all servers have stopped":         {found("lame", "lame", "silent"), true},
		"no server has the zone":           {found("missing-zone", "lame"), true},
		"DNSSEC is broken":                 {found("wrong-ds", "in-step"), true},
		"the old records are right":        {func(x *troubled) { x.inBind(PublishedZone{State: "failing"}) }, false},
		"the name was never written": {func(x *troubled) {
			x.inBind(PublishedZone{})
			x.o.Publishers = nil
			x.publisher("bind", PublishedZone{Zone: "example.org.", State: "failing", Read: t0})
		}, true},
	} {
		x := newest(t)
		c.do(x)
		if got := x.o.view().Summary(nil).Impacts[apiName]; got.Harms() != c.harms {
			t.Errorf("%s: the impact is %d", name, got)
		}
	}
}

func TestFailingPublisherNamesAllServices(t *testing.T) {
	x := newest(t)
	x.edit(0, func(_ *rota.Service, all *rota.Spec) {
		all.Services = append(all.Services, service("b.example.org", "192.0.2.20", "192.0.2.21"))
	})
	x.failAll(time.Minute, "192.0.2.20")
	x.publisher("bind", PublishedZone{
		Zone: "example.org.", State: "failing", Records: []rota.RRset{addresses(apiName, "192.0.2.20"), addresses("b.example.org", "192.0.2.20")},
	})
	if got := x.list(); !strings.Contains(got, "Clients of api.example.org and b.example.org may still get 192.0.2.20, which is down") {
		t.Error(got)
	}
}
