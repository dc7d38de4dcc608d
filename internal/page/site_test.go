package page

import (
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/text"
)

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
				return []status.PublisherStatus{{Publisher: "bind", Zones: []status.PublishedZone{{Zone: "example.org.", State: status.ZoneState(state)}}}}
			}
		})
		body := ask(h, http.MethodGet, "/cluster", nil).Body.String()
		if title, sum := strings.Contains(body, "The DNS is in sync"), strings.Contains(body, "zones in sync"); title != want || sum != want {
			t.Errorf("%s: the title says that the DNS is in sync: %v, the sum: %v", state, title, sum)
		}
	}
}

func TestClusterHeadingLeavesOutProblemsOfServices(t *testing.T) {
	for kind, isHeading := range map[problem.Kind]bool{
		problem.KindReturned: false, problem.KindDegraded: false, problem.KindSilent: true, "of a newer node": true,
	} {
		found := []problem.Problem{{Kind: kind, Level: problem.LevelWarning}}
		h := new(cluster).heading(found, &status.VantageList{})
		if (h.Title != "The DNS is in sync") != isHeading {
			t.Errorf("%s: the heading is %q", kind, h.Title)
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
