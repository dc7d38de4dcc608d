package status

import (
	"cmp"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// FailbackRefused is the FailedBack.Result of a service whose strict failback would not move the clients at once.
const FailbackRefused = "refused"

// RefusedFailback returns the result for such a service.
func (v *View) RefusedFailback(r state.RefusedFailback) FailedBack {
	words := FailbackRefusalText(r)
	if v.State.Frozen() != nil && r.Obstacle == state.MainIsDown {
		words += ". During a freeze, a server that has recovered counts only after `rota thaw`"
	}
	return FailedBack{
		Service: r.Service.Short(), Result: FailbackRefused, Answer: answerOf(v.State.Records(r.Service)), Text: words,
		ChecksNeed: ChecksNeed(v.State, r, v.Now),
	}
}

// ChecksNeed returns how long the verdicts can take to show a switchover that has just happened. It returns 0 if only
// a person can end the refusal, because waiting for that person would be a failback in advance.
func ChecksNeed(st *state.State, r state.RefusedFailback, now time.Time) (longest time.Duration) {
	awaitsThaw := st.Frozen() != nil && r.Obstacle == state.MainIsDown
	if r.Obstacle == state.MainIsTakenOut || awaitsThaw {
		return 0
	}
	// All endpoints count, because the standby may be the next obstacle once the main server is up.
	svc := st.Service(r.Service)
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		for _, u := range e.Checks {
			target, isProbed := st.Target(e.Target(u).ID)
			if isProbed && isRequired(u) {
				longest = max(longest, timeToNextVerdict(target, st.Verdict(target.ID), now))
			}
		}
	}
	return longest
}

// timeToNextVerdict returns the longest time from a change of a server until the leader has the votes on it.
func timeToNextVerdict(target rota.Target, verdict rota.Verdict, now time.Time) time.Duration {
	t := target.Check.Timing
	interval := t.Interval
	// The slow interval counts from the vote of each vantage, which is older than the verdict.
	isLongDown := verdict.Status == rota.Down && now.Sub(verdict.Since) >= rota.SlowAfter-longestDetection
	if target.Lazy || isLongDown {
		interval = max(interval, cmp.Or(t.SlowInterval, rota.DefaultTiming().SlowInterval))
	}
	jitter := interval / 20
	probing := time.Duration(max(t.Rise, t.Fall)) * max(t.FastInterval, t.Timeout)
	confirmation := max(probing, patience.Confirmation(t)+t.Timeout)
	return interval + jitter + confirmation + rota.MinReportInterval
}

// FailbackRefusalText says why a service stays at its standby, and what to do. The text follows the name of the service.
func FailbackRefusalText(r state.RefusedFailback) string {
	const stays, again = "stays at the standby, because ", ", and then run the failback again"
	servers := humanize.Names(humanize.Strings(r.Endpoints), maxNamed)
	switch {
	case r.Obstacle == state.SecondPrimaryUp:
		// With a long interval, the verdict may be older than the stop. The main server is then the only primary.
		return stays + "the server " + servers + " also passes the checks as a primary, and the main server may lack its data. " +
			"If you have just stopped " + servers + ", wait for its next checks" + again + ". " +
			"Otherwise, make the main server a replica. When it has caught up, stop " + servers + ", promote the main server" + again
	case r.Obstacle == state.MainIsTakenOut && r.Override.IsConfigured():
		return stays + "the main server " + servers + " has `state: " + string(r.Override.Action) + "`. Remove that key" + again
	case r.Obstacle == state.MainIsTakenOut:
		return stays + "the main server " + servers + " has an override (" + string(r.Override.Action) + " by " +
			text.Clean(r.Override.Author) + "). End it with `" + EndCommand(r.Override) + "`" + again
	case len(r.Endpoints) == 0:
		return stays + "the main servers cannot take all its clients. See `rota explain " + text.ShellWord(r.Service.Short()) + "`"
	}
	return stays + "the main server " + servers + " does not pass its checks. " +
		"Start or promote it only if it has the current data; otherwise, a database must be a replica before it starts. " +
		"Wait for its next checks" + again
}
