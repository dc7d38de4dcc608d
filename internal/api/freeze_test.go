package api

import (
	"errors"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// A freeze stops this node first, without the cluster, and then the cluster if possible. The reply says which of both
// worked.
func TestFreeze(t *testing.T) {
	f := statustest.Night(t)
	o := options(t, f)
	var own *rota.Freeze
	var broken error
	o.Frozen = func() *rota.Freeze { return own }
	o.Freeze = func(x rota.Freeze, _ bool) error {
		if broken == nil {
			own = &x
		}
		return broken
	}
	o.Thaw = func(string) error { own = nil; return broken }
	s := server(t, o)
	if w := post(s, "/api/v1/freeze", `{"reason": ""}`); w.Code != 422 || own != nil {
		t.Errorf("without a reason: %d", w.Code)
	}
	v := decode[status.FreezeView](t, post(s, "/api/v1/freeze", `{"reason": "why not", "author": "alice"}`))
	if v.Node == nil || v.Cluster == nil || v.Cluster.Actor != "alice" || v.Node.Reason != "why not" || v.Event != f.State().Index() || v.Trouble != "" {
		t.Errorf("%+v", v)
	}
	if x := decode[status.Explained](t, get(s, "/api/v1/explain?name=www.example.org")); x.Frozen == nil || !strings.HasPrefix(x.Summary, "frozen by alice") {
		t.Errorf("explained: %q", x.Summary)
	}
	v = decode[status.FreezeView](t, remove(s, "/api/v1/freeze?author=bob"))
	if v.Node != nil || v.Cluster != nil || f.State().Frozen() != nil {
		t.Errorf("%+v", v)
	}
	v = decode[status.FreezeView](t, post(s, "/api/v1/freeze", `{"reason": "only here", "here": true}`))
	if v.Node == nil || v.Cluster != nil || v.Event != 0 {
		t.Errorf("%+v", v)
	}
	own, f.Err = nil, ErrNoLeader
	v = decode[status.FreezeView](t, post(s, "/api/v1/freeze", `{"reason": "no network"}`))
	if v.Node == nil || v.Cluster != nil || !strings.Contains(v.Trouble, "no leader") {
		t.Errorf("without a leader: %+v", v)
	}
	own, broken = nil, errors.New("disk full")
	if w := post(s, "/api/v1/freeze", `{"reason": "nothing works"}`); w.Code != 503 {
		t.Errorf("neither works: %d %s", w.Code, w.Body)
	}
	if w := post(s, "/api/v1/freeze", `{"reason": "nothing works", "here": true}`); w.Code != 500 || !strings.Contains(w.Body.String(), "disk full") {
		t.Errorf("nor here: %d %s", w.Code, w.Body)
	}
	f.Err, broken = nil, errors.New("disk full")
	v = decode[status.FreezeView](t, post(s, "/api/v1/freeze", `{"reason": "the cluster it is"}`))
	if v.Cluster == nil || !strings.Contains(v.Trouble, "disk full") {
		t.Errorf("by the cluster alone: %+v", v)
	}
}
