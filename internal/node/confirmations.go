package node

import (
	"net/netip"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// confirmations lets all publishers use the rota.Confirmations of the term.
type confirmations struct {
	mu     sync.Mutex // guards ofTerm
	ofTerm rota.Confirmations
}

// reset clears everything at the beginning of a term.
func (e *confirmations) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ofTerm = rota.Confirmations{}
}

func (e *confirmations) update(st *rota.State, reports []*rota.Report, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ofTerm.Update(st, reports, now)
}

func (e *confirmations) unconfirmed(st *rota.State, name rota.Name) []netip.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ofTerm.Unconfirmed(st, name)
}

// unconfirmed returns the endpoints of a service whose records must not change. Only the leader gets the reports that
// confirm them.
func (n *Node) unconfirmed(name rota.Name) []netip.Addr {
	if n.leadingTerm.Load() == 0 {
		return nil
	}
	return n.confirmations.unconfirmed(n.raft.State(), name)
}
