package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

func TestRegistrationWhoseSecondFamilyWaits(t *testing.T) {
	const pool, record = "all.example.org.", "web2.example.org."
	const ipv4, both = "[192.0.2.78]", "[192.0.2.78 2001:db8::78]"
	for name, c := range map[string]struct {
		causes     map[rota.Name]publish.WaitCause
		code       int
		registered string
		repeats    bool // an agent is asked to register again soon
	}{
		"nothing waits":            {code: http.StatusOK, registered: both},
		"the family is in use":     {causes: map[rota.Name]publish.WaitCause{pool: publish.WaitForeign}, code: http.StatusOK, registered: ipv4, repeats: true},
		"the family is unreadable": {causes: map[rota.Name]publish.WaitCause{pool: publish.WaitUnreadable}, code: http.StatusServiceUnavailable, registered: ipv4},
		"the host's new name is unreadable too": {
			causes: map[rota.Name]publish.WaitCause{pool: publish.WaitForeign, record: publish.WaitUnreadable},
			code:   http.StatusServiceUnavailable, registered: "[]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, s, _, ask := hosts(t)
			const path = "/api/v1/registrations"
			ask("POST", path, `{"host": "web1", "addresses": ["192.0.2.77"]}`, operatorToken)
			s.Hosts.judge = func(_ context.Context, _ string, names map[string][]publish.NewName) (waits []publish.Wait) {
				for _, n := range names["cf"] {
					if cause := c.causes[n.Name]; cause != "" {
						waits = append(waits, publish.Wait{Name: n.Name, Family: n.Family, Cause: cause, Text: "why"})
					}
				}
				return waits
			}

			w := ask("POST", path, `{"host": "web2", "addresses": ["192.0.2.78", "2001:db8::78"]}`, operatorToken)
			host, _ := f.State().Hosts().Registration("hosts", "web2")
			if got := fmt.Sprint(host.Addresses); w.Code != c.code || got != c.registered {
				t.Errorf("status %d with the addresses %s, want %d with %s: %s", w.Code, got, c.code, c.registered, w.Body)
			}
			var reply RegisterReply
			if err := json.Unmarshal(w.Body.Bytes(), &reply); err != nil {
				t.Fatal(err)
			}
			if repeats := reply.Renew == registerAgainAfter; repeats != c.repeats {
				t.Errorf("the host is to register again after %v", reply.Renew)
			}
		})
	}
}
