package page

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/witness"
)

// An open page loads again when a name server begins or ceases to answer what is wanted.
func TestLiveFollowsNameServers(t *testing.T) {
	seen := regexp.MustCompile(`data-seen="([^"]+)"`)
	pages := map[string]string{}
	for _, state := range []string{"in-step", "behind"} {
		_, h := siteWith(t, 1, func(o *api.Options) {
			o.Proof = func() status.Proof {
				return status.Proof{Zones: []witness.ProofZone{{Publisher: "bind", Zone: "example.org", Servers: []witness.ProofServer{{Server: "ns1", State: witness.ServerState(state)}}}}}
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

// A heartbeat has the fingerprint of the current page. Any other value would make a page at rest load again.
func TestHeartbeatMatchesThePage(t *testing.T) {
	_, h := siteWith(t, 1, func(*api.Options) {})
	var beat struct{ Fingerprint string }
	if err := json.Unmarshal(ask(h, http.MethodGet, "/heartbeat", nil).Body.Bytes(), &beat); err != nil {
		t.Fatal(err)
	}
	page := ask(h, http.MethodGet, "/", nil).Body.String()
	if !strings.Contains(page, `data-seen="`+beat.Fingerprint+`"`) {
		t.Errorf("the page does not have the heartbeat's fingerprint %q", beat.Fingerprint)
	}
}

// All open pages share one fingerprint, and get a new one soon.
func TestWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := 0
		w := watcher{read: func(*http.Request) string { read++; return string(rune('a' + read)) }}
		first := w.get(nil)
		for range 100 {
			if w.get(nil) != first {
				t.Error("pages that ask at the same time get different answers")
			}
		}
		time.Sleep(2 * fingerprintLasts)
		if w.get(nil) == first || read != 2 {
			t.Errorf("read %d times, want 2", read)
		}
	})
}
