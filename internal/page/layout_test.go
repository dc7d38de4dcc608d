package page

import (
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
)

var addressInPage = regexp.MustCompile(` (href|src|action|data-live)="([^"#]+)`)

// Below a path, all addresses on all pages stay there, and links keep the secret of the session. Without the secret no page has it.
func TestLinks(t *testing.T) {
	const secret = "0123456789abcdef"
	token, err := auth.NewToken("ops", auth.RoleOperator, secret)
	if err != nil {
		t.Fatal(err)
	}
	_, h := siteWith(t, rowsOnPage+1, func(o *api.Options) { o.Admission = auth.Admission{Tokens: []auth.Token{token}} })
	proxy := httptest.NewServer(http.StripPrefix("/a/b", h))
	defer proxy.Close()
	c, base := proxy.Client(), proxy.URL+"/a/b/"
	c.Jar, _ = cookiejar.New(nil)
	read := func(r *http.Response, err error) (*url.URL, string) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		return r.Request.URL, string(body)
	}
	_, page := read(c.Get(base + "login"))
	at, _ := read(c.PostForm(base+"login", url.Values{"form": formToken.FindStringSubmatch(page)[1:], "token": {secret}, "next": {"/events?q=a"}}))
	tab := at.Query().Get(auth.TabParameter)
	if at.Path != "/a/b/events" || at.Query().Get("q") != "a" || tab == "" {
		t.Fatalf("signing in leads to %s", at)
	}
	for _, path := range []string{"", "dash", "services/s00000.example.org", "services/none.example", "hosts", "hosts/192.0.2.1", "cluster", "events", "login"} {
		at, page := read(c.Get(base + path + "?tab=" + tab))
		for _, m := range addressInPage.FindAllStringSubmatch(page, -1) {
			to, err := at.Parse(html.UnescapeString(m[2]))
			if err != nil || !strings.HasPrefix(to.String(), base) {
				t.Errorf("/%s has the address %s", path, m[2])
				continue
			}
			same := strings.Contains(to.Path, "/static/") || strings.HasSuffix(to.Path, ".json")
			search := strings.Contains(page, `role="search"`+m[0]+`"><input type="hidden" name="tab" value="`+tab)
			if has := to.Query().Get(auth.TabParameter) == tab || search; has == same {
				t.Errorf("/%s: %s has the secret: %v", path, m[2], has)
			}
		}
		if _, page := read(c.Get(base + path)); strings.Contains(page, tab) || strings.Contains(page, `class="act" method="post">`) || !strings.Contains(page, "Sign in again") {
			t.Errorf("/%s with the cookie alone:\n%s", path, page)
		}
	}
}
