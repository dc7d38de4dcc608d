package membership

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Whether a failover would work also depends on facts that only each node knows about itself. A node sends them with its
// health, which must pass a network that loses large packets. Therefore the facts are limited. What is left out counts
// as not tried.
const (
	maxAddresses    = 12
	maxWrites       = 16 // publishers
	maxTexts        = 2  // of failed writes
	maxEvidenceText = 160
	maxZoneBytes    = 80 // of a failed write with a text; without its zones, a failure counts for all zones
)

// nodeFacts is the part of a readiness.Node that the node itself sends.
type nodeFacts struct {
	Addresses []netip.Addr        `json:"addresses,omitempty"`
	Uplink    *evidence           `json:"uplink,omitempty"`
	Writes    map[string]evidence `json:"writes,omitempty"`
}

// evidence is a readiness.Evidence without the cure, for which the judge has a default.
type evidence struct {
	Result  readiness.Result `json:"result"`
	Text    string           `json:"text,omitempty"`
	Passing bool             `json:"passing,omitempty"`
	Zones   []rota.Name      `json:"zones,omitempty"` // see readiness.Node.UnwritableZones
}

// factsToSend limits the facts of this node. Public addresses come first, because a host for containers has many
// private addresses. Failed writes come first, so that no limit hides all of them.
func factsToSend(own readiness.Node) *nodeFacts {
	addresses := slices.Clone(own.Addresses)
	slices.SortStableFunc(addresses, func(a, b netip.Addr) int { return rota.OneIf(a.IsPrivate()) - rota.OneIf(b.IsPrivate()) })
	out := &nodeFacts{Addresses: addresses[:min(len(addresses), maxAddresses)], Writes: map[string]evidence{}}
	if u := own.Uplink; u != nil {
		out.Uplink = &evidence{Result: u.Result, Text: humanize.Shorten(u.Text, maxEvidenceText)}
	}
	for _, result := range []readiness.Result{readiness.Fails, readiness.Holds} {
		for _, publisher := range slices.Sorted(maps.Keys(own.Writes)) {
			w := own.Writes[publisher]
			if w.Result != result || len(out.Writes) == maxWrites {
				continue
			}
			sent := evidence{Result: result, Passing: w.Passing}
			if result == readiness.Fails && len(out.Writes) < maxTexts {
				sent.Zones = zonesToSend(own.UnwritableZones[publisher])
				sent.Text = humanize.Shorten(w.Text, maxEvidenceText)
			}
			out.Writes[publisher] = sent
		}
	}
	return out
}

// zonesToSend returns the zones if all of them fit, and otherwise none.
func zonesToSend(zones []rota.Name) []rota.Name {
	size := 0
	for _, z := range zones {
		size += len(z) + len(`"",`)
	}
	if size > maxZoneBytes {
		return nil
	}
	return zones
}

// received returns evidence of another node.
func (e evidence) received() readiness.Evidence {
	return readiness.Evidence{Result: e.Result, Text: text.Clean(e.Text), Passing: e.Passing}
}

// Nodes returns all members for the judge of readiness. own has the facts of this node.
func (ms *Members) Nodes(own readiness.Node) []readiness.Node {
	var out []readiness.Node
	for _, m := range ms.List() {
		node := own
		if !m.Self {
			sent := ms.net.otherNodes.get(m.ID).health.Facts
			node = otherNodeFacts(m, sent)
			if sent == nil && own.Uplink != nil { // it probably has the same check, whose result is unknown
				node.Uplink = &readiness.Evidence{Result: readiness.NotTried}
			}
		}
		node.Nonvoter = !m.Voter
		node.Addresses = withClusterAddress(node.Addresses, m.Address)
		out = append(out, node)
	}
	return out
}

// otherNodeFacts returns what a member has said last. sent is nil if it has not answered yet.
func otherNodeFacts(m cluster.Member, sent *nodeFacts) readiness.Node {
	out := readiness.Node{Name: m.Label(), Down: !m.SilentSince.IsZero(), Writes: map[string]readiness.Evidence{}}
	if sent == nil {
		return out
	}
	out.Addresses = sent.Addresses
	if sent.Uplink != nil {
		out.Uplink = new(sent.Uplink.received())
	}
	for publisher, e := range sent.Writes {
		write := e.received()
		if write.Passing { // such as a timeout, for which the judge's default would blame the credentials
			write.Cure = "run `rota doctor` on that node, which tests its connection to the DNS"
		}
		out.Writes[publisher] = write
		if len(e.Zones) == 0 {
			continue
		}
		if out.UnwritableZones == nil {
			out.UnwritableZones = map[string][]rota.Name{}
		}
		out.UnwritableZones[publisher] = e.Zones
	}
	return out
}

// withClusterAddress adds the address at which the other nodes reach a member. It is all that is known of a silent
// node, and behind NAT it is on none of the machine's interfaces.
func withClusterAddress(known []netip.Addr, hostPort string) []netip.Addr {
	at, err := netip.ParseAddrPort(hostPort)
	a := at.Addr().Unmap()
	if err != nil || !a.IsGlobalUnicast() || slices.Contains(known, a) {
		return known
	}
	return append(slices.Clone(known), a)
}
