package nodes

import (
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// routineMeasure names a number that TestRoutine measures. Less is always better.
type routineMeasure string

// routineValues are measured values, or upper bounds for them.
type routineValues map[routineMeasure]float64

// The measures for clients. Seconds are those of the name that fares worst.
const (
	lostSeconds     routineMeasure = "lost seconds"            // weighted by the share of clients with a dead address
	needlessSeconds routineMeasure = "needless seconds"        // a preferred address serves, but is not in the answer
	emptySeconds    routineMeasure = "seconds without address" // the name has no A record
	namesMoved      routineMeasure = "names moved"             // their records have changed
	backAfter       routineMeasure = "seconds until back"      // the needless seconds of the longest single absence

	// backAfter, for names whose own probes have not failed fall times in any restart so far.
	backAfterIfMovedByOthers routineMeasure = "seconds until back without own failures"

	oldAddressesStay routineMeasure = "seconds until old addresses left" // from the time when the new machines are up
	namesUnready     routineMeasure = "names not ready"

	// After both servers have died, names must keep the answer of the calm time before.
	namesEmptyInOutage   routineMeasure = "names empty in the outage"
	namesChangedInOutage routineMeasure = "names changed by the outage"
)

// The measures for messages.
const (
	messagesSent    routineMeasure = "messages"                     // from all nodes, before both servers die
	failoverUntold  routineMeasure = "failover not in first title"  // 1 or 0
	neverCalm       routineMeasure = "never calm"                   // 1 if routineRun.isCalm does not hold in the end
	outageToldAfter routineMeasure = "seconds until outage is told" // routinePatience if it is never told
)

const (
	// routinePatience is the longest wait for anything. It exceeds the longest hold and the period of max_change.
	routinePatience = 15 * time.Minute
	// routineAftermath is the shortest wait after a row. A problem that is already over may still be told in that time.
	routineAftermath = 80 * time.Second
	// routineInterruption is the time from the last step of an interrupted row to the death of both servers.
	routineInterruption = 20 * time.Second
)

// calmDown waits for the last move and the last message of a row. If the row has caused messages, the outage thus
// follows directly on the last message, when the pause between messages is longest.
func (r *routineRun) calmDown() {
	time.Sleep(routineAftermath)
	waitFor(r.isCalm, 2*time.Second, routinePatience)
	r.measured[neverCalm] = float64(rota.OneIf(!r.isCalm()))
}

// measureClients takes the values of the meter.
func (r *routineRun) measureClients() {
	raise := func(m routineMeasure, d time.Duration) { r.measured[m] = max(r.measured[m], d.Seconds()) }
	for _, m := range []routineMeasure{backAfter, backAfterIfMovedByOthers} {
		r.measured[m] = 0
	}
	for name, n := range r.meter.read() {
		raise(lostSeconds, n.lost)
		raise(needlessSeconds, n.needless)
		raise(emptySeconds, n.empty)
		r.measured[namesMoved] += float64(rota.OneIf(n.moved))
		for _, a := range n.absences {
			raise(backAfter, a.needless)
			fellBefore := func(restart time.Time) bool { return !restart.After(a.began) }
			if !slices.ContainsFunc(r.ownFalls[name], fellBefore) {
				raise(backAfterIfMovedByOthers, a.needless)
			}
		}
	}
}

func (r *routineRun) measureMessages() {
	told := r.messagesSince(r.Begun)
	r.measured[messagesSent] = float64(len(told))
	r.measured[failoverUntold] = float64(rota.OneIf(len(told) == 0 || !namesFailover(told[0].Title)))
}

// namesFailover reports whether a person who reads only the title learns that names have failed over.
func namesFailover(title string) bool { return strings.Contains(title, "failed over") }

// killBothServers is row 13. If no node would be left to tell of the outage, only the web servers die.
func (r *routineRun) killBothServers() {
	died := time.Now()
	if slices.Contains(r.layout.machines, routineSpare) {
		r.crash(r.main)
		r.crash(r.standby)
	} else {
		r.setWebServers(false, r.main, r.standby)
	}
	isTold := func() bool { return slices.ContainsFunc(r.messagesSince(died), tellsOutage) }
	r.measured[outageToldAfter] = waitFor(isTold, time.Second, routinePatience).Seconds()

	time.Sleep(time.Until(died.Add(toldBound * time.Second)))
	r.measured[namesEmptyInOutage] = float64(r.meter.countNames(func(n *meteredName) bool { return len(n.answer) == 0 }))
	r.measured[namesChangedInOutage] = float64(r.namesAway())
}

// tellsOutage reports whether a message has a new problem with the level outage.
func tellsOutage(m notify.Message) bool {
	return slices.ContainsFunc(m.Problems, func(p notify.Listed) bool { return p.New && p.Level == status.LevelOutage })
}
