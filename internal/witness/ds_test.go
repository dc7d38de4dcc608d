package witness

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

var oldKey, newKey = dnssec.PublicKey{Algorithm: 13, Key: "b2xk"}, dnssec.PublicKey{Algorithm: 13, Key: "bmV3"}

func dsOf(k dnssec.PublicKey) []string {
	return []string{fmt.Sprintf("%s 600 IN DS %s", testZone, k.DS(testZone))}
}

// The wait for the end of the old key begins only when all six servers of the parent were seen with the new DS.
func TestRolloverNeedsEveryServerOfTheParent(t *testing.T) {
	const resolver, last4, last6 = "192.0.2.99:53", "192.0.2.6:53", "[2001:db8::6]:53"
	var w *fakeNetwork
	at := func(a string) *fakeServer { return w.servers[netip.MustParseAddrPort(a)] }
	found := func(records ...string) { at(resolver).records = append(at(resolver).records, records...) }
	for _, c := range []struct {
		name   string
		change func()
		begins bool
	}{
		{"all have it", func() {}, true},
		{"one address has the old one", func() { at(last6).records = dsOf(oldKey) }, false},
		{"one address is silent", func() { at(last6).dead = true }, false},
		{"one refuses", func() { at(last4).rcode = dns.RcodeRefused }, false},
		{"a cache answers", func() { at(last4).notAA = true }, false},
		{"answers only fit over TCP", func() { at(last4).cut = true }, true},
		{"no IPv6 here", func() { w.networks["6"] = syscall.ENETUNREACH }, true},
		{"no IPv6 here, and a server has nothing else", func() {
			w.networks["6"] = syscall.ENETUNREACH
			found("test. NS ns7.test.", "ns7.test. AAAA 2001:db8::7")
		}, false},
		{"a server without an address", func() { found("test. NS ns7.test.") }, false},
		{"no resolver", func() { at(resolver).dead = true }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w = newWorld(t)
			w.add(resolver, &fakeServer{zone: "test."})
			for i := 1; i <= 6; i++ {
				found(fmt.Sprintf("test. NS ns%d.test.", i), fmt.Sprintf("ns%d.test. A 192.0.2.%[1]d", i), fmt.Sprintf("ns%d.test. AAAA 2001:db8::%[1]d", i))
				for _, format := range []string{"192.0.2.%d:53", "[2001:db8::%d]:53"} {
					w.add(fmt.Sprintf(format, i), &fakeServer{zone: "test.", records: dsOf(newKey)})
				}
			}
			c.change()
			seen := New(Options{Exchange: w.exchange, System: func() []string { return []string{resolver} }}).AskDS(t.Context(), testZone, DSSource{})
			z := dnssec.SignedZone{Name: testZone, Keys: []dnssec.ZoneKey{{PublicKey: oldKey, Step: dnssec.KeyRetiring}, {PublicKey: newKey, Step: dnssec.KeyActive}}}
			if next, _ := z.Next(dnssec.KeyFacts{Parent: seen}); next.Wait >= 600*time.Second != c.begins {
				t.Errorf("%s: the wait is %v after %+v", c.name, next.Wait, seen)
			}
		})
	}
}

// Otherwise a wrong entry in parent_servers would end the signing while the parent has a DS.
func TestTheZoneItselfCannotDenyItsDS(t *testing.T) {
	for zone, counts := range map[string]bool{"test.": true, testZone.String(): false} {
		answer := (&fakeServer{zone: zone}).answer(UDP, question(testZone, dns.TypeDS))
		if got := readDS(Server{}, answer, testZone); got.Silent == "" != counts {
			t.Errorf("from a server of %s: %+v", zone, got)
		}
	}
}

func TestDSWithoutAKeyIsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, s := newWorld(t), subject()
		pair(w, before()...)
		parent := w.add("192.0.2.1:53", &fakeServer{zone: "test."})
		s.DS.Servers = []string{"192.0.2.1:53"}
		s.Signed = &dnssec.SignedZone{Name: testZone, Policy: rota.DNSSECPolicy{Algorithm: 13}, Keys: []dnssec.ZoneKey{{PublicKey: newKey, Step: dnssec.KeyActive}}}
		wit, _, end := watchIn(t, w, s)
		defer end()
		for _, c := range []struct {
			records, findings []string
			notes             int
		}{{nil, nil, 1}, {dsOf(oldKey), []string{CodeWrongDS}, 0}, {dsOf(newKey), nil, 0}} {
			w.change(func() { parent.records = c.records })
			time.Sleep(DefaultEvery + time.Minute)
			if z := wit.Status()[0]; !slices.Equal(codes(wit), c.findings) || len(z.Notes) != c.notes {
				t.Errorf("with %q: findings %+v, notes %q", c.records, z.Findings, z.Notes)
			}
		}
		w.change(func() { parent.records = []string{dsOf(newKey)[0] + "00"} })
		time.Sleep(time.Hour)
		if got := fmt.Sprint(wit.Status()[0].Findings); !strings.Contains(got, "its digest differs") {
			t.Errorf("with a mistyped digest: %s", got)
		}
		wit.watched()[0].askParentSoon()
		synctest.Wait()
		w.change(func() { parent.records = dsOf(newKey) })
		if time.Sleep(20 * time.Second); len(codes(wit)) > 0 {
			t.Error("the finding stays after the repair")
		}
	})
}
