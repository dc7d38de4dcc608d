package providertest

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// RefuseByPolicy returns the DNS.Refuse of a real server: update-policy of BIND, or the ACL of Knot. It restarts the server with its present records.
func RefuseByPolicy(s *peers.NameServer) func(string, []string) {
	return func(_ string, others []string) {
		records := slices.DeleteFunc(s.Dump("example.test."), func(rr string) bool {
			return strings.Contains(rr, " SOA ") || strings.Contains(rr, "ns1.example.test.") // peers adds them
		})
		s.SetZone(peers.Zone{Name: "example.test.", Text: strings.Join(records, "\n"), Only: others})
	}
}
