package nameserver

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestSuccessor(t *testing.T) {
	long := rota.Name(strings.Repeat(strings.Repeat("x", 61)+".", 4) + "z.") // 251 octets
	for label, want := range map[rota.Name]rota.Name{"a.": `\000.a.`, "aa.": `aa\000.`, "aaa.": "aab.", "aa@.": "aa[.", `a\255\255.`: "b."} {
		diff(t, string(label), successor("z.", hostName(string(label+long)), true), hostName(string(want+long)))
	}
	diff(t, "the last name", successor(long, `\255\255\255.`+long, true), long)
}

// TestChainChanges: a chain is sorted after any changes, and one name costs one page.
func TestChainChanges(t *testing.T) {
	rnd, chain, in := seeded(1), newChain([]sortedName{sortedNameOf("z.")}), map[rota.Name]bool{}
	for _, percent := range []uint64{90, 50, 0, 100} {
		for range 1500 {
			in[hostName(fmt.Sprintf(`%sx\%03d%s.z`, oneOf(rnd, "", `\000.`, "a."), rnd(256), oneOf(rnd, "", `\000`, `\001`)))] = true
		}
		names, want := slices.Sorted(maps.Keys(in)), 1
		for _, n := range names {
			if in[n] = rnd(100) < percent; in[n] {
				want++
			}
		}
		chain = chain.changed(names, func(n rota.Name) bool { return in[n] })
		for n := rota.Name("z."); want > 0; want-- {
			next := chain.after(n)
			if (want == 1) != (next == "z.") || want > 1 && (!in[next] || !precedes(n, next)) {
				t.Fatalf("%s follows %s, with %d names left", next, n, want)
			}
			n = next
		}
	}
	diff(t, "after the common beginning of a page", chain.after(chain.atOrBefore("y.z.")), rota.Name("z."))
	next := chain.changed([]rota.Name{"a.z."}, func(rota.Name) bool { return true })
	diff(t, "other pages are shared", len(next) > 2 && slices.EqualFunc(chain[1:], next[1:], func(a, b chainPage) bool { return sameList(a.names, b.names) }), true)
}
