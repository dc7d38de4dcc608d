package node

import (
	"cmp"
	"context"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// keepUnstored treats the failures and holds that a term has not stored as if this replica had decided them alone. Otherwise they would end with the term.
func (m *leaseMode) keepUnstored(t *leaseTerm) {
	l, stored := m.node.local, cmp.Or(t.store.stored.Load(), m.follower.current.Load().state)
	if m.node.dns == nil {
		return
	}
	st := t.own.raft.State()
	var failures []rota.Verdict
	for _, id := range state.ChangedVerdicts(stored, st) {
		if v := st.Verdict(id); v.Status == rota.Down && stored.Verdict(id).Status == rota.Up {
			failures = append(failures, v)
		}
	}
	m.node.localFile.setUnstored(failures)
	if failovers := st.FailoversSince(stored); len(failovers) > 0 {
		l.decide(func() { l.local.Hold(m.node.name, failovers) })
	}
}

// watchUnstored calls keepUnstored after each failed try to store the state, because the process may not live until the end of its term.
func (m *leaseMode) watchUnstored(ctx context.Context, t *leaseTerm) error {
	for clock.Pause(ctx, time.Hour, t.store.progress.Wait()) == nil {
		if t.store.failsStandbys() {
			m.keepUnstored(t)
		} else {
			m.node.localFile.setUnstored(nil)
		}
	}
	return nil
}
