package await

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

func TestMayReturn(t *testing.T) {
	type all = []status.EndpointView
	since := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	works := status.EndpointView{Verdict: rota.Up, Probed: true, Passed: since.Add(time.Second)}
	unconfirmed := status.EndpointView{Verdict: rota.Up, Probed: true, Passed: since.Add(-time.Second)}
	down := status.EndpointView{Verdict: rota.Down, Probed: true}
	for name, c := range map[string]struct {
		endpoints all
		want      bool
	}{
		"a new probe has passed":       {all{works}, true},
		"the probe is older":           {all{unconfirmed}, false},
		"the verdict has not followed": {all{{Verdict: rota.Up, Probed: true}}, false},
		"a node without that field":    {all{{Verdict: rota.Up, Last: rota.Down}}, false},
		"one name is not confirmed":    {all{works, unconfirmed}, false},
		"one name is broken":           {all{works, down}, true},
		"all names are down":           {all{down, down}, false},
		"no probed check":              {all{{Verdict: rota.Up}}, true},
		"nobody can probe it":          {all{{Verdict: rota.Unknown}}, true},
		"a check on trial":             {all{{Verdict: rota.Down, Probed: true, Trial: true}}, true},
		"a replica":                    {all{{Verdict: rota.Down, Probed: true, Expected: true}}, true},
		"nothing would return":         {nil, true},
	} {
		if got := mayReturn(c.endpoints, since); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestReturnedBy(t *testing.T) {
	id := rota.EndpointID{Service: "www.example.test.", Address: netip.MustParseAddr("192.0.2.1")}
	only := func(a rota.Action) []rota.Override { return []rota.Override{{Endpoint: id, Action: a}} }
	for name, c := range map[string]struct {
		preview api.OverrideReply
		want    bool
	}{
		"a drain":                  {api.OverrideReply{Ended: only(rota.ActionDrain)}, true},
		"force down":               {api.OverrideReply{Ended: only(rota.ActionForceDown)}, true},
		"force up":                 {api.OverrideReply{Ended: only(rota.ActionForceUp)}, false},
		"another override remains": {api.OverrideReply{Ended: only(rota.ActionDrain), Standing: only(rota.ActionMaintenance)}, false},
	} {
		if got := returnedBy(c.preview)[id]; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestPassRequestedProbes(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"done": %t}`, r.URL.Query().Get("name") == "works")
	}))
	defer node.Close()
	cl, err := client.New(client.Options{Addr: node.URL, Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		endpoint status.EndpointView
		want     bool
	}{
		"it passes":            {status.EndpointView{Service: "works", Verdict: rota.Up, LacksProbe: true}, true},
		"it is starting":       {status.EndpointView{Service: "fails", Verdict: rota.Up, LacksProbe: true}, false},
		"it is down":           {status.EndpointView{Service: "fails", Verdict: rota.Down, LacksProbe: true}, true},
		"only agents probe it": {status.EndpointView{Service: "fails", Verdict: rota.Up}, true},
	} {
		r := Ready{Client: cl, Tell: func(string) {}, told: map[string]string{}}
		if got, err := r.passRequestedProbes(t.Context(), []status.EndpointView{c.endpoint}); got != c.want || err != nil {
			t.Errorf("%s: got %v and %v, want %v", name, got, err, c.want)
		}
	}
}
