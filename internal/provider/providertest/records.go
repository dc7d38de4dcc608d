package providertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// RRset returns an RRset with its data sorted.
func RRset(name string, t rota.Type, ttl uint32, data ...string) rota.RRset {
	slices.Sort(data)
	return rota.RRset{Name: rota.Name(name), Type: t, TTL: ttl, Data: data}
}

// Write writes changes with a fence of its own, after reading what the zone holds.
func Write(t testing.TB, b provider.Backend, want ...rota.RRset) error {
	t.Helper()
	keys := []rota.Key{provider.FenceKey("example.test.")}
	for _, s := range want {
		keys = append(keys, s.Key())
	}
	have, err := b.Read(t.Context(), "example.test.", keys)
	if err != nil {
		return err
	}
	old := provider.FindRRset(have.Sets, keys[0])
	fence := provider.Fence{Owner: "test"}
	if len(old.Data) > 0 {
		if fence, err = provider.ParseFence(old); err != nil {
			t.Fatal(err)
		}
	}
	batch := provider.Batch{Zone: "example.test.", Fence: rota.Change{Old: old, New: fence.Take("test", 1).RRset("example.test.")}}
	for _, s := range want {
		batch.Changes = append(batch.Changes, rota.Change{Old: provider.FindRRset(have.Sets, s.Key()), New: s})
	}
	_, err = b.Write(t.Context(), batch)
	return err
}

// LinesOf returns the lines of a name.
func LinesOf(lines []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(l string) bool { return !strings.HasPrefix(l, name+" ") })
}

// CanonicalLine writes a record on one line with single spaces, in canonical form.
func CanonicalLine(t testing.TB, text string) string {
	t.Helper()
	rr, err := dns.NewRR(text)
	if err != nil || rr == nil {
		t.Fatalf("record %q: %v", text, err)
	}
	data, err := provider.RData(rr)
	if err != nil {
		t.Fatal(err)
	}
	h := rr.Header()
	return fmt.Sprintf("%s %d IN %s %s", strings.ToLower(h.Name), h.Ttl, dns.Type(h.Rrtype), data)
}

// FirstBatch takes the zone example.test and makes the changes.
func FirstBatch(changes ...rota.Change) provider.Batch {
	return provider.Batch{Zone: "example.test.", Fence: rota.Change{
		Old: rota.RRset{Name: "_rota.example.test.", Type: rota.TypeTXT}, New: provider.Fence{Owner: "test", Epoch: 1, By: "00"}.RRset("example.test."),
	}, Changes: changes}
}

// AddressChange changes the A records of a name.
func AddressChange(name rota.Name, ttl uint32, old, to []string) rota.Change {
	return rota.Change{
		Old: rota.RRset{Name: name, Type: rota.TypeA, TTL: ttl, Data: old}, New: rota.RRset{Name: name, Type: rota.TypeA, TTL: ttl, Data: to},
	}
}
