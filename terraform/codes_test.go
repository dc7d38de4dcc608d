package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestCodesOfErrors(t *testing.T) {
	for answer, want := range map[string]string{
		`404 {"code": "not_added", "detail": "in other words"}`:           errGone.Error(),
		`404 {"code": "no_such_path", "detail": "in other words"}`:        "in other words",
		`409 {"code": "not_added", "detail": "it is a part of the file"}`: "of the file",
	} {
		c := clientFor(t, "http://rota.invalid", "")
		c.http.Transport = &script{answer}
		if _, _, err := c.read(t.Context(), subject{service: "www"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: a read gives %v, want %s", answer, err, want)
		}
	}
}

func TestCodesOfWarnings(t *testing.T) {
	c := clientFor(t, "http://rota.invalid", "")
	c.http.Transport = &script{`200 {"warnings": ["request:1:2: a long TTL", "in other words"],
		"warning_details": [{"text": "request:1:2: a long TTL"}, {"code": "endpoints_removed", "text": "in other words"}]}`}
	out, err := c.dryRun(t.Context(), definition{subject: subject{service: "www"}})
	if got := out.warningsToShow(); err != nil || !slices.Equal(got, []string{"a long TTL"}) {
		t.Errorf("got %q, %v", got, err)
	}
}
