package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

func TestWriteProblems(t *testing.T) {
	var b strings.Builder
	writeProblems(&b, []api.Problem{
		{
			Kind: "panic", Subject: "api.example.org", Since: t0.Add(-7 * time.Minute), Next: "rota explain api.example.org",
			Text: "ams, fra and nyc get status 503 from 192.0.2.21, 192.0.2.22 and 192.0.2.23. That is 3 of 4 endpoints, too many to believe, so rota keeps answering all 4.",
		},
		{Kind: "degraded", Subject: "www.example.org", By: "tom", Text: "One."},
	}, t0)
	want := `panic     api.example.org, for 7m
          ams, fra and nyc get status 503 from 192.0.2.21, 192.0.2.22 and 192.0.2.23. That is 3 of 4
          endpoints, too many to believe, so rota keeps answering all 4.
          next: rota explain api.example.org
degraded  www.example.org, by tom
          One.

`
	if b.String() != want {
		t.Errorf("got\n%s", b.String())
	}
}

// A node of an earlier version has no list of problems. The rest of the status is shown all the same.
func TestStatusOfOlderNode(t *testing.T) {
	f, _ := night()
	s, err := api.New(api.Options{Source: f, Append: f.Append, Records: f.Records, Admission: api.Admission{AnonymousRead: true}})
	if err != nil {
		t.Fatal(err)
	}
	old := false
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if old && r.URL.Path == "/api/v1/problems" {
			r.URL.Path = "/api/v1/unknown"
		}
		s.Handler().ServeHTTP(w, r)
	}))
	defer web.Close()
	for _, old = range []bool{false, true} {
		var out, errs bytes.Buffer
		a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, version: "v1", now: func() time.Time { return t0 }}
		code := a.main(t.Context(), []string{"status", "--addr", web.URL})
		if listed := strings.Contains(out.String(), "next: rota"); code != 0 || listed == old || !strings.Contains(out.String(), "SERVICE") {
			t.Errorf("older node: %v: exit code %d, %s\n%s", old, code, &errs, &out)
		}
	}
}
