package incident

import (
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

// This file has all durations of the package.
const (
	// endsWithFailover is how long status may need to see that a failover has ended a harm.
	endsWithFailover = 5 * time.Second

	// passingFor is how long a problem without endpoints must be seen, because each start and election has some for a
	// moment. A new leader needs as long for its verdict on what a node has seen alone.
	passingFor = problem.PassingFor

	// settling is how long probes and publishers need to find out what is true after a change.
	settling = 30 * time.Second

	// ordersBefore is from how long before an incident orders are listed, because one of them may be its cause.
	ordersBefore = 5 * time.Minute

	// returnsWithin is how soon a fault must return to continue its incident, so that a crash loop is one incident.
	returnsWithin = 15 * time.Minute

	// keptFor is long enough to report last year in January.
	keptFor = 400 * 24 * time.Hour
)
