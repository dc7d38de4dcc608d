package nodetest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/mmdb"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// ServedField returns a field of a record at the apex of example.test, or "" without an answer.
func ServedField(m *Node, qtype uint16, field int) string {
	in, err := m.Query(new(dns.Msg).SetQuestion("example.test.", qtype))
	if err != nil || len(in.Answer) == 0 {
		return ""
	}
	return dns.Field(in.Answer[0], field)
}

// WithDNSSEC returns OneService in a zone that has this value for the key dnssec.
func WithDNSSEC(value string) string {
	return OneService + "vantage: {agents: {accept: [berlin]}}\npublish: {}\n" +
		"dns: {listen: '127.0.0.1:0', zones: {example.test: {ns: ns.example.net, delegated: false, dnssec: " + value + "}}}"
}

// PlacedService has the site lon at 127.0.0.3. keys are more keys of the dns block.
func PlacedService(keys, lonServes string) string {
	return fmt.Sprintf(`
publish: {}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}, %s}
sites: {fra: {serves: [default]}, lon: {serves: [%s]}}
checks: {c: {type: tcp, port: 9, accept_refused: true}}
services: {www.example.test: {endpoints: [{address: 127.0.0.2, site: fra}, {address: 127.0.0.3, site: lon}], check: c, policy: {place: nearest}}}
`, keys, lonServes)
}

// WriteGeoIP writes a location database in which one network is in Britain.
func WriteGeoIP(t *testing.T, path, british string) {
	if err := os.WriteFile(path, mmdb.Of(t, map[string]mmdb.Record{british: mmdb.Nested("EU GB")}), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TransferredZone is the zone of TransferConfig.
const TransferredZone = "example.test."

// TransferConfig has so long a refresh that only NOTIFY brings changes.
func TransferConfig(port int, key, note string, notify ...string) string {
	return fmt.Sprintf(`publish: {}
keys: {rota: {file: %q}}
dns:
  listen: 127.0.0.1:%d
  zones:
    example.test: {ns: ns.example.net, records: '@ TXT %s', soa: {refresh: 1h}, delegated: false, dnssec: true, transfer: {key: rota, notify: [%s]}}
`, key, port, note, strings.Join(notify, ", "))
}

// SignedPrimaries waits until all nodes sign the zone.
func SignedPrimaries(c *Cluster) peers.Stub {
	out := peers.Stub{Zone: TransferredZone}
	for _, m := range c.Nodes {
		c.Await("the zone is signed", func() bool { return ServedField(m, dns.TypeDNSKEY, 1) != "" })
		out.Servers = append(out.Servers, m.NameServerAddress())
	}
	return out
}
