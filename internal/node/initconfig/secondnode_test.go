package initconfig

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
)

func TestInitOnOneOfTwoServers(t *testing.T) {
	t.Parallel()
	parse := func(list string) (out []netip.Addr) {
		for word := range strings.FieldsSeq(list) {
			out = append(out, netip.MustParseAddr(word))
		}
		return out
	}
	const joinStandby = "rota cluster join --systemd @rota.join --advertise 192.0.2.2\n"
	for name, c := range map[string]struct {
		machine, provider, server string
		manual, add               bool
		alone                     bool
		says                      string
	}{
		"on the main server":     {machine: "192.0.2.1 2001:db8::1", provider: "cloudflare", alone: true, says: joinStandby},
		"on the standby":         {machine: "192.0.2.2", provider: "desec", alone: true, says: "scp rota.join 192.0.2.1:\n"},
		"only IPv6 is known":     {machine: "10.0.0.1 2001:db8::1", provider: "cloudflare", alone: true, says: "scp rota.join '[2001:db8::2]':\n"},
		"dynamic updates":        {machine: "192.0.2.1", server: "192.0.2.53:53", alone: true, says: joinStandby},
		"without systemd":        {machine: "192.0.2.1", server: "192.0.2.53", manual: true, alone: true, says: `advertise: "192.0.2.2:3648"`},
		"on a third machine":     {machine: "192.0.2.3", provider: "cloudflare"},
		"both addresses are own": {machine: "192.0.2.1 192.0.2.2", provider: "cloudflare"},
		"an unsuitable provider": {machine: "192.0.2.1", provider: "hetzner", says: "two nodes are not enough"},
		"BIND runs here":         {machine: "192.0.2.1", server: "192.0.2.1", says: "name server runs here too"},
		"BIND is on loopback":    {machine: "192.0.2.1", server: "[::1]:53", says: "name server runs here too"},
		"a file without it":      {machine: "192.0.2.1", provider: "cloudflare", add: true},
	} {
		var out strings.Builder
		note := func(text string) error { out.WriteString(text); return nil }
		r := run{Options: Options{Note: note, Machine: parse(c.machine), Systemd: !c.manual, Add: c.add, Output: "rota.yaml"}}
		if c.add {
			r.existing.publishers = make([]config.Publisher, 1)
		}
		services := []firststeps.Service{{
			Name: "www.example.org.", Zone: "example.org.", Addresses: parse("192.0.2.1 2001:db8::1"), Standbys: parse("192.0.2.2 2001:db8::2"),
			Provider: c.provider, Server: c.server, Key: "file:key",
		}}
		r.prepareSecondNode(t.Context(), services)
		said := out.String() + r.nextSteps(services)
		cfg, err := parseWithoutSecrets("rota.yaml", firststeps.Configuration(services))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if p := cfg.Publishers[0]; p.WithoutLeader != "" || c.alone && !p.WritesAlone() {
			t.Errorf("%s: without_leader is %q, and the publisher writes alone: %v", name, p.WithoutLeader, p.WritesAlone())
		}
		if !strings.Contains(said, c.says) || strings.Contains(said, "bootstrap") != c.alone {
			t.Errorf("%s: want steps for a second node: %v, and %q in\n%s", name, c.alone, c.says, said)
		}
	}
}
