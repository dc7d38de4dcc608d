package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/witness"
)

// proof returns what the witness found, for the API.
func (n *Node) proof() api.Proof {
	out := api.Proof{Disagreements: n.disagreements()}
	mayEmpty := sync.OnceValue(func() []*rota.Service { return slices.Collect(n.raft.State().ServicesLike(mayBeEmptied)) })
	for _, z := range n.dnsWatch.Status() {
		if keepsDenialLong(z) {
			z.Notes = append(z.Notes, negativeTTLWarning(mayEmpty(), z)...)
		}
		out.Zones = append(out.Zones, z.ProofZone)
	}
	return out
}

// propagation asks every name server for a name now.
func (n *Node) propagation(ctx context.Context, name rota.Name, gone string) ([]rota.Propagation, error) {
	out, err := n.dnsWatch.Ask(ctx, name, gone)
	if errors.Is(err, witness.ErrUnwatched) {
		return nil, fmt.Errorf("%w: %w (it has no publisher with propagation checks, or its zone is not known yet)", api.ErrUnseen, err)
	}
	return out, err
}

func dnsWatchMetrics(m api.MetricWriter, zones []witness.ZoneStatus, differ []rota.Disagreement) {
	for _, z := range zones {
		labels := []string{"publisher", z.Publisher, "zone", z.Zone}
		m.Histogram("rota_visible_seconds", "From the decision until every server showed the change.", z.Visible, labels...)
		m.Gauge("rota_proof_pending_changes", "Changes that not every server shows yet.", float64(z.Pending), labels...)
		oldest := 0.0
		if !z.Oldest.IsZero() {
			oldest = time.Since(z.Oldest).Seconds()
		}
		m.Gauge("rota_proof_oldest_pending_seconds", "For how long the oldest of them is waited for.", oldest, labels...)
		m.Gauge("rota_proof_blind", "1 while something of the zone cannot be seen from here.", min(1, float64(len(z.Blind))), labels...)
		states, codes := map[string]int{}, map[string]int{}
		for _, s := range z.Servers {
			states[s.State]++
		}
		for _, f := range z.Findings {
			codes[f.Code]++
		}
		for _, s := range witness.States() {
			m.Gauge("rota_proof_servers", "Authoritative addresses by how they answer.", float64(states[s]), append(labels, "state", s)...)
		}
		for _, c := range witness.Codes() {
			m.Gauge("rota_proof_findings", "What is wrong, as seen from outside.", float64(codes[c]), append(labels, "code", c)...)
		}
	}
	for _, d := range differ {
		m.Gauge("rota_publishers_disagree", "1 for a service whose publishers do not hold the same.", 1, "service", d.Service)
	}
}

// OldestFirst sorts findings by their age.
func OldestFirst(all []rota.ProofFinding) []rota.ProofFinding {
	return slices.SortedStableFunc(slices.Values(all), func(a, b rota.ProofFinding) int { return cmp.Compare(a.Since.UnixNano(), b.Since.UnixNano()) })
}
