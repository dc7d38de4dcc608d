package api

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// An instruction becomes an event with author and reason. One that cannot be applied is not appended.
func TestInstruct(t *testing.T) {
	f := statustest.Night(t)
	s := server(t, options(t, f))
	before := f.State().Index()
	for _, c := range []struct {
		body string
		code int
		want string
	}{
		{`{"verb": "apply"}`, 422, "reason"},
		{`{"verb": "apply", "reason": " "}`, 422, "say why"},
		{`{"verb": "explode", "reason": "x"}`, 422, "verb"},
		{`{"verb": "apply", "reason": "x", "publisher": "nobody"}`, 404, "no publisher"},
		{`{"verb": "apply", "reason": "x", "names": ["a..b"]}`, 422, "empty label"},
		{`{"verb": "apply", "reason": "x", "zone": "a..b"}`, 422, "empty label"},
		{`{"verb": "apply", "reason": "x", "for": "25h"}`, 422, "at most 24h"},
		{`{"verb": "apply", "reason": "x", "for": "soon"}`, 422, "want a duration"},
		{`{"verb": "import", "reason": "x", "publisher": "cf"}`, 422, "name the publisher and the zone"},
		{`{"verb": "refresh", "reason": "x"}`, 422, "at least one name"},
		{`{"verb": "apply", "reason": "x", "to": "y"}`, 422, "only release can have one"},
		{`{"verb": "apply", "reason": "x", "more": 1}`, 422, "unexpected"},
	} {
		if w := post(s, "/api/v1/instructions", c.body); w.Code != c.code || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s: %d %s, want %d %q", c.body, w.Code, w.Body, c.code, c.want)
		}
	}
	if f.State().Index() != before {
		t.Fatal("what was refused was ordered")
	}
	r := decode[InstructionReply](t, post(s, "/api/v1/instructions",
		`{"verb": "apply", "publisher": "cf", "zone": "Example.org", "names": ["b.example.org", "a.example.org."], "for": "30m", "reason": "ams\u001b is moved", "author": "alice"}`))
	want := state.Instructed{
		Instruction: state.Instruction{
			Verb: state.VerbApply, Publisher: "cf", Zone: "example.org.", Names: []rota.Name{"a.example.org.", "b.example.org."}, Until: statustest.Start.Add(31 * time.Minute),
		},
		Index: before + 1, At: statustest.Start.Add(time.Minute), Actor: "alice", Reason: "ams? is moved",
	}
	if diff := cmp.Diff(InstructionReply{Event: before + 1, Instruction: want}, r); diff != "" {
		t.Error(diff)
	}
	if l := decode[List[state.Instructed]](t, get(s, "/api/v1/instructions")); len(l.Items) != 1 || l.Items[0].Actor != "alice" {
		t.Errorf("%+v", l)
	}
	f.Err = ErrNoLeader
	if w := post(s, "/api/v1/instructions", `{"verb": "apply", "reason": "x"}`); w.Code != 503 {
		t.Errorf("without a leader: %d", w.Code)
	}
	empty := server(t, Options{Source: statustest.NewLog(), Append: statustest.NewLog().Append})
	for _, p := range []string{"instructions", "freeze"} {
		if w := get(empty, "/api/v1/"+p); w.Code != 200 {
			t.Errorf("%s before anything: %d %s", p, w.Code, w.Body)
		}
	}
}
