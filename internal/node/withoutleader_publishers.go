package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/clock"
)

// firstReadWithin is how soon a node with a working line has read the DNS after it has lost the other node.
const firstReadWithin = 2 * electedWithin

// pairing is for publishers with without_leader: failover. It says when one of two voters writes alone, and when a leader does again.
type pairing struct {
	raft             *cluster.Node
	net              *membership.Network // nil: there are no other members
	current          *currentConfig
	local            *localDecider
	report           func() *rota.Report
	decisionsChanged *lifecycle.Signal
	contact          func() rota.Contact
	started          time.Time

	settled atomic.Bool // this node leads, and neither of the two decides alone
	wasPair atomic.Bool // this node has led as one of two voters, and has not seen them settle since a third has voted
}

// optionsOf returns publish.Options.Pair.
func (p *pairing) optionsOf(c config.Publisher) *publish.Pair {
	if !c.WritesAlone() || p.net == nil {
		return nil
	}
	return &publish.Pair{
		Node: shortHash(p.raft.Status().NodeID), ReadGap: c.AloneReadGap, Permit: p.permit, Findings: p.findings,
		FailedOver: p.local.hold,
		Unsettled:  func() bool { return !p.settled.Load() && (p.wasPair.Load() || p.applies()) },
	}
}

// shortHash keeps fences short.
func shortHash(ids ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(ids, " ")))
	return hex.EncodeToString(sum[:5])
}

// voters returns the ids of this node and of the other voter, and false unless it is one of exactly two.
func (p *pairing) voters() (self, other string, ok bool) {
	all := slices.DeleteFunc(p.raft.Members(), func(m cluster.Member) bool { return !m.Voter })
	i := slices.IndexFunc(all, func(m cluster.Member) bool { return m.Self })
	if len(all) != 2 || i < 0 {
		return "", "", false
	}
	return all[i].ID, all[1-i].ID, true
}

// applies reports whether this node would write to some DNS without a leader.
func (p *pairing) applies() bool {
	if !slices.ContainsFunc(p.current.Load().publishers, (*publish.Publisher).WritesAlone) {
		return false
	}
	_, _, ok := p.voters()
	return ok
}

func (p *pairing) permit() provider.Permit {
	self, other, ok := p.voters()
	if !ok {
		return provider.Permit{}
	}
	return provider.Permit{Voters: shortHash(min(self, other), max(self, other)), Config: p.raft.State().Revision().Index()}
}

func (p *pairing) findings() (publish.Findings, bool) {
	c := p.local.current.Load()
	if !c.decidesAlone() || !p.applies() {
		return publish.Findings{}, false
	}
	since := p.local.stalledSince() // a copy also outlasts the stall, and a restart
	f := publish.Findings{State: c.state, Report: p.report(), LongApart: p.isLongApart(), Started: p.started}
	return f, !since.IsZero() && time.Since(since) >= leader.LocalAfter
}

// isLongApart returns publish.Findings.LongApart. A contact that ended right after this node's start does not count,
// because no leader had the time to take the zones back.
func (p *pairing) isLongApart() bool {
	contact := p.contact()
	endedLongAgo := time.Since(contact.Last) > firstReadWithin
	endedAtStart := contact.Last.Sub(p.started) < leader.LocalAfter
	return contact.Lost && (endedLongAgo || endedAtStart)
}

func (p *pairing) isAlone() bool {
	_, alone := p.findings()
	return alone
}

// runAlone runs the publishers whenever this node writes alone.
func (p *pairing) runAlone(ctx context.Context) error {
	return p.whenever(ctx, p.isAlone, func(ctx context.Context) error {
		var period publish.AlonePeriod
		return p.current.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
			for _, publisher := range now.publishers {
				if !publisher.WritesAlone() {
					continue
				}
				g.Go(func() error {
					if err := publisher.RunAlone(ctx, &period); err != nil { // it is in the configuration, and must not stop the node
						p.local.log.Error("a publisher cannot write without a leader", "publisher", publisher.Name(), "err", err)
					}
					return nil
				})
			}
		})
	})
}

// runAsLeader is Publisher.Run, but gives way to runAlone: a leader that commits nothing keeps its term.
func (p *pairing) runAsLeader(ctx context.Context, publisher *publish.Publisher, term uint64) error {
	if !publisher.WritesAlone() {
		return publisher.Run(ctx, term)
	}
	return p.whenever(ctx, func() bool { return !p.isAlone() }, func(ctx context.Context) error { return publisher.Run(ctx, term) })
}

// whenever runs a task each time that a condition holds, for as long as it does. It returns when ctx ends or the task fails.
func (p *pairing) whenever(ctx context.Context, holds func() bool, task func(context.Context) error) error {
	await := func(ctx context.Context, want bool) {
		for changed := p.local.changed.Wait(); holds() != want && clock.Pause(ctx, localEvery, changed) == nil; {
			changed = p.local.changed.Wait()
		}
	}
	for await(ctx, true); ctx.Err() == nil; await(ctx, true) {
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return task(ctx) })
		g.Go(func() error { await(ctx, false); return context.Canceled })
		if err := g.Wait(); !errors.Is(err, context.Canceled) {
			return err
		}
	}
	return nil
}

// watchCopies keeps settled up to date while this node leads. The vote of a third node does not end the watch, because
// the second node may still have a hold that the leader lacks.
func (p *pairing) watchCopies(ctx context.Context) error {
	defer p.settled.Store(false)
	defer p.wasPair.Store(false)
	var partner string
	for {
		isPair := p.applies()
		if isPair {
			_, partner, _ = p.voters()
		} else if p.settled.Load() {
			partner = ""
		}
		p.wasPair.Store(partner != "")
		settled := partner != "" && !p.local.current.Load().decidesAlone() && !p.mayHaveCopy(ctx, partner, isPair)
		if p.settled.Swap(settled) != settled {
			p.decisionsChanged.Fire()
		}
		if clock.Pause(ctx, clock.Aligned(localEvery), nil) != nil {
			return nil
		}
	}
}

// mayHaveCopy asks the other node of the pair. Its silence counts only if isPair, because three voters must go on
// without a dead node.
func (p *pairing) mayHaveCopy(ctx context.Context, partner string, isPair bool) (has bool) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if err := p.net.Call(ctx, partner, http.MethodGet, membership.AlonePath, nil, &has); err != nil {
		return isPair
	}
	return has
}

func (p *pairing) serveHasCopy(context.Context, link.Identity, struct{}) (bool, error) {
	return p.local.resuming.Load() || p.local.current.Load().decidesAlone(), nil
}
