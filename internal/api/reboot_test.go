package api

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// twoServers returns a cluster in which each name has the endpoints 192.0.2.20 and 192.0.2.21.
func twoServers(t *testing.T, names ...string) *statustest.Cluster {
	x := statustest.WithPolicy(t, rota.Policy{})
	spec := &rota.Spec{Vantages: statustest.Vantages}
	for _, name := range names {
		spec.Services = append(spec.Services, statustest.Service(name, "192.0.2.20", "192.0.2.21"))
	}
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
	return x
}

func rebootOf(match string) string {
	return `{"match": "` + match + `", "action": "drain", "for": "15m", "reason": "a reboot", "reboot": true}`
}

// The server 192.0.2.20 has shut down, and then 192.0.2.21 shuts down.
func TestRebootAwaitsOnlyAnotherReboot(t *testing.T) {
	const name, first, second, now = "api.example.org", "192.0.2.20", "192.0.2.21", statustest.ProblemsAt
	fails := func(address string) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) { x.FailAll(now, address) }
	}
	for title, c := range map[string]struct {
		meanwhile   func(*statustest.Cluster)
		hasReturned bool
		later       time.Duration
		awaits      bool
	}{
		"it still answers":                {awaits: true},
		"it is off":                       {meanwhile: fails(first), awaits: true},
		"it is overdue":                   {meanwhile: fails(first), later: 16 * time.Minute},
		"its verdict lags behind":         {meanwhile: fails(first), hasReturned: true, later: 10 * time.Second, awaits: true},
		"it has failed after its return":  {meanwhile: fails(first), hasReturned: true, later: recoversWithin},
		"the second server does not work": {meanwhile: fails(second)},
		"a person has drained it too": {meanwhile: func(x *statustest.Cluster) {
			x.Override(now, "ann", "a repair", rota.ActionDrain, name, first)
		}},
	} {
		t.Run(title, func(t *testing.T) {
			x := twoServers(t, name)
			o, clock := optionsOf(x), statustest.Start.Add(now)
			o.Now = func() time.Time { return clock }
			s := server(t, o)
			decode[OverrideReply](t, post(s, "/api/v1/overrides", rebootOf(first)))
			if c.hasReturned {
				decode[OverrideReply](t, call(s, asUnix(httptest.NewRequest("DELETE", "/api/v1/overrides?reboot=true&match="+first, nil))))
			}
			if c.meanwhile != nil {
				c.meanwhile(x)
			}
			clock = clock.Add(c.later)
			reply := decode[OverrideReply](t, post(s, "/api/v1/overrides", rebootOf(second)))
			if len(reply.LeftOut) != 1 || (reply.LeftOut[0].Awaits.String() == first) != c.awaits {
				t.Errorf("left out %+v, want that it awaits %s: %v", reply.LeftOut, first, c.awaits)
			}
		})
	}
}

func TestRebootWithLimitedToken(t *testing.T) {
	x := twoServers(t, "api.example.org", "other.example.org")
	o := optionsOf(x)
	o.Tokens[1].Names = auth.NameLimit{"api.example.org."}
	s := server(t, o)
	limited := func(method, path, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, "/api/v1/"+path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer "+operatorToken)
		w := call(s, r)
		if strings.Contains(w.Body.String(), "other.example") && !strings.Contains(path+body, "other.example") {
			t.Errorf("%s %s shows the name of others: %s", method, path, w.Body)
		}
		return w
	}
	expectDrained := func(want string) {
		t.Helper()
		var got []string
		for _, o := range x.State().Overrides() {
			got = append(got, o.Endpoint.String())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("drained: %v, want %s", got, want)
		}
	}

	if reply := decode[OverrideReply](t, limited("POST", "overrides", rebootOf("192.0.2.20"))); !reply.Limited {
		t.Error("the reply does not say that the token is limited")
	}
	expectDrained("api.example.org/192.0.2.20")
	for match, want := range map[string]int{"192.0.2.20": 1, "label:team=shop": 2} {
		if got := decode[List[status.EndpointView]](t, limited("GET", "endpoints?reboot=true&match="+match, "")); len(got.Items) != want {
			t.Errorf("%s lists %+v", match, got.Items)
		}
	}

	decode[OverrideReply](t, post(s, "/api/v1/overrides", rebootOf("192.0.2.20")))
	for _, match := range []string{"other.example.org/192.0.2.20", "othe.example.org", "192.0.2.99"} {
		for _, w := range []*httptest.ResponseRecorder{
			limited("POST", "overrides", rebootOf(match)),
			limited("DELETE", "overrides?reboot=true&match="+match, ""),
			limited("GET", "endpoints?reboot=true&match="+match, ""),
		} {
			if w.Code != 404 || !strings.Contains(w.Body.String(), "names no endpoint of these names") {
				t.Errorf("%s: %d %s", match, w.Code, w.Body)
			}
		}
	}
	decode[OverrideReply](t, limited("DELETE", "overrides?reboot=true&match=192.0.2.20", ""))
	expectDrained("other.example.org/192.0.2.20")
}
