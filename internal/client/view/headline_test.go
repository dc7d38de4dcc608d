package view

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// A host that is down in all services has left their answers, so clients do not get the last ones.
func TestHostIsDownInAllServices(t *testing.T) {
	h := Headline{
		services: []status.ServiceView{
			{Service: "a.example.org", Status: "degraded", Answer: []string{"192.0.2.10"}},
			{Service: "b.example.org", Status: "degraded", Answer: []string{"192.0.2.10"}},
		},
		problems: []problem.Problem{{Kind: "degraded", Scope: problem.ScopeServices, Services: []string{"a.example.org", "b.example.org"}, Cause: "here cannot connect to 192.0.2.11 (refused)."}},
	}
	var b strings.Builder
	h.Write(&b, Hints{})
	if first, _, _ := strings.Cut(b.String(), "\n"); first != "a.example.org: clients get 192.0.2.10; the same problem in 1 more service" {
		t.Error(first)
	}
}

// A check that fails on trial leaves its services up. The status must still show it, also if it lists only some services.
func TestTrialAmongManyServices(t *testing.T) {
	var o Overview
	for i := range 2 * MaxListed {
		s := status.ServiceView{Service: fmt.Sprintf("s%02d.example.org", i), Status: "up", Answer: []string{"192.0.2.10"}}
		if i >= 2*MaxListed-2 {
			s.Trials, s.Failing = []string{"web"}, []string{"192.0.2.10: down (on trial), status 404"}
			s.FailsOnTrial = true
		}
		if i == 0 { // its check on trial has no result yet
			s.Trials, s.Failing = []string{"web"}, []string{"192.0.2.11: up again, and held for 30s"}
		}
		o.Services.Items = append(o.Services.Items, s)
	}
	var b strings.Builder
	o.Write(&b, Hints{}, t0)
	want := "s38.example.org: clients get 192.0.2.10; the same problem in 1 more service\n" +
		"no endpoint has passed the new or changed check web, so this check cannot remove a failed endpoint; if the check is wrong, correct it and reload; next: `rota explain s38.example.org`\n"
	if text := b.String(); !strings.HasPrefix(text, want) || strings.Count(text, "status 404") != 2 {
		t.Error(text)
	}
}

// The status of one service says why its endpoints count as up although a check finds them down.
func TestStatusOfServiceOnTrial(t *testing.T) {
	s := Selection{
		Services: []status.ServiceView{{
			Service: "a.example.org", Status: "up", Up: 1, Endpoints: 1, Trials: []string{"web"}, Failing: []string{"192.0.2.10: down (on trial), status 404"},
			FailsOnTrial: true,
		}},
		Endpoints: []status.EndpointView{{Service: "a.example.org", Verdict: rota.Down, Trial: true, InAnswer: true}},
	}
	var b strings.Builder
	s.Write(&b, "a.example.org", Hints{}, t0)
	for _, want := range []string{"\nno endpoint has passed the new or changed check web, so this check cannot remove a failed endpoint", "status 404", " DOWN (on trial) "} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is missing in\n%s", want, &b)
		}
	}
}

// `rota plan` suggests a release only if that would let a change be written.
func TestPlanSuggestsRelease(t *testing.T) {
	for _, releases := range []bool{true, false} {
		h := Headline{
			shown: "rota plan", Plans: []api.Plan{{Held: []rota.HeldChange{{Forceable: releases}}}}, services: []status.ServiceView{{Service: "www.example.org"}},
			problems: []problem.Problem{{Kind: "held", Scope: problem.ScopeServices, Service: "www.example.org", Text: "A change waits.", Next: "rota plan"}},
		}
		var b strings.Builder
		if h.Write(&b, Hints{}); strings.Contains(b.String(), "apply --force") != releases {
			t.Errorf("%v:\n%s", releases, &b)
		}
	}
}

// While no verdict can change, the numbers of endpoints that are up are not given as those of today.
func TestRememberedCounts(t *testing.T) {
	o := Overview{Problems: api.List[problem.Problem]{Items: []problem.Problem{{Kind: "undecided", Text: "No node leads."}}}}
	o.Services.Items = []status.ServiceView{{Service: "a.example.org", Status: "up", Up: 2, Endpoints: 2}}
	var all, one strings.Builder
	o.Write(&all, Hints{}, t0)
	(&Selection{Services: o.Services.Items, Problems: o.Problems.Items}).Write(&one, "a.example.org", Hints{}, t0)
	if !strings.Contains(all.String(), "LAST KNOWN, may be wrong now: 1 service: 1 up") || !strings.HasPrefix(one.String(), "LAST KNOWN") {
		t.Errorf("%s\n%s", &all, &one)
	}
}

func TestPlanOfDryRun(t *testing.T) {
	h := Headline{shown: "rota plan", services: []status.ServiceView{{Service: "www.example.org", Blocked: "dry-run", Obstacle: "cf has dry_run, so rota does not write there"}}}
	var b strings.Builder
	if h.Write(&b, Hints{}); !strings.Contains(b.String(), "cf has dry_run") || strings.Contains(b.String(), "--force") {
		t.Errorf("a release would change nothing:\n%s", &b)
	}
}

func TestRegionalFaultSuggestsNoLocalProbe(t *testing.T) {
	h := Headline{
		shown: "rota explain", services: []status.ServiceView{{Service: "a.example.org", Status: "up"}},
		problems: []problem.Problem{{Kind: "unreachable", Scope: problem.ScopeServices, Services: []string{"a.example.org"}, Text: "Cut.", Next: "rota explain a.example.org"}},
	}
	var b strings.Builder
	if h.Write(&b, Hints{}); !strings.Contains(b.String(), "next: `rota get vantages`") {
		t.Error(&b)
	}
}

func TestBogusZoneIsAnOutage(t *testing.T) {
	h := Headline{services: make([]status.ServiceView, 2), problems: []problem.Problem{{Kind: "differs", Subject: "example.org", Bogus: true}}}
	var b strings.Builder
	if h.Write(&b, Hints{}); !strings.HasPrefix(b.String(), "example.org: DOWN") {
		t.Error(b.String())
	}
}

func TestHeadlineOfAFrozenNode(t *testing.T) {
	for next, want := range map[string]string{
		"rota cluster status": "all 2 services: clients that ask fra get the last answers\n",
		"rota thaw":           "all 2 services: clients get the last answers\n",
	} {
		h := Headline{
			services: []status.ServiceView{{Service: "a.example.org", Status: "up"}, {Service: "b.example.org", Status: "up"}},
			problems: []problem.Problem{{Kind: "frozen", Scope: problem.ScopeAll, Node: "fra", Next: next}},
		}
		var b strings.Builder
		h.Write(&b, Hints{})
		if !strings.HasPrefix(b.String(), want) {
			t.Errorf("got %q, want %q", b.String(), want)
		}
	}
}
