package api

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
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

// Pages call the operations with what a browser sent, which huma has not checked.
func TestLimitsOfOperations(t *testing.T) {
	s := server(t, options(t, statustest.Night(t)))
	long := strings.Repeat("*", 301)
	_, err1 := s.Writer.SetOverride(t.Context(), OverrideRequest{Match: long, Action: "drain", Reason: "x"})
	_, err2 := s.Writer.LiftOverride(t.Context(), LiftRequest{Match: long})
	_, err3 := s.Writer.Instruct(t.Context(), InstructionRequest{Names: make([]string, 20_001)})
	_, err4 := s.Writer.Freeze(t.Context(), FreezeRequest{Reason: long})
	_, err5 := s.Writer.Thaw(t.Context(), ThawRequest{Reason: long})
	for i, err := range []error{err1, err2, err3, err4, err5} {
		if err == nil || !strings.Contains(err.Error(), "is too long") {
			t.Errorf("%d: %v", i, err)
		}
	}
}
