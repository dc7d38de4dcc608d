package publish

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Records of removed services stay until a person removes them. Then all of them go at once, whatever the safety limits say, and records of others
// stay. The state hears when they are gone, also if somebody else has deleted them before.
func TestRemovedServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		var services []rota.Service
		var names []rota.Name
		for i := range 12 {
			services = append(services, publishtest.Service(fmt.Sprintf("s%d.example.test", i), "192.0.2.1"))
			names = append(names, services[i].Name)
		}
		w := publishtest.NewSource(t, services...)
		w.Apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
		o := defaultOptions(w.Up("192.0.2.1"), f)
		o.Record = func(_ context.Context, p state.Published) error {
			w.Apply(state.Event{Kind: state.EventPublished, Published: &p})
			return nil
		}
		run(t, o, 1)
		time.Sleep(time.Second)
		full := f.dump()
		w.ChangeSpec(func(s *rota.Spec) { s.Services = s.Services[:1] })
		time.Sleep(time.Hour)
		if got := f.dump(); got != full {
			t.Fatalf("before anybody said so, the zone changed from %s to %s", full, got)
		}
		f.set(func() {
			f.zone[rota.Key{Name: names[1], Type: rota.TypeA}] = rota.RRset{Name: names[1], Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.1", "192.0.2.99"}}
			delete(f.zone, rota.Key{Name: names[2], Type: rota.TypeA})
		})
		w.Apply(state.Event{Kind: state.EventInstruct, Actor: "bob", Reason: "x", Instruction: &state.Instruction{Verb: state.VerbRemove, Names: names[1:]}})
		time.Sleep(10 * time.Second)
		if got := f.dump(); got != "[s0.example.test 30 A 192.0.2.1 s1.example.test 30 A 192.0.2.99]" {
			t.Errorf("the zone is %s", got)
		}
		if left := w.State().Publishing().Leftovers(); len(left) > 0 {
			t.Errorf("the state waits for the removal of %v", left)
		}
	})
}
