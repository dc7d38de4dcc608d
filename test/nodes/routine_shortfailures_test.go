package nodes

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestShortFailures checks that rota forgives a restart, but not a crash loop, and not a death. It runs like TestRoutine,
// which also has the rows for four refusals of 4 s and for packet loss. The subtests are named VARIANT/LAYOUT.
func TestShortFailures(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	t.Parallel()
	for _, c := range shortFailureTable {
		t.Run(c.variant, func(t *testing.T) {
			t.Parallel()
			for _, layout := range routineLayouts {
				if c.runsIn(layout) {
					t.Run(layout.name, func(t *testing.T) { c.test(t, layout) })
				}
			}
		})
	}
}

// The measures of a crash loop.
const (
	quickNameLost   routineMeasure = "lost seconds of the quick name" // it has the timing that `rota init` writes
	quickNameStays  routineMeasure = "later crashes that hit the quick name"
	namesStay       routineMeasure = "names hit by a later crash" // the most in any crash after the fifth
	messagesInLoop  routineMeasure = "messages during the loop"
	loopToldAfter   routineMeasure = "seconds until the loop is told" // routinePatience if it is never told
	quickNameOfLoop                = "www." + nodetest.Zone
)

// loopLoss has the four forgiven failures and the fifth, each of 4 s, and a margin for one that rota does not notice.
const loopLoss = 5*4 + 5

var shortFailureTable = []routineCase{
	{variant: "502-four-times", happens: failRepeatedly(answer502, 4, 100*time.Second), goal: unnoticed, short: "one"},
	{variant: "refuses-every-5m", happens: failRepeatedly(refuse, 5, 5*time.Minute), goal: unnoticed, only: "one"},
	{variant: "refuses-every-24s", happens: failRepeatedly(refuse, 13, 24*time.Second), goal: crashLoop, short: "three"},
	{variant: "refuses-every-7s", happens: failRepeatedly(refuse, 40, 7*time.Second), goal: crashLoop},
	{
		variant: "refuses-every-2m", happens: failRepeatedly(refuse, 8, 2*time.Minute),
		goal: routineValues{loopToldAfter: 15*60 - 1, messagesSent: 4, needlessSeconds: 8*60 + longestHold},
	},
	{
		variant: "502-every-24s", happens: failRepeatedlyFor(quickNameNotices, answer502, 13, 24*time.Second),
		goal: routineValues{
			quickNameLost: loopLoss, quickNameStays: 0, loopToldAfter: 4 * 60, needlessSeconds: 5*60 + longestHold,
		},
	},
	{
		variant: "refuses-every-24s-while-rota-restarts", happens: crashWhileRotaRestarts, only: "one",
		goal: routineValues{lostSeconds: loopLoss + 4, needlessSeconds: 5*60 + longestHold}, // rota may miss a crash
	},
	{
		variant: "five-deploys", happens: restarts(5, 6*time.Second), only: "one",
		goal: routineValues{messagesSent: 4, needlessSeconds: fourHoldsBound + longestHold}, // two groups of names fail over
	},
	// No name fails over, so only the lost protection is news.
	{variant: "standby-crashes", happens: restartStandby(24, 15*time.Second), goal: standbyCrashes, only: "one", short: "one"},
	{variant: "standby-deploys-every-15s", happens: restartStandby(5, 15*time.Second), goal: standbyDeploys, only: "one"},
	{variant: "standby-deploys-every-100s", happens: restartStandby(5, 100*time.Second), goal: standbyDeploys, only: "one"},
	// A probe finds the closed port at once, because the server has many names.
	{variant: "refuses-for-good", happens: failForGood(refuse), goal: routineValues{lostSeconds: 5 + 2, needlessSeconds: 60}},
	{
		variant: "502-for-good", happens: failForGood(answer502),
		goal: routineValues{lostSeconds: failoverBound, quickNameLost: 10, needlessSeconds: 60},
	},
}

var crashLoop = routineValues{
	lostSeconds: loopLoss, namesStay: 0, messagesInLoop: 1, loopToldAfter: 4 * 60, needlessSeconds: 5*60 + longestHold,
}

var (
	standbyCrashes = routineValues{messagesInLoop: 1, messagesSent: 2, loopToldAfter: 5 * 60, needlessSeconds: 6*60 + returnBound}
	standbyDeploys = routineValues{messagesSent: 0, needlessSeconds: fourHoldsBound + longestHold}
)

// restartStandby lets the standby refuse connections for 7 s in each period.
func restartStandby(times int, period time.Duration) func(*routineRun) {
	const lasts = 7 * time.Second
	return func(r *routineRun) {
		for range times {
			r.setWebServers(false, r.standby)
			time.Sleep(lasts)
			r.setWebServers(true, r.standby)
			time.Sleep(period - lasts)
		}
		r.measureLoop(r.standby)
	}
}

// serverFault begins or ends a fault of the main server.
type serverFault func(r *routineRun, fails bool)

func refuse(r *routineRun, fails bool) { r.setWebServers(!fails, r.main) }

// answer502 is a proxy whose application is down.
func answer502(r *routineRun, fails bool) {
	r.web.setBadGateway(r.main, fails)
	r.meter.setServing(r.main, !fails)
}

// failRepeatedly lets the main server fail for 4 s in each period.
func failRepeatedly(fault serverFault, times int, period time.Duration) func(*routineRun) {
	return failRepeatedlyFor(4*time.Second, fault, times, period)
}

// quickNameNotices is the longest time in which the quick name fails three probes: its interval of 2 s, two fast
// intervals of 1 s, and their jitter. A node can miss a shorter crash if its probes share no failed connections. That
// crash then does not renew the hold, and the name may return in the middle of the loop.
const quickNameNotices = 4300 * time.Millisecond

func failRepeatedlyFor(lasts time.Duration, fault serverFault, times int, period time.Duration) func(*routineRun) {
	return func(r *routineRun) {
		r.measured[namesStay], r.measured[quickNameStays] = 0, 0
		hasMain := func(n *meteredName) bool { return slices.Contains(n.answer, r.main) }
		for i := range times {
			if isLater := i >= 5; isLater {
				r.measured[namesStay] = max(r.measured[namesStay], float64(r.meter.countNames(hasMain)))
				quick := r.meter.read()[quickNameOfLoop]
				r.measured[quickNameStays] += float64(rota.OneIf(hasMain(&quick)))
			}
			fault(r, true)
			time.Sleep(lasts)
			fault(r, false)
			time.Sleep(period - lasts)
		}
		r.measureLoop(r.main)
	}
}

func (r *routineRun) measureLoop(server string) {
	r.measured[quickNameLost] = r.meter.read()[quickNameOfLoop].lost.Seconds()
	told := r.messagesSince(r.Begun)
	r.measured[messagesInLoop] = float64(len(told))
	r.measured[loopToldAfter] = routinePatience.Seconds()
	tellsLoop := func(m notify.Message) bool { return strings.Contains(m.Text, server+" fails again and again") }
	if i := slices.IndexFunc(told, tellsLoop); i >= 0 {
		r.measured[loopToldAfter] = told[i].At.Sub(r.Begun).Seconds()
	}
}

// crashWhileRotaRestarts restarts the nodes after every second crash, so that no process sees five crashes.
func crashWhileRotaRestarts(r *routineRun) {
	for range 6 {
		failRepeatedly(refuse, 2, 24*time.Second)(r)
		restartAllNodes(r)
		time.Sleep(3 * time.Second)
	}
}

func failForGood(fault serverFault) func(*routineRun) {
	return func(r *routineRun) {
		fault(r, true)
		time.Sleep(time.Minute)
		fault(r, false)
		r.measureLoop(r.main)
	}
}
