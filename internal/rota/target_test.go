package rota

import (
	"net/netip"
	"testing"
)

func TestTargetID(t *testing.T) {
	c := Check{Kind: KindHTTP, Port: 8778, Path: "/{}", Timing: DefaultTiming()}
	for address, want := range map[string]TargetID{
		"192.0.2.1":    "http://192.0.2.1:8778/{}",
		"2001:db8::1":  "http://[2001:db8::1]:8778/{}",
		"fe80::1%eth0": "http://[fe80::1%eth0]:8778/{}",
	} {
		if got := NewTarget(netip.MustParseAddr(address), c).ID; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
