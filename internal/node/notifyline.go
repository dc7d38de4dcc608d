package node

import (
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// ownLine is the notify.Line of a node.
type ownLine struct {
	state        func() *state.State
	lastProbes   func(rota.TargetID) (probe.LastProbes, bool)
	ownAddresses func() []netip.Addr
}

// remoteTargets yields the targets on other machines that this node has probed.
func (l ownLine) remoteTargets(st *state.State) iter.Seq2[rota.Target, rota.Streak] {
	return func(yield func(rota.Target, rota.Streak) bool) {
		own := l.ownAddresses()
		for id := range st.TargetSet().IDs() {
			target, _ := st.Target(id)
			if target.Address.IsLoopback() || slices.Contains(own, target.Address) {
				continue
			}
			if last, ok := l.lastProbes(id); ok && !yield(target, last.Streak) {
				return
			}
		}
	}
}

// ReachesNobody counts a refused connection or a bad answer as an answer, because it needs a working line too.
func (l ownLine) ReachesNobody() bool {
	var lastAnswer, lastFall time.Time
	for _, streak := range l.remoteTargets(l.state()) {
		class := streak.Last.Class
		isSilent := class.OwnFailure() || class.Unreachable() && class != rota.ClassRefused
		switch {
		case !isSilent && streak.Last.At.After(lastAnswer):
			lastAnswer = streak.Last.At
		case isSilent && streak.Status != rota.Up && streak.Since.After(lastFall):
			lastFall = streak.Since
		}
	}
	return lastFall.After(lastAnswer)
}

func (l ownLine) MayRecover(since time.Time) bool {
	st := l.state()
	for target, streak := range l.remoteTargets(st) {
		probeBegan := streak.Last.At.Add(-target.Check.Timeout) // at the earliest
		stillFails := streak.Last.Status != rota.Up && probeBegan.After(since)
		if st.Verdict(target.ID).Status == rota.Down && !stillFails {
			return true
		}
	}
	return false
}
