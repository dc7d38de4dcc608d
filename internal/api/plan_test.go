package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// A record that differs from the wanted one is drift if rota wrote the wanted one before, held if a limit prevents the
// change, and else pending.
func TestRecords(t *testing.T) {
	f := statustest.Night(t)
	set := func(name rota.Name, data ...string) rota.RRset {
		return rota.RRset{Name: name, Type: rota.TypeA, TTL: 30, Data: data}
	}
	wrote := func(publisher string, s rota.RRset) {
		f.Must(t, state.Event{At: statustest.Start.Add(10 * time.Second), Kind: state.EventPublished, Published: &state.Published{
			Publisher: publisher, Zone: "example.org.", Changes: []rota.Change{{New: s}},
		}})
	}
	wrote("cf", set("b.example.org.", "192.0.2.9"))
	wrote("cf", set("b.example.org.", "192.0.2.1"))
	wrote("cf", set("c.example.org.", "192.0.2.9"))
	wrote("other", set("c.example.org.", "192.0.2.1"))
	f.Must(t, state.Event{At: statustest.Start.Add(20 * time.Second), Kind: state.EventInstruct, Actor: "alice", Reason: "moved", Instruction: &state.Instruction{
		Verb: state.VerbApply, Publisher: "cf", Zone: "example.org.", Names: []rota.Name{"d.example.org."},
	}})
	o := options(t, f)
	asked := ""
	o.Plan = func(_ context.Context, publisher string) ([]Plan, error) {
		asked = publisher
		return []Plan{
			{
				Publisher: "cf", Zone: "example.org.", Unchanged: []rota.RRset{set("a.example.org.", "192.0.2.1")},
				Changes: []rota.Change{
					{Old: set("b.example.org.", "192.0.2.66"), New: set("b.example.org.", "192.0.2.1")},
					{Old: set("c.example.org.", "192.0.2.9"), New: set("c.example.org.", "192.0.2.1"), Why: "down"},
					{Old: set("d.example.org.", "192.0.2.8", "192.0.2.9"), New: set("d.example.org.", "192.0.2.7", "192.0.2.8", "192.0.2.9")},
				},
				Held: []rota.HeldChange{
					{Why: "too much", Change: rota.Change{Old: set("d.example.org.", "192.0.2.7", "192.0.2.8", "192.0.2.9"), New: set("d.example.org.", "192.0.2.7")}},
					{Why: "too much", Change: rota.Change{Old: set("e.example.org.", "192.0.2.8", "192.0.2.9"), New: set("e.example.org.", "192.0.2.9")}},
				},
			},
			{Publisher: "cf", Error: "x.example.net: no zone" + strings.Repeat(", none", 50) + "; create it"},
		}, nil
	}
	s := server(t, o)
	type row struct{ name, state, data, want, why string }
	rows := func(l RecordList) []row {
		var out []row
		for _, r := range l.Items {
			out = append(out, row{r.Name.Short()[:1], string(r.State), strings.Join(r.Data, " "), strings.Join(r.Want, " "), r.Why})
		}
		return out
	}
	all := []row{
		{"a", "in-step", "192.0.2.1", "192.0.2.1", ""},
		{"b", "drift", "192.0.2.66", "192.0.2.1", "it was as wanted when rota wrote it"},
		{"c", "pending", "192.0.2.9", "192.0.2.1", "down"},
		{"d", "held", "192.0.2.8 192.0.2.9", "192.0.2.7", "too much"},
		{"e", "held", "192.0.2.8 192.0.2.9", "192.0.2.9", "too much"},
	}
	l := decode[RecordList](t, get(s, "/api/v1/records"))
	if diff := cmp.Diff(all, rows(l), cmp.AllowUnexported(row{})); diff != "" {
		t.Error(diff)
	}
	if len(l.Unread) != 1 || l.Items[1].Event == 0 || !l.Items[1].Written.Equal(statustest.Start.Add(10*time.Second)) || l.Index != f.State().Index() {
		t.Errorf("%+v", l)
	}
	if diff := cmp.Diff(all[1:], rows(decode[RecordList](t, get(s, "/api/v1/drift?publisher=cf&zone=example.org."))), cmp.AllowUnexported(row{})); diff != "" || asked != "cf" {
		t.Errorf("%s, asked of %q", diff, asked)
	}
	if diff := cmp.Diff(all[3:], rows(decode[RecordList](t, get(s, "/api/v1/records?state=held"))), cmp.AllowUnexported(row{})); diff != "" {
		t.Error(diff)
	}
	p := decode[List[Plan]](t, get(s, "/api/v1/plan")).Items[0]
	if len(p.Forced) != 1 || p.Forced[0].Name != "d.example.org." || p.Forced[0].Actor != "alice" || len(p.Held) != 2 {
		t.Errorf("%+v", p)
	}
	if p := decode[List[Plan]](t, get(s, "/api/v1/plan")).Items[1]; !strings.HasSuffix(p.Error, "; create it") {
		t.Errorf("what to do is cut off: %s", p.Error)
	}
	for path, code := range map[string]int{"plan?publisher=x": 404, "records?zone=example.com": 404, "drift?zone=a..b": 422, "records?state=fine": 422} {
		if w := get(s, "/api/v1/"+path); w.Code != code {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
