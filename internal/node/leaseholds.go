package node

import (
	"cmp"
	"context"
	"time"

	"github.com/rota-dns/rota/internal/util/clock"
)

// keepUnstored treats the failovers with manual failback that a term has not stored as if this replica had made them alone. Otherwise they would end with the term.
func (m *leaseMode) keepUnstored(t *leaseTerm) {
	l, stored := m.node.local, cmp.Or(t.store.stored.Load(), m.follower.current.Load().state)
	if failovers := t.own.raft.State().FailoversSince(stored); len(failovers) > 0 && m.node.dns != nil {
		l.decide(func() { l.local.Hold(m.node.name, failovers) })
	}
}

// watchUnstored calls keepUnstored after each failed try to store the state, because the process may not live until the end of its term.
func (m *leaseMode) watchUnstored(ctx context.Context, t *leaseTerm) error {
	for clock.Pause(ctx, time.Hour, t.store.progress.Wait()) == nil {
		if t.store.failsStandbys() {
			m.keepUnstored(t)
		}
	}
	return nil
}
