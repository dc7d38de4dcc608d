package witness

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

func parsedAt(s string) netip.AddrPort { return netip.MustParseAddrPort(s) }

// A wildcard that answers for a name without records is reported as such, with every kind of name server, and not as
// foreign data.
func TestWildcardReal(t *testing.T) {
	t.Parallel()
	for _, kind := range peers.Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			zones := []struct{ name, records, emptied, want string }{
				{"a.test.", "* 60 IN A 203.0.113.80", "www.a.test.", "wildcard *.a.test, since the name has no address now: clients get A 203.0.113.80"},
				{"aaaa.test.", "* 60 IN AAAA 2001:db8::80", "www.aaaa.test.", "wildcard *.aaaa.test, since the name has no address now: clients get AAAA 2001:db8::80"},
				{"cname.test.", "* 60 IN CNAME other.example.", "www.cname.test.", "wildcard *.cname.test, since the name has no address now: clients get CNAME other.example"},
				{"deep.test.", "* 60 IN A 203.0.113.80", "www.b.deep.test.", "wildcard *.deep.test, "},
				{"near.test.", "* 60 IN A 203.0.113.80\n*.b 60 IN A 203.0.113.81", "www.b.near.test.", "wildcard *.b.near.test, "},
				{"text.test.", "* 60 IN A 203.0.113.80\nwww 60 IN TXT stays", "www.text.test.", ""}, // as the advice says
				{"plain.test.", "mail 60 IN A 203.0.113.80", "www.plain.test.", ""},
			}
			c := peers.Config{}
			for _, z := range zones {
				c.Zones = append(c.Zones, peers.Zone{Name: z.name, Text: z.records})
			}
			server := peers.Start(t, kind, c)
			w := New(Options{})
			var all []Subject
			for _, z := range zones {
				all = append(all, Subject{Publisher: "p", Zone: rota.Name(z.name), Servers: []string{server.Addr()}, Every: time.Second, Expects: []Expect{
					{Key: rota.Key{Name: rota.Name(z.emptied), Type: rota.TypeA}, Known: []string{"192.0.2.1"}},
				}})
			}
			w.Set(all)
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- w.Run(ctx) }()
			defer func() { cancel(); <-done }()
			until(t, "the wildcards are found", func() bool { return len(codes(w)) >= 5 }, w)
			for _, s := range w.Status() {
				i := slices.IndexFunc(all, func(x Subject) bool { return x.Zone == s.Name })
				switch want := zones[i].want; {
				case want == "" && len(s.Findings) == 0:
				case want == "" || len(s.Findings) != 1 || s.Findings[0].Code != CodeWildcard || !strings.Contains(s.Findings[0].Text, want):
					t.Errorf("%s: %+v, want %q", s.Zone, s.Findings, want)
				}
			}
		})
	}
}

// When a name has records again, resolvers may still cache that it had none, for the time in the zone's SOA record.
func TestNegativeCachingAfterReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := pair(w) // with 30 s in its SOA record
		gone := expect(set("www.example.test", 30))
		wit, _, end := watchIn(t, w, subject(gone))
		defer end()
		time.Sleep(time.Minute)
		back := Change{
			Publisher: "bind", Zone: testZone, Event: 8, Decided: time.Now(), At: time.Now(), Back: true,
			Expect: expect(set("www.example.test", 30, "192.0.2.1")), Old: set("www.example.test", 30),
		}
		wit.Follow([]Change{back})
		w.change(func() { a.records, a.serial = after(), 2 })
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if z := wit.Status()[0]; z.Denial != 30 || len(z.Denials) != 1 || !z.Denials[0].Open {
			t.Fatalf("one server does not show it yet: %+v", z)
		}
		w.change(func() { b.records, b.serial = after(), 2 })
		time.Sleep(2 * time.Second)
		synctest.Wait()
		ps, err := wit.Ask(t.Context(), "www.example.test.", "")
		if err != nil || len(ps[0].Denials) != 1 {
			t.Fatalf("denials: %+v %v", ps, err)
		}
		d := ps[0].Denials[0]
		if left := time.Until(d.Until); d.Open || d.Says != "" || left < 28*time.Second || left > 30*time.Second {
			t.Errorf("%+v, for %v", d, left)
		}
		time.Sleep(30 * time.Second)
		if z := wit.Status()[0]; len(z.Denials) > 0 {
			t.Errorf("every cache forgot it, and it is told: %+v", z.Denials)
		}
	})
}
