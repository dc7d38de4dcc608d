package page

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestTimeZone(t *testing.T) {
	_, h := siteWith(t, 2)
	form := formWith(t, load(h, standbyPath+"?span=7d"), "Set")
	for _, zone := range []string{"Mars/Olympus", "../UTC", "Local", words, strings.Repeat("x", 100)} {
		form.Set("zone", zone)
		if w := ask(h, http.MethodPost, "/time-zone", form); w.Code != http.StatusUnprocessableEntity {
			t.Errorf("%s: %d", zone, w.Code)
		}
	}
	form.Set("zone", "Asia/Kolkata")
	reply := ask(h, http.MethodPost, "/time-zone", form).Header()
	if to := reply.Get("Location"); to != "."+standbyPath+"?span=7d" {
		t.Errorf("the form leads to %s", to)
	}
	browser := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Cookie", reply.Get("Set-Cookie"))
		h.ServeHTTP(w, r)
	})
	statustest.Mentions(t, load(browser, standbyPath), "07:45:00 IST", ">07:30<", "!UTC")
}
