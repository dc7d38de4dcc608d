package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
)

// No question changes anything, not even on a node that is too old for it.
func TestWhatIfCommands(t *testing.T) {
	o, f := nightOptions()
	o.Admission = auth.Admission{LocalRole: auth.RoleAdmin}
	o.Reload = func(context.Context) error { t.Error("a reload"); return nil }
	o.WhatIf = func(_ context.Context, q api.Question) (*api.Forecast, error) {
		return &api.Forecast{Notes: []string{fmt.Sprint(q.Names, q.Steps, q.Client, " event:", q.Event != nil, " reload:", q.Reload)}}, nil
	}
	s, err := api.New(o)
	if err != nil {
		t.Fatal(err)
	}
	before := f.State()
	for _, old := range []bool{false, true} {
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if old && r.URL.Path == "/api/v1/what-if" {
				r.URL.Path = "/api/v1/unknown"
			}
			s.Handler().ServeHTTP(w, r)
		}))
		defer web.Close()
		for command, want := range map[string]string{
			"explain www.example.org --if down=site:ams --if drain=label:a=b --client 203.0.113.7": "[down site:ams drain label:a=b] 203.0.113.7",
			"reload --dry-run":                                   "reload:true",
			"drain www.example.org/192.0.2.10 --dry-run":         "event:true",
			"drain www.example.org/192.0.2.10 --dry-run -o json": `"forecast": {`,
		} {
			var out bytes.Buffer
			a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, version: "v1", now: func() time.Time { return t0 }}
			code := a.main(t.Context(), strings.Fields(command+" --addr "+web.URL))
			if old {
				want = "too old"
			}
			if fails := old && !strings.HasPrefix(command, "drain"); (code != 0) != fails || !strings.Contains(out.String(), want) || f.State() != before {
				t.Errorf("%s, older node: %v: exit code %d\n%s", command, old, code, &out)
			}
		}
	}
}

// A dry run shows its reply before it waits for a forecast. A replay names an old node as the cause.
func TestNodeWithoutSimulations(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	want := func(text string) {
		if got, _ := os.ReadFile(out.Name()); !strings.Contains(string(got), text) {
			t.Errorf("want %q in %q", text, got)
		}
	}
	o, _ := nightOptions()
	o.Admission = auth.Admission{LocalRole: auth.RoleAdmin}
	s, err := api.New(o)
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/what-if" || r.URL.Path == "/api/v1/replay" {
			want("is DRAIN")
			r.URL.Path = "/api/v1/unknown"
		}
		s.Handler().ServeHTTP(w, r)
	}))
	defer web.Close()
	for _, command := range []string{"drain www.example.org/192.0.2.10 --dry-run", "replay"} {
		a := &app{out: out, err: out, getenv: func(string) string { return "" }, version: "v1", now: func() time.Time { return t0 }}
		a.main(t.Context(), strings.Fields(command+" --addr "+web.URL))
	}
	want("too old to write a replay")
}
