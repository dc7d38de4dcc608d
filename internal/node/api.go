package node

import (
	"context"
	"fmt"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// apiOptions connects the API with the node.
func (n *Node) apiOptions(cfg *config.Config) (api.Options, error) {
	o := api.Options{
		Source:       n.raft,
		Append:       n.order,
		Records:      n.raft.Records,
		Reports:      n.knownReports,
		Now:          n.raft.Now,
		Say:          n.sendSelfReport,
		VantageStats: n.vantageStats,
		Publishers:   n.publisherStatus,
		Plan:         n.plan,
		Proof:        n.proof,
		Agreement:    n.dnsWatch.Agreement,
		Propagation:  n.propagation,
		Cluster:      n.clusterStatus,
		Probes:       n.probes,
		ProbeOnce:    func(ctx context.Context, t rota.Target) api.Probe { return apiProbe(n.prober.Once(ctx, t)) },
		History:      pastStates{n.history},
		Config:       func() []byte { return n.current.Load().cfg.Effective() },
		Reload: func(ctx context.Context) error {
			done := make(chan error, 1)
			go func() { done <- n.reload(ctx, "requested over the API") }() // continues until its event is ordered or refused, even if the client is gone
			select {
			case err := <-done:
				return apiError(err)
			case <-time.After(reloadTimeout):
				return context.DeadlineExceeded
			}
		},
		Ready:         n.ready,
		Frozen:        n.nodeFreeze,
		Answered:      n.answeredState,
		Freeze:        n.freezeNode,
		Thaw:          n.thawNode,
		Registry:      n.registry(),
		TestReceivers: n.testReceivers,
		MetricsPath:   cfg.Metrics.Path,
		Socket:        n.Socket(),
		Listen:        cfg.API.Listen,
		Node:          cfg.Node.Name,
		Version:       Version(),
		Log:           n.log.With("component", "api"),
	}
	var err error
	o.Admission, err = n.admissionOf(cfg.API)
	if n.net != nil {
		o.Operator = operator{n}
	}
	if n.dns != nil {
		o.NameServer = func() api.NameServer {
			ns := api.NameServer{}
			for _, at := range n.dns.Addrs() {
				ns.Addresses = append(ns.Addresses, at.String())
			}
			for _, z := range n.current.Load().cfg.DNS.Zones {
				ns.Zones = append(ns.Zones, z.Name)
			}
			return ns
		}
	}
	return o, err
}

// PageAddress returns host:port of the web pages, or "" if the API has only its unix socket.
func (n *Node) PageAddress() string {
	if at := n.api.Addr(); at != nil {
		return at.String()
	}
	return ""
}

// admissionOf returns who may use the API.
func (n *Node) admissionOf(c config.API) (api.Admission, error) {
	a, err := admissionOf(c)
	if c.AutoTLS {
		a.Certificate = n.apiCertificate.Get
	}
	return a, err
}

// admissionOf returns who may use the API, without a certificate that rota makes.
func admissionOf(c config.API) (api.Admission, error) {
	tokens, err := tokensOf(c)
	a := api.Admission{AnonymousRead: c.AnonymousRead, CertFile: c.CertFile, KeyFile: c.KeyFile, Tokens: tokens}
	switch {
	case c.AnonymousActs:
		a.LocalRole = api.RoleOperator
	case c.AnonymousLocal:
		a.LocalRole = api.RoleAnonymous
	}
	return a, err
}

// applyTimeout limits how long a request waits until an ordered event is in this node's state. The answer then shows
// the change.
const applyTimeout = 5 * time.Second

// awaitApplied waits until the event with an index is in this node's state, at most applyTimeout.
func (n *Node) awaitApplied(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	for {
		changed := n.raft.Changed()
		if n.raft.State().Index() >= index {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// How long a request to the API waits until an event or a new configuration is stored. After that the answer says that
// it is not confirmed yet. Commands wait for half a minute, and a new leader is usually elected earlier.
const (
	orderTimeout  = 20 * time.Second
	reloadTimeout = 25 * time.Second
)

// order appends an event for a client that waits. It returns an error as soon as it is known that no majority can store
// the event.
func (n *Node) order(ctx context.Context, e rota.Event) (rota.Event, error) {
	if why := n.whyOrderFails(); why != "" {
		return e, fmt.Errorf("%w: %s", api.ErrNoLeader, why)
	}
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	go func() { // ends with ctx
		for n.whyOrderFails() == "" && clock.Pause(ctx, time.Second, nil) == nil {
		}
		cancel()
	}()
	e, err := n.raft.Append(ctx, e)
	if err == nil {
		n.awaitApplied(ctx, e.Index)
		if n.dns != nil {
			n.dns.Refresh() // so that who asks next gets the answer that was ordered
		}
		if isPersonsOrder(e.Kind) {
			err = n.awaitOrderStored(ctx)
		}
	}
	return e, apiError(err)
}
