package node

import (
	"context"
	"iter"
	"net/http"
	"sync"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/node/membership"
)

func (n *Node) recordTraffic(ctx context.Context) error {
	n.dns.Traffic.Record(ctx, n.clock.Now)
	return nil
}

func (n *Node) trafficMetrics(m api.MetricWriter) {
	if n.State().Catalog().CountAllEndpoints() <= api.MaxEndpointMetrics {
		answerMetrics(m, n.dns.Traffic.Totals)
	}
}

func answerMetrics(m api.MetricWriter, totals iter.Seq[traffic.Total]) {
	for x := range totals {
		m.Counter("rota_endpoint_answers_total", "Answers of this node's name server that began with the endpoint.", x.Answers,
			"service", x.Service.Short(), "endpoint", x.Endpoint)
	}
}

// ownTraffic returns what this node has recorded.
func (n *Node) ownTraffic(_ context.Context, q traffic.Query) (traffic.History, error) {
	if n.dns == nil {
		return traffic.History{}, nil
	}
	return n.dns.Traffic.History(q)
}

func (n *Node) serveTraffic(ctx context.Context, _ link.Identity, q traffic.Query) (traffic.History, error) {
	return n.ownTraffic(ctx, q)
}

// trafficOfNodes is api.AskNodes.
func (n *Node) trafficOfNodes(ctx context.Context, q traffic.Query) (replies []api.NodeHistory, all bool) {
	own := api.NodeHistory{Node: n.name}
	own.History, own.Err = n.ownTraffic(ctx, q)
	replies, all = n.mode.trafficOfOthers(ctx, q)
	return append(replies, own), all
}

// trafficOfOthers asks each member itself, so it needs no leader.
func (m raftMode) trafficOfOthers(ctx context.Context, q traffic.Query) (replies []api.NodeHistory, all bool) {
	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, member := range m.own.raft.Members() {
		if member.Self || m.own.net == nil {
			continue
		}
		asking.Go(func() {
			r := api.NodeHistory{Node: member.Label()}
			r.Err = m.own.net.Call(ctx, member.ID, http.MethodPost, membership.TrafficPath, q, &r.History)
			mu.Lock()
			defer mu.Unlock()
			replies = append(replies, r)
		})
	}
	asking.Wait()
	return replies, true
}

// trafficQueriesPerSecond limits a standby: each request to the holder needs a TLS handshake, and anonymous readers can cause these.
const trafficQueriesPerSecond = 5

// trafficOfOthers asks the holder of the Lease. Standbys have no port for other replicas.
func (m *leaseMode) trafficOfOthers(ctx context.Context, q traffic.Query) (replies []api.NodeHistory, all bool) {
	r := api.NodeHistory{Node: m.otherLeader()}
	if r.Node == "" {
		return nil, false
	}
	if r.Err = m.trafficQueries.Wait(ctx); r.Err == nil {
		r.Err = leaderClient{m}.poll(ctx, standbyTrafficPath, q, &r.History)
	}
	return []api.NodeHistory{r}, false
}
