package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestOverride(t *testing.T) {
	f := statustest.Night(t)
	s := server(t, options(t, f))
	for _, c := range []struct {
		body string
		code int
		want string
	}{
		{`{"match":"www.example.org/192.0.2.10","action":"drain","for":"2h","reason":"disk","author":"alice"}`, 200, `"author":"alice"`},
		{`{"match":"one.example.org","action":"drain","reason":"x"}`, 409, "no IPv4 address of one.example.org would be left; with --force it is marked"},
		{
			`{"match":"one.example.org","action":"drain","reason":"x","force":true}`, 200,
			`"still_answered":[{"service":"one.example.org.","address":"198.51.100.1"}]`,
		},
		{`{"match":"one.example.org","action":"force-up","reason":"x","for":"3d"}`, 200, `"action":"force-up"`},
		{`{"match":"ww.example.org","action":"drain","reason":"x"}`, 404, "did you mean www.example.org"},
		{`{"match":"www.example.org","action":"kill","reason":"x"}`, 422, "expected value to be one of"},
		{`{"match":"www.example.org","action":"drain"}`, 422, "reason"},
		{`{"match":"www.example.org","action":"drain","reason":"  "}`, 422, "say why"},
		{`{"match":"www.example.org","action":"drain","reason":"x","for":"400d"}`, 422, "at most 366d"},
		{`{"match":"www.example.org","action":"drain","reason":"x","for":"-1h"}`, 422, "above 0"},
	} {
		if w := post(s, "/api/v1/overrides", c.body); w.Code != c.code || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s: %d %s, want %d %q", c.body, w.Code, w.Body, c.code, c.want)
		}
	}
	if w := post(s, "/api/v1/overrides", `{"match":"www.example.org/2001:db8::10","action":"maintenance","reason":"x"}`); w.Code != 409 ||
		!strings.Contains(w.Body.String(), "held: no IPv6 address of www.example.org would be left; with --force it is marked, and the last answer is kept") {
		t.Errorf("the last IPv6 address: %d %s", w.Code, w.Body)
	}
	if e := f.Records(0, 0)[3].Event; e.Actor != "unix:1000" || !e.At.Equal(statustest.Start.Add(time.Minute)) || e.Overrides[0].Expires.Sub(e.At) != 2*time.Hour {
		t.Errorf("event %+v", e)
	}
	lift := func(match string) *httptest.ResponseRecorder {
		return call(s, asUnix(httptest.NewRequest(http.MethodDelete, "/api/v1/overrides?author=alice&match="+match, nil)))
	}
	if r := decode[OverrideReply](t, lift("www.example.org")); len(r.Lifted) != 1 {
		t.Errorf("lifted %v", r.Lifted)
	}
	if w := lift("www.example.org"); w.Code != 404 {
		t.Errorf("lifted twice: %d", w.Code)
	}
	f.Err = fmt.Errorf("append: %w", ErrNoLeader)
	if w := post(s, "/api/v1/overrides", `{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x"}`); w.Code != 503 {
		t.Errorf("without a leader: %d", w.Code)
	}
}

// An override of the last endpoint that is up is refused while another one is down, because clients would get only that
// one.
func TestOverrideOfTheLastThatIsUp(t *testing.T) {
	f := statustest.NewLog()
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{
		Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("two.example.org", "198.51.100.1", "198.51.100.2")},
	}})
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		statustest.Verdict("198.51.100.1", rota.Up, ""), statustest.Verdict("198.51.100.2", rota.Down, "x"),
	}})
	s := server(t, options(t, f))
	last := `{"match":"two.example.org/198.51.100.1","action":"maintenance","reason":"x"`
	if w := post(s, "/api/v1/overrides", last+"}"); w.Code != 409 || !strings.Contains(w.Body.String(), "held: only addresses that are down would be left of two.example.org; with --force") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := post(s, "/api/v1/overrides", last+`,"force":true}`); w.Code != 200 {
		t.Errorf("forced: %d %s", w.Code, w.Body)
	}
}

// An override of the last endpoint says what happens then: the last answer stays, or with on_all_down none the name has
// no records.
func TestOverrideOfTheLast(t *testing.T) {
	f := statustest.NewLog()
	none := statustest.Service("none.example.org", "198.51.100.2")
	none.Safety.OnAllDown = rota.OnAllDownNone
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{
		Vantages: statustest.Vantages, Services: []rota.Service{none, statustest.Service("one.example.org", "198.51.100.1", "2001:db8::1")},
	}})
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		statustest.Verdict("198.51.100.1", rota.Up, ""), statustest.Verdict("198.51.100.2", rota.Up, ""), statustest.Verdict("2001:db8::1", rota.Up, ""),
	}})
	s := server(t, options(t, f))
	for match, want := range map[string]string{
		"none.example.org": "held: no IPv4 address of none.example.org would be left; with --force the answer is emptied, since on_all_down is none",
		"one.example.org": "held: no IPv4 address of one.example.org would be left; no IPv6 address of one.example.org would be left; " +
			"with --force they are marked, and the last answer is kept until another endpoint serves",
		"*.example.org": "they are marked, and the last answer is kept until another endpoint serves, or emptied where on_all_down is none",
	} {
		if w := post(s, "/api/v1/overrides", `{"match":"`+match+`","action":"drain","reason":"x"}`); w.Code != 409 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s, want %q", match, w.Code, w.Body, want)
		}
	}
	r := decode[OverrideReply](t, post(s, "/api/v1/overrides", `{"match":"*.example.org","action":"drain","reason":"x","force":true}`))
	if got := fmt.Sprint(r.StillAnswered); got != "[one.example.org/198.51.100.1 one.example.org/2001:db8::1]" {
		t.Errorf("still answered: %s", got)
	}
}

func TestDrainOfSiteSaysWhyNot(t *testing.T) {
	x := statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Stay = true })
	for match, want := range map[string]string{"nyc": "did you mean site:nyc?", "site:nyc": "because policy.stay"} {
		statustest.Mentions(t, post(serverOf(x), "/api/v1/overrides", `{"match":"`+match+`","action":"drain","dry_run":true}`).Body, want)
	}
}

// Whatever keeps a failed endpoint in an answer, the first problem says so, with the reason. If it names a drain, that ends it.
func TestDeadAnswers(t *testing.T) {
	testhelp.NoRace(t)
	const drain = "rota drain dead:api.example.org --reason down"
	held := func(why string) status.PublishedZone {
		return status.PublishedZone{State: "held", Held: []rota.HeldChange{{Why: why, Forceable: strings.Contains(why, "--force"), Change: rota.Change{Old: statustest.Addresses(statustest.API, "192.0.2.20"), New: statustest.Addresses(statustest.API)}}}}
	}
	noLeader := func(c *status.ClusterStatus) { c.Leader, c.Leading, c.StaleSince = "", false, statustest.Start }
	for name, c := range map[string]struct {
		do        func(*statustest.Cluster)
		why, next string // empty: clients get no dead address
		ends      bool
	}{
		"an ordinary failover": {do: func(x *statustest.Cluster) { x.FailAll(time.Minute, "192.0.2.20") }},
		"one vantage alone":    {do: func(x *statustest.Cluster) { x.Fail(time.Minute, "192.0.2.20", statustest.Refused, "ams") }},
		"a write that is under way": {do: func(x *statustest.Cluster) {
			x.InBind(status.PublishedZone{State: "pending"})
			x.FailAll(statustest.ProblemsAt-2*time.Second, "192.0.2.20")
		}},
		"a write that takes long": {func(x *statustest.Cluster) {
			x.InBind(status.PublishedZone{State: "pending"})
			x.FailAll(time.Minute, "192.0.2.20")
		}, "bind does not have the change yet", "rota get publishers", false},
		"panic": {
			func(x *statustest.Cluster) { x.FailAll(time.Minute, "192.0.2.22", "192.0.2.21", "192.0.2.20") },
			"too few endpoints are up (panic mode)", drain, true,
		},
		"panic, and the DNS cannot be written": {func(x *statustest.Cluster) {
			x.InBind(status.PublishedZone{State: "failing", Error: "denied"})
			x.FailAll(time.Minute, "192.0.2.22", "192.0.2.21", "192.0.2.20")
		}, "too few endpoints are up (panic mode)", "rota get publishers", false},
		"all are down": {
			func(x *statustest.Cluster) {
				x.FailAll(time.Minute, "192.0.2.23", "192.0.2.22", "192.0.2.21", "192.0.2.20")
			},
			"no endpoint is up", "rota explain api.example.org", false,
		},
		"a safety limit": {func(x *statustest.Cluster) {
			x.InBind(held("too many; rota apply --force releases it"))
			x.FailAll(time.Minute, "192.0.2.20")
		}, "a safety limit of bind holds the removal", "rota apply bind/example.org --force --reason down", true},
		"a hold that nobody can release": {func(x *statustest.Cluster) {
			x.InBind(held("these are the last records"))
			x.FailAll(time.Minute, "192.0.2.20")
		}, "bind waits: these are the last records", "rota plan", false},
		"a freeze": {func(x *statustest.Cluster) {
			x.Must(x.T, state.Event{At: statustest.Start, Kind: state.EventFreeze, Actor: "tom"})
			x.FailAll(time.Minute, "192.0.2.20")
		}, "tom froze all answers", drain, true},
		"a freeze of this node": {func(x *statustest.Cluster) {
			before := x.State()
			x.Sources.Frozen, x.Sources.Answered = func() *rota.Freeze { return &rota.Freeze{Actor: "tom"} }, func() *state.State { return before }
			x.FailAll(time.Minute, "192.0.2.20")
		}, "tom froze this node", "rota thaw", true},
		"disabled": {func(x *statustest.Cluster) {
			x.Edit(0, func(api *rota.Service, _ *rota.Spec) { api.Disabled = true })
			x.FailAll(time.Minute, "192.0.2.20")
		}, "the service is disabled", drain, true},
		"forced up": {func(x *statustest.Cluster) {
			x.Override(0, "mira", "test", rota.ActionForceUp, statustest.API, "192.0.2.20")
			x.FailAll(time.Minute, "192.0.2.20")
		}, "mira forced it up", drain, true},
		"a check on trial": {func(x *statustest.Cluster) {
			c := statustest.Check()
			c.Name, c.Port = "new", 8443
			x.Edit(time.Minute, func(api *rota.Service, _ *rota.Spec) { api.Endpoints[0].Checks = []rota.Use{{Check: &c}} })
			v := statustest.Verdict("192.0.2.20", rota.Down, statustest.Refused)
			v.Target = rota.NewTarget(netip.MustParseAddr("192.0.2.20"), c).ID
			x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}})
		}, "the check new is on trial", drain, true},
		"no quorum": {func(x *statustest.Cluster) {
			x.Silence(time.Minute, "fra", "nyc")
			x.Fail(2*time.Minute, "192.0.2.20", statustest.Refused, "ams")
		}, "too few vantages vote", drain, true},
		"no quorum, says the leader": {func(x *statustest.Cluster) {
			x.Silence(time.Minute, "fra", "nyc")
			x.Fail(2*time.Minute, "192.0.2.20", statustest.Refused, "ams")
			said := x.Sources.View().LeaderTroubles()
			said[0].Node = "fra"
			x.ChangeStatus(func(c *status.ClusterStatus) {
				c.Leader, c.Leading, c.Troubles = "fra", false, said[:1]
			})
		}, "too few vantages vote", drain, true},
		"no leader": {func(x *statustest.Cluster) {
			x.Silence(time.Minute, "fra", "nyc")
			x.ChangeStatus(noLeader)
			x.Fail(2*time.Minute, "192.0.2.20", statustest.Refused, "ams")
		}, "no node leads", "rota cluster status", false},
		"an election": {do: func(x *statustest.Cluster) {
			x.Silence(time.Minute, "fra", "nyc")
			x.ChangeStatus(func(c *status.ClusterStatus) {
				noLeader(c)
				c.StaleSince = statustest.Start.Add(statustest.ProblemsAt - time.Second)
			})
			x.Fail(2*time.Minute, "192.0.2.20", statustest.Refused, "ams")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			c.do(x)
			found := x.Sources.View().Problems()
			if impact := x.Sources.View().Summary(nil).Impacts[statustest.API]; c.why != "" && !impact.Harms() {
				t.Errorf("the impact is %d", impact)
			}
			if c.why == "" {
				if slices.ContainsFunc(found, func(p problem.Problem) bool { return p.ClientsFail() }) {
					t.Errorf("%+v", found)
				}
				return
			}
			if len(found) == 0 {
				t.Fatal("no problem")
			}
			p := found[0]
			if !slices.Contains(p.Dead, "192.0.2.20") || !strings.HasPrefix(p.Text, p.Effect) || !strings.HasSuffix(p.Effect, "checks, because "+c.why+".") || p.Next != c.next || p.Ends != c.ends {
				t.Fatalf("%+v", p)
			}
			if v := x.Sources.View(); !slices.Equal(v.Service(v.State.Service(statustest.API+".")).Dead, p.Dead) {
				t.Errorf("the service has other dead addresses than %v", p.Dead)
			}
			if c.next != drain {
				return
			}
			if _, err := serverOf(x).Writer.SetOverride(t.Context(), OverrideRequest{Match: strings.Fields(p.Next)[2], Action: "drain", Reason: "down", Author: "ops"}); err != nil {
				t.Fatal(err)
			}
			if slices.Contains(x.State().Records(statustest.API+".").Addresses(), netip.MustParseAddr("192.0.2.20")) ||
				slices.ContainsFunc(x.Sources.View().Problems(), func(p problem.Problem) bool { return slices.Contains(p.Named(), statustest.API) }) {
				t.Errorf("after the drain: %s", x.List())
			}
		})
	}
}

// dead:* leaves alone what has left its answer in the ordinary way, and services that have nothing else.
func TestDrainDeadOfAllServices(t *testing.T) {
	x := statustest.Newest(t)
	s := serverOf(x)
	req := OverrideRequest{Match: "dead:*", Action: "drain", Reason: "down", Author: "ops"}
	x.FailAll(time.Minute, "203.0.113.24", "198.51.100.10")
	if _, err := s.Writer.SetOverride(t.Context(), req); err == nil || !strings.Contains(err.Error(), "names no endpoint now") {
		t.Error(err)
	}
	x.FailAll(time.Minute, "192.0.2.21", "192.0.2.22", "192.0.2.23")
	reply, err := s.Writer.SetOverride(t.Context(), req)
	if err != nil || len(reply.Set) != 3 || reply.Set[2].Endpoint.String() != "api.example.org/192.0.2.23" {
		t.Errorf("%+v, %v", reply, err)
	}
}

// ann has drained an endpoint on a node that is cut off, and runs `rota ready` on a node that does not know that.
func TestLiftCountsAgainstAWaitingDrain(t *testing.T) {
	const address = "198.51.100.10"
	maintenanceBy := func(author string) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			x.Override(time.Minute, author, "kernel", rota.ActionMaintenance, "www.example.org", address)
		}
	}
	inServices := func(n int) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
				for i := 1; i < n; i++ {
					all.Services = append(all.Services, statustest.Service(fmt.Sprintf("x%04d.example.org", i), address))
				}
			})
		}
	}
	noLeader := func(x *statustest.Cluster) { x.ChangeStatus(func(s *status.ClusterStatus) { s.Decides = false }) }
	for name, tt := range map[string]struct {
		prepare   func(*statustest.Cluster)
		dryRun    bool
		status    int
		overrides int // directly after the lift
		counts    bool
	}{
		"another author":      {maintenanceBy("bob"), false, http.StatusConflict, 1, true},
		"planned maintenance": {maintenanceBy(rota.PlannedAuthor), false, http.StatusOK, 0, true},
		"a dry run":           {maintenanceBy(rota.PlannedAuthor), true, http.StatusOK, 1, false},
		"at the limit":        {inServices(maxLiftWithoutOverride), false, http.StatusNotFound, 0, true},
		"over the limit":      {inServices(maxLiftWithoutOverride + 1), false, http.StatusNotFound, 0, false},
		"no leader":           {noLeader, false, http.StatusNotFound, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			tt.prepare(x)
			w := call(serverOf(x), asUnix(httptest.NewRequest(http.MethodDelete, fmt.Sprint("/api/v1/overrides?author=ann&match=", address, "&dry_run=", tt.dryRun), nil)))
			if left := x.State().Overrides(); w.Code != tt.status || len(left) != tt.overrides {
				t.Errorf("%v are left after the reply %d %s", left, w.Code, w.Body)
			}
			if tt.counts {
				statustest.Mentions(t, x.Records(0, 100), "found no override of ann")
			}
			given := statustest.Start
			_, err := x.Append(t.Context(), state.Event{Kind: state.EventOverride, At: x.Sources.Now(), Given: given, Author: "ann", Overrides: []rota.Override{{
				Endpoint: rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr(address)},
				Action:   rota.ActionDrain, Author: "ann", Set: given, Expires: given.Add(day),
			}}})
			if tt.counts && !errors.Is(err, state.ErrOutdated) || !tt.counts && err != nil {
				t.Errorf("the late drain: %v", err)
			}
		})
	}
}

// An override stays when its service is removed, so it must be possible to end it.
func TestLiftOverrideOfRemovedService(t *testing.T) {
	for match, want := range map[string]int{"www.example.org/198.51.100.10": 1, "www.example.org": 2, "www.example.org/198.51.100.12": 0} {
		x := statustest.NewCluster(t)
		x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10", "198.51.100.11")
		x.RemoveServices("www.example.org")
		s := serverOf(x)
		_, err := s.Writer.LiftOverride(t.Context(), LiftRequest{Match: match, Everyone: true})
		if lifted := 2 - len(s.Reader.View().State.Overrides()); lifted != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %d overrides ended, want %d; error %v", match, lifted, want, err)
		}
	}
}

func TestOrdersAndDryRunsNameTheirConsequences(t *testing.T) {
	x := statustest.Newest(t)
	s := server(t, optionsOf(x))
	x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
		www := &all.Services[2]
		www.Policy.Failback = rota.FailbackStrict
		www.Endpoints = slices.Clone(www.Endpoints)
		www.Endpoints[4].Priority++
	})
	const (
		shift    = `"service":"api.example.org","to":["192.0.2.22"],"percent":5,"reason":"canary"`
		target   = `"match":"api.example.org/192.0.2.22","action":"drain","reason":"deploy"`
		failover = `"match":"www.example.org","reason":"work"`
		dryRun   = `,"dry_run":true`
	)
	for _, c := range []struct{ request, body, want string }{
		{"POST shift", shift, ""},
		{"POST overrides", target + dryRun, "shift_ends"},
		{"POST overrides", target, "shift_ends"},
		{"DELETE overrides?match=192.0.2.22", "", ""},
		{"POST failover", failover + dryRun, "needs_failback"},
		{"POST failover", failover, "needs_failback"},
		{"DELETE failover?match=www.example.org&dry_run=true", "", "needs_failback"},
		{"DELETE failover?match=www.example.org", "", "needs_failback"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		r := httptest.NewRequest(method, "/api/v1/"+path, nil)
		if c.body != "" {
			r = httptest.NewRequest(method, "/api/v1/"+path, strings.NewReader("{"+c.body+"}"))
			r.Header.Set("Content-Type", "application/json")
		}
		r.Header.Set("Authorization", "Bearer "+adminToken)
		w := call(s, r)
		_, said, some := strings.Cut(w.Body.String(), `"consequences":`)
		if w.Code != 200 || some != (c.want != "") || !strings.Contains(said, c.want) {
			t.Errorf("%s %s: want the consequence %q, got %d %s", c.request, c.body, c.want, w.Code, w.Body)
		}
	}
}

func TestDefaultDurations(t *testing.T) {
	const endpoint = `"match":"192.0.2.20",`
	for _, c := range []struct {
		path, fields string
		want         time.Duration
	}{
		{"failover", `"match":"api.example.org"`, 365 * day},
		{"overrides", endpoint + `"action":"drain"`, 365 * day},
		{"overrides", endpoint + `"action":"maintenance"`, 365 * day},
		{"overrides", endpoint + `"action":"force-down"`, 365 * day},
		{"overrides", endpoint + `"action":"force-up"`, day},
		{"overrides", endpoint + `"action":"drain","reboot":true`, day},
		{"overrides", endpoint + `"action":"drain","for":"2h"`, 2 * time.Hour},
	} {
		s := serverOf(statustest.WithPolicy(t, rota.Policy{}))
		set := decode[OverrideReply](t, post(s, "/api/v1/"+c.path, `{"reason":"x",`+c.fields+`}`)).Set[0]
		if got := set.Expires.Sub(set.Set); got != c.want {
			t.Errorf("%s %s: lasts %v, want %v", c.path, c.fields, got, c.want)
		}
	}
}
