package leader

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// seenReports contains the reports that one call of Leader.Next has received, by the name of the vantage.
type seenReports map[string]seenReport

type seenReport struct {
	report *rota.Report // nil if the vantage has not reported
	fresh  bool         // the report was recent enough to count
}

func newSeenReports(s *state.State, reports []*rota.Report, now time.Time) seenReports {
	maxAge := maxReportAge(s.SpecWithoutServices().Quorum)
	seen := make(seenReports, len(reports))
	for _, r := range reports {
		seen[r.Vantage] = seenReport{report: r, fresh: now.Sub(r.At) <= maxAge}
	}
	return seen
}

// isAbsent reports whether the vantage is known to be unable to vote.
func (r seenReport) isAbsent() bool {
	if r.report == nil {
		return false
	}
	abstains := r.fresh && r.report.Abstain != ""
	return abstains || r.report.OutOfContact
}

// starting returns the addresses that the vantage reports as just started.
func (r seenReport) starting() []netip.Addr {
	if r.report == nil || r.report.OutOfContact {
		return nil
	}
	return r.report.Starting
}

func maxReportAge(q rota.Quorum) time.Duration { return cmp.Or(q.MaxAge, rota.DefaultMaxAge) }

// nextReportExpiry returns when the next report becomes too old to count, or zero if no report is fresh.
func nextReportExpiry(s *state.State, reports []*rota.Report, now time.Time) (next time.Time) {
	maxAge := maxReportAge(s.SpecWithoutServices().Quorum)
	for _, r := range reports {
		expiry := r.At.Add(maxAge + time.Nanosecond) // At exactly maxAge, the report still counts.
		if !expiry.After(now) {
			continue
		}
		if next.IsZero() || expiry.Before(next) {
			next = expiry
		}
	}
	return next
}
