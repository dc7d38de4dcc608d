package dnswatch

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/nameserver"
)

func TestSecondariesThatHoldAKey(t *testing.T) {
	all, now := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.53:53")}, time.Now()
	for s, lags := range map[nameserver.SecondaryStatus]bool{
		{Serial: 9}: true, {Serial: 10}: false, {Serial: 12}: false, {Serial: 2026010100}: true,
		{}: true, {Asked: now}: false, {Asked: now, Since: now}: true,
	} {
		s.Addr = all[0]
		if got := withoutSerial(all, []nameserver.SecondaryStatus{s}, 10, 12); (got != nil) != lags {
			t.Errorf("%+v: %q", s, got)
		}
	}
	if withoutSerial(all, nil, 10, 12) == nil {
		t.Error("a secondary counts before the name server has started")
	}
}
