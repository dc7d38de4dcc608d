package publish

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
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

// If the last address of a family is removed from the configuration, only the records of rota are removed.
func TestWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "2001:db8::1")).Up("192.0.2.1", "2001:db8::1")
		run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Second)
		f.set(func() {
			f.zone[rota.Key{Name: "www.example.test.", Type: rota.TypeAAAA}] = rota.RRset{
				Name: "www.example.test.", Type: rota.TypeAAAA, TTL: 30, Data: []string{"2001:db8::1", "2001:db8::99"},
			}
		})
		w.ChangeSpec(func(s *rota.Spec) { s.Services[0].Endpoints = s.Services[0].Endpoints[:1] })
		time.Sleep(2 * time.Second)
		if got := f.dump(); got != "[www.example.test 30 A 192.0.2.1 www.example.test 30 AAAA 2001:db8::99]" {
			t.Errorf("the zone is %s", got)
		}
	})
}

// withoutZones is a DNS that answers each read as if the zone did not exist.
type withoutZones struct{ *fake }

// Zone confirms an absence only for a removal, as a publisher with configured zones does.
func (f withoutZones) Zone(ctx context.Context, name rota.Name) (rota.Name, error) {
	zone, err := f.fake.Zone(ctx, name)
	if err != nil && !provider.IsForRemoval(ctx) {
		r := *provider.ReasonOf(err)
		r.Absent = false
		return "", &r
	}
	return zone, err
}

func (withoutZones) Read(_ context.Context, zone rota.Name, _ []rota.Key) (provider.Reading, error) {
	return provider.Reading{}, &provider.Reason{Code: provider.CodeNoZone, Zone: zone, Text: "HTTP 404"}
}

func TestRemovalWithoutZone(t *testing.T) {
	for what, c := range map[string]struct {
		name  string
		zone  rota.Name
		wrote rota.Name // a zone that the publisher has written before a reload
		waits bool
	}{
		"a mistyped name":                  {name: "www.exmaple.test"},
		"the credentials have lost a zone": {name: "www.old.test", wrote: "old.test.", waits: true},
		"they have lost a configured zone": {name: "www.old.test", zone: "old.test.", wrote: "old.test.", waits: true},
		"a mistyped zone":                  {name: "www.exmaple.test", zone: "exmaple.test."},
		"a name that is not a zone":        {name: "www.sub.example.test", zone: "sub.example.test."},
		"the credentials may be wrong":     {name: "www.hidden.test", waits: true},
		"the same with a configured zone":  {name: "www.hidden.test", zone: "hidden.test.", waits: true},
		"a listed zone that is unreadable": {name: "www.example.test", zone: "example.test.", waits: true},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := publishtest.Service(c.name, "192.0.2.1")
				v.Zone = c.zone
				w := publishtest.NewestState(t, v).Up("192.0.2.1")
				o := defaultOptions(w, withoutZones{newFake(t)})
				o.Record = func(_ context.Context, p state.Published) error {
					w.Apply(state.Event{Kind: state.EventPublished, Published: &p})
					return nil
				}
				o.WrittenFences = new(WrittenFences)
				if c.wrote != "" {
					o.WrittenFences.sign(o.Name, c.wrote, provider.Fence{By: "0123456789abcdef"})
				}
				p := run(t, o, 1)
				time.Sleep(time.Minute)
				w.ChangeSpec(func(s *rota.Spec) { s.Services = nil })
				w.Apply(state.Event{Kind: state.EventInstruct, Actor: "bob", Reason: "x", Instruction: &state.Instruction{Verb: state.VerbRemove, Names: []rota.Name{v.Name}}})
				time.Sleep(3 * time.Minute)
				status := p.Status()
				faults := status.Lost
				for _, z := range status.Zones {
					faults = append(faults, z.Reasons...)
				}
				if left := w.State().Publishing().Leftovers(); len(left) > 0 != c.waits || len(faults) > 0 != c.waits {
					t.Errorf("leftovers: %v; faults: %v", left, faults)
				}
			})
		})
	}
}
