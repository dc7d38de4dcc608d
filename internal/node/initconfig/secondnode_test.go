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

// Three nodes keep a leader, so they also suit a provider that two nodes cannot use.
func TestInitOnOneOfThreeServers(t *testing.T) {
	t.Parallel()
	servers := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3")}
	steps := []string{"--advertise 192.0.2.2 --uses 2\n", "@rota.join --advertise 192.0.2.1\n", "@rota.join --advertise 192.0.2.3\n"}
	for name, c := range map[string]struct {
		provider string
		systemd  bool
		says     []string
	}{
		"a provider for two nodes":   {"cloudflare", true, steps},
		"a provider for three nodes": {"hetzner", true, steps},
		"without systemd":            {"cloudflare", false, []string{"add nodes on 192.0.2.1 and 192.0.2.3"}},
	} {
		var out strings.Builder
		note := func(text string) error { out.WriteString(text); return nil }
		r := run{Options: Options{Note: note, Machine: servers[1:2], Systemd: c.systemd, Output: "rota.yaml"}}
		services := []firststeps.Service{{Name: "www.example.org.", Zone: "example.org.", Addresses: servers, Provider: c.provider, Key: "file:key"}}
		r.prepareSecondNode(t.Context(), services)
		said := out.String() + r.nextSteps(services)
		for _, want := range c.says {
			if !strings.Contains(said, want) || strings.Contains(said, "second node") || strings.Contains(said, "two nodes") {
				t.Errorf("%s: want %q, and nothing about two nodes, in\n%s", name, want, said)
			}
		}
	}
}
