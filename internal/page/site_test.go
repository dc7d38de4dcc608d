package page

import (
	"context"
	"fmt"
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
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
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

func ask(h http.Handler, method, path string, form url.Values) *httptest.ResponseRecorder {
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

// An endpoint is taken out in two steps, and nothing happens after the first, nor without the token of the form.
func TestDrainByForm(t *testing.T) {
	src, h := siteWith(t, 2)
	const path = "/services/s00001.example.org"
	page := ask(h, http.MethodGet, path, nil).Body.String()
	token := formToken.FindStringSubmatch(page)
	if token == nil {
		t.Fatalf("the page has no form:\n%s", page)
	}
	form := url.Values{"form": token[1:], "do": {"preview"}, "endpoint": {"192.0.2.3"}, "action": {"drain"}, "for": {"2h"}, "reason": {words}}
	before := src.State().Index()
	w := ask(h, http.MethodPost, path, form)
	if body := w.Body.String(); w.Code != http.StatusOK || !strings.Contains(body, "Nothing has changed yet") || !strings.Contains(body, "192.0.2.4") || strings.Contains(body, "<script>alert") {
		t.Errorf("preview: %d\n%s", w.Code, body)
	}
	form.Set("do", "order")
	foreign := url.Values{}
	for k, v := range form {
		foreign[k] = v
	}
	foreign.Set("form", "x")
	if w := ask(h, http.MethodPost, path, foreign); w.Code != http.StatusForbidden {
		t.Errorf("a form without its token: %d", w.Code)
	}
	if src.State().Index() != before {
		t.Fatal("something changed before the order")
	}
	if w := ask(h, http.MethodPost, path, form); w.Code != http.StatusSeeOther {
		t.Fatalf("order: %d\n%s", w.Code, w.Body)
	}
	id := rota.EndpointID{Service: "s00001.example.org.", Address: netip.MustParseAddr("192.0.2.3")}
	if o := src.State().Override(id); o == nil || o.Action != rota.ActionDrain || o.Reason == "" {
		t.Errorf("the endpoint has the override %+v", o)
	}
	// The last endpoint needs one more click.
	form.Set("endpoint", "192.0.2.4")
	form.Set("do", "preview")
	if body := ask(h, http.MethodPost, path, form).Body.String(); !strings.Contains(body, "Proceed anyway") {
		t.Errorf("taking out the last endpoint needs no confirmation:\n%s", body)
	}
}

// An endpoint that a person took out is no alarm, and the page does not say that clients get it.
func TestOverriddenService(t *testing.T) {
	_, h := siteWith(t, 2)
	const path = "/services/s00001.example.org"
	token := formToken.FindStringSubmatch(ask(h, http.MethodGet, path, nil).Body.String())
	form := url.Values{"form": token[1:], "do": {"order"}, "endpoint": {"192.0.2.3"}, "action": {"drain"}, "for": {"2h"}, "reason": {"disk"}}
	if w := ask(h, http.MethodPost, path, form); w.Code != http.StatusSeeOther {
		t.Fatalf("order: %d\n%s", w.Code, w.Body)
	}
	page := ask(h, http.MethodGet, path, nil).Body.String()
	slab := regexp.MustCompile(`(?s)<div class="slab.*?</h1>.*?</p>`).FindString(page)
	if text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(slab, ""); !strings.Contains(text, "192.0.2.3 is drained") ||
		!strings.Contains(text, "Clients get 192.0.2.4.") || strings.Contains(slab, ` bad"`) {
		t.Errorf("the headline is %s", slab)
	}
}

// One host is one row, whatever the number of its names, and no page has the notation of the configuration or of `rota explain`.
func TestHandledFailure(t *testing.T) {
	_, h := siteWith(t, 300)
	page := ask(h, http.MethodGet, "/", nil).Body.String()
	for _, want := range []string{`class="slab part warn"`, " is down</h1>", `class="effect"`, "297 up, 3 degraded", "597 up, 3 down", "rota finds"} {
		if n := strings.Count(page, want); n != 1 {
			t.Errorf("%s is there %d times", want, n)
		}
	}
	notation := regexp.MustCompile(`\{\}|by \d+ of|partly`)
	for _, path := range []string{"/", "/services/s00000.example.org", "/services/s00001.example.org", "/cluster", "/events"} {
		if found := notation.FindString(ask(h, http.MethodGet, path, nil).Body.String()); found != "" {
			t.Errorf("%s has %q", path, found)
		}
	}
}

// People search for the address that is down, and it is in no answer.
func TestFindFailedAddress(t *testing.T) {
	_, h := siteWith(t, 2)
	for query, want := range map[string]bool{"192.0.2.2": true, "192.0.2.3": false, "192.0.2.99": false} {
		if got := strings.Contains(ask(h, http.MethodGet, "/?q="+query, nil).Body.String(), `<a class="m" href="./services/s00000.example.org"`); got != want {
			t.Errorf("%s finds the service: %v, want %v", query, got, want)
		}
	}
}

// Text of users stays text on all pages, and pages in frames have no forms.
func TestPagesAreSafe(t *testing.T) {
	_, h := siteWith(t, 2)
	for _, path := range []string{
		"/", "/dash", "/?q=" + url.QueryEscape(words), "/services/s00000.example.org", "/services/" + url.PathEscape(words), "/cluster",
		"/events?q=" + url.QueryEscape(words), "/login?next=" + url.QueryEscape("//example.net/"+words), "/?embed=1", "/hosts?embed=1", "/hosts/192.0.2.1?embed=1", hostPath(words),
		"/badge/s00000.example.org.svg", "/badge/" + url.PathEscape(words),
	} {
		w := ask(h, http.MethodGet, path, nil)
		body := w.Body.String()
		if strings.Contains(body, "<script>alert") || strings.Contains(body, "<img") || w.Code >= 500 {
			t.Errorf("%s: %d\n%s", path, w.Code, body)
		}
		inFrame := strings.Contains(w.Header().Get("Content-Security-Policy"), "frame-ancestors *")
		if embed := strings.Contains(path, "embed"); inFrame != embed || embed && strings.Contains(body, "<form") {
			t.Errorf("%s: may be in a frame: %v, with a form: %v", path, inFrame, strings.Contains(body, "<form"))
		}
	}
}

// A change that is held can be released on the page of the cluster, so all pages lead there.
func TestHeldChangeLeadsToItsRelease(t *testing.T) {
	set := func(data ...string) rota.RRset {
		return rota.RRset{Name: "s00001.example.org.", Type: rota.TypeA, TTL: 30, Data: data}
	}
	_, h := siteWith(t, 2, func(o *api.Options) {
		o.Publishers = func() []status.PublisherStatus {
			return []status.PublisherStatus{{Publisher: "bind", Zones: []status.PublishedZone{{Zone: "example.org.", State: "held", Held: []rota.HeldChange{{
				Since: start, Why: "too many removals", Change: rota.Change{Old: set("192.0.2.3", "192.0.2.4"), New: set("192.0.2.3")},
			}}}}}}
		}
	})
	for _, path := range []string{"/", "/services/s00001.example.org"} {
		if body := ask(h, http.MethodGet, path, nil).Body.String(); !strings.Contains(body, `./cluster#held"`) {
			t.Errorf("%s does not lead to the release:\n%s", path, body)
		}
	}
	if body := ask(h, http.MethodGet, "/cluster", nil).Body.String(); strings.Contains(body, "The DNS is in sync") || !strings.Contains(body, "Write these changes") {
		t.Errorf("the page of the cluster:\n%s", body)
	}
	form := formWith(t, load(h, "/cluster"), "Write these changes")
	form.Set("reason", words)
	form.Set("form", "old")
	wantReasonKept(t, ask(h, http.MethodPost, "/cluster", form).Body.String())
}

// Only the leader knows whether the DNS is in sync, so no other node says so.
func TestClusterPageOfFollower(t *testing.T) {
	for state, want := range map[string]bool{"in-step": true, "standby": false} {
		_, h := siteWith(t, 1, func(o *api.Options) {
			o.Publishers = func() []status.PublisherStatus {
				return []status.PublisherStatus{{Publisher: "bind", Zones: []status.PublishedZone{{Zone: "example.org.", State: state}}}}
			}
		})
		body := ask(h, http.MethodGet, "/cluster", nil).Body.String()
		if title, sum := strings.Contains(body, "The DNS is in sync"), strings.Contains(body, "zones in sync"); title != want || sum != want {
			t.Errorf("%s: the title says that the DNS is in sync: %v, the sum: %v", state, title, sum)
		}
	}
}

// What a person wanted is no problem, but not everything is up then.
func TestHeadingOfDrain(t *testing.T) {
	src, h := siteWith(t, 1)
	id := rota.EndpointID{Service: "s00000.example.org.", Address: netip.MustParseAddr("192.0.2.2")}
	if _, err := src.Append(t.Context(), state.Event{At: start, Kind: state.EventOverride, Author: "mira", Overrides: []rota.Override{{
		Endpoint: id, Action: rota.ActionDrain, Author: "mira", Reason: "kernel", Set: start, Expires: start.Add(time.Hour),
	}}}); err != nil {
		t.Fatal(err)
	}
	if body := ask(h, http.MethodGet, "/", nil).Body.String(); !strings.Contains(body, " is drained</h1>") || strings.Contains(body, " warn\"") {
		t.Errorf("the overview:\n%s", body)
	}
}

// An open page loads again when a name server begins or ceases to answer what is wanted.
func TestLiveFollowsNameServers(t *testing.T) {
	seen := regexp.MustCompile(`data-seen="([^"]+)"`)
	pages := map[string]string{}
	for _, state := range []string{"in-step", "behind"} {
		_, h := siteWith(t, 1, func(o *api.Options) {
			o.Proof = func() status.Proof {
				return status.Proof{Zones: []witness.ProofZone{{Publisher: "bind", Zone: "example.org", Servers: []witness.ProofServer{{Server: "ns1", State: state}}}}}
			}
		})
		m := seen.FindStringSubmatch(ask(h, http.MethodGet, "/", nil).Body.String())
		if m == nil {
			t.Fatal("the page does not say what it has seen")
		}
		if other := pages[m[1]]; other != "" {
			t.Errorf("pages with a name server that is %s and %s count as the same", other, state)
		}
		pages[m[1]] = state
	}
}

// Who may not read sees the page for signing in, which does not tell about the node.
func TestLoginPageTellsNothing(t *testing.T) {
	_, h := siteWith(t, 1, func(o *api.Options) { o.Admission = auth.Admission{} })
	if w := ask(h, http.MethodGet, "/login", nil); w.Code != http.StatusOK || strings.Contains(w.Body.String(), "ams") || strings.Contains(w.Body.String(), `data-seen="1`) {
		t.Errorf("%d\n%s", w.Code, w.Body)
	}
	if w := ask(h, http.MethodGet, "/", nil); w.Code != http.StatusUnauthorized {
		t.Errorf("the overview: %d", w.Code)
	}
}

func TestLoginPageOffersToSignInOnce(t *testing.T) {
	_, h := siteWith(t, 1, func(o *api.Options) { o.Admission = auth.Admission{} })
	for _, path := range []string{"/login", "/login?code=ABCDEF"} {
		if n := strings.Count(load(h, path), ">Sign in<"); n != 1 {
			t.Errorf("%s says Sign in %d times", path, n)
		}
	}
}

// Somebody whose form is refused, for example because they have signed in in another tab, can send the new one with the same code.
func TestRefusedLoginKeepsItsCode(t *testing.T) {
	_, h := siteWith(t, 1)
	w := ask(h, http.MethodPost, "/login", url.Values{"form": {"x"}, "code": {"ABCDEF"}})
	if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), `name="code" value="ABCDEF"`) {
		t.Errorf("%d\n%s", w.Code, w.Body)
	}
}

// With many services the healthy ones are behind a link, those in trouble are first, and the page stays small.
func TestManyServices(t *testing.T) {
	_, h := siteWith(t, 1000)
	page := ask(h, http.MethodGet, "/", nil).Body.String()
	if len(page) > 300_000 {
		t.Errorf("the overview has %d bytes", len(page))
	}
	rows := regexp.MustCompile(`<a class="m" href="./services/([^"]+)"`).FindAllStringSubmatch(page, -1)
	if len(rows) != rowsOnPage || rows[0][1] != "s00000.example.org" {
		t.Errorf("%d rows, the first is %v", len(rows), rows[:1])
	}
	more := regexp.MustCompile(`href="\.(/\?after=[^"#]*)`).FindStringSubmatch(page)
	if more == nil || !strings.Contains(ask(h, http.MethodGet, more[1], nil).Body.String(), "s00100.example.org") {
		t.Errorf("the next page is %v", more)
	}
	if !strings.Contains(ask(h, http.MethodGet, "/?after=1000", nil).Body.String(), "s00000.example.org") {
		t.Error("a page after the last one is empty")
	}
}

func BenchmarkOverview(b *testing.B) {
	for _, n := range []int{100, 1000, 10000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			_, h := siteWith(b, n)
			for b.Loop() {
				if w := ask(h, http.MethodGet, "/", nil); w.Code != http.StatusOK {
					b.Fatal(w.Code)
				}
			}
		})
	}
}

// What the API hides in its answers, such as passwords in URLs, is not on the pages either.
func TestPagesHideSecrets(t *testing.T) {
	const secret, url = "hunter2", "https://ops:hunter2@192.0.2.9/health?token=hunter2"
	src, h := siteWith(t, 1, func(o *api.Options) {
		o.Reports = func() []*rota.Report {
			return []*rota.Report{{Vantage: "ams", At: start.Add(time.Minute), Abstain: "no answer from " + url}}
		}
		o.Publishers = func() []status.PublisherStatus {
			return []status.PublisherStatus{{Publisher: "hook", Zones: []status.PublishedZone{{Zone: "example.org.", State: "failing", Error: "POST " + url + ": refused"}}}}
		}
	})
	c := check()
	c.Name, c.Kind, c.Path = url, rota.KindHTTP, "/health?token="+secret
	a := netip.MustParseAddr("192.0.2.1")
	spec := &rota.Spec{Vantages: []rota.Vantage{{Name: "ams"}}, Services: []rota.Service{{
		Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: a, Weight: 1, Checks: []rota.Use{{Check: &c}}}},
	}}}
	down := rota.Verdict{Target: rota.NewTarget(a, c).ID, Status: rota.Down, Since: start, Need: 1}
	down.Votes = []rota.Vote{{Vantage: "ams", Status: rota.Down, Since: start, Reason: "redirected to " + url}}
	for _, e := range []state.Event{
		{At: start, Kind: state.EventSpec, Spec: spec},
		{At: start, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{down}},
		{At: start, Kind: state.EventOverride, Author: "mira", Overrides: []rota.Override{{
			Endpoint: rota.EndpointID{Service: "www.example.org.", Address: a}, Action: rota.ActionDrain, Author: "mira", Reason: "see " + url, Set: start, Expires: start.Add(time.Hour),
		}}},
	} {
		if _, err := src.Append(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"/", "/services/www.example.org", "/hosts/192.0.2.1", "/cluster", "/events"} {
		body := ask(h, http.MethodGet, path, nil).Body.String()
		if i := strings.Index(body, secret); i >= 0 {
			t.Errorf("%s shows a secret: %s", path, body[max(i-200, 0):min(i+50, len(body))])
		}
		if !strings.Contains(body, text.Hidden) {
			t.Errorf("%s has no text with a secret, so this test shows nothing", path)
		}
	}
}
