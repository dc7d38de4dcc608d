package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestCodesOfErrors(t *testing.T) {
	const tooOld = "too old"
	for answer, want := range map[string]struct{ read, progress string }{
		`404 {"code": "not_added", "detail": "in other words"}`:           {errGone.Error(), "in other words"},
		`404 {"code": "no_such_path", "detail": "in other words"}`:        {"in other words", tooOld},
		`404 {"code": "of_a_later_release", "detail": "no such path"}`:    {"no such path", "no such path"},
		`409 {"code": "not_added", "detail": "it is a part of the file"}`: {"of the file", "of the file"},
		// from an older node
		`404 {"detail": "www: it was not added by the API"}`:       {errGone.Error(), "not added"},
		`404 {"detail": "no such path; /openapi.json lists them"}`: {"no such path", tooOld},
	} {
		c := clientFor(t, "http://rota.invalid", "")
		c.http.Transport = &script{answer}
		if _, _, err := c.read(t.Context(), subject{service: "www"}); !strings.Contains(fmt.Sprint(err), want.read) {
			t.Errorf("%s: a read gives %v, want %s", answer, err, want.read)
		}
		if _, err := c.progress(t.Context(), subject{service: "www"}, waitAnswered, 0); !strings.Contains(fmt.Sprint(err), want.progress) {
			t.Errorf("%s: a wait gives %v, want %s", answer, err, want.progress)
		}
	}
}

func TestCodesOfWarnings(t *testing.T) {
	for _, answer := range []string{
		`200 {"warnings": ["request:1:2: a long TTL", "in other words"],
			"warning_details": [{"text": "request:1:2: a long TTL"}, {"code": "endpoints_removed", "text": "in other words"}]}`,
		`200 {"warnings": ["request:1:2: a long TTL", "this request removes 192.0.2.1"]}`, // from an older node
	} {
		c := clientFor(t, "http://rota.invalid", "")
		c.http.Transport = &script{answer}
		out, err := c.dryRun(t.Context(), definition{subject: subject{service: "www"}})
		if got := out.warningsToShow(); err != nil || !slices.Equal(got, []string{"a long TTL"}) {
			t.Errorf("%s: got %q, %v", answer, got, err)
		}
	}
}
