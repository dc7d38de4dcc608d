package witness

import (
	"net/netip"
	"testing"
)

// Without a resolver, every search is incomplete. A mistyped address of the publisher must still go when it is corrected.
func TestCorrectedOriginIsForgotten(t *testing.T) {
	mistyped := Server{Addr: netip.MustParseAddrPort("192.0.2.53:5353"), Origin: true}
	corrected := Server{Addr: netip.MustParseAddrPort("192.0.2.53:53"), Origin: true}
	byName := Server{Addr: netip.MustParseAddrPort("192.0.2.54:53"), Name: "ns2.example.org", Origin: true}
	z := newZone(New(Options{}), Subject{Publisher: "bind", Zone: "example.org."})
	z.updateServers([]Server{mistyped, byName}, Delegation{Partial: true}, nil)
	z.updateServers([]Server{corrected}, Delegation{Partial: true}, nil)
	if z.servers[mistyped.Addr] != nil || z.servers[corrected.Addr] == nil || z.servers[byName.Addr] == nil {
		t.Errorf("want the corrected address, and the server whose name was not resolved: %v", z.servers)
	}
}
