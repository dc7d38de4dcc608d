package cluster

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// maxVantages limits the number of vantages whose reports are kept.
const maxVantages = 1024

// reportStore holds the newest report of each vantage.
type reportStore struct {
	log *slog.Logger
	fsm *fsm

	mu     sync.Mutex             // held to write newest, and guards the fields after it
	newest latest[[]*rota.Report] // sorted by vantage
	term   uint64                 // in which the reports were read last
	silent map[string]silence     // of the other nodes in this term, by name
}

// add replaces the report of a vantage. r must not be changed afterwards.
func (s *reportStore) add(r *rota.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.silent[r.Vantage].outOfContact {
		r = withContact(r, false)
	}
	old, _ := s.newest.load()
	next := slices.Clone(old)
	if i, held := findReport(next, r.Vantage); held {
		next[i] = r
		s.newest.store(next)
		return
	}
	if len(next) >= maxVantages {
		gone := s.removable(next)
		if gone < 0 {
			s.log.Warn("too many vantages report; this one is ignored", "vantage", r.Vantage, "limit", maxVantages)
			return
		}
		next = slices.Delete(next, gone, gone+1)
	}
	i, _ := findReport(next, r.Vantage)
	s.newest.store(slices.Insert(next, i, r))
}

// removable returns the oldest report of a vantage that is no longer configured; -1: none.
func (s *reportStore) removable(rs []*rota.Report) int {
	gone := -1
	for i, r := range rs {
		if r.Vantage != rota.OwnAgent && !s.fsm.isVantage(r.Vantage) && (gone < 0 || r.At.Before(rs[gone].At)) {
			gone = i
		}
	}
	return gone
}

// load returns the reports, and a channel that is closed when they change. Each term begins without the silences of the last.
func (s *reportStore) load(now time.Time) ([]*rota.Report, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	term := s.fsm.state().Lead().Term
	if s.term != 0 && s.term != term {
		s.silent = nil
		s.resume(now, func(vantage string) bool { return vantage != rota.OwnAgent })
	}
	s.term = term
	return s.newest.load()
}

// Reports returns the newest report of each vantage that the leader has, sorted. The caller must not change them.
func (n *Node) Reports() []*rota.Report {
	rs, _ := n.reports.load(n.clock())
	return slices.Clone(rs)
}

// ReportsChanged returns a channel that is closed when Reports changes after this call.
func (n *Node) ReportsChanged() <-chan struct{} {
	_, changed := n.reports.newest.load()
	return changed
}

func findReport(rs []*rota.Report, vantage string) (int, bool) {
	return slices.BinarySearchFunc(rs, vantage, func(r *rota.Report, v string) int { return cmp.Compare(r.Vantage, v) })
}
