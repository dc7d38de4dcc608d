package page

import (
	"context"
	"fmt"
	"html"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// source applies events at once, as a single node does.
type source struct {
	mu      sync.Mutex
	state   *state.State
	records []explain.Record
}

func (s *source) State() *state.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

func (s *source) Changed() <-chan struct{} { return nil }

func (s *source) Append(_ context.Context, e state.Event) (state.Event, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.Index = s.state.Index() + 1
	next, err := s.state.Apply(e)
	s.records = append(s.records, explain.Record{Event: e, Transitions: explain.Transitions(s.state, next)})
	s.state = next
	return e, err
}

func (s *source) Records(uint64, int) []explain.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records
}

var start = time.Date(2026, 11, 21, 2, 14, 0, 0, time.UTC)

// words are texts of users that must stay text.
const words = `<script>alert(1)</script>"'><img src=x onerror=alert(2)>`

func check() rota.Check {
	return rota.Check{Name: "tcp://{}:443", Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
}

// siteWith returns the pages of a node with this many services of two endpoints. The second endpoint of the first service is down.
func siteWith(t testing.TB, services int, change ...func(*api.Options)) (*source, http.Handler) {
	t.Helper()
	src := &source{state: &state.State{}}
	spec := &rota.Spec{Vantages: []rota.Vantage{{Name: "ams", Site: "ams"}}}
	verdicts := map[string]rota.Verdict{}
	for i := range services {
		v := rota.Service{Name: rota.MustParseName(fmt.Sprintf("s%05d.example.org", i)), TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded}}
		for j := range 2 {
			address := fmt.Sprintf("192.0.2.%d", 2*(i%100)+j+1)
			c := check()
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(address), Weight: 1, Site: words, Checks: []rota.Use{{Check: &c}}})
			x := rota.Verdict{Target: rota.NewTarget(netip.MustParseAddr(address), c).ID, Status: rota.Up, Since: start, Need: 1}
			if i == 0 && j == 1 {
				x.Status = rota.Down
			}
			x.Votes = []rota.Vote{{Vantage: "ams", Site: "ams", Status: x.Status, Since: start, Reason: words}}
			if _, ok := verdicts[address]; !ok {
				verdicts[address] = x
			}
		}
		spec.Services = append(spec.Services, v)
	}
	e := state.Event{At: start, Kind: state.EventVerdicts}
	for _, v := range verdicts {
		e.Verdicts = append(e.Verdicts, v)
	}
	for _, x := range []state.Event{{At: start, Kind: state.EventSpec, Spec: spec}, e} {
		if _, err := src.Append(t.Context(), x); err != nil {
			t.Fatal(err)
		}
	}
	now := func() time.Time { return start.Add(time.Minute) }
	o := api.Options{
		Source: src, Append: src.Append, Records: src.Records, Node: "ams", Version: "v1", Now: now, Admission: auth.Admission{LocalRole: auth.RoleOperator},
	}
	report := &rota.Report{Vantage: "ams", At: now()}
	for _, v := range e.Verdicts {
		report.Opinions = append(report.Opinions, &rota.Opinion{Target: v.Target, Status: v.Status, Since: start, Reason: words})
	}
	slices.SortFunc(report.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
	o.Reports = func() []*rota.Report { return []*rota.Report{report} }
	for _, f := range change {
		f(&o)
	}
	server, err := api.New(o)
	if err != nil {
		t.Fatal(err)
	}
	Add(Options{API: server, History: o.History, Node: "ams", Version: "v1", Now: now})
	return src, server.Handler()
}

// ask sends a request. It follows the redirect of a form, unless that has changed something.
func ask(h http.Handler, method, path string, form url.Values) *httptest.ResponseRecorder {
	w := askOnce(h, method, path, form)
	here, _ := url.Parse(path)
	if to, _ := here.Parse(w.Header().Get("Location")); method == http.MethodPost && to.Query().Has(previewParameter) {
		return askOnce(h, http.MethodGet, to.RequestURI(), nil)
	}
	return w
}

func askOnce(h http.Handler, method, path string, form url.Values) *httptest.ResponseRecorder {
	ctx := context.WithValue(context.Background(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080})
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(form.Encode()))
	r.Host, r.RemoteAddr = "127.0.0.1:8080", "127.0.0.1:40000"
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

var formToken = regexp.MustCompile(`name="form" value="([^"]+)"`)

func load(h http.Handler, path string) string { return ask(h, http.MethodGet, path, nil).Body.String() }

const (
	standbyPath     = "/services/s00001.example.org"
	active, standby = "192.0.2.3", "192.0.2.4"
)

// siteWithStandby returns pages on which both services have an endpoint at the site words and a standby, with manual failback. That of the first
// service is down. The active endpoint of the second has had these verdicts.
func siteWithStandby(t *testing.T, verdicts []rota.Status, change ...func(*api.Options)) (*source, http.Handler) {
	t.Helper()
	src, h := siteWith(t, 2, append(change, func(o *api.Options) {
		o.WhatIf = func(_ context.Context, q api.Question) (*api.Forecast, error) {
			if q.Event == nil {
				return &api.Forecast{}, nil
			}
			return &api.Forecast{Notes: []string{fmt.Sprint("simulated: ", q.Event.Kind)}}, nil
		}
	})...)
	spec := src.State().Spec()
	for i := range spec.Services {
		v := &spec.Services[i]
		v.Policy.Failback, v.Safety.MinHold = rota.FailbackManual, 0
		v.Endpoints[0].Priority, v.Endpoints[1].Priority, v.Endpoints[1].Site = 1, 2, "fra"
	}
	events := []state.Event{{Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}}, {Kind: state.EventSpec, Spec: &spec}}
	for _, status := range verdicts {
		target := rota.NewTarget(spec.Services[1].Endpoints[0].Address, check()).ID
		events = append(events, state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: target, Status: status, Since: start, Need: 1}}})
	}
	for _, e := range events {
		e.At = start
		if _, err := src.Append(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	return src, h
}

var (
	markup      = regexp.MustCompile(`<[^>]*>`)
	hiddenField = regexp.MustCompile(`<input type="hidden" name="([^"]+)" value="([^"]*)"`)
)

func textOf(page string) string { return html.UnescapeString(markup.ReplaceAllString(page, "")) }

// formWith returns the hidden fields of the form that has a button.
func formWith(t *testing.T, page, button string) url.Values {
	t.Helper()
	before, _, found := strings.Cut(page, ">"+button+"</button>")
	if !found || strings.Contains(page, "<img") {
		t.Fatalf("want the button %q, and no markup of the user:\n%s", button, page)
	}
	form := url.Values{}
	for _, m := range hiddenField.FindAllStringSubmatch(before[strings.LastIndex(before, "<form"):], -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	return form
}

// summaryOf returns a summary with a problem of each kind.
func summaryOf(kinds ...string) *status.Summary {
	s := &status.Summary{}
	for _, kind := range kinds {
		s.Problems = append(s.Problems, problem.Problem{Kind: problem.Kind(kind), Level: problem.TraitsOf(problem.Kind(kind)).Level})
	}
	s.Level = status.WorstLevel(nil, s.Problems)
	return s
}
