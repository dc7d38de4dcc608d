package rfc2136

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// A host that registers itself writes all its changes or none.
func TestSwap(t *testing.T) {
	for _, kind := range peers.Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			x := newTestServer(t, kind)
			b, ok := x.backend().(*Backend)
			if !ok {
				t.Fatal("no RFC 2136")
			}
			set := func(name string, typ rota.Type, data ...string) rota.RRset {
				return rota.RRset{Name: rota.MustParseName(name), Type: typ, TTL: 7200, Data: data}
			}
			add := func(s rota.RRset) rota.Change {
				return rota.Change{Old: rota.RRset{Name: s.Name, Type: s.Type}, New: s}
			}
			absent := []rota.RRset{{Name: "h.example.test.", Type: rota.TypeCNAME}, {Name: "_rota.example.test.", Type: rota.TypeTXT}}
			h, web := set("h.example.test", rota.TypeA, "192.0.2.1"), set("web.example.test", rota.TypeA, "192.0.2.1")
			swap := func(require []rota.RRset, changes ...rota.Change) error {
				return b.Swap(t.Context(), "example.test.", require, changes)
			}
			if err := swap(absent); err != nil {
				t.Fatalf("asked whether an update is taken: %v", err)
			}
			if err := swap(absent, add(h), add(web)); err != nil {
				t.Fatal(err)
			}
			if !x.holds("h.example.test.", dns.TypeA, "192.0.2.1")() || !x.holds("web.example.test.", dns.TypeA, "192.0.2.1")() {
				t.Fatalf("not written: %v", x.server.Dump("example.test."))
			}
			before := x.server.Dump("example.test.")
			many := set("many.example.test", rota.TypeTXT)
			for i := range 4000 {
				many.Data = append(many.Data, fmt.Sprintf("\"%040d\"", i))
			}
			r := func(err error) provider.Code { return provider.ReasonOf(err).Code }
			for name, err := range map[string]error{
				"it is there already":          swap(absent, add(web)),
				"one of two is there":          swap(nil, add(set("new.example.test", rota.TypeA, "192.0.2.9")), add(h)),
				"an RRset that must be absent": swap([]rota.RRset{{Name: "old.example.test.", Type: rota.TypeCNAME}}, add(set("new.example.test", rota.TypeA, "192.0.2.9"))),
				"an RRset that must be other":  swap([]rota.RRset{set("h.example.test", rota.TypeA, "192.0.2.7")}),
			} {
				if !errors.Is(err, provider.ErrChanged) {
					t.Errorf("%s: %v", name, err)
				}
			}
			if err := swap(nil, add(many)); r(err) != provider.CodeTooLarge {
				t.Errorf("too much for a message: %v", err)
			}
			if err := b.Swap(t.Context(), "closed.test.", nil, []rota.Change{add(set("h.closed.test", rota.TypeA, "192.0.2.1"))}); err == nil || errors.Is(err, provider.ErrChanged) {
				t.Errorf("a closed zone: %v", err)
			}
			if after := x.server.Dump("example.test."); !slices.Equal(before, after) {
				t.Errorf("refused updates changed the zone:\n%v\n%v", before, after)
			}
		})
	}
}
