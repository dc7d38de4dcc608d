package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/util/text"
)

// Errors of Inbox.Receive, besides ErrNotLeader, reportwire.ErrReport and reportwire.ErrTable. Each tells the sender what to do.
var (
	ErrUnknownVantage  = errors.New("no vantage of this cluster has this name: add it, or stop reporting")
	ErrWrongVantage    = errors.New("the report names another vantage than its sender")
	ErrReplay          = errors.New("a newer report of this vantage was accepted before: send a new one")
	ErrDuplicateSender = errors.New("a newer process reports as the same vantage: give one of them a name and a certificate of its own")
	ErrTooManyReports  = errors.New("too many reports: wait before the next")
	ErrTooOld          = errors.New("the report is too old: send a new one")
)

// Limits for one vantage. An Outbox sends at most two reports a second.
const (
	inboxRate             = 5  // reports a second on average
	inboxBurst            = 20 // reports at once
	maxFormerIncarnations = 16 // that are remembered
	replacedGrace         = 15 * time.Second
)

// Inbox receives the reports of vantages on the leader. All methods may be called at any time from any goroutine.
type Inbox struct {
	node      *Node
	table     func(vantage string) *reportwire.Table
	isVantage func(name string) bool // does not need the table, which takes long to make

	mu      sync.Mutex
	senders map[string]*sender
	unknown uint64 // reports of vantages that are not configured
	warned  time.Time
}

// sender is the state of one vantage.
type sender struct {
	mu       sync.Mutex
	unpacker reportwire.Unpacker
	last     *rota.Report
	began    time.Time // time of the first report of this incarnation
	former   []uint64  // former incarnations, oldest first
	tokens   float64
	filled   time.Time
	lastErr  error // the error of the last report
	stats    VantageStats
}

// NewInbox returns the inbox of a node. table returns the targets of a vantage, and nil if it is not configured; a
// report may contain no others. If table is nil, each vantage of the configuration gets all targets.
func NewInbox(n *Node, table func(vantage string) *reportwire.Table) *Inbox {
	in := &Inbox{node: n, table: table, isVantage: func(v string) bool { return table(v) != nil }, senders: map[string]*sender{}}
	if table == nil {
		in.table, in.isVantage = func(string) *reportwire.Table { return n.Table() }, n.fsm.isVantage
	}
	return in
}

// Receive accepts a packed report. The caller has checked that it comes from the vantage; from is the sender's address
// for people. If another node has passed the report on, age is how long it had it; otherwise 0. A negative age, or one
// above the quorum's max_age (ErrTooOld), is refused. Reports are accepted as soon as the node is elected, so that they
// are there when it begins to judge. b is not kept.
func (in *Inbox) Receive(vantage, from string, age time.Duration, b []byte) error {
	return in.receive(vantage, from, age, func(s *sender, at time.Time) (*rota.Report, error) {
		t := in.table(vantage)
		if t == nil { // it was removed just now
			return nil, ErrUnknownVantage
		}
		e, err := reportwire.ReadHeader(b)
		if err != nil {
			return nil, err
		}
		return s.read(e, vantage, at, len(b), func() (*rota.Report, error) { return s.unpacker.Unpack(t, b, at) })
	})
}

// Take accepts a report of this node's own vantage, which has not been packed. r must not be changed afterwards.
func (in *Inbox) Take(r *rota.Report) error {
	e := reportwire.Header{Vantage: r.Vantage, Incarnation: r.Incarnation, Seq: r.Seq, Sent: r.Sent}
	return in.receive(r.Vantage, "this node", 0, func(s *sender, at time.Time) (*rota.Report, error) {
		return s.read(e, r.Vantage, at, 0, func() (*rota.Report, error) {
			own := *r
			own.At, own.Abstain = at, text.CleanReason("%s", r.Abstain)
			return &own, nil
		})
	})
}

func (in *Inbox) receive(vantage, from string, age time.Duration, read func(s *sender, at time.Time) (*rota.Report, error)) error {
	if !in.node.consensus.leading() {
		return ErrNotLeader
	}
	s := in.sender(vantage, in.isVantage(vantage))
	if s == nil {
		return fmt.Errorf("report of %q: %w", vantage, ErrUnknownVantage)
	}
	now := in.node.clock()
	maxAge := cmp.Or(in.node.State().SpecWithoutServices().Quorum.MaxAge, rota.DefaultMaxAge)
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.checkLimits(age, maxAge, now)
	var r *rota.Report
	if err == nil {
		r, err = read(s, now.Add(-age))
	}
	switch {
	case err == nil:
		if s.lastErr != nil {
			in.node.log.Info("reports are accepted again", "vantage", vantage, "from", from)
		}
		s.lastErr, s.stats.LastRefusal, s.stats.From = nil, "", from
		in.node.reports.add(r) // while locked, so that reports stay in order
		return nil
	case s.lastErr == nil || refusalKind(s.lastErr) != refusalKind(err):
		in.node.log.Warn("report refused", "vantage", vantage, "from", from, "before", s.stats.From, "err", err)
	}
	if s.stats.Refused == nil {
		s.stats.Refused = map[string]uint64{}
	}
	s.stats.Refused[refusalKind(err)]++
	s.lastErr, s.stats.LastRefusal = err, err.Error()
	return fmt.Errorf("report of %s: %w", vantage, err)
}

// refusalKind returns the reason of a refusal for metrics.
func refusalKind(err error) string {
	for _, k := range []struct {
		err  error
		kind string
	}{{ErrTooManyReports, "rate"}, {ErrWrongVantage, "name"}, {ErrReplay, "replay"}, {ErrTooOld, "aged"}, {ErrDuplicateSender, "twice"}, {reportwire.ErrTable, "table"}} {
		if errors.Is(err, k.err) {
			return k.kind
		}
	}
	return "unreadable"
}

// sender returns the state of a vantage; nil if it is not configured.
func (in *Inbox) sender(vantage string, configured bool) *sender {
	in.mu.Lock()
	defer in.mu.Unlock()
	s := in.senders[vantage]
	if configured && s == nil && len(in.senders) >= maxVantages {
		maps.DeleteFunc(in.senders, func(v string, _ *sender) bool { return !in.isVantage(v) })
	}
	if !configured || s == nil && len(in.senders) >= maxVantages {
		delete(in.senders, vantage)
		in.unknown++
		if now := time.Now(); now.Sub(in.warned) >= time.Minute {
			in.warned = now
			in.node.log.Warn("reports were refused: the vantages are not configured, or there are too many", "vantage", vantage, "reports", in.unknown)
		}
		return nil
	}
	if s == nil {
		s = &sender{stats: VantageStats{Vantage: vantage}, tokens: inboxBurst}
		in.senders[vantage] = s
	}
	return s
}

// checkLimits checks the rate and the age of a report before it is read.
func (s *sender) checkLimits(age, maxAge time.Duration, now time.Time) error {
	if !s.filled.IsZero() {
		s.tokens = min(inboxBurst, s.tokens+inboxRate*now.Sub(s.filled).Seconds())
	}
	s.filled = now
	if s.tokens < 1 {
		return ErrTooManyReports
	}
	s.tokens--
	switch {
	case age < 0:
		return fmt.Errorf("%w: its time is %v in the future", reportwire.ErrReport, -age)
	case age > maxAge:
		return fmt.Errorf("%w: %v, with a max_age of %v", ErrTooOld, age, maxAge)
	}
	return nil
}

// read checks the order of a report that was made at a time, and reads it. Reports of one process are ordered by their
// numbers, those of different processes by time. size is that of the packed report.
func (s *sender) read(e reportwire.Header, vantage string, at time.Time, size int, unpack func() (*rota.Report, error)) (*rota.Report, error) {
	known := !s.began.IsZero()
	switch {
	case e.Vantage != vantage:
		return nil, fmt.Errorf("%w: it says %q", ErrWrongVantage, text.CleanReason("%s", e.Vantage))
	case e.Incarnation == 0 || e.Seq == 0:
		return nil, fmt.Errorf("%w: its number or incarnation is missing", reportwire.ErrReport)
	case known && e.Incarnation == s.stats.Incarnation:
		if e.Seq <= s.stats.Seq {
			return nil, fmt.Errorf("%w: number %d after %d", ErrReplay, e.Seq, s.stats.Seq)
		}
	case slices.Contains(s.former, e.Incarnation):
		// Reports of the previous process may arrive late. After that time, the process must still be running.
		if at.Sub(s.began) <= replacedGrace {
			return nil, fmt.Errorf("%w: it is from the previous process", ErrReplay)
		}
		s.stats.DuplicateSeen = at
		return nil, ErrDuplicateSender
	case at.Before(s.stats.At):
		return nil, fmt.Errorf("%w: it was made %v before that one", ErrReplay, s.stats.At.Sub(at))
	}
	r, err := unpack()
	if err != nil {
		return nil, err
	}
	last := s.last
	s.last = r
	if !known || e.Incarnation != s.stats.Incarnation {
		if known {
			s.former = append(s.former, s.stats.Incarnation)
			s.former = s.former[max(0, len(s.former)-maxFormerIncarnations):]
		}
		s.began = at
	}
	st := &s.stats
	st.Incarnation, st.Seq, st.At = e.Incarnation, e.Seq, at
	st.Offset = 0
	if !e.Sent.IsZero() {
		st.Offset = at.Sub(e.Sent)
	}
	st.Accepted++
	st.Bytes += uint64(size)
	st.LastBytes = size
	if o := r.Opinions; last != nil && last.Abstain == r.Abstain && len(o) == len(last.Opinions) && (len(o) == 0 || &o[0] == &last.Opinions[0]) {
		st.Unchanged++
	}
	return r, nil
}

// Stats returns the statistics of each vantage since this node started, sorted, and the number of reports of vantages
// that are not configured.
func (in *Inbox) Stats() (vantages []VantageStats, unknown uint64) {
	in.mu.Lock()
	senders := slices.Collect(maps.Values(in.senders))
	unknown = in.unknown
	in.mu.Unlock()
	for _, s := range senders {
		s.mu.Lock()
		st := s.stats
		st.Refused = maps.Clone(st.Refused)
		s.mu.Unlock()
		vantages = append(vantages, st)
	}
	slices.SortFunc(vantages, func(a, b VantageStats) int { return cmp.Compare(a.Vantage, b.Vantage) })
	return vantages, unknown
}

// VantageStats are counters of the reports that a node got from one vantage.
type VantageStats struct {
	Vantage       string            `json:"vantage"`
	From          string            `json:"from,omitempty"` // address of the sender of the last report
	Incarnation   uint64            `json:"incarnation"`
	Seq           uint64            `json:"seq"`
	At            time.Time         `json:"at,omitzero"`           // time of the last report, by this node's clock
	Offset        time.Duration     `json:"offset_ns"`             // how far its clock is behind ours, network delay included
	Accepted      uint64            `json:"taken"`                 // reports
	Unchanged     uint64            `json:"unchanged"`             // of the accepted reports
	Bytes         uint64            `json:"bytes"`                 // of the accepted reports
	LastBytes     int               `json:"last_bytes"`            // of the last accepted report
	Refused       map[string]uint64 `json:"refused,omitempty"`     // by reason: rate, unreadable, name, replay, aged, twice, table
	DuplicateSeen time.Time         `json:"twice,omitzero"`        // when two processes last reported as this vantage
	LastRefusal   string            `json:"last_refused,omitzero"` // why the last report was refused; empty: it was accepted
}
