package view

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

func TestWriteProblems(t *testing.T) {
	var b strings.Builder
	writeProblems(&b, []problem.Problem{
		{
			Kind: "panic", Subject: "api.example.org", Since: t0.Add(-7 * time.Minute), Next: "rota explain api.example.org",
			Text: "ams, fra and nyc get status 503 from 192.0.2.21, 192.0.2.22 and 192.0.2.23. That is 3 of 4 endpoints, too many to believe, so rota keeps answering all 4.",
		},
		{Kind: "degraded", Subject: "www.example.org", By: "tom", Text: "One."},
	}, Screen{}, Hints{}, t0)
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
