package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// During an outage the first two lines of these commands say what clients get, what is wrong, and what to type next.
func TestFirstTwoLines(t *testing.T) {
	zone := func(o *api.Options, change func(*status.PublishedZone)) {
		all := o.Publishers()
		z := &all[0].Zones[0]
		change(z)
		o.Publishers = func() []status.PublisherStatus { return all }
	}
	written := func(z *status.PublishedZone) {
		z.State = "in-step"
		z.Records[len(z.Records)-1].Data = []string{"192.0.2.10", "192.0.2.12"}
	}
	failing := func(code, text string) func(*api.Options, *fold) {
		return func(o *api.Options, _ *fold) {
			zone(o, func(z *status.PublishedZone) {
				z.State, z.Code, z.Error, z.Since = "failing", code, "example.org: "+text, t0.Add(20*time.Second)
			})
		}
	}
	// verdicts sets the verdict on all endpoints of www.example.org.
	verdicts := func(f *fold, status rota.Status) {
		e := state.Event{At: t0.Add(50 * time.Second), Kind: state.EventVerdicts, Actor: "ams1"}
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
		zone(o, func(z *status.PublishedZone) { z.State = "in-step" })
	}
	override := func(action rota.Action) func(*api.Options, *fold) {
		return func(o *api.Options, f *fold) {
			healthy(o, f)
			www := rota.EndpointID{Service: "www.example.org.", Address: f.State().Service("www.example.org.").Endpoints[1].Address}
			if _, err := f.Append(t.Context(), state.Event{At: t0.Add(55 * time.Second), Kind: state.EventOverride, Overrides: []rota.Override{{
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
			}, two + "; rota wants 192.0.2.10, 192.0.2.11 and 192.0.2.12", // the answer from before the first failure
			"down: ams, fra and nyc cannot connect to 192.0.2.10 and 192.0.2.12 (refused)", "rota explain www.example.org",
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
				if _, err := f.Append(t.Context(), state.Event{At: t0.Add(50 * time.Second), Kind: state.EventFreeze, Actor: "tom"}); err != nil {
					t.Fatal(err)
				}
				verdicts(f, rota.Down)
				zone(o, func(z *status.PublishedZone) { z.State = "in-step" })
			},
			"www.example.org: clients get 192.0.2.11, which fails its checks, because tom froze all answers; to end it: `rota drain dead:www.example.org --reason down`", "", "",
		},
		"no majority": {
			func(o *api.Options, f *fold) {
				healthy(o, f)
				c := o.Cluster()
				c.Leader, c.Leading, c.StaleSince = "", false, t0
				o.Cluster = func() status.ClusterStatus { return c }
			}, "all 2 services: this node does not know which records are in the DNS", "no decision: The cluster has no leader, so it cannot make failover decisions", "rota cluster status",
		},
		"a vantage is silent": {
			func(o *api.Options, f *fold) {
				healthy(o, f)
				reports := o.Reports()
				late := *reports[1]
				late.At = t0.Add(-time.Hour)
				reports[1] = &late
			}, "all 2 services: clients get the last answers", "silent: fra has stopped sending reports", "rota get vantages",
		},
		"a drained endpoint": {override(rota.ActionDrain), two, "192.0.2.11 is drained by tom until 2026-12-21 02:14Z: new kernel", "rota ready www.example.org/192.0.2.11"},
		"a forgotten override": {
			override(rota.ActionForceUp), all, "192.0.2.11 is in the answer, whatever its checks say, by tom until 2026-12-21 02:14Z: new kernel", "rota ready www.example.org/192.0.2.11",
		},
	} {
		t.Run(name, func(t *testing.T) {
			o, f := nightOptions()
			zone(&o, func(z *status.PublishedZone) {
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
				if strings.HasPrefix(command, "explain") && strings.HasSuffix(x.clients, "records are in the DNS") {
					clients = "www.example.org: rota wants 192.0.2.10, 192.0.2.11 and 192.0.2.12 in the DNS"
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
	t.Run("no rota runs", func(t *testing.T) {
		for _, command := range []string{"status", "explain www.example.org", "plan"} {
			var out, errs bytes.Buffer
			a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, version: "v1", now: func() time.Time { return t0 }}
			code := a.main(t.Context(), append(strings.Fields(command), "--data-dir", t.TempDir()))
			if code != 1 || !strings.Contains(errs.String(), "start it with `rota run`") || !strings.Contains(errs.String(), "\nother name servers keep answering with the records that they have") {
				t.Errorf("rota %s: exit code %d, %s", command, code, &errs)
			}
		}
	})
}

// startingSource has no state for the first calls of State.
type startingSource struct {
	api.Source
	callsLeft *atomic.Int64
}

func (s startingSource) State() *state.State {
	if s.callsLeft.Add(-1) >= 0 {
		return &state.State{}
	}
	return s.Source.State()
}

// Right after a start there is no state yet. The command waits for it, and shows the same as later, at whichever of its requests the state comes.
func TestStatusAfterStart(t *testing.T) {
	t.Parallel()
	f, _ := night()
	s := startingSource{f, new(atomic.Int64)}
	run := answering(t, api.Options{Source: s, Ready: func() error {
		if s.State().ServiceList().Len() == 0 {
			return errors.New("no state yet")
		}
		return nil
	}})
	for _, args := range [][]string{{"status"}, {"status", "www.example.org"}, {"status", "--nagios"}} {
		wantCode, want, errs := run(nil, args...)
		if !strings.Contains(want, "www.example.org") {
			t.Fatalf("%v: code %d\n%s%s", args, wantCode, want, errs)
		}
		for calls := range int64(6) {
			s.callsLeft.Store(calls + 1)
			if code, out, errs := run(nil, args...); code != wantCode || out != want {
				t.Errorf("%v, the state comes after %d calls: code %d\n%s%s\nwant code %d\n%s", args, calls+1, code, out, errs, wantCode, want)
			}
		}
		s.callsLeft.Store(0)
	}
}

// If the state does not come, the command says so and why, and not that there is no such service.
func TestStatusWithoutState(t *testing.T) {
	t.Parallel()
	f, _ := night()
	s := startingSource{f, new(atomic.Int64)}
	s.callsLeft.Store(math.MaxInt64)
	var seconds atomic.Int64
	run := answering(t, api.Options{
		Source: s, Ready: func() error { return errors.New("no leader") },
		Now: func() time.Time { return t0.Add(time.Duration(seconds.Add(1)) * time.Second) },
	})
	for args, want := range map[string]int{
		"status": 0, "status --detailed-exitcode": 1, "status www.example.org": 1, "status --nagios": 3, "status --nagios www.example.org": 3,
	} {
		code, out, errs := run(nil, strings.Fields(args)...)
		if code != want || !strings.Contains(out+errs, "this node does not know its services yet (not ready: no leader)") {
			t.Errorf("%s: code %d, want %d\n%s%s", args, code, want, out, errs)
		}
	}
}

// The status from a brief list is the same as that from all services. JSON always has all.
func TestStatusOfManyServices(t *testing.T) {
	for _, st := range []string{"in-step", "pending", "failing"} {
		o, f := nightOptions()
		spec := rota.Spec{Vantages: vantages}
		zone := status.PublishedZone{Zone: "example.org.", State: status.ZoneState(st), Read: t0}
		for i := range 100 {
			s := *f.State().Service("one.example.org.")
			s.Name = rota.Name(fmt.Sprintf("s%02d.example.org.", i))
			spec.Services = append(spec.Services, s)
			if st == "in-step" || i < 50 {
				zone.Records = append(zone.Records, rota.RRset{Name: s.Name, Type: rota.TypeA, TTL: 30, Data: []string{"198.51.100.1"}})
			}
		}
		if _, err := f.Append(t.Context(), state.Event{At: t0.Add(20 * time.Second), Kind: state.EventSpec, Spec: &spec}); err != nil {
			t.Fatal(err)
		}
		o.Publishers = func() []status.PublisherStatus {
			return []status.PublisherStatus{{Publisher: "cf", Zones: []status.PublishedZone{zone}}}
		}
		h, a := apiFor(t, o, auth.RoleAdmin)
		get := func(like *http.Request, path string) string {
			w, r := httptest.NewRecorder(), like.Clone(like.Context())
			r.URL.Path = "/api/v1/" + path
			h.ServeHTTP(w, r)
			return w.Body.String()
		}
		var sendsAll, askedForAll atomic.Bool
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if sendsAll.Load() && r.URL.Path == "/api/v1/overview" {
				_, _ = fmt.Fprintf(w, `{"services": %s, "problems": %s}`, get(r, "services"), get(r, "problems"))
				return
			}
			if sendsAll.Load() {
				r.URL.RawQuery = strings.ReplaceAll(r.URL.RawQuery, "brief=true", "")
			}
			if r.RequestURI == "/api/v1/services" {
				askedForAll.Store(true)
			}
			h.ServeHTTP(w, r)
		}))
		defer web.Close()
		for command, needsAll := range map[string]bool{"status": false, "plan": false, "status -o json": true} {
			var out [2]strings.Builder
			for i := range out {
				sendsAll.Store(i == 1)
				a.out, a.err = &out[i], &out[i]
				code := a.main(t.Context(), append(strings.Fields(command), "--addr", web.URL))
				if all := askedForAll.Swap(false); code != 0 || all != needsAll {
					t.Errorf("%s, %s: exit code %d, asked for all services: %v", st, command, code, all)
				}
			}
			if out[0].String() != out[1].String() {
				t.Errorf("%s, %s:\n%s\nwant\n%s", st, command, &out[0], &out[1])
			}
		}
	}
}

func TestStatusAndExplainShowACut(t *testing.T) {
	all := []string{"192.0.2.20", "192.0.2.21", "192.0.2.22", "192.0.2.23"}
	const note = "rota cuts the A records at publisher bind to 2 (max_records), and leaves out 192.0.2.22 and 192.0.2.23"
	limits := map[string]int{"bind": 2, "three": 3, "large": 4}
	for name, c := range map[string]struct {
		publish  []string
		follower bool
		answered int
	}{
		"the leader":             {publish: []string{"bind"}, answered: 2},
		"a follower":             {publish: []string{"bind"}, follower: true, answered: 2},
		"two publishers cut":     {publish: []string{"bind", "three"}, answered: 3},
		"another has all":        {publish: []string{"bind", "large"}, answered: 4},
		"rota's own name server": {publish: []string{"bind", rota.Embedded}, answered: 4},
		"no cut":                 {publish: []string{"large"}, answered: 4},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			x.Edit(time.Second, func(api *rota.Service, _ *rota.Spec) { api.Publish = c.publish })
			for publisher, limit := range limits {
				z := status.PublishedZone{Zone: "example.org.", State: "standby"}
				if !c.follower {
					z.State, z.Read, z.AddressLimit.AtAnyName = "in-step", statustest.Start, limit
					z.Records = []rota.RRset{statustest.Addresses(statustest.API, all[:limit]...)}
				}
				x.Publisher(publisher, z)
			}
			if c.follower {
				x.ChangeStatus(func(s *status.ClusterStatus) { s.Leading, s.Leader = false, "fra" })
			}
			svc := x.State().Service(rota.MustParseName(statustest.API))
			level := x.Sources.View().Service(svc).Level
			x.Sources.Cuts = func(_ *state.State, _ rota.Name, publisher string) []status.Cut {
				if limit := limits[publisher]; limit > 0 && limit < len(all) {
					return []status.Cut{{Publisher: publisher, Type: rota.TypeA, MaxRecords: limit, Omitted: all[limit:]}}
				}
				return nil
			}
			v := x.Sources.View()
			detail := v.Detail(svc)
			if s := detail.Service; s.Level != level || !slices.Equal(s.Answer, all) {
				t.Errorf("the cut has changed the level to %v, or the field answer to %v", s.Level, s.Answer)
			}
			last := detail.Members[3]
			isPending := func(p status.PublishedIn) bool { return p.State != "in" }
			if !last.InAnswer || slices.ContainsFunc(last.Published, isPending) {
				t.Errorf("the last endpoint must be selected, and must wait for no DNS: %+v", last)
			}

			wantNote := note
			if !slices.Contains(c.publish, "bind") {
				wantNote = "!max_records"
			}
			answer := strings.Join(all[:c.answered], " ")
			checkTable := func(text string) {
				t.Helper()
				word := " yes"
				if c.follower && strings.Contains(text, "ANSWERED") { // it has not read the DNS
					word = " wanted\n"
				}
				if got := strings.Count(text, word); got != c.answered {
					t.Errorf("%d endpoints are listed as answered, want %d:\n%s", got, c.answered, text)
				}
			}
			statusText := func(s view.Selection) string {
				var b strings.Builder
				s.Services, s.Endpoints = []status.ServiceView{detail.Service}, detail.Members
				s.Write(&b, statustest.API, view.Hints{}, v.Now)
				return b.String()
			}
			text := statusText(view.Selection{})
			checkTable(text)
			wantAnswer := "clients get " + answer + " (ttl"
			if c.follower {
				wantAnswer = "rota wants " + answer + " in the DNS"
			}
			statustest.Mentions(t, text, wantNote, wantAnswer)
			besideProblem := view.Selection{Screen: &view.Screen{}, Problems: []problem.Problem{{Gets: problem.GetsFewer}}}
			statustest.Mentions(t, statusText(besideProblem), wantNote)

			selected, _ := explain.Answer(v.State, svc.Name, rota.TypeA)
			explained := *v.ExplainForAll(svc, selected)
			text = briefExplanationText(explained, netip.Addr{}, view.Screen{}, v.Now)
			checkTable(text)
			statustest.Mentions(t, text, wantNote, "answers "+answer+" (ttl")
			text = explanationText(explained, netip.Addr{}, v.Now)
			statustest.Mentions(t, text, wantNote)
			if got := strings.Count(text, "NOT in the answer"); got != len(all)-c.answered {
				t.Errorf("%d endpoints are not in the answer:\n%s", got, text)
			}
		})
	}
}

func TestProblemNamesNoOmittedAddress(t *testing.T) {
	x := statustest.Newest(t)
	x.Edit(time.Second, func(api *rota.Service, _ *rota.Spec) { api.Publish = []string{"bind"} })
	x.InStep("bind")
	x.FailAll(time.Minute, "192.0.2.20")
	statustest.Mentions(t, x.List(), "192.0.2.23")
	x.Sources.Cuts = func(_ *state.State, _ rota.Name, publisher string) []status.Cut {
		return []status.Cut{{Publisher: publisher, Type: rota.TypeA, MaxRecords: 2, Omitted: []string{"192.0.2.23"}}}
	}
	statustest.Mentions(t, x.List(), "192.0.2.21 and 192.0.2.22", "!192.0.2.23")
}
