package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
)

// Times of a report that fails.
const (
	reportTimeout = 5 * time.Second // of one report
	reportRetry   = time.Second     // pause after a failure; doubled each time, up to rota.ReportInterval
)

// Outbox sends the reports of one vantage to the leader: when they change, regularly when they do not, and at once to a
// new leader. Each report is complete, so a failed one is not sent again.
type Outbox struct {
	Vantage string                                    // name of the vantage
	Report  func() *rota.Report                       // returns the current report; the Outbox sets its vantage and number
	Table   func() *reportwire.Table                  // returns the targets of the vantage
	Leader  func() string                             // returns the leader; empty: none is known, and nothing is sent. nil: Send finds the leader
	Send    func(ctx context.Context, b []byte) error // sends a packed report to the leader
	Local   func() *Inbox                             // returns the inbox of the leader if it is in this process; then a report needs neither packing nor a table. nil: it never is
	Log     *slog.Logger                              // nil: silent

	// Each returns a channel that is closed when the result of Report, Table or Leader changes. nil: the result is
	// checked at each sending.
	ReportChanged, TableChanged, LeaderChanged func() <-chan struct{}
}

// delivery is a report, its targets and the leader that gets it.
type delivery struct {
	report *rota.Report
	table  *reportwire.Table // nil with local
	leader string
	local  *Inbox // of the leader; nil: it is not in this process
}

// sameTargets reports whether both are for the same targets.
func (s delivery) sameTargets(o delivery) bool {
	return s.table == o.table || s.table != nil && o.table != nil && s.table.Fingerprint() == o.table.Fingerprint()
}

// sameContent reports whether both contain the same opinions about the same targets.
func (s delivery) sameContent(o delivery) bool {
	return s.sameTargets(o) && slices.Equal(s.report.Starting, o.report.Starting) &&
		(s.report == o.report || s.report.Abstain == o.report.Abstain && slices.Equal(s.report.Opinions, o.report.Opinions))
}

// schedule decides when to send. It gets the time as an argument.
type schedule struct {
	last     delivery
	lastAt   time.Time // when last was sent; zero: nothing was sent yet
	failures int       // in a row, with the same leader
	changed  time.Time // when the report changed after last; zero: it did not
}

// due reports whether to send s now, and otherwise when to ask again; the zero time: only when something changes.
func (p *schedule) due(now time.Time, s delivery) (bool, time.Time) {
	switch {
	case s.leader == "":
		if p.failures > 0 {
			p.last.leader = "" // also the same leader gets a report at once when it is back
		}
		return false, time.Time{}
	case p.lastAt.IsZero() || s.leader != p.last.leader:
		return true, now
	}
	next := p.lastAt.Add(rota.ReportInterval)
	if p.failures > 0 {
		next = p.lastAt.Add(min(reportRetry<<min(p.failures-1, 10), rota.ReportInterval))
	}
	switch {
	case s.sameContent(p.last):
		p.changed = time.Time{}
	case p.changed.IsZero():
		p.changed = now
	}
	// After a failure, a changed report waits for the next try. New targets do not wait: they may have been the reason
	// for the failure.
	if !p.changed.IsZero() && (p.failures == 0 || !s.sameTargets(p.last)) {
		soon := p.changed.Add(rota.ReportGather)
		if free := p.lastAt.Add(rota.MinReportInterval); free.After(soon) {
			soon = free
		}
		if soon.Before(next) {
			next = soon
		}
	}
	return !next.After(now), next
}

// begin notes that s is being sent.
func (p *schedule) begin(now time.Time, s delivery) {
	if s.leader != p.last.leader {
		p.failures = 0
	}
	p.last, p.lastAt, p.changed = s, now, time.Time{}
}

// end notes the result.
func (p *schedule) end(err error) {
	if p.failures++; err == nil {
		p.failures = 0
	}
}

// Run sends reports until ctx ends; then it returns nil.
func (o *Outbox) Run(ctx context.Context) error {
	log := cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	incarnation, seq := uint64(time.Now().UnixNano()), uint64(0)
	var p schedule
	for {
		reportChanged, tableChanged, leaderChanged := changedChannel(o.ReportChanged), changedChannel(o.TableChanged), changedChannel(o.LeaderChanged)
		s := o.next()
		now := time.Now()
		due, wake := p.due(now, s)
		if due {
			seq++
			r := *s.report
			r.Vantage, r.Incarnation, r.Seq, r.Sent = o.Vantage, incarnation, seq, now
			p.begin(now, s)
			failed := p.failures > 0
			err := o.send(ctx, s, &r)
			if ctx.Err() != nil {
				return nil
			}
			p.end(err)
			switch {
			case err != nil && p.failures == 1:
				log.Warn("the report was not accepted and will be sent again", "leader", s.leader, "err", err)
			case err == nil && failed:
				log.Info("reports are accepted again", "leader", s.leader)
			}
			continue
		}
		var woken <-chan time.Time
		if !wake.IsZero() {
			woken = time.After(wake.Sub(now))
		}
		select {
		case <-reportChanged:
		case <-tableChanged:
		case <-leaderChanged:
		case <-woken:
		case <-ctx.Done():
			return nil
		}
	}
}

func changedChannel(f func() <-chan struct{}) <-chan struct{} {
	if f == nil {
		return nil
	}
	return f()
}

// next returns what would be sent now.
func (o *Outbox) next() delivery {
	s := delivery{report: o.Report(), leader: o.leader()}
	if o.Local != nil {
		s.local = o.Local()
	}
	if s.local == nil && s.leader != "" { // a new table needs a hash of all targets
		s.table = o.Table()
	}
	return s
}

func (o *Outbox) leader() string {
	if o.Leader == nil {
		return "the leader"
	}
	return o.Leader()
}

// send sends a report and waits for the result. When the leader changes, it stops, so that the new leader gets a report
// at once.
func (o *Outbox) send(ctx context.Context, s delivery, r *rota.Report) error {
	if s.local != nil {
		return s.local.Take(r)
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	b, done := s.table.Pack(r), make(chan error, 1)
	go func() { done <- o.Send(ctx, b) }() // ends soon after ctx; send waits for it
	for {
		changed := changedChannel(o.LeaderChanged)
		if o.leader() != s.leader {
			cancel()
			changed = nil
		}
		select {
		case err := <-done:
			return err
		case <-changed:
		}
	}
}
