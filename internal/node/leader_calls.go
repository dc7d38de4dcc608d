package node

import (
	"context"
	"net/http"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/leaderfacts"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// leaderCall is a request that a node sends to the leader, both under raft and under a Lease. A new call needs a
// variable below and a line in leaderHandlers.
type leaderCall[In, Out any] leaderRoute

// leaderRoute says how a call reaches the leader. Nodes of the previous release use the same paths.
type leaderRoute struct {
	raftPath, leasePath string
	limit               int64 // of a request under raft, in bytes
	isRepeated          bool  // all standbys send it again and again; see leaderClient.poll
}

var (
	// confirmCall asks whether present votes confirm the leader's verdicts on sorted targets.
	confirmCall = leaderCall[[]rota.TargetID, confirmation]{
		raftPath: "/v1/confirm", leasePath: "/standby/confirm", limit: maxConfirmRequest,
	}
	alertsCall = leaderCall[notify.Handover, struct{}]{
		raftPath: "/v1/alerts", leasePath: "/standby/alerts", limit: 2 * state.MaxToldMemory,
	}
	incidentsCall = leaderCall[incident.Request, incident.Reply]{
		raftPath: "/v1/incidents", leasePath: "/standby/incidents", limit: 2 * incident.MaxBytes, isRepeated: true,
	}
	failoverCall = leaderCall[failoverRequest, failoverReply]{
		raftPath: "/v1/readiness", leasePath: "/standby/readiness", limit: membership.MaxRequest, isRepeated: true,
	}
	factsCall = leaderCall[leaderfacts.Request, leaderfacts.Reply]{
		raftPath: "/v1/facts", leasePath: "/standby/facts", limit: membership.MaxRequest, isRepeated: true,
	}
)

// leaderHandlers returns the leader's side of all calls.
func (own *ownLog) leaderHandlers() []leaderHandler {
	n := own.node
	return []leaderHandler{
		confirmCall.handler(own.serveConfirm),
		alertsCall.handler(n.notifier.serveAlerts),
		incidentsCall.handler(n.incidents.serve),
		failoverCall.handler(n.failover.answer),
		factsCall.handler(n.factsServer.Answer),
	}
}

// leaderHandler answers one call.
type leaderHandler struct {
	leaderRoute
	forMembers, forStandbys http.HandlerFunc
}

func (c leaderCall[In, Out]) handler(answer func(context.Context, In) (Out, error)) leaderHandler {
	answerMember := func(ctx context.Context, _ link.Identity, in In) (Out, error) { return answer(ctx, in) }
	return leaderHandler{leaderRoute(c), membership.NodeHandler(c.limit, answerMember), handleJSON(answer)}
}

// ask sends the call to the leader. It fails if this node is the leader.
func (c leaderCall[In, Out]) ask(ctx context.Context, leader leaderAccess, in In) (out Out, err error) {
	err = leader.send(ctx, leaderRoute(c), in, &out)
	return out, err
}

func (own *ownLog) send(ctx context.Context, route leaderRoute, in, out any) error {
	to, ok := own.raft.Leader()
	if !ok || to.Self {
		return cluster.ErrNoLeader
	}
	return own.net.Call(ctx, to.ID, http.MethodPost, route.raftPath, in, out)
}

func (c leaderClient) send(ctx context.Context, route leaderRoute, in, out any) error {
	if route.isRepeated {
		return c.poll(ctx, route.leasePath, in, out)
	}
	return c.call(ctx, route.leasePath, in, out)
}
