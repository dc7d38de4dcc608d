package nameserver

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// putName puts a name with this TTL into a table that is large enough for it, and returns that.
func putName(table *preparedTable, name string, ttl uint32) *preparedTable {
	n := (&preparedName{name: wireName(rota.MustParseName(name)), service: true, ttl: ttl}).pack()
	for !table.put(n) {
		table = table.doubled()
	}
	return table
}

func findName(table *preparedTable, name string) packedName {
	p := wireName(rota.MustParseName(name))
	size := copy(p, bytes.ToUpper(p))
	return table.find(hashName(p[:cap(p)], size), p[:cap(p)], size)
}

// TestPreparedTable: names are found in any letter case, with many others beside them, and only until they are removed.
func TestPreparedTable(t *testing.T) {
	table, want := newPreparedTable(nil), map[string]uint32{}
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range uint32(20_000) {
		name := strings.Repeat(string(rune('a'+i%26)), 1+rng.IntN(63)) + "." + string(rune('a'+rng.IntN(26))) + ".test."
		if i%3 == 0 {
			table.remove(rota.Name(name))
			delete(want, name)
			continue
		}
		table, want[name] = putName(table, name, i), i
	}
	if table = table.gathered(); table.replaced != 0 {
		t.Errorf("%d replaced groups were not gathered", table.replaced)
	}
	if table.names != len(want) || table.groups.length < 2 {
		t.Errorf("%d names in %d groups, want %d names", table.names, table.groups.length, len(want))
	}
	for first := range 26 {
		for length := 1; length <= 63; length++ {
			for second := range 26 {
				name := strings.Repeat(string(rune('a'+first)), length) + "." + string(rune('a'+second)) + ".test."
				n, ttl := findName(table, name), want[name]
				if (n != nil) != (ttl > 0) || n != nil && n.ttl() != ttl {
					t.Fatalf("%s: found % x, want TTL %d", name, n, ttl)
				}
			}
		}
	}
}

// TestPreparedTableClone: a table stays as it is while names and serials of its clone change, in all pages.
func TestPreparedTableClone(t *testing.T) {
	const names, zones = 5000, 3 * pageSize
	name := func(i int) string { return fmt.Sprintf("name%d.test.", i) }
	table := newPreparedTable(make([]*preparedZone, zones))
	for i := range names {
		table = putName(table, name(i), 1)
	}
	clone := table.clone()
	for i := range 2 * names { // so many that the groups are doubled
		if i%3 == 0 {
			clone.remove(rota.Name(name(i)))
		} else {
			clone = putName(clone, name(i), 2)
		}
		clone = putName(clone, "more."+name(i), 2)
		clone.serials.set(i%zones, 7)
	}
	clone = clone.gathered()
	for i := range 2 * names {
		if n := findName(table, name(i)); (n != nil) != (i < names) || n != nil && n.ttl() != 1 {
			t.Fatalf("%s in the table: % x", name(i), n)
		}
		if n := findName(clone, name(i)); (n != nil) != (i%3 != 0) || n != nil && n.ttl() != 2 {
			t.Fatalf("%s in the clone: % x", name(i), n)
		}
	}
	for i := range zones {
		if was, is := table.serials.get(i), clone.serials.get(i); was != 0 || is != 7 {
			t.Fatalf("zone %d has serial %d in the table and %d in the clone", i, was, is)
		}
	}
}
