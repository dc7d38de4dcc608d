package probe

import (
	"log/slog"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// At most maxLoggedVotes changed votes are logged in each voteLogPeriod, and the others are only counted. A line costs
// a third as much as a probe, and delays the probes of a large outage.
const (
	maxLoggedVotes = 1000
	voteLogPeriod  = 10 * time.Second
)

// voteLog logs changed votes.
type voteLog struct {
	changes int           // in this period
	began   time.Duration // when this period began, since the scheduler began
}

// write logs these votes, and how many were left out in a period that has ended.
func (l *voteLog) write(log *slog.Logger, changed []*rota.Opinion, now time.Duration) {
	if now-l.began >= voteLogPeriod {
		if more := l.changes - maxLoggedVotes; more > 0 {
			log.Info("more votes have changed; `rota explain NAME` shows the votes for a service", "votes", more)
		}
		*l = voteLog{began: now}
	}
	for _, o := range changed {
		l.changes++
		if l.changes <= maxLoggedVotes {
			// target is the last attribute because it may be long: it contains the whole check.
			log.Info("vote changed", "status", o.Status.String(), "reason", o.Reason, "class", o.Class, "target", o.Target)
		}
	}
}
