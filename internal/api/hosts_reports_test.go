package api

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// P16: An agent's token can report for the endpoints that name it, an operator for all. Other reports are refused and
// logged.
func TestP16_Say(t *testing.T) {
	f := statustest.Night(t)
	spec := f.State().Spec()
	own := rota.Use{Check: &rota.Check{Name: "own", Kind: rota.KindAgent, MaxAge: 30 * time.Second, Timing: rota.DefaultTiming()}}
	v := rota.Service{Name: "said.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded}}
	for i, agent := range []string{"web1", "web1", "web2", ""} {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{
			Address: netip.MustParseAddr(fmt.Sprint("198.51.100.", i+1)), Weight: 1, Agent: agent, Checks: []rota.Use{own},
		})
	}
	// Another service has the same check at three of these addresses, one of them as monitor address.
	also := v
	also.Name, also.Endpoints = "also.example.org.", slices.Clone(v.Endpoints)
	also.Endpoints[3].Monitor, also.Endpoints[3].Address = also.Endpoints[3].Address, netip.MustParseAddr("198.51.100.9")
	also.Endpoints = slices.Delete(also.Endpoints, 1, 2)
	spec.Services = append(spec.Services, v, also)
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventSpec, Spec: &spec})
	o := options(t, f)
	k, err := auth.NewToken("web1", auth.RoleAgent, agentToken)
	if err != nil {
		t.Fatal(err)
	}
	o.Tokens = append(o.Tokens, k)
	var heard []string
	answer := error(nil)
	o.Say = func(_ context.Context, x state.EndpointReport) error {
		heard = append(heard, fmt.Sprintf("%v %v %s by %s/%s %d %d.%d", x.Address, x.Status, x.Reason, x.By, x.Agent, x.Weight, x.Incarnation, x.Seq))
		return answer
	}
	var log strings.Builder
	o.Log = slog.New(slog.NewTextHandler(&log, nil))
	s := server(t, o)
	say := func(body, token string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("POST", "/api/v1/opinions", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		heard = nil
		return call(s, r)
	}
	const service = `{"service": "said.example.org", `
	for name, c := range map[string]struct {
		body, token string
		answer      error
		code        int
		heard       string
	}{
		"its own":                    {service + `"address": "198.51.100.1", "status": "up", "reason": "fine", "weight": 40, "incarnation": 7, "seq": 2, "sent": "1970-01-01T00:00:00Z"}`, agentToken, nil, 200, "[198.51.100.1 up fine by token:web1/web1 40 7.2]"},
		"all of its own":             {service + `"status": "drain"}`, agentToken, nil, 200, "[198.51.100.1 draining  by token:web1/web1 0 0.0 198.51.100.2 draining  by token:web1/web1 0 0.0]"},
		"another's":                  {service + `"address": "198.51.100.3", "status": "down"}`, agentToken, nil, 403, "[]"},
		"nobody's":                   {service + `"address": "198.51.100.4", "status": "down"}`, agentToken, nil, 403, "[]"},
		"an operator's word":         {service + `"address": "198.51.100.4", "status": "down"}`, operatorToken, nil, 200, "[198.51.100.4 down  by token:ops/ 0 0.0]"},
		"an operator, of which":      {service + `"status": "down"}`, operatorToken, nil, 422, "[]"},
		"a viewer":                   {service + `"status": "down"}`, viewerToken, nil, 403, "[]"},
		"nobody":                     {service + `"status": "down"}`, "", nil, 401, "[]"},
		"no such service":            {`{"service": "else.example.org", "status": "up"}`, agentToken, nil, 404, "[]"},
		"no such endpoint":           {service + `"address": "198.51.100.9", "status": "up"}`, agentToken, nil, 404, "[]"},
		"no such status":             {service + `"status": "unknown"}`, agentToken, nil, 422, "[]"},
		"too heavy":                  {service + `"status": "up", "weight": 101}`, agentToken, nil, 422, "[]"},
		"what is asked":              {`{"service": "www.example.org", "address": "192.0.2.10", "status": "up"}`, operatorToken, nil, 422, "[]"},
		"said before":                {service + `"address": "198.51.100.1", "status": "up"}`, agentToken, fmt.Errorf("%w: number 2 after 3", ErrSaidBefore), 409, "[198.51.100.1 up  by token:web1/web1 0 0.0]"},
		"said too often":             {service + `"address": "198.51.100.1", "status": "up"}`, agentToken, ErrSaidOften, 429, "[198.51.100.1 up  by token:web1/web1 0 0.0]"},
		"nobody leads":               {service + `"address": "198.51.100.1", "status": "up"}`, agentToken, ErrNoLeader, 503, "[198.51.100.1 up  by token:web1/web1 0 0.0]"},
		"what this version lacks":    {service + `"status": "up", "mood": "good"}`, agentToken, nil, 422, "[]"},
		"a reason without an end":    {service + `"status": "up", "reason": "` + strings.Repeat("x", 201) + `"}`, agentToken, nil, 422, "[]"},
		"the leader knows it better": {service + `"address": "198.51.100.1", "status": "up"}`, agentToken, fmt.Errorf("%w: not here", state.ErrNotAllowed), 403, "[198.51.100.1 up  by token:web1/web1 0 0.0]"},
	} {
		log.Reset()
		answer = c.answer
		w := say(c.body, c.token)
		if w.Code != c.code || fmt.Sprint(heard) != c.heard {
			t.Errorf("%s: %d %s, heard %v; want %d, %v", name, w.Code, w.Body, heard, c.code, c.heard)
		}
		if refused := strings.Contains(log.String(), "refused what was said of an endpoint"); refused != (c.code == 403 && c.token == agentToken) {
			t.Errorf("%s: on record: %q", name, log.String())
		}
		if c.code == 503 && w.Header().Get("Retry-After") == "" || c.code == 429 && w.Header().Get("Retry-After") == "" {
			t.Errorf("%s: it does not say when to try again", name)
		}
		if c.code == 200 && !strings.Contains(w.Body.String(), `"within_ns":30000000000`) {
			t.Errorf("%s: %s", name, w.Body)
		}
		var reply SayReply
		if err := json.Unmarshal(w.Body.Bytes(), &reply); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, x := range reply.Said {
			want := map[string]string{"198.51.100.1": "also.example.org/198.51.100.1", "198.51.100.4": "also.example.org/198.51.100.9"}[x.Address.String()]
			if got := strings.Join(x.Also, " "); got != want {
				t.Errorf("%s: what is said of %v counts for %q too, want %q", name, x.Address, got, want)
			}
		}
	}
}
