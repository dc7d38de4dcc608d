package node

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/page"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// openAPI makes the API and the web pages, and binds their sockets.
func (n *Node) openAPI(cfg *config.Config) error {
	n.collector = api.NewCollector(api.CollectorOptions{
		Source: decidedSource{&n.states}, Records: n.mode.Records, Reports: n.knownReports, Cluster: n.clusterStatus, VantageStats: n.vantageStats,
		Publishers: n.publisherStatus, Proof: n.dnsWatch.Proof, LastSeen: n.dnsWatch.LastSeen, Frozen: n.freeze.current, Answered: n.states.answered,
		Failover: n.failover.report, Probe: n.prober.Evidence,
		Node: n.name, Version: build.Version(), Now: n.mode.Now,
	})
	if cfg.API.AutoTLS {
		_ = n.apiCertificate.RenewIfDue(lifecycle.Ended) // do not ask other nodes before this one runs
	}
	options, err := n.apiOptions(cfg)
	if err != nil {
		return err
	}
	if n.api, err = api.New(options); err != nil {
		return err
	}
	n.Pages = page.Add(page.Options{
		API: n.api, History: options.History, Probe: n.prober.Evidence, Node: n.name, Version: build.Version(), Now: n.mode.Now,
	})
	return n.api.Listen(context.Background())
}

// withOwnLog returns an operation that needs the node's own log. A standby gets here only if it could not pass the request on.
func withOwnLog[In, Out any](m mode, do func(context.Context, *ownLog, In) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (out Out, _ error) {
		own, err := m.needOwnLog()
		if err != nil {
			return out, err
		}
		return do(ctx, own, in)
	}
}

// Order commits an event as the API does; see leaderAccess.order. The event says when it was given, because it may be
// sent again, or arrive after its client has given up.
func (n *Node) Order(ctx context.Context, e state.Event) (state.Event, error) {
	if membership.IsPersonsOrder(e.Kind) {
		e.Given = cmp.Or(e.Given, n.mode.Now().UTC().Round(0))
	}
	return n.mode.leader().order(ctx, e)
}

// apiOptions connects the API with the node.
func (n *Node) apiOptions(cfg *config.Config) (api.Options, error) {
	o := api.Options{
		Source: n.mode,
		Append: n.Order,
		ToLeader: func(w http.ResponseWriter, r *http.Request, takesHere bool) bool {
			return !(takesHere && n.dns != nil && n.local.takesOrders()) && n.mode.leader().passOn(w, r)
		},
		Records:      n.mode.Records,
		Reports:      n.knownReports,
		Now:          n.mode.Now,
		Say:          n.sendSelfReport,
		JudgeHost:    n.judgeHost,
		VantageStats: n.vantageStats,
		Publishers:   n.publisherStatus,
		AskLeader:    n.factsCopier.Ask,
		LeaderFacts:  n.factsCopier.Facts,
		Plan: withOwnLog(n.mode, func(ctx context.Context, own *ownLog, publisher string) ([]api.Plan, error) {
			return own.publishing.plan(ctx, publisher)
		}),
		Proof:        n.dnsWatch.Proof,
		Agreement:    n.dnsWatch.Agreement,
		LastSeen:     n.dnsWatch.LastSeen,
		Removal:      n.dnsWatch.Removal,
		Incidents:    &n.incidents.Journal,
		Unstable:     n.prober.Unstable,
		CutOff:       func() time.Time { return n.notifier.CutOffSince() },
		Repeating:    n.prober.FailingRepeatedly,
		Crashing:     n.prober.StillFailing,
		Failover:     n.failover.report,
		Judge:        n.failover.judgeService,
		OldTTLs:      n.oldTTLs.current,
		Propagation:  n.dnsWatch.Propagation,
		ParentDS:     n.dnsWatch.ParentDSForPerson,
		Cluster:      n.clusterStatus,
		Traffic:      n.trafficOfNodes,
		Locations:    n.geoIP.Locations,
		Probes:       n.probes,
		FirstFailure: n.prober.FirstFailure,
		ProbeOnce:    func(ctx context.Context, t rota.Target) status.Probe { return build.APIProbe(n.prober.Once(ctx, t)) },
		Replay:       n.replay,
		History:      api.StoredHistory{Store: n.history.Store},
		Config:       func() iter.Seq[[]byte] { return n.current.config().WithAdded(n.mode.State()).EffectiveParts() },
		ConfigDigest: func() string { return n.current.config().TextDigest },
		ReadsConfig:  func() bool { return n.current.Load().file.Reading },
		Skipped: func() (warnings []string) {
			for _, p := range n.current.config().Skipped {
				warnings = append(warnings, p.Error())
			}
			return warnings
		},
		Reload:  n.reloadOnRequest,
		Backups: backups{n.mode, n.dir},
		WhatIf:  n.whatIf,
		ChangeService: withOwnLog(n.mode, func(ctx context.Context, own *ownLog, q state.ServiceRequest) (state.ServiceResult, error) {
			return own.requests.Change(ctx, q)
		}),
		AwaitConfirmed: func(ctx context.Context) error {
			own, err := n.mode.needOwnLog()
			if err != nil {
				return err
			}
			return own.requests.BeforeRead(ctx)
		},
		Definition: config.DefinitionOf, DefinitionSchemas: build.DefinitionSchemas,
		Ready:         n.ready,
		Frozen:        n.freeze.current,
		Answered:      n.states.answered,
		Freeze:        n.freeze.freeze,
		Thaw:          n.freeze.thaw,
		Registry:      n.registry(),
		TestReceivers: n.notifier.testReceivers,
		MetricsPath:   cfg.Metrics.Path,
		Socket:        n.Socket(),
		Listen:        cfg.API.Listen,
		Network:       n.environment.Network,
		Node:          cfg.Node.Name,
		Version:       build.Version(),
		Log:           n.log.With("component", "api"),
	}
	var err error
	o.Admission, err = n.admissionOf(cfg.API)
	if own := n.own.Load(); own != nil && own.net != nil {
		o.Operator = own.members
	}
	o.ProofIsOff = func(publisher string) bool { return n.current.config().PublisherNamed(publisher).Proof.Off }
	o.WantsOf = n.current.wantsOf
	o.Cuts = n.current.cuts
	o.SiteCountries = func() map[string]rota.Area { return n.current.config().SiteCountries }
	if hasLocalDecider(n.current.config()) {
		o.DecidesHere, o.Append = n.mayDecideAlone, n.orderAndApply
		o.LocalState, o.LocalRecords, o.AppendHere = n.states.decided, n.local.Records, n.orderHereAndVouch
		o.LocalChanged = n.local.changed.Wait
	}
	if n.dns != nil {
		o.NameServer = func() status.NameServer {
			d := n.current.config().DNS
			ns := status.NameServer{Zones: d.ZoneNames(), ECS: d.ECS}
			for _, at := range n.dns.Addrs() {
				ns.Addresses = append(ns.Addresses, at.String())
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
func (n *Node) admissionOf(c config.API) (auth.Admission, error) {
	a, err := build.AdmissionOf(c)
	if c.AutoTLS {
		a.Certificate = n.apiCertificate.Get
	}
	if c.ACME != nil {
		a.Certificate = n.acme.after(n.api)
	}
	return a, err
}

// applyTimeout limits how long a request waits until an ordered event is in this node's state. The answer then shows
// the change.
const applyTimeout = 5 * time.Second

// orderTimeout is how long a request to the API waits until an event is stored. After that the answer says that
// it is not confirmed yet. Commands wait for half a minute, and a new leader is usually elected earlier.
const orderTimeout = 20 * time.Second

// serveRegister registers the host of an agent, under the agent's name.
func (own *ownLog) serveRegister(rw http.ResponseWriter, r *http.Request) {
	from, ok := link.PeerOf(r.Context())
	if !ok || from.Role != link.Agent || !membership.IsAcceptedAgent(own.raft.State(), from.Name) {
		membership.WriteAnswer(rw, http.StatusForbidden, nil, errors.New("only accepted agents (vantage.agents.accept) can register their hosts here"))
		return
	}
	var req api.RegisterRequest
	if status, err := membership.ReadRequest(rw, r, membership.MaxRequest, &req); err != nil {
		membership.WriteAnswer(rw, status, nil, err)
		return
	}
	out, err := own.node.api.Hosts.Register(r.Context(), api.Registrant{Actor: "agent:" + from.Name, Host: from.Name, From: auth.From(r)}, req)
	membership.WriteAnswer(rw, http.StatusUnprocessableEntity, out, err)
}

// probes returns the last probes of a target.
func (n *Node) probes(id rota.TargetID) (status.TargetProbes, bool) {
	last, ok := n.prober.LastProbes(id)
	if !ok {
		return status.TargetProbes{}, false
	}
	out := status.TargetProbes{Streak: last.Streak, Recent: make([]status.Probe, 0, len(last.Traces))}
	evidence := n.prober.Evidence(id)
	out.Unexamined, out.IsRedirected = evidence.Unexamined, evidence.Redirect != "" || evidence.SawHTTPS
	for _, t := range last.Traces {
		out.Recent = append(out.Recent, build.APIProbe(t))
	}
	return out, true
}

func (n *Node) apiTroubles() []rota.Trouble {
	out := rota.TroublesOf(rota.TroubleAPIListen, n.api.Missing())
	if n.current.config().API.AutoTLS {
		out = append(out, rota.TroublesOf(rota.TroubleAPICertificate, n.apiCertificate.RenewalError())...)
	}
	return out
}
