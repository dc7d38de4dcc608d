package main

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
)

// During an outage the first two lines of these commands say what clients get, what is wrong, and what to type next.
func TestFirstTwoLines(t *testing.T) {
	zone := func(o *api.Options, change func(*api.PublishedZone)) {
		all := o.Publishers()
		z := &all[0].Zones[0]
		change(z)
		o.Publishers = func() []api.PublisherStatus { return all }
	}
	written := func(z *api.PublishedZone) {
		z.State = "in-step"
		z.Records[len(z.Records)-1].Data = []string{"192.0.2.10", "192.0.2.12"}
	}
	failing := func(code, text string) func(*api.Options, *fold) {
		return func(o *api.Options, _ *fold) {
			zone(o, func(z *api.PublishedZone) {
				z.State, z.Code, z.Error, z.Since = "failing", code, "example.org: "+text, t0.Add(20*time.Second)
			})
		}
	}
	// verdicts sets the verdict on all endpoints of www.example.org.
	verdicts := func(f *fold, status rota.Status) {
		e := rota.Event{At: t0.Add(50 * time.Second), Kind: rota.EventVerdicts, Actor: "ams1"}
		for _, x := range f.State().Targets() {
			if strings.HasPrefix(x.Address.String(), "192.0.2.") {
				v := f.State().Verdict(x.ID)
				v.Status, v.Since, v.Votes = status, e.At, slices.Clone(v.Votes)
				for i := range v.Votes {
					v.Votes[i].Status, v.Votes[i].Reason = status, map[rota.Status]string{rota.Down: "connect: refused"}[status]
				}
				e.Verdicts = append(e.Verdicts, v)
			}
		}
		if _, err := f.Append(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	healthy := func(o *api.Options, f *fold) {
		verdicts(f, rota.Up)
		reports := o.Reports()
		for _, r := range reports {
			for _, x := range r.Opinions {
				x.Status, x.Reason, x.Class = rota.Up, "", rota.ClassOK
			}
		}
		zone(o, func(z *api.PublishedZone) { z.State = "in-step" })
	}
	override := func(action rota.Action) func(*api.Options, *fold) {
		return func(o *api.Options, f *fold) {
			healthy(o, f)
			www := rota.EndpointID{Service: "www.example.org.", Address: f.State().Service("www.example.org.").Endpoints[1].Address}
			if _, err := f.Append(t.Context(), rota.Event{At: t0.Add(55 * time.Second), Kind: rota.EventOverride, Overrides: []rota.Override{{
				Endpoint: www, Action: action, Author: "tom", Reason: "new kernel", Set: t0.Add(55 * time.Second), Expires: t0.AddDate(0, 1, 0),
			}}}); err != nil {
				t.Fatal(err)
			}
			if action == rota.ActionDrain {
				zone(o, written)
			}
		}
	}
	all, two := "www.example.org: clients get 192.0.2.10, 192.0.2.11 and 192.0.2.12", "www.example.org: clients get 192.0.2.10 and 192.0.2.12"
	dead := "www.example.org: clients get 192.0.2.10 and 192.0.2.12 (up), but also 192.0.2.11, which fails its checks, because rota cannot write to cf: "
	for name, x := range map[string]struct {
		outage              func(*api.Options, *fold)
		clients, wrong, run string
	}{
		"one of three endpoints is down": {
			func(o *api.Options, _ *fold) { zone(o, written) }, two, "degraded: ams and nyc find 192.0.2.11 down (connect timeout", "rota explain www.example.org",
		},
		"all endpoints are down": {
			func(o *api.Options, f *fold) {
				verdicts(f, rota.Down)
				zone(o, written)
			}, two, "down: ams, fra and nyc cannot connect to 192.0.2.10 and 192.0.2.12 (refused)", "rota explain www.example.org",
		},
		"BIND does not answer": {
			failing("unreachable", "connection refused (server 192.0.2.53:53); check that the server runs"),
			dead + "connection refused (server 192.0.2.53:53); next: `rota get publishers`", "dead: ams and nyc find 192.0.2.11 down", "",
		},
		"BIND refuses the key": {
			func(o *api.Options, f *fold) {
				healthy(o, f)
				zone(o, written)
				failing("denied", "NOTAUTH: the server does not accept the key; compare the secrets")(o, f)
			},
			two + "; rota wants 192.0.2.10, 192.0.2.11 and 192.0.2.12", "failing: cf example.org cannot write: NOTAUTH: the server does not accept the key", "rota get publishers",
		},
		"another rota owns the zone": {
			failing("conflict", `the zone is written since 2026-11-21 by rota "old", this is "new"; stop one of them`),
			dead + `the zone is written since 2026-11-21 by rota "old", this is "new"; next: ` + "`rota get publishers`", "dead: ams and nyc find 192.0.2.11 down", "",
		},
		"a freeze keeps an endpoint that has failed": {
			func(o *api.Options, f *fold) {
				verdicts(f, rota.Up)
				if _, err := f.Append(t.Context(), rota.Event{At: t0.Add(50 * time.Second), Kind: rota.EventFreeze, Actor: "tom"}); err != nil {
					t.Fatal(err)
				}
				verdicts(f, rota.Down)
				zone(o, func(z *api.PublishedZone) { z.State = "in-step" })
			},
			"www.example.org: clients get 192.0.2.11, which fails its checks, because tom froze all answers; to end it: `rota drain dead:www.example.org --reason down`", "", "",
		},
		"no majority": {
			func(o *api.Options, f *fold) {
				healthy(o, f)
				c := o.Cluster()
				c.Leader, c.Leading, c.StaleSince = "", false, t0
				o.Cluster = func() api.ClusterStatus { return c }
			}, "all 2 services: clients get the last answers", "no decision: No node leads, so nothing can be decided", "rota cluster status",
		},
		"a vantage is silent": {
			func(o *api.Options, f *fold) {
				healthy(o, f)
				reports := o.Reports()
				late := *reports[1]
				late.At = t0.Add(-time.Hour)
				reports[1] = &late
			}, "all 2 services: clients get the last answers", "silent: fra sends no reports any more", "rota get vantages",
		},
		"a drained endpoint": {override(rota.ActionDrain), two, "192.0.2.11 is drained by tom until 2026-12-21 02:14Z: new kernel", "rota ready www.example.org/192.0.2.11"},
		"a forgotten override": {
			override(rota.ActionForceUp), all, "192.0.2.11 is in the answer, whatever its checks say, by tom until 2026-12-21 02:14Z: new kernel", "rota ready www.example.org/192.0.2.11",
		},
	} {
		t.Run(name, func(t *testing.T) {
			o, f := nightOptions()
			zone(&o, func(z *api.PublishedZone) {
				z.Records = slices.Insert(z.Records, 0, rota.RRset{Name: "one.example.org.", Type: rota.TypeA, TTL: 30, Data: []string{"198.51.100.1"}})
			})
			x.outage(&o, f)
			o.Socket = filepath.Join(t.TempDir(), api.SocketName)
			s, err := api.New(o)
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Listen(t.Context()); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(context.Background())
			done := make(chan error, 1)
			go func() { done <- s.Run(ctx) }()
			defer func() { cancel(); <-done }()
			for _, command := range []string{"status", "explain www.example.org", "plan"} {
				var out, errs bytes.Buffer
				a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, version: "v1", now: func() time.Time { return t0.Add(time.Minute) }}
				a.main(t.Context(), append(strings.Fields(command), "--data-dir", filepath.Dir(o.Socket)))
				lines := strings.SplitN(strings.ReplaceAll(out.String(), " --data-dir "+filepath.Dir(o.Socket), ""), "\n", 3)
				next, clients := x.run, x.clients
				if strings.HasPrefix(command, "explain") && strings.HasPrefix(clients, "all 2 services") {
					clients = all
				}
				if command != "status" && strings.HasPrefix(next, "rota "+strings.Fields(command)[0]) {
					next = "rota check www.example.org"
				}
				if len(lines) < 3 || lines[0] != clients || !strings.HasPrefix(lines[1], x.wrong) || next != "" && !strings.HasSuffix(lines[1], "; next: `"+next+"`") {
					t.Errorf("`rota %s` begins with\n%s\nwant\n%s\n%s…; next: `%s`\n%s", command, strings.Join(lines[:min(2, len(lines))], "\n"), clients, x.wrong, next, &errs)
				}
			}
		})
	}
	t.Run("dry run", func(t *testing.T) {
		h := headline{shown: "rota plan", services: []api.ServiceView{{Service: "www.example.org", Blocked: "dry-run", Obstacle: "cf has dry_run, so rota does not write there"}}}
		var b strings.Builder
		if h.write(&b); !strings.Contains(b.String(), "cf has dry_run") || strings.Contains(b.String(), "--force") {
			t.Errorf("a release would change nothing:\n%s", &b)
		}
	})
	t.Run("no rota runs", func(t *testing.T) {
		for _, command := range []string{"status", "explain www.example.org", "plan"} {
			var out, errs bytes.Buffer
			a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, version: "v1", now: func() time.Time { return t0 }}
			code := a.main(t.Context(), append(strings.Fields(command), "--data-dir", t.TempDir()))
			if code != 1 || !strings.Contains(errs.String(), "start it with `rota run`") || !strings.Contains(errs.String(), "\nclients get the records that other name servers have") {
				t.Errorf("rota %s: exit code %d, %s", command, code, &errs)
			}
		}
	})
}

// A host that is down in all services has left their answers, so clients do not get the last ones.
func TestHostIsDownInAllServices(t *testing.T) {
	h := headline{
		services: []api.ServiceView{
			{Service: "a.example.org", Status: "degraded", Answer: []string{"192.0.2.10"}},
			{Service: "b.example.org", Status: "degraded", Answer: []string{"192.0.2.10"}},
		},
		problems: []api.Problem{{Kind: "degraded", Services: []string{"a.example.org", "b.example.org"}, Text: "here cannot connect to 192.0.2.11 (refused)."}},
	}
	var b strings.Builder
	h.write(&b)
	if first, _, _ := strings.Cut(b.String(), "\n"); first != "a.example.org: clients get 192.0.2.10; the same problem in 1 more service" {
		t.Error(first)
	}
}

// A check that fails on trial leaves its services up. The status must still show it, also if it lists only some services.
func TestTrialAmongManyServices(t *testing.T) {
	var o overview
	for i := range 2 * maxListed {
		s := api.ServiceView{Service: fmt.Sprintf("s%02d.example.org", i), Status: "up", Answer: []string{"192.0.2.10"}}
		if i >= 2*maxListed-2 {
			s.Trials, s.Failing = []string{"web"}, []string{"192.0.2.10: down (on trial), status 404"}
		}
		if i == 0 { // its check on trial has no result yet
			s.Trials, s.Failing = []string{"web"}, []string{"192.0.2.11: up again, and held for 30s"}
		}
		o.Services.Items = append(o.Services.Items, s)
	}
	var b strings.Builder
	o.write(&b, t0)
	want := "s38.example.org: clients get 192.0.2.10; the same problem in 1 more service\n" +
		"no endpoint has passed the new or changed check web, so this check cannot remove a failed endpoint; if it is wrong, correct it and reload; next: `rota explain s38.example.org`\n"
	if text := b.String(); !strings.HasPrefix(text, want) || strings.Count(text, "status 404") != 2 {
		t.Error(text)
	}
}

// The status of one service says why its endpoints count as up although a check finds them down.
func TestStatusOfServiceOnTrial(t *testing.T) {
	s := selected{
		Services: []api.ServiceView{{
			Service: "a.example.org", Status: "up", Up: 1, Endpoints: 1, Trials: []string{"web"}, Failing: []string{"192.0.2.10: down (on trial), status 404"},
		}},
		Endpoints: []api.EndpointView{{Service: "a.example.org", Verdict: rota.Down, Trial: true, InAnswer: true}},
	}
	var b strings.Builder
	s.write(&b, "a.example.org", t0)
	for _, want := range []string{"\nno endpoint has passed the new or changed check web, so this check cannot remove a failed endpoint", "status 404", " DOWN (on trial) "} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is missing in\n%s", want, &b)
		}
	}
}

func TestPanicText(t *testing.T) {
	for _, x := range []struct {
		v4, v6 rota.Mode
		up     int
		want   string
	}{
		{rota.ModeKeep, rota.ModeAbsent, 0, "no endpoint is up, so clients still get the last good answer"},
		{rota.ModeAbsent, rota.ModeAll, 1, "too few endpoints are up (panic mode), so clients get all endpoints"},
	} {
		if got := panicText(&api.ServiceView{ModeA: x.v4, ModeAAAA: x.v6, Up: x.up, Answer: []string{"192.0.2.10"}}); !strings.HasPrefix(got, x.want) {
			t.Errorf("%s and %s: %q, want %q", x.v4, x.v6, got, x.want)
		}
	}
}

// An override of a service that was removed concerns no client.
func TestOverrideOfRemovedService(t *testing.T) {
	h := headline{
		services:  []api.ServiceView{{Service: "a.example.org", Status: "up"}},
		overrides: []rota.Override{{Endpoint: rota.EndpointID{Service: "gone.example.org."}, Action: rota.ActionDrain}},
	}
	var b strings.Builder
	if h.write(&b); b.Len() > 0 {
		t.Error(&b)
	}
}

// The detailed exit code counts what prevents that clients get the answer, but neither a change that is about to be written nor a dry run.
func TestBadService(t *testing.T) {
	other := []string{"192.0.2.9"}
	for _, x := range []struct {
		status, blocked string
		clients         []string
		want            bool
	}{
		{"up", "", []string{"192.0.2.1"}, false},
		{"degraded", "", []string{"192.0.2.1"}, true},
		{"disabled", "", []string{"192.0.2.1"}, false},
		{"up", "failing", other, true},
		{"up", "held", other, true},
		{"up", "frozen", other, true},
		{"up", "pending", other, false},
		{"up", "dry-run", other, false},
		{"up", "standby", nil, false},
	} {
		if got := isBad(api.ServiceView{Status: x.status, Blocked: x.blocked, Clients: x.clients, Answer: []string{"192.0.2.1"}}); got != x.want {
			t.Errorf("%s, %q: %v, want %v", x.status, x.blocked, got, x.want)
		}
	}
}

// An address family that has left a name is no panic, and neither are addresses that serve until their replacements are up.
func TestNoPanic(t *testing.T) {
	for want, s := range map[string]api.ServiceView{
		"degraded (no IPv6)":           {Status: "degraded", ModeA: rota.ModeNormal, ModeAAAA: rota.ModeNone, Lost: "IPv6"},
		"degraded (no IPv4, fallback)": {Status: "degraded", ModeA: rota.ModeFallback, ModeAAAA: rota.ModeFallback, Lost: "IPv4"},
		"DOWN (old addresses serve)":   {Status: "down", ModeA: rota.ModeKeep, Replaced: []string{"192.0.2.1"}},
	} {
		if got := serviceStatusText(s) + panicText(&s); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// `rota plan` suggests a release only if that would let a change be written.
func TestPlanSuggestsRelease(t *testing.T) {
	for _, releases := range []bool{true, false} {
		h := headline{
			shown: "rota plan", releases: releases, services: []api.ServiceView{{Service: "www.example.org"}},
			problems: []api.Problem{{Kind: "held", Service: "www.example.org", Text: "A change waits.", Next: "rota plan"}},
		}
		var b strings.Builder
		if h.write(&b); strings.Contains(b.String(), "apply --force") != releases {
			t.Errorf("%v:\n%s", releases, &b)
		}
	}
}

// While no verdict can change, the numbers of endpoints that are up are not given as those of today.
func TestRememberedCounts(t *testing.T) {
	o := overview{Problems: &api.List[api.Problem]{Items: []api.Problem{{Kind: "undecided", Text: "No node leads."}}}}
	o.Services.Items = []api.ServiceView{{Service: "a.example.org", Status: "up", Up: 2, Endpoints: 2}}
	var all, one strings.Builder
	o.write(&all, t0)
	(&selected{Services: o.Services.Items, Problems: o.Problems.Items}).write(&one, "a.example.org", t0)
	if !strings.Contains(all.String(), "LAST KNOWN, may be wrong now: 1 service: 1 up") || !strings.HasPrefix(one.String(), "LAST KNOWN") {
		t.Errorf("%s\n%s", &all, &one)
	}
}
