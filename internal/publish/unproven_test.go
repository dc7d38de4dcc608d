package publish

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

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
