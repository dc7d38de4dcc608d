package view

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const deadHostHeadline = "All names work; 192.0.2.10 is down"

// deadHost returns the status after a host with some names has failed.
func deadHost(names int) *Glance {
	d := &status.Digest{Headline: status.Headline{Title: deadHostHeadline}, Total: names, Causes: []status.Cause{{
		Label: "failed over", Level: problem.LevelWarning, Subject: "192.0.2.10", Since: t0.Add(-8 * time.Second),
		Text: "rota cannot connect to 192.0.2.10 (refused).", Next: "rota status 192.0.2.10",
	}}}
	for i := range min(names, MaxListed) {
		d.Services = append(d.Services, status.DigestEntry{Explained: true, Service: status.ServiceView{
			Service: fmt.Sprintf("w%d.example.org", i), Status: "degraded", Served: status.Served{Gets: problem.GetsStandby, Read: true},
			Up: 1, Endpoints: 2, Answer: []string{"192.0.2.11"}, Changed: t0.Add(-7 * time.Second),
			Failing: []string{"192.0.2.10: down, connect: refused"},
		}})
	}
	return &Glance{Digest: d}
}

func written(g *Glance) string {
	var b strings.Builder
	g.Write(&b, Hints{}, t0)
	return b.String()
}

func TestGlanceTellsACauseOnce(t *testing.T) {
	want := `All names work; 192.0.2.10 is down.

failed over  192.0.2.10, for 8s
             rota cannot connect to 192.0.2.10 (refused).
             next: rota status 192.0.2.10

SERVICE         STATUS       UP   ANSWER      CHANGED
w0.example.org  failed over  1/2  192.0.2.11  7s
w1.example.org  failed over  1/2  192.0.2.11  7s
`
	g := deadHost(2)
	if got := written(g); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	g.Digest.Services[1].Explained = false
	statustest.Mentions(t, written(g), "w1.example.org  failed over  1/2  192.0.2.11  7s\n  192.0.2.10: down", "!also for")
	g.Digest.Services[0].Explained = false
	statustest.Mentions(t, written(g), "connect: refused (also for 1 name below)\nw1.example.org")
}

func TestHeadlineStaysOnTheScreen(t *testing.T) {
	for _, names := range []int{1, 20, 200} {
		for height := 4; height < 40; height++ {
			for _, verbose := range []bool{false, true} {
				g := deadHost(names)
				g.Screen, g.Verbose = Screen{Width: 80, Height: height}, verbose
				lines := strings.Split(written(g), "\n") // the last one is empty, and gets the prompt
				screen := strings.Join(lines[max(len(lines)-height, 0):], "\n")
				if !strings.Contains(screen, deadHostHeadline) {
					t.Fatalf("%d names, %d lines, verbose %v:\n%s", names, height, verbose, screen)
				}
			}
		}
	}
	g := deadHost(200)
	g.Screen = Screen{Width: 80, Height: 24}
	statustest.Mentions(t, written(g), "w14.example.org", "!w15.example.org", "185 more services")
}

func TestDrainOfAHostIsOneEntry(t *testing.T) {
	g := deadHost(20)
	g.Digest.Causes = nil
	for _, entry := range g.Digest.Services {
		id := rota.EndpointID{Service: rota.Name(entry.Service.Service + "."), Address: netip.MustParseAddr("192.0.2.10")}
		g.node.Overrides.Items = append(g.node.Overrides.Items, api.ListedOverride{Override: rota.Override{
			Endpoint: id, Match: "192.0.2.10", Action: rota.ActionDrain, Author: "root", Reason: "kernel update",
			Set: t0.Add(-time.Minute), Expires: t0.Add(time.Hour),
		}})
	}
	got := written(g)
	statustest.Mentions(t, got, "drained  192.0.2.10, for 60s, by root", "to end it: rota ready 192.0.2.10")
	if n := strings.Count(got, "kernel update"); n != 1 {
		t.Errorf("the reason stands %d times in\n%s", n, got)
	}
}

func TestScriptsGetTheSentencesOfAProblemOnce(t *testing.T) {
	var o Overview
	shared := problem.Problem{Kind: "degraded", Level: problem.LevelWarning, Scope: problem.ScopeServices, OnStandby: true}
	for _, entry := range deadHost(5).Digest.Services {
		o.Services.Items = append(o.Services.Items, entry.Service)
		shared.Services = append(shared.Services, entry.Service.Service)
	}
	shared.Services = shared.Services[1:] // the first service has a problem of its own
	o.Problems = api.List[problem.Problem]{Items: []problem.Problem{shared}}
	var b strings.Builder
	o.Write(&b, Hints{}, t0)
	statustest.Mentions(t, b.String(), "5 services: 5 degraded", "\nfailover ", "w4.example.org  degraded  1/2", "!failed over")
	if n := strings.Count(b.String(), "connect: refused"); n != 2 {
		t.Errorf("the reason stands %d times in\n%s", n, &b)
	}
}
