package page

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestPagesOfHostsAndSites(t *testing.T) {
	_, h := siteWith(t, 300, func(o *api.Options) {
		o.WhatIf = func(_ context.Context, q api.Question) (*api.Forecast, error) {
			return &api.Forecast{Notes: q.Steps}, nil
		}
	})
	for path, want := range map[string][]string{
		"/hosts":                       {"192.0.2.2 ", "100 more hosts", "!192.0.2.200"},
		"/hosts?after=100":             {"192.0.2.200", "!more hosts"},
		"/hosts?q=2.199":               {"192.0.2.199", "!192.0.2.2"},
		"/hosts/192.0.2.1":             {"192.0.2.1 is up", "3 names have no working endpoint elsewhere", "Note: down 192.0.2.1"},
		"/hosts/192.0.2.2":             {"192.0.2.2 is down", "s00200.example.org", "!s00001", "not in the answer", "Every name"},
		"/hosts/192.0.2.222":           {"no service has an endpoint at 192.0.2.222"},
		"/hosts/s00000.example.org":    {"no service has an endpoint"},
		"/hosts/*":                     {"no service has an endpoint"},
		sitePath(words):                {"is degraded", "597 of 600", "200 more names", "All 200 hosts", `Note: down "site:`},
		sitePath(words) + "?after=200": {"s00299.example.org"},
	} {
		t.Run(path, func(t *testing.T) {
			page := load(h, path)
			statustest.Mentions(t, page, "!<img")
			statustest.Mentions(t, textOf(page), want...)
		})
	}
}

// A host is drained in all its services. Bringing it back leaves the override of a colleague, unless the reader agrees.
func TestDrainOfAHost(t *testing.T) {
	src, h := siteWith(t, 300)
	const path = "/hosts/" + active
	colleague := rota.Override{
		Endpoint: rota.EndpointID{Service: "s00101.example.org.", Address: netip.MustParseAddr(active)},
		Action:   rota.ActionMaintenance, Author: "mira", Reason: "disk", Set: start, Expires: start.Add(time.Hour),
	}
	for _, e := range []state.Event{
		{At: start, Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}},
		{At: start, Kind: state.EventOverride, Author: "mira", Overrides: []rota.Override{colleague}},
	} {
		if _, err := src.Append(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		button, confirm string
		typed           field
		code, overrides int
	}{
		{"Drain this host everywhere…", "Drain it", field{"reason", " "}, http.StatusUnprocessableEntity, 1},
		{"Drain this host everywhere…", "Drain it", field{"form", "x"}, http.StatusForbidden, 1},
		{"Drain this host everywhere…", "Drain it", field{"reason", words}, http.StatusSeeOther, 4},
		{"Bring this host back…", "Bring it back", field{}, http.StatusSeeOther, 1},
		{"Bring this host back…", "Bring it back", field{}, http.StatusConflict, 1},
		{"Bring this host back…", "Bring it back", field{"everyone", "1"}, http.StatusSeeOther, 0},
	} {
		before := src.State()
		preview := ask(h, http.MethodPost, path, formWith(t, load(h, path), step.button)).Body.String()
		if src.State() != before || !strings.Contains(preview, "Clients then get") {
			t.Fatalf("the preview has changed something, or names no answer:\n%s", textOf(preview))
		}
		form := formWith(t, preview, step.confirm)
		form.Set(step.typed.Name, step.typed.Value)
		w := ask(h, http.MethodPost, path, form)
		if n := len(src.State().Overrides()); w.Code != step.code || n != step.overrides {
			t.Fatalf("%+v: got %d and %d overrides", step, w.Code, n)
		}
	}
}

func TestHostForReaders(t *testing.T) {
	_, h := siteWith(t, 1, func(o *api.Options) {
		o.Admission = auth.Admission{AnonymousRead: true}
		o.WhatIf = func(context.Context, api.Question) (*api.Forecast, error) {
			t.Error("a reader without a token has started a simulation")
			return &api.Forecast{}, nil
		}
	})
	for _, path := range []string{"/hosts/192.0.2.1", sitePath(words)} {
		statustest.Mentions(t, load(h, path), "Sign in to drain", "!everywhere…")
		if w := ask(h, http.MethodPost, path, url.Values{"do": {"order"}, "reason": {"x"}}); w.Code != http.StatusUnauthorized {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}

func TestIPv6IsNoSpareForIPv4(t *testing.T) {
	src, h := siteWith(t, 2)
	const noOthers = `<span class="s part">none</span>`
	statustest.Mentions(t, load(h, "/hosts/"+active), "!"+noOthers)
	spec := src.State().Spec()
	spec.Services[1].Endpoints[1].Address = netip.MustParseAddr("2001:db8::3")
	if _, err := src.Append(t.Context(), state.Event{At: start, Kind: state.EventSpec, Spec: &spec}); err != nil {
		t.Fatal(err)
	}
	statustest.Mentions(t, load(h, "/hosts/"+active), noOthers, "1 name has no working endpoint elsewhere")
	statustest.Mentions(t, load(h, "/hosts/2001:db8::3"), "Every name that uses this host")
}

func TestDrainedHostThatStillServesSaysSo(t *testing.T) {
	_, h := siteWithStandby(t, nil)
	for host, want := range map[string]string{"192.0.2.1": "192.0.2.1 still gets clients", active: "rota wants " + active + " out of the DNS"} {
		path := hostPath(host)
		preview := ask(h, http.MethodPost, path, formWith(t, load(h, path), "Drain this host everywhere…"))
		form := formWith(t, preview.Body.String(), "Drain it")
		form.Set("reason", "reboot")
		form.Set("force", "1")
		ask(h, http.MethodPost, path, form)
		statustest.Mentions(t, textOf(load(h, path)), want)
	}
}

func TestFailedHostSaysWhyAndSinceWhen(t *testing.T) {
	_, h := siteWith(t, 300)
	page := textOf(load(h, "/hosts/192.0.2.2"))
	statustest.Mentions(t, page, "Down for 1 min, since", "!What if")
	if n := strings.Count(page, "192.0.2.2 fails its check from ams ("+words); n != 1 {
		t.Errorf("the reason is there %d times:\n%s", n, page)
	}
	statustest.Mentions(t, textOf(load(h, "/hosts/192.0.2.1")), "!fails its check", "What if")
}

// Otherwise the page of a dead host would list its failure twice.
func TestFailureFoundByAnotherCheckHasTheSameReason(t *testing.T) {
	vote := rota.Vote{Vantage: "ams", Status: rota.Down, Reason: explain.AsShared(rota.Observation{Reason: "refused"}).Reason}
	if got := failureReason([]rota.Vote{vote}); got != " from ams (refused)" {
		t.Error(got)
	}
}

func TestDrainedSpareIsNotCalledDown(t *testing.T) {
	_, h := siteWithStandby(t, nil)
	ask(h, http.MethodPost, hostPath(standby), filledForm(t, h, "do=order&reason=x"))
	page := textOf(load(h, hostPath(active)))
	statustest.Mentions(t, page, "1 taken out", "an endpoint that is taken out", "!0 of 1 up", "!no working endpoint")
}
