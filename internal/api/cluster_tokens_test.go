package api

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestTokens(t *testing.T) {
	var log bytes.Buffer
	c := &crew{}
	o := options(t, statustest.Night(t))
	o.Operator, o.Log = c, slog.New(slog.NewTextHandler(&log, nil))
	s := server(t, o)
	const path = "/api/v1/cluster/tokens"
	r := decode[TokenReply](t, post(s, path, `{"role":"agent","name":"berlin","for":"2d","uses":3,"author":"alice"}`))
	if got := c.tokens[0]; r.Token != "rota-join-secret" || got.Life != 48*time.Hour || got.Uses != 3 || got.Author != "alice" || got.Name != "berlin" {
		t.Errorf("%+v made of %+v", r, got)
	}
	if strings.Contains(log.String(), "secret") || !strings.Contains(log.String(), "id=abc") {
		t.Errorf("the log: %s", &log)
	}
	for _, bad := range []string{`{"role":"agent"}`, `{"role":"king"}`, `{"role":"node","for":"-1h"}`, `{"role":"node","uses":1001}`, `{}`} {
		if w := post(s, path, bad); w.Code != 422 {
			t.Errorf("%s: %d %s", bad, w.Code, w.Body)
		}
	}
	used := []TokenUse{{By: "node fra1", At: statustest.Start}}
	c.kept = []TokenView{
		{ID: "a", Uses: 1, Expires: statustest.Start.Add(time.Hour)},
		{ID: "b", Uses: 1, Used: used, Expires: statustest.Start.Add(time.Hour)},
		{ID: "c", Uses: 2, Used: used, Expires: statustest.Start},
		{ID: "d", Uses: 1, Expires: statustest.Start.Add(time.Hour), Revoked: true},
	}
	var states []string
	for _, k := range decode[List[TokenView]](t, get(s, path)).Items {
		states = append(states, k.State)
	}
	if !slices.Equal(states, []string{"open", "used", "expired", "revoked"}) {
		t.Errorf("states %v", states)
	}
	if w := send(s, "DELETE", path+"/abc", "", ""); w.Code != 200 || c.revoked != "abc" {
		t.Errorf("revoked %q: %d", c.revoked, w.Code)
	}
}
