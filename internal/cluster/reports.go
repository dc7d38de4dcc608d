package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/util/clock"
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

// Table returns the table of the current targets, to which reports refer. It is calculated again only when the targets change.
func (n *Node) Table() *reportwire.Table {
	n.tableMu.Lock()
	defer n.tableMu.Unlock()
	n.table = reportwire.TableOfSet(n.State().TargetSet(), n.table)
	return n.table
}

// silence is how long a node has not answered the leader.
type silence struct {
	answered     time.Time
	lasts        time.Duration // a sum of ticks, so it does not grow while the leader stands still
	outOfContact bool
}

// watchContact keeps rota.Report.OutOfContact and MissingVotes up to date until ctx ends.
func (n *Node) watchContact(ctx context.Context) {
	var unreported map[string]silence
	for {
		step := n.timing.nextLook()
		if clock.Pause(ctx, step, nil) != nil {
			return
		}
		answered := map[string]time.Time{}
		if n.State().SpecWithoutServices().Quorum.Dynamic {
			for _, s := range n.consensus.servers() {
				if m := n.fsm.member(s); !m.Self && n.fsm.isVantage(m.Name) {
					answered[m.Name] = n.consensus.transport.contact(s.ID).at
				}
			}
		}
		n.reports.noteAnswers(answered, step, n.clock())
		unreported = n.checkVotes(unreported, step)
	}
}

// noteAnswers takes in when each node has answered last, one step after the call before.
func (s *reportStore) noteAnswers(answered map[string]time.Time, step time.Duration, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.silent
	s.silent = make(map[string]silence, len(answered))
	for name, at := range answered {
		x, known := before[name]
		if known && x.answered.Equal(at) {
			x.lasts += step
		} else {
			x = silence{answered: at}
		}
		if x.lasts >= leader.ContactTimeout && !x.outOfContact {
			x.outOfContact = true
			s.markOutOfContact(name)
		}
		s.silent[name] = x
	}
	for name, x := range before {
		if x.outOfContact && !s.silent[name].outOfContact {
			s.resume(now, func(vantage string) bool { return vantage == name })
		}
	}
}

// markOutOfContact marks the report of a node, or an empty one. s.mu is held.
func (s *reportStore) markOutOfContact(name string) {
	s.log.Warn("a node does not answer, so verdicts are decided without it", "vantage", name)
	old, _ := s.newest.load()
	next := slices.Clone(old)
	i, held := findReport(next, name)
	if !held {
		next = slices.Insert(next, i, &rota.Report{Vantage: name})
	}
	next[i] = withContact(next[i], false)
	s.newest.store(next)
}

// resume lets vantages count again that could not reach this leader. Their reports from before are removed: verdicts may have
// changed since, and an old vote would bring a dead address back. s.mu is held.
func (s *reportStore) resume(now time.Time, isBack func(vantage string) bool) {
	old, _ := s.newest.load()
	var next []*rota.Report
	for _, r := range old {
		switch {
		case !isBack(r.Vantage):
			next = append(next, r)
		case now.Sub(r.At) < leader.ContactTimeout:
			next = append(next, withContact(r, true))
		}
	}
	s.newest.store(next)
}

func withContact(r *rota.Report, has bool) *rota.Report {
	out := *r
	out.OutOfContact = !has
	return &out
}
