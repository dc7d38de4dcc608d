package api

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	viewerToken   = "viewer-0123456789abcdef"
	operatorToken = "operator-0123456789abcdef"
	adminToken    = "admin-0123456789abcdef"
)

func tokens(t *testing.T) []auth.Token {
	t.Helper()
	var out []auth.Token
	for _, x := range []struct {
		name, secret string
		role         auth.Role
	}{{"eve", viewerToken, auth.RoleViewer}, {"ops", operatorToken, auth.RoleOperator}, {"root", adminToken, auth.RoleAdmin}} {
		k, err := auth.NewToken(x.name, x.role, x.secret)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, k)
	}
	return out
}

func options(t *testing.T, f *statustest.Log) Options {
	t.Helper()
	now := statustest.Start.Add(time.Minute)
	return Options{
		Source: f, Append: f.Append, Records: f.Records, Reports: func() []*rota.Report { return statustest.Reports(now) },
		Publishers: func() []status.PublisherStatus {
			name := rota.MustParseName("www.example.org")
			return []status.PublisherStatus{{Publisher: "cf", Type: "rfc2136", Zones: []status.PublishedZone{{
				Zone: rota.MustParseName("example.org"), State: "pending", Read: now,
				Records: []rota.RRset{{Name: name, Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.10", "192.0.2.11"}}},
			}}}}
		},
		Plan: func(context.Context, string) ([]Plan, error) { return nil, nil },
		NameServer: func() status.NameServer {
			return status.NameServer{Addresses: []string{"127.0.0.1:53"}, Zones: []rota.Name{"lb.example.org."}}
		},
		Cluster: func() status.ClusterStatus {
			return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams1", Raft: "leader", Leader: "ams1", Leading: true}, ClusterHealth: status.ClusterHealth{Healthy: true}}
		},
		Config:    func() []byte { return []byte("version: 1\n") },
		Reload:    func(context.Context) error { return nil },
		Registry:  prometheus.NewRegistry(),
		Admission: auth.Admission{Tokens: tokens(t)},
		Version:   "v1.2.3",
		Now:       func() time.Time { return now },
	}
}

func server(t *testing.T, o Options) *Server {
	t.Helper()
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// optionsOf returns the options of the node of a cluster.
func optionsOf(x *statustest.Cluster) Options {
	o, s := options(x.T, x.Log), x.Sources
	o.Node, o.Now, o.Reports, o.Cluster, o.Publishers, o.NameServer = s.Node, s.Now, s.Reports, s.Cluster, s.Publishers, s.NameServer
	o.Proof, o.Agreement, o.Frozen, o.Answered = s.Proof, s.Agreement, s.Frozen, s.Answered
	return o
}

func serverOf(x *statustest.Cluster) *Server { return server(x.T, optionsOf(x)) }

// asUnix marks a request as one that came over the unix socket.
func asUnix(r *http.Request) *http.Request {
	return r.WithContext(auth.WithUnixPeer(r.Context(), 1000, true))
}

func call(s *Server, r *http.Request) *httptest.ResponseRecorder {
	if r.Host == "example.com" { // the default of httptest
		r.Host = "127.0.0.1:8080"
		r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080}))
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	return w
}

func get(s *Server, path string) *httptest.ResponseRecorder {
	return call(s, asUnix(httptest.NewRequest(http.MethodGet, path, nil)))
}

func post(s *Server, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	return call(s, asUnix(r))
}

func decode[T any](t *testing.T, w *httptest.ResponseRecorder) T {
	t.Helper()
	var out T
	if w.Code != http.StatusOK {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
		t.Fatalf("%v in %s", err, w.Body)
	}
	return out
}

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
	if down.Verdict != rota.Down || down.InAnswer || !strings.Contains(down.Why, "connect timeout") {
		t.Errorf("got %+v", down)
	}
	for i, want := range []string{"in", "leaving", "pending", "pending"} {
		if p := l.Items[i].Published; len(p) != 1 || p[0].State != want {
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
		return call(s, asUnix(httptest.NewRequest(http.MethodDelete, "/api/v1/overrides?match="+match, nil)))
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
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(NewCollector(CollectorOptions{Source: f}))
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

// TestAccess calls all routes with all roles, so a new route must be added here.
func TestAccess(t *testing.T) {
	o := options(t, statustest.Night(t))
	want := map[string]auth.Access{
		"GET /api/v1/services": auth.AccessRead, "GET /api/v1/services/{name}": auth.AccessRead, "GET /api/v1/endpoints": auth.AccessRead,
		"GET /api/v1/checks": auth.AccessRead, "GET /api/v1/vantages": auth.AccessRead, "GET /api/v1/zones": auth.AccessRead,
		"GET /api/v1/publishers": auth.AccessRead, "GET /api/v1/changes": auth.AccessRead, "GET /api/v1/overrides": auth.AccessRead,
		"GET /api/v1/answers": auth.AccessRead,
		"GET /api/v1/cluster": auth.AccessRead, "GET /api/v1/nameserver": auth.AccessRead, "GET /api/v1/explain": auth.AccessRead, "GET /api/v1/history": auth.AccessRead, "GET /api/v1/replay": auth.AccessKnown,
		"GET /api/v1/incidents": auth.AccessRead,
		"GET /api/v1/events":    auth.AccessRead, "GET /metrics": auth.AccessRead,
		"GET /api/v1/problems": auth.AccessRead, "GET /api/v1/overview": auth.AccessRead, "GET /api/v1/proof": auth.AccessRead, "GET /api/v1/propagation": auth.AccessKnown,
		"GET /api/v1/digest": auth.AccessRead, "GET /api/v1/freeze": auth.AccessRead, "GET /api/v1/instructions": auth.AccessRead,
		"GET /api/v1/maintenance": auth.AccessRead, "POST /api/v1/failback": auth.AccessOperator,
		"POST /api/v1/shift": auth.AccessOperator, "DELETE /api/v1/shift": auth.AccessOperator,
		"GET /api/v1/dnssec": auth.AccessKnown, "POST /api/v1/dnssec/roll": auth.AccessAdmin, "POST /api/v1/dnssec/start": auth.AccessAdmin, "POST /api/v1/dnssec/confirm": auth.AccessAdmin,
		"GET /api/v1/records": auth.AccessKnown, "GET /api/v1/drift": auth.AccessKnown,
		"POST /api/v1/instructions": auth.AccessOperator, "POST /api/v1/freeze": auth.AccessOperator, "DELETE /api/v1/freeze": auth.AccessOperator,
		"POST /api/v1/opinions": auth.AccessAgent, "GET /api/v1/whoami": auth.AccessPublic, "POST /api/v1/logins": auth.AccessOperator, "POST /api/v1/probes": auth.AccessOperator,
		"POST /api/v1/notify/test": auth.AccessOperator, "POST /api/v1/what-if": auth.AccessKnown,
		"GET /api/v1/plan": auth.AccessKnown, "GET /api/v1/traces": auth.AccessKnown, "GET /api/v1/config": auth.AccessKnown,
		"POST /api/v1/overrides": auth.AccessOperator, "DELETE /api/v1/overrides": auth.AccessOperator, "POST /api/v1/reload": auth.AccessAdmin,
		"POST /api/v1/cluster/members": auth.AccessAdmin, "DELETE /api/v1/cluster/members/{node}": auth.AccessAdmin,
		"POST /api/v1/cluster/members/{node}/promote": auth.AccessAdmin, "POST /api/v1/cluster/members/{node}/demote": auth.AccessAdmin,
		"POST /api/v1/cluster/transfer": auth.AccessAdmin, "POST /api/v1/cluster/leave": auth.AccessAdmin, "POST /api/v1/cluster/downgrade": auth.AccessAdmin,
		"POST /api/v1/cluster/tokens": auth.AccessAdmin, "GET /api/v1/cluster/tokens": auth.AccessAdmin, "DELETE /api/v1/cluster/tokens/{id}": auth.AccessAdmin,
		"POST /api/v1/cluster/authority": auth.AccessAdmin, "GET /api/v1/cluster/authority": auth.AccessAdmin,
		"GET /api/v1/cluster/verify": auth.AccessAdmin, "GET /api/v1/cluster/snapshot": auth.AccessAdmin, "POST /api/v1/cluster/snapshot": auth.AccessAdmin,
		"GET /api/v1/registrations": auth.AccessRead, "POST /api/v1/registrations": auth.AccessAgent, "DELETE /api/v1/registrations": auth.AccessAgent,
		"GET /api/v1/removed-services": auth.AccessRead,
		"GET /api/v1/readiness":        auth.AccessRead,
		"GET /openapi.json":            auth.AccessPublic, "GET /livez": auth.AccessPublic, "GET /readyz": auth.AccessPublic, "GET /startupz": auth.AccessPublic,
		"GET /health": auth.AccessPublic, "GET /healthz": auth.AccessPublic, "GET /-/healthy": auth.AccessPublic, "GET /-/ready": auth.AccessPublic,
	}
	want["GET "+ProgressPath] = auth.AccessKnown
	want["POST /api/v1/failover"], want["DELETE /api/v1/failover"], want["GET /api/v1/config/services"] = auth.AccessOperator, auth.AccessOperator, auth.AccessKnown
	for _, path := range []string{"/api/v1/config/services/{name}", "/api/v1/config/services/{name}/endpoints/{endpoint}"} {
		want["GET "+path], want["PUT "+path], want["DELETE "+path] = auth.AccessKnown, auth.AccessOperator, auth.AccessOperator
	}
	if diff := cmp.Diff(want, server(t, o).access); diff != "" {
		t.Fatal(diff)
	}
	for _, anonymous := range []bool{false, true} {
		o.AnonymousRead = anonymous
		s := server(t, o)
		for _, who := range []struct {
			secret string
			least  auth.Access // the weakest access that works
		}{{"", auth.AccessPublic}, {viewerToken, auth.AccessKnown}, {operatorToken, auth.AccessOperator}, {adminToken, auth.AccessAdmin}} {
			if who.secret == "" && anonymous {
				who.least = auth.AccessRead
			}
			for pattern, access := range want {
				method, path, _ := strings.Cut(pattern, " ")
				path = strings.Replace(path, "{name}", "www.example.org", 1)
				if strings.HasSuffix(path, "explain") {
					path += "?name=www.example.org"
				}
				r := httptest.NewRequest(method, path, nil)
				if who.secret != "" {
					r.Header.Set("Authorization", "Bearer "+who.secret)
				}
				if access == auth.AccessAgent {
					access = auth.AccessOperator // not an agent
				}
				code := call(s, r).Code
				if refused := code == 401 || code == 403; refused != (access > who.least) {
					t.Errorf("anonymous %v, token %q: %s gives %d, want refused %v", anonymous, who.secret, pattern, code, access > who.least)
				}
			}
		}
	}
	s := server(t, o)
	for _, h := range []string{"Bearer wrong-0123456789abcdef", "Digest YTpi", "Bearer", "Bearer " + adminToken + "x"} {
		r := httptest.NewRequest("GET", "/api/v1/services", nil)
		r.Header.Set("Authorization", h)
		if w := call(s, r); w.Code != 401 || w.Header().Get("WWW-Authenticate") == "" {
			t.Errorf("%s: %d", h, w.Code)
		}
	}
	delete(s.access, "GET /api/v1/services")
	if w := get(s, "/api/v1/services"); w.Code != 403 {
		t.Errorf("a route without a rule lets an admin in: %d", w.Code)
	}
	if got := fmt.Sprintf("%+v", o.Tokens); strings.Contains(got, "0123456789abcdef") {
		t.Error("a token can be printed")
	}
	if _, err := auth.NewToken("x", auth.RoleAdmin, "short"); err == nil {
		t.Error("a short token is taken")
	}
}

func TestBrowserAttacks(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.AnonymousRead = true
	s := server(t, o)
	local := func(r *http.Request) *http.Request {
		return r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080}))
	}
	const body = `{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x"}`
	for _, c := range []struct {
		key, value string
		code       int
	}{
		{"Sec-Fetch-Site", "cross-site", 403},
		{"Sec-Fetch-Site", "same-site", 403},
		{"Origin", "https://evil.example", 403},
		{"Origin", "null", 403},
		{"Content-Type", "application/x-www-form-urlencoded", 415},
		{"Content-Type", "text/plain", 415},
		{"Content-Encoding", "gzip", 415},
		{"X-HTTP-Method-Override", "DELETE", 200},
	} {
		r := local(httptest.NewRequest("POST", "http://127.0.0.1:8080/api/v1/overrides", strings.NewReader(body)))
		r.Header.Set("Authorization", "Bearer "+operatorToken)
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set(c.key, c.value)
		if w := call(s, r); w.Code != c.code {
			t.Errorf("%s: %s: %d %s, want %d", c.key, c.value, w.Code, w.Body, c.code)
		}
	}
	w := get(s, "/api/v1/services")
	if w.Header().Get("X-Content-Type-Options") != "nosniff" || !strings.HasPrefix(w.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("headers %v", w.Header())
	}
}

func TestHostileRequests(t *testing.T) {
	f := statustest.Night(t)
	s := server(t, options(t, f))
	before := f.State().Index()
	for name, body := range map[string]string{
		"deep":         strings.Repeat("[", 100_000),
		"large":        `{"reason":"` + strings.Repeat("a", 2<<20) + `"}`,
		"utf-8":        "{\"match\":\"www.example.org/192.0.2.10\",\"action\":\"drain\",\"reason\":\"\xff\xfe\"}",
		"twice":        `{"match":"one.example.org","match":"www.example.org/192.0.2.10","action":"drain","reason":"x"}`,
		"two values":   `{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x"} {}`,
		"unknown key":  `{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x","root":true}`,
		"NaN":          `{"match":NaN}`,
		"null":         `null`,
		"empty":        ``,
		"wrong type":   `{"match":["www.example.org"],"action":1,"reason":{}}`,
		"long pattern": `{"match":"` + strings.Repeat("*", 5000) + `","action":"drain","reason":"x"}`,
	} {
		if w := post(s, "/api/v1/overrides", body); w.Code < 400 || w.Code >= 500 || w.Header().Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s: %d %.200s", name, w.Code, w.Body)
		}
	}
	for path, code := range map[string]int{
		"/api/v1/nothing": 404, "/": 404, "/api/v1/services/..%2f..%2fetc": 422, "/api/v1/services/%00": 404,
		"/api/v1/services?bogus=1": 422, "/api/v1/changes?limit=-1": 422, "/api/v1/changes?after=x": 422,
		"/api/v1/explain?name=www.example.org&type=MX": 422, "/api/v1/explain?name=www.example.org&client=x": 422,
		"/api/v1/services?match=" + strings.Repeat("a", 5000): 414, "/api/v1/services?label=x": 422,
	} {
		if w := get(s, path); w.Code != code {
			t.Errorf("%.60s: %d %.200s, want %d", path, w.Code, w.Body, code)
		}
	}
	w := call(s, asUnix(httptest.NewRequest(http.MethodPut, "/api/v1/overrides", nil)))
	if w.Code != 405 || !strings.Contains(w.Header().Get("Allow"), "DELETE") {
		t.Errorf("PUT: %d %v", w.Code, w.Header())
	}
	if after := f.State().Index(); after != before {
		t.Errorf("hostile requests appended %d events", after-before)
	}
}

func TestPanicEndsOneRequest(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Cluster = func() status.ClusterStatus { panic("boom") }
	s := server(t, o)
	if w := get(s, "/api/v1/cluster"); w.Code != 500 || strings.Contains(w.Body.String(), "boom") || s.Panics() != 1 {
		t.Errorf("%d %s, %d panics", w.Code, w.Body, s.Panics())
	}
	if w := get(s, "/livez"); w.Code != 200 {
		t.Error("the server is gone")
	}
}

func TestHealth(t *testing.T) {
	o := options(t, statustest.Night(t))
	missing := errors.New("first round of probes: 3 of 5 done")
	o.Ready = func() error { return missing }
	s := server(t, o)
	for path, code := range map[string]int{"/livez": 200, "/health": 200, "/healthz": 200, "/-/healthy": 200, "/readyz": 503, "/-/ready": 503, "/startupz": 503} {
		if w := get(s, path); w.Code != code {
			t.Errorf("%s: %d, want %d", path, w.Code, code)
		}
	}
	if w := get(s, "/readyz"); !strings.Contains(w.Body.String(), "3 of 5") {
		t.Errorf("no reason: %s", w.Body)
	}
	if w := call(s, httptest.NewRequest("GET", "/readyz", nil)); strings.Contains(w.Body.String(), "3 of 5") {
		t.Errorf("details for everybody: %s", w.Body)
	}
	wrong := httptest.NewRequest("GET", "/readyz", nil)
	wrong.Header.Set("Authorization", "Bearer nobody-0123456789abcdef")
	if w := call(s, wrong); w.Code != 503 || strings.Contains(w.Body.String(), "3 of 5") {
		t.Errorf("a wrong token: %d %s", w.Code, w.Body)
	}
	missing = nil
	if get(s, "/readyz").Code != 200 {
		t.Error("not ready")
	}
	missing = errors.New("lost")
	if get(s, "/readyz").Code != 503 || get(s, "/startupz").Code != 200 {
		t.Error("startup does not stay, or readiness does")
	}
}

func TestOpenAPI(t *testing.T) {
	b, err := OpenAPI("v1", nil)
	if err != nil {
		t.Fatal(err)
	}
	var doc struct {
		OpenAPI    string
		Paths      map[string]map[string]any
		Components struct{ Schemas map[string]any }
	}
	if err := json.Unmarshal(b, &doc); err != nil {
		t.Fatal(err)
	}
	if doc.OpenAPI != "3.1.0" || doc.Paths["/api/v1/overrides"]["post"] == nil || doc.Paths["/api/v1/events"]["get"] == nil {
		t.Errorf("version %s, paths %v", doc.OpenAPI, doc.Paths)
	}
	for _, m := range regexp.MustCompile(`"\$ref": "#/components/schemas/([^"]+)"`).FindAllStringSubmatch(string(b), -1) {
		if doc.Components.Schemas[m[1]] == nil {
			t.Errorf("schema %s is named and not there", m[1])
		}
	}
	if again, _ := OpenAPI("v1", nil); string(again) != string(b) {
		t.Error("two runs give two documents")
	}
}

// run starts a server and stops it at the end of the test.
func run(t *testing.T, s *Server) {
	t.Helper()
	if err := s.Listen(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestEventStreamResumes(t *testing.T) {
	f := statustest.Night(t)
	o := options(t, f)
	o.Listen, o.AnonymousRead = "127.0.0.1:0", true
	s := server(t, o)
	run(t, s)
	open := func(last, query string) (<-chan string, func()) {
		ctx, cancel := context.WithCancel(t.Context())
		r, _ := http.NewRequestWithContext(ctx, "GET", "http://"+s.Addr().String()+"/api/v1/events"+query, nil)
		r.Header.Set("Accept", "text/event-stream")
		if last != "" {
			r.Header.Set("Last-Event-ID", last)
		}
		tr := &http.Transport{}
		resp, err := (&http.Client{Transport: tr}).Do(r)
		if err != nil {
			t.Fatal(err)
		}
		ids := make(chan string, 100)
		go func() {
			defer close(ids)
			lines := bufio.NewScanner(resp.Body)
			for lines.Scan() {
				if id, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
					ids <- id
				}
			}
		}()
		return ids, func() {
			cancel()
			_ = resp.Body.Close()
			for range ids {
			}
			tr.CloseIdleConnections()
		}
	}
	want := func(ids <-chan string, want ...string) {
		t.Helper()
		for _, w := range want {
			if got := <-ids; got != w {
				t.Fatalf("event %s, want %s", got, w)
			}
		}
	}
	ids, stop := open("", "?limit=2")
	want(ids, "2", "3")
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventTick})
	want(ids, "4")
	stop()
	f.Must(t, state.Event{At: statustest.Start.Add(4 * time.Second), Kind: state.EventTick})
	ids, stop = open("3", "?limit=1")
	want(ids, "4", "5")
	stop()
	ids, stop = open("", "?after=4")
	want(ids, "5")
	stop()
	_, in, _ := asks(t, s, "", "/api/v1/events?after=4&names=no", "text/event-stream")
	for text := ""; text != "id: 5\n"; {
		text, _ = in.ReadString('\n')
	}
	if text, _ := in.ReadString('\n'); !strings.HasPrefix(text, "data: ") {
		t.Errorf("an event without name: %q", text)
	}
	// This stream must end when the server stops. Otherwise Cleanup hangs.
	_, stop = open("5", "")
	t.Cleanup(stop)
	if l := decode[List[explain.Record]](t, get(s, "/api/v1/events?after=3")); len(l.Items) != 2 || l.Items[1].Event.Index != 5 {
		t.Errorf("got %+v", l)
	}
}

func TestSocket(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, SocketName)
	f := statustest.Night(t)
	o := options(t, f)
	o.Socket = path
	// A socket that no process listens on is replaced.
	left, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	left.SetUnlinkOnClose(false)
	_ = left.Close()
	s := server(t, o)
	run(t, s)
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o660 {
		t.Fatalf("%v %v", info, err)
	}
	if err := server(t, o).Listen(t.Context()); err == nil || !strings.Contains(err.Error(), "another rota answers") {
		t.Errorf("a second one listens: %v", err)
	}
	tr := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
	defer tr.CloseIdleConnections()
	resp, err := (&http.Client{Transport: tr}).Post("http://rota/api/v1/overrides", "application/json",
		strings.NewReader(`{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x","author":"alice"}`))
	if err != nil {
		t.Fatal(err)
	}
	b, _ := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	e := f.Records(0, 1)[0].Event
	if resp.StatusCode != 200 || e.Actor != fmt.Sprintf("unix:%d", os.Getuid()) || e.Overrides[0].Author != "alice" {
		t.Errorf("%d %s, event %+v", resp.StatusCode, b, e)
	}
	o.Socket = filepath.Join(dir, "file")
	if err := os.WriteFile(o.Socket, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := server(t, o).Listen(t.Context()); err == nil {
		t.Error("a file was replaced by a socket")
	}
	o.Socket = filepath.Join(dir, strings.Repeat("x", 120))
	if err := server(t, o).Listen(t.Context()); err == nil || !strings.Contains(err.Error(), "too long") {
		t.Errorf("a long path: %v", err)
	}
	o.Socket, o.Listen = "", "127.0.0.1:0"
	one := server(t, o)
	run(t, one)
	o.Listen = one.Addr().String()
	if err := server(t, o).Listen(t.Context()); err == nil || !strings.Contains(err.Error(), "choose another port") {
		t.Errorf("an address in use: %v", err)
	}
}

// If another program uses the TCP address, the server starts with the socket alone and listens on the address later.
func TestListenWaitsForItsAddress(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "rota") // short, because the path of a unix socket is limited
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	o := options(t, statustest.NewLog())
	o.Socket, o.Listen = filepath.Join(dir, SocketName), taken.Addr().String()
	s := server(t, o)
	run(t, s)
	if err := s.Missing(); err == nil || !strings.Contains(err.Error(), "choose another port") || s.Addr() != nil {
		t.Errorf("it listens on %v and says %v", s.Addr(), err)
	}
	taken.Close()
	testhelp.Until(t, "it takes the address that is free", func() bool { return s.Missing() == nil })
	r, err := http.Get("http://" + o.Listen + "/livez")
	if err != nil {
		t.Fatal(err)
	}
	r.Body.Close()
}

// Alerts depend on endpoints without an override that takes them out: a draining endpoint is not missing, and one that
// is forced up is available.
func TestMissingEndpoints(t *testing.T) {
	addrs := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4", "192.0.2.5", "192.0.2.6", "192.0.2.7"}
	f := statustest.NewLog()
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("www.example.org", addrs...)}}})
	status := []rota.Status{rota.Up, rota.Down, rota.Draining, rota.Up, rota.Down, rota.Down, rota.Down}
	var verdicts []rota.Verdict
	for i, a := range addrs {
		verdicts = append(verdicts, statustest.Verdict(a, status[i], "x"))
	}
	f.Must(t, state.Event{At: statustest.Start.Add(time.Second), Kind: state.EventVerdicts, Verdicts: verdicts})
	for i, action := range []rota.Action{rota.ActionDrain, rota.ActionMaintenance, rota.ActionForceDown, rota.ActionForceUp} {
		f.Must(t, state.Event{At: statustest.Start.Add(2 * time.Second), Kind: state.EventOverride, Overrides: []rota.Override{{
			Endpoint: rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr(addrs[3+i])}, Action: action,
			Author: "a", Reason: "r", Set: statustest.Start, Expires: statustest.Start.Add(time.Hour),
		}}})
	}
	now := statustest.Start.Add(time.Minute)
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(NewCollector(CollectorOptions{Source: f, Now: func() time.Time { return now }}))
	o := options(t, f)
	o.Registry = reg
	want := func(metric string, n int) {
		t.Helper()
		line := fmt.Sprintf("rota_service_%s_endpoints{policy=\"keep\",service=\"www.example.org\"} %d\n", metric, n)
		if text := get(server(t, o), "/metrics").Body.String(); !strings.Contains(text, line) {
			t.Errorf("no %s in\n%s", line, text)
		}
	}
	want("expected", 4)
	want("available", 2)
	want("missing", 1)
	now = statustest.Start.Add(2 * time.Hour) // all overrides have ended
	want("expected", 7)
	want("available", 2)
	want("missing", 4)
}

func TestMetrics(t *testing.T) {
	f := statustest.Night(t)
	now := statustest.Start.Add(time.Minute)
	c := NewCollector(CollectorOptions{
		Source: f, Records: f.Records, Reports: func() []*rota.Report { return statustest.Reports(now)[:2] }, Version: "v1", Now: func() time.Time { return now },
	})
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("192.0.2.12", rota.Down, "x")}})
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(c)
	o := options(t, f)
	o.Registry = reg
	text := get(server(t, o), "/metrics").Body.String()
	for _, want := range []string{
		`rota_endpoint_verdict{endpoint="192.0.2.11",service="www.example.org",verdict="down"} 1`,
		`rota_endpoint_verdict{endpoint="192.0.2.11",service="www.example.org",verdict="up"} 0`,
		`rota_service_endpoints{policy="keep",service="www.example.org"} 4`,
		`rota_service_healthy_endpoints{policy="keep",service="www.example.org"} 2`,
		`rota_service_split_endpoints{service="www.example.org"} 1`,
		`rota_vantage_voting 2`, `rota_vantage_quorum 2`,
		`rota_vantage_last_report_timestamp_seconds{vantage="nyc"} 0`,
		`rota_overrides{action="drain"} 0`, `rota_state_index 4`, `rota_build_info{goversion=`,
		`rota_endpoint_transitions_total{endpoint="192.0.2.11",service="www.example.org"} 0`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	if got := c.count(f.State()); len(got) > 5 {
		t.Errorf("counts %v", got)
	}
}

// Metrics show which verdicts have no effect, so that no alert fires while somebody works on an endpoint. A removed
// node has no metrics of services.
func TestMetricsOfWhatIsWorkedOn(t *testing.T) {
	f := statustest.Night(t)
	at := statustest.Start.Add(time.Minute)
	for author, action := range map[string]rota.Action{"a": rota.ActionMaintenance, "b": rota.ActionDrain} {
		f.Must(t, state.Event{At: at, Kind: state.EventOverride, Author: author, Overrides: []rota.Override{{
			Endpoint: rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr("192.0.2.11")}, Action: action,
			Author: author, Reason: "r", Set: at, Expires: at.Add(time.Hour),
		}}})
	}
	removed := false
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(NewCollector(CollectorOptions{
		Source: f, Records: f.Records, Now: func() time.Time { return at }, Cluster: func() status.ClusterStatus {
			return status.ClusterStatus{NodeStatus: rota.NodeStatus{Removed: removed}}
		},
	}))
	o := options(t, f)
	o.Registry = reg
	s := server(t, o)
	text := get(s, "/metrics").Body.String()
	for _, want := range []string{
		`rota_endpoint_verdict{endpoint="192.0.2.11",service="www.example.org",verdict="down"} 1`,
		`rota_endpoint_verdict_counts{endpoint="192.0.2.11",service="www.example.org"} 0`,
		`rota_endpoint_verdict_counts{endpoint="192.0.2.10",service="www.example.org"} 1`,
		`rota_overrides{action="drain"} 0`, `rota_overrides{action="maintenance"} 1`, // the stricter one is in effect
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	removed = true
	if text := get(s, "/metrics").Body.String(); strings.Contains(text, "rota_service") || strings.Contains(text, "rota_endpoint") {
		t.Errorf("a node that was removed goes on to speak of services:\n%s", text)
	}
}

func TestTransitionsFollowAnswers(t *testing.T) {
	f := statustest.Night(t)
	c := NewCollector(CollectorOptions{Source: f, Records: f.Records})
	id := rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr("192.0.2.10")}
	for i := range 3 {
		at := statustest.Start.Add(time.Duration(i+1) * time.Hour)
		o := rota.Override{Endpoint: id, Action: rota.ActionDrain, Author: "a", Reason: "r", Set: at, Expires: at.Add(time.Minute)}
		f.Must(t, state.Event{At: at, Kind: state.EventOverride, Overrides: []rota.Override{o}})
		f.Must(t, state.Event{At: at.Add(time.Second), Kind: state.EventLift, Lift: []rota.EndpointID{id}})
	}
	if got := c.count(f.State())[id]; got != 6 {
		t.Errorf("counted %d, want 6", got)
	}
	if got := c.count(f.State())[id]; got != 6 {
		t.Errorf("counted again: %d", got)
	}
	if got := c.orderedTransitions(id); got != 6 {
		t.Errorf("%d of 6 were a person's word", got)
	}
	f.Must(t, state.Event{At: statustest.Start.Add(9 * time.Hour), Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("one.example.org", "198.51.100.1")}}})
	if got := c.count(f.State()); len(got) != 0 {
		t.Errorf("counts of endpoints that left stay: %v", got)
	}
}

func FuzzStrictJSON(f *testing.F) {
	f.Add([]byte(`{"a":[1,{"b":null}],"c":"x"}`))
	f.Add([]byte(`{"a":1,"a":2}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var v any
		if unmarshal(data, &v) == nil && !json.Valid(data) {
			t.Errorf("%q is taken and is no JSON", data)
		}
	})
}

// TestSlowCallers checks the timeouts of clients that never complete the header or never read the answer. It uses
// synctest and a pipe.
func TestSlowCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := server(t, options(t, statustest.Night(t)))
		srv := s.httpServer()
		client, conn := net.Pipe()
		l := &onePipe{conn: conn, closed: make(chan struct{})}
		done := make(chan error, 1)
		go func() { done <- srv.Serve(l) }()
		begun := time.Now()
		if _, err := io.WriteString(client, "GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Slow: "); err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, client) // ends when the server closes the connection
		if waited := time.Since(begun); waited != headerTimeout {
			t.Errorf("gave up after %v, want %v", waited, headerTimeout)
		}
		_ = srv.Close()
		<-done
		if srv.ReadTimeout != readTimeout || srv.WriteTimeout != writeTimeout || srv.IdleTimeout != idleTimeout || srv.MaxHeaderBytes != maxHeader {
			t.Error("a limit is not set")
		}
	})
}

// onePipe is a listener with a single connection.
type onePipe struct {
	conn   net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *onePipe) Accept() (net.Conn, error) {
	if c := p.conn; c != nil {
		p.conn = nil
		return c, nil
	}
	<-p.closed
	return nil, net.ErrClosed
}

func (p *onePipe) Close() error { p.once.Do(func() { close(p.closed) }); return nil }

func (p *onePipe) Addr() net.Addr { return &net.TCPAddr{} }

// writePair writes a self-signed certificate for 127.0.0.1 with a serial number.
func writePair(t *testing.T, cert, key string, serial int64) {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(serial), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &k.PublicKey, k)
	if err != nil {
		t.Fatal(err)
	}
	pk, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	at := time.Unix(serial, 0) // differs from the last pair's time, however fast the test runs
	for file, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: der}, key: {Type: "PRIVATE KEY", Bytes: pk}} {
		if err := errors.Join(os.WriteFile(file, pem.EncodeToMemory(block), 0o600), os.Chtimes(file, at, at)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTLSReadsItsCertificateAgain(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Listen, o.CertFile, o.KeyFile = "127.0.0.1:0", filepath.Join(t.TempDir(), "c.pem"), filepath.Join(t.TempDir(), "k.pem")
	if err := server(t, o).Listen(t.Context()); err == nil {
		t.Error("listens without its certificate")
	}
	writePair(t, o.CertFile, o.KeyFile, 1)
	s := server(t, o)
	run(t, s)
	for serial := int64(1); serial <= 2; serial++ {
		writePair(t, o.CertFile, o.KeyFile, serial)
		tr := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}
		r, _ := http.NewRequestWithContext(t.Context(), "GET", "https://"+s.Addr().String()+"/api/v1/services", nil)
		r.Header.Set("Authorization", "Bearer "+viewerToken)
		resp, err := (&http.Client{Transport: tr}).Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		tr.CloseIdleConnections()
		if got := resp.TLS.PeerCertificates[0].SerialNumber.Int64(); got != serial || resp.StatusCode != 200 || resp.ProtoMajor != 2 {
			t.Errorf("certificate %d, status %d, %s; want %d", got, resp.StatusCode, resp.Proto, serial)
		}
	}
}

// Sent and received data and certificates of probes are only in answers to requests for them, and only for a limited
// number of checks.
func TestTracesOfChecks(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Probes = func(rota.TargetID) (status.TargetProbes, bool) {
		return status.TargetProbes{Recent: []status.Probe{{
			Steps: []rota.ProbeStep{{Name: "connect", Took: time.Second}}, Sent: "GET /", Received: "HTTP/1.1 200 OK", TLS: &rota.ProbeTLS{Version: "TLS 1.3", Chain: []rota.ProbeCertificate{}},
		}}}, true
	}
	s := server(t, o)
	for path, traced := range map[string]bool{
		"/api/v1/checks?match=www.example.org": false, "/api/v1/traces?match=www.example.org": true, "/api/v1/explain?name=www.example.org": false,
	} {
		body := get(s, path).Body.String()
		if !strings.Contains(body, `"name":"connect"`) {
			t.Errorf("%s: no phases in %s", path, body)
		}
		for _, part := range []string{`"sent":"GET /"`, `"received":"HTTP/1.1 200 OK"`, `"version":"TLS 1.3"`} {
			if strings.Contains(body, part) != traced {
				t.Errorf("%s: %s is there: %v, want %v", path, part, !traced, traced)
			}
		}
	}

	f := statustest.NewLog()
	var many []string
	for i := range maxTraced + 1 {
		many = append(many, fmt.Sprintf("192.0.2.%d", i))
	}
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{statustest.Service("many.example.org", many...)}}})
	o.Source, o.Append, o.Records = f, f.Append, f.Records
	s = server(t, o)
	if w := get(s, "/api/v1/traces"); w.Code != http.StatusUnprocessableEntity || !strings.Contains(w.Body.String(), "match at most 100") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := get(s, "/api/v1/checks"); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := get(s, "/api/v1/traces?match=many.example.org/192.0.2.1"); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
