package state_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func TestTaken(t *testing.T) {
	at := func(name rota.Name, addr string) rota.Service {
		return rota.Service{Name: name, TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr(addr), Weight: 1}}}
	}
	f := newFleet(t, hosts(func(s *rota.Spec) {
		s.Registers[0].ExpireAfter = time.Hour
		other := s.Registers[0]
		other.Name, other.HostRecord, other.Reverse, other.ExpireAfter = "other", "{host}.other.test", nil, 0
		s.Registers = append(s.Registers, other)
		s.Services = []rota.Service{at("mail.example.test.", "13.37.0.25"), at("web.sky.test.", "13.37.0.80")}
	}))
	f.must(reg("a-web-sfo", "13.37.0.1"))
	b := reg("b-db-sfo", "13.37.0.2", "2001:db8::2")
	b.Registrations[0].Template = "other"
	f.must(b)
	taken := func(now time.Time, host string, addrs ...string) string {
		return fmt.Sprint(f.Taken(reg(host, addrs...).Registrations[0], now))
	}
	for _, c := range []struct {
		host  string
		addrs []string
		want  string
	}{
		{"c-web-sfo", []string{"13.37.0.3"}, "[]"},
		{"c-web-sfo", []string{"13.37.0.3", "13.37.0.1"}, "[13.37.0.1 is an address of host a-web-sfo]"},
		{"c-web-sfo", []string{"2001:db8::2", "13.37.0.2"}, "[13.37.0.2 is an address of host b-db-sfo 2001:db8::2 is an address of host b-db-sfo]"},
		{"c-web-sfo", []string{"13.37.0.25"}, "[13.37.0.25 is an endpoint of mail.example.test]"},
		{"c-web-sfo", []string{"13.37.0.80"}, "[]"}, // of the service that it joins
		{"c-db-sfo", []string{"13.37.0.80"}, "[13.37.0.80 is an endpoint of web.sky.test]"},
		{"a-web-sfo", []string{"13.37.0.1"}, "[]"},
		{"b-db-sfo", []string{"13.37.0.2"}, "[]"}, // by another block
	} {
		if got := taken(f.now, c.host, c.addrs...); got != c.want {
			t.Errorf("%s with %v: %s, want %s", c.host, c.addrs, got, c.want)
		}
	}
	if got := taken(f.now.Add(time.Hour), "c-web-sfo", "13.37.0.1", "13.37.0.2"); got != "[13.37.0.2 is an address of host b-db-sfo]" {
		t.Errorf("after the lease of a-web-sfo: %s", got)
	}
	f.must(dereg("a-web-sfo"))
	if got := taken(f.now, "c-web-sfo", "13.37.0.1"); got != "[]" {
		t.Errorf("after a-web-sfo left: %s", got)
	}
}
