package nameserver

import (
	"fmt"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// TestNegativeTTL: resolvers remember a missing name for at most the TTL and the minimum of the SOA record (RFC 2308 §3, §5), whatever TTL a service has.
func TestNegativeTTL(t *testing.T) {
	for _, tt := range []struct {
		soaTTL, minimum, serviceTTL uint32
		wantTTL, wantMinimum        uint32
	}{
		{3600, 300, 600, 300, 300},
		{3600, 300, 5, 300, 300},
		{10, 300, 600, 10, 300},
		{3600, 0, 600, 0, 0}, // keep nothing
	} {
		s := service("www.a.test", "192.0.2.1")
		s.TTL = tt.serviceTTL
		foreign := service("www.b.test", "192.0.2.1")
		foreign.TTL = 1
		st := stateOf(t, []rota.Service{s, foreign})
		c := zoneIndexOf(t, st, zoneOf("a.test.", fmt.Sprintf("@ %d SOA ns root 1 2 3 4 %d\n", tt.soaTTL, tt.minimum)), zoneOf("b.test.", ""))
		for _, name := range []string{"nothing.a.test", "www.a.test"} {
			soa := ask(c, st, name, "TXT", first).authority[0].(*dns.SOA)
			if soa.Hdr.Ttl != tt.wantTTL || soa.Minttl != tt.wantMinimum {
				t.Errorf("%+v: %s has SOA with TTL %d, minimum %d", tt, name, soa.Hdr.Ttl, soa.Minttl)
			}
		}
	}
}

// TestZonesTogether: a zone below another one makes the names between them exist.
func TestZonesTogether(t *testing.T) {
	st := &state.State{}
	c := zoneIndexOf(t, st, zoneOf("a.test.", ""), zoneOf("c.b.a.test.", ""))
	for name, want := range map[string]int{"b.a.test": dns.RcodeSuccess, "z.b.a.test": dns.RcodeNameError, "d.c.b.a.test": dns.RcodeNameError} {
		if got := ask(c, st, name, "A", first).rcode; got != want {
			t.Errorf("%s: %s", name, dns.RcodeToString[got])
		}
	}
	if z := ask(c, st, "c.b.a.test", "DS", first); len(z.authority) != 1 || z.authority[0].Header().Name != "a.test." {
		t.Errorf("DS of a zone below is answered by %v", z.authority)
	}
}
