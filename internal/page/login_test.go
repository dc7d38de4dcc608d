package page

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/status/statustest"
)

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

// A default installation has no token, so the command comes before the field for a token.
func TestLoginPageNamesTheCommandFirst(t *testing.T) {
	_, h := siteWith(t, 1, func(o *api.Options) { o.Admission = auth.Admission{} })
	before, _, hasField := strings.Cut(load(h, "/login"), `name="token"`)
	if !hasField || !strings.Contains(before, "<pre>rota login</pre>") {
		t.Errorf("the page begins with\n%s", before)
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

func TestInvalidLinkSaysSoBeforeTheClick(t *testing.T) {
	_, h := siteWith(t, 1)
	statustest.Mentions(t, load(h, "/login?code=ABCDEF"), "older than 5 minutes", `name="token"`, "!signs you in", `!name="code"`)
}

func TestFormOfAViewerLeadsToAPage(t *testing.T) {
	_, h := siteWith(t, 1, func(o *api.Options) { o.LocalRole = auth.RoleViewer })
	browser := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Accept", "text/html")
		h.ServeHTTP(w, r)
	})
	w := askOnce(browser, http.MethodPost, "/cluster", url.Values{"do": {"freeze"}})
	to := strings.TrimPrefix(w.Header().Get("Location"), ".")
	if w.Code != http.StatusSeeOther || !strings.HasPrefix(to, "/login?") {
		t.Fatalf("%d, to %q: %s", w.Code, to, w.Body)
	}
	statustest.Mentions(t, load(h, to), "Nothing was changed")
	statustest.Mentions(t, refusedFormNotice(api.Caller{Role: auth.RoleViewer, Session: auth.RoleViewer}).Text, "may only read")
	statustest.Mentions(t, refusedFormNotice(api.Caller{Role: auth.RoleViewer, Session: auth.RoleOperator}).Text, "!may only read")
}
