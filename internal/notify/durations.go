package notify

import (
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

// This file has all durations of the package. How long a problem must last before it is told is in internal/status.

// When a message is due.
const (
	// lookEvery is the time between two looks at the problems. It adds to every delay.
	lookEvery = 3 * time.Second

	// passingFor is how long a problem may appear in an ordinary change: after a start, or between a command and the write
	// that follows it.
	passingFor = problem.PassingFor

	// minPause keeps people from being flooded. It is the time between two messages, and the time for which a problem must
	// be away before it is over. The former doubles up to maxPause while messages follow each other. The latter doubles up
	// to maxQuiet each time the problem returns.
	minPause = time.Minute
	maxPause = 5 * time.Minute
	maxQuiet = time.Hour

	// settling is how long a node may need to find out again what is wrong: after a start, an election or a lost line.
	settling = 2 * time.Minute
)

// Sending and storing.
const (
	sendTimeout  = 30 * time.Second // a mail server may be slow on purpose
	storeTimeout = 5 * time.Second  // a message leaves after this time, even if a disk hangs

	// minRetry is the pause after the first failure. It grows up to maxRetry, because a receiver that fails may still
	// pass the message on.
	minRetry = 10 * time.Second
	maxRetry = 10 * time.Minute

	// maxRetryAfter limits the pause that a receiver can ask for, so that a wrong header does not silence rota.
	maxRetryAfter = time.Hour
)

// What types of receivers demand.
const (
	// pagerDutyWindow is the time in which PagerDuty counts events for its rate limit.
	pagerDutyWindow = time.Minute

	// Alertmanager keeps alerts only in memory. It expects that clients repeat them, and their ends too.
	renewAlertsEvery = time.Minute
	renewEndsFor     = 5 * time.Minute

	// alertLasts is when Alertmanager resolves an alert by itself. That is far ahead, because a problem is not over when
	// rota has no leader or cannot reach Alertmanager.
	alertLasts = 24 * time.Hour

	// briefAlertLasts is for an alert that is over when it is sent. It outlasts the default group_interval of five
	// minutes, because Alertmanager looks only so often at a group that it has reported, and tells nobody of an ended alert.
	briefAlertLasts = 6 * time.Minute
)
