package api

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// A dry run changes nothing, and answers as the same request without dry_run does afterwards.
func TestDryRun(t *testing.T) {
	f := statustest.Night(t)
	s := server(t, options(t, f))
	lift := func(query string) *httptest.ResponseRecorder {
		return call(s, asUnix(httptest.NewRequest("DELETE", "/api/v1/overrides?match="+query, nil)))
	}
	for name, c := range map[string]struct {
		do, try func() *httptest.ResponseRecorder
	}{
		"held": {
			func() *httptest.ResponseRecorder {
				return post(s, "/api/v1/overrides", `{"match":"one.example.org","action":"drain","reason":"x"}`)
			},
			func() *httptest.ResponseRecorder {
				return post(s, "/api/v1/overrides", `{"match":"one.example.org","action":"drain","dry_run":true}`)
			},
		},
		"no override": {func() *httptest.ResponseRecorder { return lift("one.example.org") }, func() *httptest.ResponseRecorder { return lift("one.example.org&dry_run=true") }},
	} {
		if got, want := c.try(), c.do(); got.Code < 400 || got.Code != want.Code || got.Body.String() != want.Body.String() {
			t.Errorf("%s: %d %s, but without dry_run %d %s", name, got.Code, got.Body, want.Code, want.Body)
		}
	}
	same := func(what string, try, do func() *httptest.ResponseRecorder) OverrideReply {
		t.Helper()
		before := f.State().Index()
		would := decode[OverrideReply](t, try())
		if f.State().Index() != before || would.Event != 0 {
			t.Fatalf("%s: the dry run has changed something", what)
		}
		is := decode[OverrideReply](t, do())
		is.Event = 0
		if diff := cmp.Diff(is, would, cmp.Comparer(func(a, b rota.EndpointID) bool { return a == b })); diff != "" {
			t.Errorf("%s: the dry run says something else:\n%s", what, diff)
		}
		return is
	}
	const drain = `{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x"`
	r := same("drain", func() *httptest.ResponseRecorder { return post(s, "/api/v1/overrides", drain+`,"dry_run":true}`) },
		func() *httptest.ResponseRecorder { return post(s, "/api/v1/overrides", drain+"}") })
	if slices.Contains(r.Answers[0].Answer, "192.0.2.10") {
		t.Errorf("it is still answered: %v", r.Answers[0].Answer)
	}
	r = same("ready", func() *httptest.ResponseRecorder { return lift("www.example.org&dry_run=true") }, func() *httptest.ResponseRecorder { return lift("www.example.org") })
	if !slices.Contains(r.Answers[0].Answer, "192.0.2.10") {
		t.Errorf("it is not answered again: %v", r.Answers[0].Answer)
	}
}

// When another cluster with the same id writes to the DNS, this one accepts no orders and says where to give them. Its
// nodes can still be frozen one by one.
func TestOrdersWhereAnotherClusterHasTheDNS(t *testing.T) {
	f := statustest.Night(t)
	o := options(t, f)
	o.Cluster = func() status.ClusterStatus {
		return status.ClusterStatus{ClusterHealth: status.ClusterHealth{YieldsTo: []string{"ams at 192.0.2.1:3648"}}}
	}
	var own *rota.Freeze
	o.Frozen = func() *rota.Freeze { return own }
	o.Freeze = func(x rota.Freeze, _ bool) error { own = &x; return nil }
	s := server(t, o)
	before := f.State().Index()
	for what, w := range map[string]*httptest.ResponseRecorder{
		"drain":  post(s, "/api/v1/overrides", `{"match": "www.example.org/192.0.2.10", "action": "drain", "reason": "reboot"}`),
		"ready":  remove(s, "/api/v1/overrides?match=www.example.org"),
		"apply":  post(s, "/api/v1/instructions", `{"verb": "apply", "reason": "look"}`),
		"freeze": post(s, "/api/v1/freeze", `{"reason": "stop"}`),
		"thaw":   remove(s, "/api/v1/freeze"),
	} {
		if w.Code != 409 || !strings.Contains(w.Body.String(), "Type it there: on ams at 192.0.2.1:3648") {
			t.Errorf("%s: %d %s", what, w.Code, w.Body)
		}
	}
	if f.State().Index() != before || own != nil {
		t.Errorf("something was ordered: event %d after %d, frozen %v", f.State().Index(), before, own)
	}
	if w := post(s, "/api/v1/freeze", `{"reason": "only here", "here": true}`); w.Code != 200 || own == nil {
		t.Errorf("this node by itself: %d %s", w.Code, w.Body)
	}
}
