package api

import (
	"context"
	"errors"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestEndpoints(t *testing.T) {
	s := server(t, options(t, statustest.Night(t)))
	w := get(s, "/api/v1/endpoints?match=www.example.org")
	l := decode[List[status.EndpointView]](t, w)
	if l.Index != 3 || w.Header().Get("Rota-State-Index") != "3" || len(l.Items) != 4 {
		t.Fatalf("got %+v", l)
	}
	down := l.Items[1]
	want := status.VotesView{For: 2, Need: 2, Of: 3, Against: []string{"fra up"}}
	if diff := cmp.Diff(want, down.Votes); diff != "" {
		t.Error(diff)
	}
	const latestReason = "connect ?[31mtimeout" // from the reports, without their control character
	if down.Verdict != rota.Down || down.InAnswer || !strings.Contains(down.Why, latestReason) {
		t.Errorf("got %+v", down)
	}
	for i, want := range []string{"in", "leaving", "pending", "pending"} {
		if p := l.Items[i].Published; len(p) != 1 || string(p[0].State) != want {
			t.Errorf("%s: published %v, want %s", l.Items[i].Endpoint, p, want)
		}
	}
	if strings.Contains(w.Body.String(), "\x1b") || strings.Contains(get(s, "/api/v1/checks").Body.String(), `\u001b`) {
		t.Error("a control character of an endpoint came through")
	}
	if l := decode[List[status.EndpointView]](t, get(s, "/api/v1/endpoints?label=team=shop&label=tier=1")); len(l.Items) != 0 {
		t.Errorf("labels are not all wanted: %v", l.Items)
	}
}

func TestReads(t *testing.T) {
	s := server(t, options(t, statustest.Night(t)))
	x := decode[status.Explained](t, get(s, "/api/v1/explain?name=WWW.example.org.&type=a&client=203.0.113.0/24"))
	if !slices.Equal(x.Answer, []string{"192.0.2.10", "192.0.2.12"}) || len(x.Now) != 3 || x.Published[0].State != "pending" || x.Transition == nil {
		t.Errorf("got %+v", x)
	}
	d := decode[status.ServiceDetail](t, get(s, "/api/v1/services/www.example.org"))
	if d.Service.Status != "degraded" || d.Service.Up != 3 || len(d.Members) != 4 {
		t.Errorf("got %+v", d)
	}
	v := decode[status.VantageList](t, get(s, "/api/v1/vantages"))
	if v.Voting != 3 || v.Need != 2 || v.Items[0].Down != 1 {
		t.Errorf("got %+v", v)
	}
	z := decode[List[status.ZoneView]](t, get(s, "/api/v1/zones"))
	if len(z.Items) != 2 || z.Items[0].Zone != "example.org" || z.Items[0].Services != 2 {
		t.Errorf("got %+v", z)
	}
	c := decode[List[status.ChangeView]](t, get(s, "/api/v1/changes?limit=1"))
	if len(c.Items) != 1 || !slices.Contains(c.Items[0].Before, "192.0.2.11") || slices.Contains(c.Items[0].After, "192.0.2.11") {
		t.Errorf("got %+v", c)
	}
	for path, want := range map[string]string{
		"/api/v1/services/www.exmple.org":     "did you mean www.example.org",
		"/api/v1/explain?name=wwww":           "no service wwww",
		"/api/v1/endpoints?match=site:nowere": "names no endpoint",
	} {
		if w := get(s, path); w.Code != 404 || !strings.Contains(w.Body.String(), want) || w.Header().Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s: %d %s, want %q", path, w.Code, w.Body, want)
		}
	}
	// All lists are [] and not null when there is nothing yet.
	empty := server(t, Options{Source: statustest.NewLog(), Append: statustest.NewLog().Append})
	for _, p := range []string{"services", "endpoints", "checks", "vantages", "zones", "publishers", "changes", "overrides", "events"} {
		if w := get(empty, "/api/v1/"+p); w.Code != 200 || !strings.Contains(w.Body.String(), `"items":[]`) {
			t.Errorf("%s: %d %s", p, w.Code, w.Body)
		}
	}
}

// All views of an endpoint show that a vantage cannot probe it.
func TestOwnFailureIsShown(t *testing.T) {
	f := statustest.NewLog()
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{
		Vantages: statustest.Vantages[:1], Services: []rota.Service{statustest.Service("www.example.org", "192.0.2.10", "192.0.2.11")},
	}})
	o := options(t, f)
	report := &rota.Report{Vantage: "ams", Seq: 1, At: statustest.Start.Add(time.Minute)}
	for _, a := range []string{"192.0.2.10", "192.0.2.11"} {
		report.Opinions = append(report.Opinions, &rota.Opinion{
			Target: rota.NewTarget(netip.MustParseAddr(a), statustest.Check()).ID, Class: rota.ClassPermission, Reason: "no permission for ICMP",
		})
	}
	o.Reports = func() []*rota.Report { return []*rota.Report{report} }
	o.Node = ""
	s := server(t, o)
	for path, want := range map[string]string{
		"services":                     `"unprobed":["192.0.2.10 and 1 more: ams cannot probe it: no permission for ICMP"]`,
		"endpoints":                    `"why":"kept without a verdict: no check says down (web); ams cannot probe it: no permission for ICMP"`,
		"explain?name=www.example.org": `"why":"kept without a verdict: no check says down (web); ams cannot probe it: no permission for ICMP"`,
	} {
		if w := get(s, "/api/v1/"+path); !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %s, want %s", path, w.Body, want)
		}
	}
	o.Node = "ams"
	if w := get(server(t, o), "/api/v1/endpoints"); !strings.Contains(w.Body.String(), "this node cannot probe it: no permission for ICMP") {
		t.Errorf("this node: %s", w.Body)
	}
}

// An exporter, agent or command that returns no result is not a failure of the endpoint. Its last verdict stays, and
// the views show why.
func TestWhatTellsNothingIsShown(t *testing.T) {
	f := statustest.Night(t)
	o := options(t, f)
	report := &rota.Report{Vantage: "ams", Seq: 1, At: statustest.Start.Add(time.Minute), Opinions: []*rota.Opinion{{
		Target: rota.NewTarget(netip.MustParseAddr("192.0.2.10"), statustest.Check()).ID, Class: rota.ClassExporter, Reason: "exporter: connect: refused",
	}}}
	o.Reports, o.Node = func() []*rota.Report { return []*rota.Report{report} }, "ams"
	if w := get(server(t, o), "/api/v1/services"); !strings.Contains(w.Body.String(), `"unprobed":["192.0.2.10: this node gets no usable result from check web: exporter: connect: refused"]`) {
		t.Errorf("%s", w.Body)
	}
}

// A service shows which endpoints are down and why, and at which address they were probed, except those with an
// override.
func TestFailingIsShown(t *testing.T) {
	f := statustest.NewLog()
	v := statustest.Service("www.example.org", "192.0.2.10", "192.0.2.11", "192.0.2.12", "192.0.2.13", "192.0.2.14")
	v.Endpoints[2].Monitor = netip.MustParseAddr("192.0.2.112")
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{v}}})
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		statustest.Verdict("192.0.2.10", rota.Down, "connect: refused"), statustest.Verdict("192.0.2.11", rota.Down, "connect: refused"),
		statustest.Verdict("192.0.2.112", rota.Down, "status 500"), statustest.Verdict("192.0.2.13", rota.Up, ""), statustest.Verdict("192.0.2.14", rota.Down, "connect: refused"),
	}})
	o := options(t, f)
	o.Reports = func() []*rota.Report { return nil }
	s := server(t, o)
	if w := post(s, "/api/v1/overrides", `{"match":"192.0.2.14","action":"maintenance","reason":"new disk"}`); w.Code/100 != 2 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	want := []string{"192.0.2.10 and 1 more: down since 02:14Z, connect: refused", "192.0.2.12: down since 02:14Z, status 500 (at its monitor 192.0.2.112)"}
	if got := decode[status.ServiceDetail](t, get(s, "/api/v1/services/www.example.org")).Service.Failing; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// If some vantages cannot probe an endpoint, there may never be enough votes for down. The service shows that, but not
// a vantage that was outvoted.
func TestUndecidedIsShown(t *testing.T) {
	f := statustest.NewLog()
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("www.example.org", "192.0.2.10")}}})
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("192.0.2.10", rota.Up, "")}})
	for _, c := range []struct {
		others rota.Status
		want   []string
	}{
		{rota.Unknown, []string{"192.0.2.10: ams finds it down, but it stays up, because a change needs 2 votes and has 1: exit 2"}},
		{rota.Up, nil},
	} {
		o := options(t, f)
		o.Reports = func() []*rota.Report {
			var out []*rota.Report
			for i, v := range statustest.Vantages {
				x := &rota.Opinion{Target: rota.NewTarget(netip.MustParseAddr("192.0.2.10"), statustest.Check()).ID, Status: c.others}
				if i == 0 {
					x.Status, x.Reason = rota.Down, "exit 2"
				}
				out = append(out, &rota.Report{Vantage: v.Name, Seq: 1, At: statustest.Start.Add(time.Minute), Opinions: []*rota.Opinion{x}})
			}
			return out
		}
		if got := decode[status.ServiceDetail](t, get(server(t, o), "/api/v1/services/www.example.org")).Service.Undecided; !slices.Equal(got, c.want) {
			t.Errorf("others say %v: %q, want %q", c.others, got, c.want)
		}
	}
}

// A node that does not lead has only the votes from the time of the verdict, so it does not show an endpoint as
// undecided.
func TestUndecidedIsNotRemembered(t *testing.T) {
	f := statustest.NewLog()
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("www.example.org", "192.0.2.10")}}})
	back := statustest.Verdict("192.0.2.10", rota.Up, "")
	back.Votes = []rota.Vote{{Vantage: "ams", Status: rota.Up}, {Vantage: "fra", Status: rota.Up}, {Vantage: "nyc", Status: rota.Down, Reason: "connect: refused"}}
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{back}})
	o := options(t, f)
	o.Node, o.Cluster = "ams", func() status.ClusterStatus {
		return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams", Leader: "fra"}}
	}
	o.Reports = func() []*rota.Report {
		return []*rota.Report{{Vantage: "ams", Seq: 1, At: statustest.Start.Add(time.Minute), Opinions: []*rota.Opinion{{
			Target: back.Target, Status: rota.Unknown, Class: rota.ClassUnroutable, Reason: "no route from here",
		}}}}
	}
	if got := decode[status.ServiceDetail](t, get(server(t, o), "/api/v1/services/www.example.org")).Service.Undecided; len(got) > 0 {
		t.Errorf("%q", got)
	}
}

// A service whose endpoints are up shows that a check with the role observe fails.
func TestObservedIsShown(t *testing.T) {
	f := statustest.NewLog()
	v := statustest.Service("www.example.org", "192.0.2.10", "192.0.2.11")
	cert := statustest.Check()
	cert.Name, cert.Path = "cert", "/cert"
	for i := range v.Endpoints {
		v.Endpoints[i].Checks = append(v.Endpoints[i].Checks, rota.Use{Check: &cert, Observe: true})
	}
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{v}}})
	ends := statustest.Verdict("192.0.2.11", rota.Down, "certificate expires 2026-12-21")
	ends.Target = v.Endpoints[1].Target(v.Endpoints[1].Checks[1]).ID
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		statustest.Verdict("192.0.2.10", rota.Up, ""), statustest.Verdict("192.0.2.11", rota.Up, ""), ends,
	}})
	o := options(t, f)
	o.Reports = func() []*rota.Report { return nil }
	reg := gathererOf(NewCollector(CollectorOptions{Source: f}))
	o.Registry = reg
	srv := server(t, o)
	got := decode[status.ServiceDetail](t, get(srv, "/api/v1/services/www.example.org")).Service
	if want := []string{"192.0.2.11: cert, which only observes, says down: certificate expires 2026-12-21"}; got.Status != "up" || !slices.Equal(got.Observed, want) {
		t.Errorf("%s, %q, want %q", got.Status, got.Observed, want)
	}
	if w := get(srv, "/metrics"); !strings.Contains(w.Body.String(), `rota_service_observed_down_endpoints{service="www.example.org"} 1`) {
		t.Errorf("%s", w.Body)
	}
}

// A service whose endpoints are all up shows why one is not in the answer yet.
func TestHeldIsShown(t *testing.T) {
	f := statustest.NewLog()
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{
		Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("www.example.org", "192.0.2.10", "192.0.2.11")},
	}})
	for i, s := range []rota.Status{rota.Up, rota.Down, rota.Up} {
		f.Must(t, state.Event{At: statustest.Start.Add(time.Duration(i+1) * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
			statustest.Verdict("192.0.2.10", s, ""), statustest.Verdict("192.0.2.11", rota.Up, ""),
		}})
	}
	x := decode[status.ServiceDetail](t, get(server(t, options(t, f)), "/api/v1/services/www.example.org")).Service
	if x.Up != 2 || len(x.Answer) != 1 || len(x.Failing) != 1 || !strings.HasPrefix(x.Failing[0], "192.0.2.10: up again, held until ") {
		t.Errorf("%+v", x)
	}
}

// The fallback is part of the answer.
func TestExplainFallback(t *testing.T) {
	f := statustest.NewLog()
	v := statustest.Service("www.example.org", "192.0.2.10")
	v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{v}}})
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("192.0.2.10", rota.Up, "")}})
	f.Must(t, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("192.0.2.10", rota.Down, "x")}})
	x := decode[status.Explained](t, get(server(t, options(t, f)), "/api/v1/explain?name=www.example.org"))
	if x.Mode != selection.ModeFallback || !slices.Equal(x.Answer, []string{"CNAME sorry.example.net"}) {
		t.Errorf("mode %v answers %q", x.Mode, x.Answer)
	}
	if c := x.Transition; c == nil || c.Was != selection.ModeNormal || c.Mode != selection.ModeFallback {
		t.Errorf("last change %+v", c)
	}
}

// Reported health, checks on trial and disabled services are in all views and in metrics.
func TestSaidIsShown(t *testing.T) {
	f := statustest.Night(t)
	spec := f.State().Spec()
	spec.Services = slices.Clone(spec.Services)
	for i := range spec.Services {
		if v := &spec.Services[i]; v.Name.Short() == "www.example.org" {
			v.Policy.SlowStart = 10 * time.Minute
		}
	}
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventSpec, Spec: &spec})
	half := statustest.Verdict("192.0.2.12", rota.Up, "")
	half.Weight = 50
	f.Must(t, state.Event{At: statustest.Start.Add(4 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		statustest.Verdict("192.0.2.10", rota.Draining, "Rota-Drain: 1"), half,
	}})
	f.Must(t, state.Event{At: statustest.Start.Add(40 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("192.0.2.11", rota.Up, "")}})
	next := f.State().Spec()
	next.Services = slices.Clone(next.Services)
	one := statustest.Service("one.example.org", "198.51.100.1")
	one.Endpoints[0].Checks[0].Check.Path = "/new"
	one.Endpoints[0].Checks[0].Check.Name = "new"
	still := statustest.Service("still.example.org", "198.51.100.1")
	still.Disabled = true
	next.Services = []rota.Service{next.Services[1], one, still}
	f.Must(t, state.Event{At: statustest.Start.Add(41 * time.Second), Kind: state.EventSpec, Spec: &next})
	o := options(t, f)
	s := server(t, o)
	byName := map[string]status.ServiceView{}
	for _, v := range decode[List[status.ServiceView]](t, get(s, "/api/v1/services")).Items {
		byName[v.Service] = v
	}
	if v := byName["www.example.org"]; v.Draining != 1 || v.Status != "degraded" || len(v.Answer) != 3 {
		t.Errorf("%+v", v)
	}
	if v := byName["one.example.org"]; !slices.Equal(v.Trials, []string{"new"}) {
		t.Errorf("%+v", v)
	}
	if cs := decode[List[status.CheckView]](t, get(s, "/api/v1/checks?match=one.example.org")).Items; len(cs) != 1 || !slices.Equal(cs[0].Trials, []string{"one.example.org"}) {
		t.Errorf("%+v", cs)
	}
	if v := byName["still.example.org"]; v.Status != "disabled" || !v.Disabled.Equal(statustest.Start.Add(41*time.Second)) {
		t.Errorf("%+v", v)
	}
	es := decode[List[status.EndpointView]](t, get(s, "/api/v1/endpoints?match=www.example.org")).Items
	if e := es[0]; e.Verdict != rota.Draining || e.InAnswer || e.Cause != selection.CauseAnnounced || !strings.Contains(e.Why, "the endpoint announced it") {
		t.Errorf("%+v", e)
	}
	if e := es[1]; e.Share != 10 || !strings.Contains(e.Why, "slow start until 02:23:40Z") {
		t.Errorf("%+v", e)
	}
	if e := es[2]; e.Share != 50 || e.Weight != 1 || !strings.Contains(e.Why, "it asks for 50 %") {
		t.Errorf("%+v", e)
	}
	x := decode[status.Explained](t, get(s, "/api/v1/explain?name=one.example.org&type=A"))
	if !x.Endpoints[0].Checks[0].Trial || !strings.Contains(x.Summary, "on trial") {
		t.Errorf("%+v", x)
	}
	f.Must(t, state.Event{At: statustest.Start.Add(42 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		{Target: f.State().Service("one.example.org.").Endpoints[0].Target(f.State().Service("one.example.org.").Endpoints[0].Checks[0]).ID, Status: rota.Down},
	}})
	for _, e := range decode[List[status.EndpointView]](t, get(s, "/api/v1/endpoints")).Items {
		if want := e.Service == "one.example.org"; e.Trial != want || want && (e.Verdict != rota.Down || !e.InAnswer) {
			t.Errorf("%+v", e)
		}
	}
	lazy := 0
	for _, c := range decode[List[status.CheckView]](t, get(s, "/api/v1/checks")).Items {
		if c.Lazy {
			lazy++
		}
	}
	if lazy != 1 {
		t.Errorf("%d checks are lazy, want that of the disabled service", lazy)
	}
	reg := gathererOf(NewCollector(CollectorOptions{Source: f, Node: "ams", Reports: o.Reports, Now: o.Now, Cluster: o.Cluster}))
	o.Registry = reg
	text := get(server(t, o), "/metrics").Body.String()
	for _, want := range []string{
		`rota_service_draining_endpoints{service="www.example.org"} 1`, `rota_service_checks_on_trial{service="one.example.org"} 1`,
		`rota_service_disabled{service="still.example.org"} 1`, `rota_service_disabled{service="one.example.org"} 0`,
		`rota_endpoint_share{endpoint="192.0.2.12",service="www.example.org"} 0.5`, `rota_endpoint_share{endpoint="192.0.2.10",service="www.example.org"} 1`,
		`rota_endpoint_verdict{endpoint="192.0.2.10",service="www.example.org",verdict="draining"} 1`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
}

// The leader shows which endpoints with a check of type agent have no report. Other nodes do not receive the reports.
func TestSilenceIsShown(t *testing.T) {
	f := statustest.Night(t)
	spec := f.State().Spec()
	own := rota.Use{Check: &rota.Check{Name: "own", Kind: rota.KindAgent, MaxAge: 30 * time.Second, Timing: rota.DefaultTiming()}}
	other := *own.Check
	other.Name, other.MaxAge = "observed", time.Minute
	observed := rota.Use{Check: &other, Observe: true}
	v := rota.Service{Name: "said.example.org.", TTL: 30, Safety: rota.DefaultSafety()}
	for i, use := range []rota.Use{own, own, own, own, observed} {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{198, 51, 100, byte(i + 1)}), Weight: 1, Checks: []rota.Use{use}})
	}
	spec.Services = append(spec.Services, v)
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventSpec, Spec: &spec})
	o := options(t, f)
	report := &rota.Report{Vantage: rota.OwnAgent, Seq: 1, At: o.Now()}
	for i, op := range []rota.Opinion{
		{Status: rota.Up, Class: rota.ClassSaid, Reason: "said by web1"},
		{Class: rota.ClassStale, Reason: "nothing was said for 30s; it was up, said by web2"},
		{Class: rota.ClassStale, Reason: "nothing was said for 30s; it was up, said by web3"},
	} {
		op.Target, op.Since = v.Endpoints[i].Target(own).ID, statustest.Start
		report.Opinions = append(report.Opinions, &op)
	}
	slices.SortFunc(report.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
	o.Reports = func() []*rota.Report { return []*rota.Report{report} }
	unsaid := func() []string {
		t.Helper()
		return decode[status.ServiceDetail](t, get(server(t, o), "/api/v1/services/said.example.org")).Service.Unsaid
	}
	want := []string{
		"198.51.100.2 and 1 more: nobody has reported its health for 30s",
		"198.51.100.4: nobody has reported its health since this node became the leader",
	}
	if got := unsaid(); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	o.Cluster = func() status.ClusterStatus {
		return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams", Leader: "fra"}}
	}
	if got := unsaid(); got != nil {
		t.Errorf("a node that does not hear it says %q", got)
	}
}

// P6: A vantage with a bad network has many failures that change no opinion. It is shown as noisy even if the vantages
// agree.
func TestP6_NoisyVantageShows(t *testing.T) {
	f := statustest.Night(t)
	o := options(t, f)
	rs := statustest.Reports(o.Now())
	for _, i := range []int{1, 2} { // three targets fail for fra, two for nyc
		for j := range 4 - i {
			op := *rs[i].Opinions[j*2]
			if i == 1 && j == 2 {
				op = *rs[i].Opinions[1]
			}
			op.Status, op.Class, op.Reason = rota.Up, rota.ClassTimeout, "no answer in 3 s"
			k := slices.IndexFunc(rs[i].Opinions, func(x *rota.Opinion) bool { return x.Target == op.Target })
			rs[i].Opinions[k] = &op
		}
	}
	o.Reports = func() []*rota.Report { return rs }
	v := decode[status.VantageList](t, get(server(t, o), "/api/v1/vantages"))
	for i, want := range []struct {
		failing int
		noisy   bool
	}{{0, false}, {3, true}, {2, false}} {
		if x := v.Items[i]; x.Failing != want.failing || x.Noisy != want.noisy || x.Outlier {
			t.Errorf("%s: %d failing, noisy %v, want %+v", x.Vantage, x.Failing, x.Noisy, want)
		}
	}
	reg := gathererOf(NewCollector(CollectorOptions{Source: f, Node: "ams", Reports: o.Reports, Now: o.Now, Cluster: o.Cluster}))
	o.Registry = reg
	if text := get(server(t, o), "/metrics").Body.String(); !strings.Contains(text, `rota_vantage_failing_targets{vantage="fra"} 3`) {
		t.Errorf("no metric of it in\n%s", text)
	}
}

// A node that does not lead shows other vantages as unknown, not as silent.
func TestFollowerKnowsWhatItDoesNotHear(t *testing.T) {
	o := options(t, statustest.Night(t))
	s := server(t, follower(o, "fra1"))
	v := decode[status.VantageList](t, get(s, "/api/v1/vantages"))
	if v.Voting != -1 || v.Ask != "fra1" || v.Need != 2 {
		t.Errorf("got %+v", v)
	}
	if own := v.Items[0]; own.State != "voting" || own.Kind != "node" || own.Checks != 5 || own.Report.IsZero() {
		t.Errorf("its own: %+v", own)
	}
	if fra := v.Items[1]; fra.State != "unknown" || fra.Reason != "only the leader fra1 knows this" || !fra.Report.IsZero() || fra.Checks+fra.Up+fra.Down != 0 {
		t.Errorf("another: %+v", fra)
	}
	e := decode[List[status.EndpointView]](t, get(s, "/api/v1/endpoints?match=www.example.org/192.0.2.11"))
	if want := (status.VotesView{For: 3, Need: 2, Of: 3}); !cmp.Equal(e.Items[0].Votes, want) {
		t.Errorf("votes %+v, want those of the verdict: %+v", e.Items[0].Votes, want)
	}
	// Without a leader there is no node to ask, and without a verdict there are no votes.
	f := statustest.NewLog()
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("www.example.org", "192.0.2.10")}}})
	o.Source, o.Append = f, f.Append
	s = server(t, follower(o, ""))
	c := decode[List[status.CheckView]](t, get(s, "/api/v1/checks"))
	if votes := c.Items[0].Votes; votes[0].Status != rota.Up || votes[1].Status != rota.Unknown || votes[1].Reason != "there is no leader to ask" {
		t.Errorf("votes %+v", votes)
	}
	reg := gathererOf(NewCollector(CollectorOptions{
		Source: f, Node: "ams", Reports: func() []*rota.Report { return statustest.Reports(statustest.Start)[:1] }, Now: func() time.Time { return statustest.Start },
		Cluster: func() status.ClusterStatus {
			return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams", Leader: "fra1"}}
		},
	}))
	o.Registry = reg
	text := get(server(t, o), "/metrics").Body.String()
	for _, never := range []string{`vantage="fra"`, "rota_vantage_voting", "rota_service_split_endpoints", "rota_vantage_outlier"} {
		if strings.Contains(text, never) {
			t.Errorf("a follower's metrics say %s", never)
		}
	}
	if !strings.Contains(text, `rota_vantage_report_age_seconds{vantage="ams"} 0`) {
		t.Errorf("its own age is missing in\n%s", text)
	}
}

func TestVantageDetails(t *testing.T) {
	f := statustest.Night(t)
	o := options(t, f)
	o.Node = "ams"
	stats := []cluster.VantageStats{
		{Vantage: "fra", From: "192.0.2.9:1234", Offset: 120 * time.Millisecond, Accepted: 42, LastBytes: 900, Refused: map[string]uint64{"rate": 3}, LastRefusal: "too \x1bmany"},
		{Vantage: "mallory", From: "203.0.113.1:1", Accepted: 9},
	}
	o.VantageStats = func() []cluster.VantageStats { return stats }
	voters := slices.Clone(statustest.Vantages)
	voters[1].Agent = true
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventVantages, Vantages: voters})
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "ams"}, {ID: "2", Name: "nyc"}}})
	rs := statustest.Reports(o.Now())
	rs[2].Abstain = "cut off"
	o.Reports = func() []*rota.Report { return rs }
	v := decode[status.VantageList](t, get(server(t, o), "/api/v1/vantages"))
	fra := v.Items[1]
	want := status.VantageView{
		Vantage: "fra", Site: "fra", Kind: "agent", State: "voting", Report: fra.Report, Seq: 7, Checks: 5, Up: 5,
		Compared: 5, Against: 1, From: "192.0.2.9:1234", Offset: 120 * time.Millisecond, Bytes: 900, Taken: 42,
		Refused: map[string]uint64{"rate": 3}, LastRefusal: "too ?many",
	}
	if diff := cmp.Diff(want, fra); diff != "" {
		t.Error(diff)
	}
	if nyc := v.Items[2]; nyc.State != "abstaining" || nyc.Reason != "cut off" || nyc.Kind != "node" || v.Voting != 2 {
		t.Errorf("got %+v of %d", nyc, v.Voting)
	}
	reg := gathererOf(NewCollector(CollectorOptions{
		Source: f, Node: "ams", Reports: o.Reports, VantageStats: o.VantageStats, Now: o.Now, Cluster: o.Cluster,
	}))
	o.Registry = reg
	text := get(server(t, o), "/metrics").Body.String()
	for _, want := range []string{
		`rota_vantage_dissent_targets{vantage="fra"} 1`, `rota_vantage_outlier{vantage="fra"} 0`,
		`rota_vantage_abstains{vantage="nyc"} 1`, `rota_vantage_report_age_seconds{vantage="fra"} 0`,
		`rota_vantage_reports_total{result="taken",vantage="fra"} 42`, `rota_vantage_reports_total{result="rate",vantage="fra"} 3`,
		`rota_vantage_clock_offset_seconds{vantage="fra"} 0.12`, `rota_vantage_report_bytes{vantage="fra"} 900`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	if strings.Contains(text, "mallory") {
		t.Error("a vantage that nobody configured is a label")
	}
}

func TestExpectUp(t *testing.T) {
	metrics := func(missing, counting, unexpected float64) map[string]float64 {
		return map[string]float64{"rota_service_missing_endpoints": missing, "rota_endpoint_verdict_counts": counting, "rota_service_unexpected_endpoints": unexpected}
	}
	x := statustest.WithPolicy(t, rota.Policy{ExpectUp: 1})
	x.FailAll(time.Minute, "192.0.2.20", "192.0.2.22")
	says(x, "up", "", metrics(0, 1, 0))
	x.Recover(2*time.Minute, "192.0.2.20")
	says(x, "degraded", "unexpected api.example.org, for 8m0s: More endpoints are up than expect_up (1) allows, so the answer leaves out 192.0.2.20. rota wants 192.0.2.21 in the DNS.", metrics(0, 2, 1))
	x.FailAll(3*time.Minute, "192.0.2.21", "192.0.2.20")
	says(x, "down", "down api.example.org", metrics(1, 3, 0))

	x = statustest.WithPolicy(t, rota.Policy{ExpectUp: 2})
	x.FailAll(time.Minute, "192.0.2.20", "192.0.2.22")
	says(x, "degraded", "degraded api.example.org", metrics(1, 3, 0))
	says(statustest.WithPolicy(t, rota.Policy{ExpectUp: 4}), "degraded", "degraded api.example.org, for 10m0s: It has too few endpoints for expect_up: 4.", nil)
}

func TestDigestOfTheFilesStaysOnTheNode(t *testing.T) {
	s := server(t, options(t, statustest.Night(t)))
	for digest, want := range map[string]string{"0123456789abcdef": "true", "0123456789abcdee": "false", "true": "false"} {
		if got := get(s, "/api/v1/config?digest="+digest).Body.String(); got != want {
			t.Errorf("%s: got %q, want %q", digest, got, want)
		}
	}
}

// Writing a large configuration takes seconds, which the node must not spend on a caller who has left.
func TestConfigEndsWithItsRequest(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	written := 0
	o := options(t, statustest.Night(t))
	o.Config = func() iter.Seq[[]byte] {
		return func(yield func([]byte) bool) {
			for ; written < 10 && yield([]byte("part\n")); written++ {
				leave()
			}
		}
	}
	if _, err := server(t, o).Reader.getConfig(ctx, &configInput{}); !errors.Is(err, context.Canceled) || written != 1 {
		t.Errorf("%d parts were written, and the error is %v", written, err)
	}
}
