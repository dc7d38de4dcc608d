package publish

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// With a fallback, a dead address family leaves the name, and the other one still fails over.
func TestDeadFamilyLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewestState(t, publishtest.WithFallback(publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2", "2001:db8::1"))).Up("192.0.2.1", "192.0.2.2", "2001:db8::1")
		run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Second)
		for _, step := range []struct{ dies, want string }{
			{"2001:db8::1", "[www.example.test 30 A 192.0.2.1 192.0.2.2]"},
			{"192.0.2.2", "[www.example.test 30 A 192.0.2.1]"},
			{"192.0.2.1", "[www.example.test 30 CNAME sorry.example.net.]"},
		} {
			w.SetVerdicts(rota.Down, step.dies)
			time.Sleep(2 * time.Second)
			if got := f.dump(); got != step.want {
				t.Errorf("after %s has died the zone is %s, want %s", step.dies, got, step.want)
			}
		}
	})
}

// An edit replaces the IPv4 endpoint by an IPv6 one. The name keeps its address until it has another.
func TestLastRecordsWaitForTheirReplacement(t *testing.T) {
	key := rota.Key{Name: "www.example.test.", Type: rota.TypeAAAA}
	for name, c := range map[string]struct {
		has  []string // AAAA records before the edit
		want string   // before the new endpoint has a verdict
	}{
		"no other address": {nil, "[www.example.test 30 A 192.0.2.1]"},
		"another address":  {[]string{"2001:db8::99"}, "[www.example.test 30 AAAA 2001:db8::99]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				if c.has != nil {
					f.zone[key] = rota.RRset{Name: key.Name, Type: key.Type, TTL: 30, Data: c.has}
				}
				w := publishtest.NewestState(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
				run(t, defaultOptions(w, f), 1)
				time.Sleep(time.Second)
				w.ChangeSpec(func(s *rota.Spec) { s.Services[0] = publishtest.Service("www.example.test", "2001:db8::1") })
				time.Sleep(time.Minute)
				if got := f.dump(); got != c.want {
					t.Errorf("without a verdict the zone is %s, want %s", got, c.want)
				}
				w.Up("2001:db8::1")
				time.Sleep(2 * time.Second)
				if got := f.dump(); got != "[www.example.test 30 AAAA 2001:db8::1]" {
					t.Errorf("with a verdict the zone is %s", got)
				}
			})
		})
	}
}

// A check that no IPv6 endpoint has ever passed removes no AAAA records.
func TestFamilyThatWasNeverUpKeepsItsRecords(t *testing.T) {
	w := publishtest.NewestState(t, publishtest.WithFallback(publishtest.Service("www.example.test", "192.0.2.1", "2001:db8::1"))).Up("192.0.2.1")
	w.SetVerdicts(rota.Down, "2001:db8::1")
	d := desire{state: w.State(), wants: slices.Collect(w.State().Wants(publishtest.Publisher))}
	p := d.plan("example.test.", provider.Reading{Sets: []rota.RRset{{Name: "www.example.test.", Type: rota.TypeAAAA, TTL: 30, Data: []string{"2001:db8::1"}}}})
	if len(p.Changes) != 1 || p.Changes[0].Key().Type != rota.TypeA || len(p.Held) != 1 {
		t.Errorf("plan %+v", p)
	}
}

// An endpoint that was never up does not replace a record that somebody made by hand, and adds no second address
// family to a name that works. It is written only if the name has no records.
func TestUnprovenReplacesNothing(t *testing.T) {
	const v4, v6 = "192.0.2.1", "2001:db8::1"
	for _, c := range []struct {
		name     string
		up, down []string
		dns      []string // addresses that somebody made by hand
		a, aaaa  []string
	}{
		{"a first start with a wrong check", nil, []string{v4, "192.0.2.2"}, []string{"203.0.113.5"}, []string{"203.0.113.5"}, nil},
		{"a new family that is dead", []string{v4}, []string{v6}, nil, []string{v4}, nil},
		{"a single endpoint that is dead", nil, []string{v4}, nil, []string{v4}, nil},
		{"all are up", []string{v4, v6}, nil, []string{"203.0.113.5"}, []string{v4}, []string{v6}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				if c.dns != nil {
					f.put("www.example.test.", rota.TypeA, c.dns...)
				}
				w := publishtest.NewSource(t, publishtest.Service("www.example.test", slices.Concat(c.up, c.down)...))
				e := state.Event{Kind: state.EventVerdicts}
				for status, addresses := range map[rota.Status][]string{rota.Up: c.up, rota.Down: c.down} {
					for _, a := range addresses {
						e.Verdicts = append(e.Verdicts, publishtest.Verdict(status, a))
					}
				}
				w.Apply(e)
				r := run(t, defaultOptions(w, f), 1)
				defer r.stop()
				time.Sleep(time.Hour)
				if a, aaaa := f.data("www.example.test.", rota.TypeA), f.data("www.example.test.", rota.TypeAAAA); !slices.Equal(a, c.a) || !slices.Equal(aaaa, c.aaaa) {
					t.Errorf("the DNS holds %v and %v, want %v and %v", a, aaaa, c.a, c.aaaa)
				}
				if len(c.down) == 0 {
					return
				}
				w.Up(c.down...)
				time.Sleep(2 * time.Second)
				now := slices.Sorted(slices.Values(slices.Concat(f.data("www.example.test.", rota.TypeA), f.data("www.example.test.", rota.TypeAAAA))))
				if want := slices.Sorted(slices.Values(slices.Concat(c.up, c.down))); !slices.Equal(now, want) {
					t.Errorf("when all are up, the DNS holds %v, want %v", now, want)
				}
			})
		})
	}
}
