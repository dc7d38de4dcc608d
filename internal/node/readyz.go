package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Readiness says where clients are sent. A process is not ready until it has what it needs to answer, and while it knows that others have newer
// answers. What fails later for all alike, such as the API server of Kubernetes, a majority or a DNS provider, leaves it ready: the last good
// answers are better than none.

// ready returns why this node should not get queries, or nil.
func (n *Node) ready() error {
	if err := n.mode.whyNotStarted(); err != nil {
		return err
	}
	own, st := n.own.Load(), n.State()
	lacks := cmp.Or(whyNoAnswers(st, n.current.config(), &n.access), n.keys.Missing(st))
	if own == nil {
		return lacks
	}
	if text := own.members.Others.WhyYields(); text != "" {
		return errors.New(text)
	}
	if source := n.unreadCluster(st); lacks == nil && source != "" {
		return errUnread(source)
	}
	return cmp.Or(lacks, own.members.WhyBehind())
}

// unreadCluster is foundservices.Sources.Unread. A standby reads no cluster.
func (n *Node) unreadCluster(st *state.State) string {
	if own := n.own.Load(); own != nil {
		return own.discovery.Unread(n.current.Load().kubernetes, st)
	}
	return ""
}

// accessTroubles says that this node could not read its Kubernetes clusters if it led. The leader has the errors of its watches.
func (n *Node) accessTroubles() []rota.Trouble {
	if n.Leads() {
		return nil
	}
	return rota.TroublesOf(rota.TroubleKubernetesAccess, n.access.missing(n.State(), n.current.config()))
}

// whyNoAnswers returns what a state lacks to answer for a configuration, or nil.
func whyNoAnswers(st *state.State, cfg *config.Config, access *kubernetesAccess) error {
	if st.ServiceList().Len() == 0 && cfg.Services.Len() > 0 {
		return errors.New("no state yet")
	}
	if name, ok := st.Undecided(); ok {
		return fmt.Errorf("service %s has no answer yet", name.Short())
	}
	return access.missing(st, cfg)
}

func errUnread(source string) error {
	return fmt.Errorf("the Kubernetes cluster %q has not been read yet", source)
}

// kubernetesAccess finds out after a start whether this process can read its Kubernetes clusters. Only the leader watches them, and a state without
// services of a cluster does not say whether there are none, or nobody can read them.
type kubernetesAccess struct {
	granted atomic.Bool           // it stays true
	err     atomic.Pointer[error] // of the last attempt; nil: there was none
}

const accessRetry = 2 * time.Second

// check asks the clusters of which the state has no services, until all have answered. Then it waits until ctx ends.
func (a *kubernetesAccess) check(ctx context.Context, state func() *state.State, current func() *config.Config) error {
	var of *config.Config
	var k *build.Kubernetes
	for {
		var err error
		if cfg := current(); cfg != of {
			if k, err = build.NewKubernetes(cfg); err == nil {
				of = cfg
			}
		}
		if err == nil {
			err = k.CheckAccess(ctx, state())
		}
		if err == nil {
			break
		}
		a.err.Store(&err)
		if clock.Pause(ctx, accessRetry, nil) != nil {
			return nil
		}
	}
	a.granted.Store(true)
	<-ctx.Done()
	return nil
}

// missing returns an error if a state has no services of a cluster, and this process has never been able to read it.
func (a *kubernetesAccess) missing(st *state.State, cfg *config.Config) error {
	i := slices.IndexFunc(cfg.Kubernetes, func(k rota.KubernetesSource) bool { return !slices.Contains(st.Catalog().Sources(), k.Name) })
	if i < 0 || a.granted.Load() {
		return nil
	}
	if err := a.err.Load(); err != nil {
		return *err
	}
	return errUnread(cfg.Kubernetes[i].Name)
}

// readinessEvery is how often readiness is checked for the log. A usual start is shorter.
const readinessEvery = 5 * time.Second

// logReadiness logs why this process is not ready, and when it is again, until ctx ends. /readyz does not tell the reason to a probe without a token.
func logReadiness(ctx context.Context, log *slog.Logger, ready func() error) error {
	for logged := ""; clock.Pause(ctx, clock.Aligned(readinessEvery), nil) == nil; {
		switch err := ready(); {
		case err != nil && err.Error() != logged:
			logged = err.Error()
			log.Warn("rota is not ready", "reason", logged)
		case err == nil && logged != "":
			logged = ""
			log.Info("rota is ready")
		}
	}
	return nil
}

// notifyWhenReady tells systemd when the node is ready, and that it is alive as long as its loops are not stuck.
func (n *Node) notifyWhenReady(ctx context.Context) error {
	n.awaitReady(ctx)
	return lifecycle.NotifySystemd(ctx, n.log, n.loops)
}

// loops returns the loops without which the node decides or writes nothing.
func (n *Node) loops() (out []publish.Loop) {
	if own := n.own.Load(); own != nil {
		out = append(out, publish.Loop{Name: "state machine", Steps: own.raft.ApplySteps()})
	}
	for _, p := range n.current.Load().publishers {
		out = append(out, p.Loops()...)
	}
	return out
}

// awaitReady waits until every service has an answer, for 20 seconds at most. Then the node answers with what it has.
// It also waits for strict names, so that a rolling restart does not stop the only node that answers for them.
func (n *Node) awaitReady(ctx context.Context) {
	enough := time.NewTimer(20 * time.Second)
	defer enough.Stop()
	arrived := n.mode.CaughtUp()
	for {
		changed := n.mode.Changed()
		if n.ready() == nil && !n.awaitsStrictNames() {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-enough.C:
			return
		case <-arrived:
			arrived = nil
		case <-changed:
		case <-time.After(time.Second): // a Kubernetes cluster without Services changes no state
		}
	}
}
