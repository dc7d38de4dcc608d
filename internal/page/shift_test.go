package page

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// siteWithEdit is siteWithStandby after an edit of the second service.
func siteWithEdit(t *testing.T, edit func(*rota.Service)) (*source, http.Handler) {
	t.Helper()
	src, h := siteWithStandby(t, nil)
	spec := src.State().Spec()
	edit(&spec.Services[1])
	if _, err := src.Append(t.Context(), state.Event{Kind: state.EventSpec, At: start, Spec: &spec}); err != nil {
		t.Fatal(err)
	}
	return src, h
}

func TestShiftByForm(t *testing.T) {
	src, h := siteWithEdit(t, func(v *rota.Service) { v.Policy.Failback = rota.FailbackAutomatic })
	page := func() string { return ask(h, http.MethodGet, standbyPath, nil).Body.String() }
	answers := func(when, want string) {
		t.Helper()
		if got := fmt.Sprint(src.State().Records("s00001.example.org.").Addresses()); got != "["+want+"]" {
			t.Fatalf("%s: clients get %s, want %s", when, got, want)
		}
	}
	form := formWith(t, page(), "Preview the shift")
	form.Set("to", "site:fra")
	form.Set("percent", "100")
	form.Set("purpose", words)
	form.Set("lasts", "soon")
	refused := ask(h, http.MethodPost, standbyPath, form)
	if refused.Code != http.StatusUnprocessableEntity || !strings.Contains(refused.Body.String(), `value="soon"`) {
		t.Errorf("a wrong duration gives %d, and the form must keep it:\n%s", refused.Code, refused.Body)
	}

	form.Set("lasts", "1h")
	preview := ask(h, http.MethodPost, standbyPath, form).Body.String()
	statustest.Mentions(t, textOf(preview), "rota shift s00001.example.org --to site:fra 100% --for 1h")
	answers("after the preview", active)
	ask(h, http.MethodPost, standbyPath, formWith(t, preview, "Start the shift"))
	answers("after the start", standby)
	ask(h, http.MethodPost, standbyPath, formWith(t, page(), "Stop the shift"))
	answers("after the stop", active)
	statustest.Mentions(t, textOf(page()), "!Stop the shift")
}

func TestSwitchedOffEndpointHasNoButton(t *testing.T) {
	_, h := siteWithEdit(t, func(v *rota.Service) { v.Endpoints[1].State = rota.ActionMaintenance })
	page := textOf(ask(h, http.MethodGet, standbyPath, nil).Body.String())
	statustest.Mentions(t, page, "state: maintenance", "!Bring it back", "!9999", "!Preview the failover")
}
