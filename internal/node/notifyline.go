package node

import (
	"context"
	"iter"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// ownLine is the notify.Line of a node.
type ownLine struct {
	state        func() *state.State
	lastProbes   func(rota.TargetID) (probe.LastProbes, bool)
	ownAddresses func() []netip.Addr

	now        func() time.Time // as notify.View.Now; quorums and writes have times of the machine's clock
	lastQuorum func() time.Time
	publishers func() []status.PublisherStatus
	locations  func() []readiness.Publisher // where the publishers write
}

// remoteTargets yields the targets on other machines that this node has probed.
func (l ownLine) remoteTargets(st *state.State) iter.Seq2[rota.Target, rota.Streak] {
	return func(yield func(rota.Target, rota.Streak) bool) {
		own := l.ownAddresses()
		for id := range st.TargetSet().IDs() {
			target, _ := st.Target(id)
			if !isRemote(target.Address, own) {
				continue
			}
			if last, ok := l.lastProbes(id); ok && !yield(target, last.Streak) {
				return
			}
		}
	}
}

// Silence counts a refused connection or a bad answer as an answer, because it needs a working line too.
func (l ownLine) Silence() notify.Silence {
	var lastAnswer, lastProbe time.Time
	var falls []time.Time
	for target, streak := range l.remoteTargets(l.state()) {
		class := streak.Last.Class
		isSilent := class.OwnFailure() || class.Unreachable() && class != rota.ClassRefused
		switch {
		case !isSilent:
			lastAnswer = rota.Later(lastAnswer, streak.Last.At)
		case streak.Status != rota.Up:
			falls = append(falls, streak.Since)
			lastProbe = rota.Later(lastProbe, probeBegan(target, streak))
		}
	}
	falls = slices.DeleteFunc(falls, func(fall time.Time) bool { return !fall.After(lastAnswer) })
	if len(falls) == 0 {
		return notify.Silence{}
	}
	return notify.Silence{From: slices.MinFunc(falls, time.Time.Compare), Until: lastProbe}
}

// probeBegan returns the earliest time at which the last probe of a target can have begun.
func probeBegan(target rota.Target, streak rota.Streak) time.Time {
	return streak.Last.At.Add(-target.Check.Timeout)
}

func (l ownLine) MayRecover(since time.Time) bool {
	st := l.state()
	for target, streak := range l.remoteTargets(st) {
		stillFails := streak.Last.Status != rota.Up && probeBegan(target, streak).After(since)
		if st.Verdict(target.ID).Status == rota.Down && !stillFails {
			return true
		}
	}
	return false
}

func (l ownLine) IsRemote(a netip.Addr) bool { return isRemote(a, l.ownAddresses()) }

func isRemote(a netip.Addr, own []netip.Addr) bool {
	return !a.IsLoopback() && !slices.Contains(own, a)
}

func (l ownLine) LastContact() time.Time {
	last, locations := l.lastQuorum(), sync.OnceValue(l.locations)
	for _, p := range l.publishers() {
		var written time.Time
		for _, zone := range p.Zones {
			written = rota.Later(written, zone.Written)
		}
		if written.After(last) && l.writesToOtherMachine(p, locations()) {
			last = written
		}
	}
	if last.IsZero() {
		return last
	}
	return l.now().Add(-time.Since(last))
}

// writesToOtherMachine is false if that is not certain, as with a command, or with the API server of Kubernetes.
func (l ownLine) writesToOtherMachine(p status.PublisherStatus, locations []readiness.Publisher) bool {
	mayBeLocal := func(s readiness.Server) bool {
		return len(s.Addresses) == 0 || slices.ContainsFunc(s.Addresses, func(a netip.Addr) bool { return !l.IsRemote(a) })
	}
	return slices.ContainsFunc(locations, func(at readiness.Publisher) bool {
		isAtHost := at.Kind == readiness.Hosted && p.Type != "kubernetes-service"
		isAtOtherServers := at.Kind == readiness.OwnServers && !slices.ContainsFunc(at.Primaries, mayBeLocal)
		return at.Name == p.Publisher && (isAtHost || isAtOtherServers)
	})
}

// newOwnLine needs n.prober and n.machines.
func (n *Node) newOwnLine(now func() time.Time) ownLine {
	return ownLine{
		state: n.states.decided, lastProbes: n.prober.LastProbes, ownAddresses: n.machines.ownAddresses,
		now: now, lastQuorum: n.lastQuorum, publishers: n.current.publisherStatus,
		locations: func() []readiness.Publisher {
			return evidence.Publishers(context.Background(), n.current.config(), n.machines.lastResolved)
		},
	}
}

// lastQuorum returns when this node last had a quorum that includes other nodes, or zero.
func (n *Node) lastQuorum() time.Time {
	own := n.own.Load()
	if own == nil || own.raft.Status().Voters < 2 {
		return time.Time{}
	}
	return own.raft.Contact().Last
}
