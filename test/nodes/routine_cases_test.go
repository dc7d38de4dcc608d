package nodes

import (
	"slices"
	"time"
)

// The bounds that several rows share, in seconds, with the default settings.
const (
	failoverBound = 19 // interval + fall × fast_interval + timeout + 3 s
	electionBound = 6  // in addition, if the nodes lose their leader
	minHoldBound  = 45 // min_hold + 15 s
	toldBound     = 40 // wait + 25 s

	// The bounds for needless seconds.
	returnBound     = 60                    // for a server that is up again: min_hold, and the time to find it up
	pairReturnBound = 90                    // the same if two nodes must first find each other again
	drainBound      = 60                    // a drained server still serves until its clients have left
	shutdownBound   = 90                    // the longest that rota-drain@ delays a shutdown
	fourHoldsBound  = 30 + 60 + 120 + 240   // min_hold doubles with each of four failures
	longestHold     = 10*60 + failoverBound // after many failures, with the time to find the server up
	lossDuration    = 5 * 60
)

// routineCase is a row of the table, or one of several ways in which the row can happen.
type routineCase struct {
	row     int
	variant string
	happens func(*routineRun)
	goal    routineValues            // upper bounds for all layouts, in addition to everyGoal
	goalIn  map[string]routineValues // bounds for one layout, which replace those of goal
	short   string                   // the layout that runs without --full; empty: none
	only    string                   // the only layout of a further variant, to save time; empty: all

	byAPI       bool // the services come through the API
	interrupted bool // both servers die before the nodes have calmed down
}

// everyGoal holds in all cases. Each case ends with the death of both servers, which is row 13. A case in which
// names may move needs its own bound for needless seconds.
var everyGoal = routineValues{
	emptySeconds: 0, neverCalm: 0, outageToldAfter: toldBound, namesEmptyInOutage: 0, namesChangedInOutage: 0,
	needlessSeconds: 0,
}

// unnoticed is the goal of work that neither clients nor people should notice.
var unnoticed = routineValues{namesMoved: 0, messagesSent: 0}

// routineTable has the goals. Where rota misses a goal, do not change it here, but add a routineException.
var routineTable = []routineCase{
	{row: 1, variant: "restart-in-1s", happens: restarts(1, time.Second), goal: unnoticed, short: "one"},
	{row: 2, variant: "restarts-in-4s", happens: restarts(4, 4*time.Second), goal: unnoticed, short: "one"},
	{
		row: 3, variant: "restarts-in-6s", happens: restarts(4, 6*time.Second),
		goal:  routineValues{backAfterIfMovedByOthers: minHoldBound, needlessSeconds: fourHoldsBound, messagesSent: 2},
		short: "one",
	},
	{row: 4, variant: "rota-restarts", happens: restartNodes, goal: unnoticed, short: "three"},
	{
		row: 5, variant: "standby-reboots", happens: rebootStandby,
		goal: routineValues{
			namesMoved: 1, needlessSeconds: returnBound, messagesSent: 0,
			lostSeconds: failoverBound / 2.0, // half of its clients fail
		},
		goalIn: pairReturnsIn, short: "two",
	},
	{
		row: 6, variant: "main-reboots", happens: rebootMain((*routineRun).shutDown),
		goal: mainReboots, goalIn: mainRebootsIn, short: "two",
	},
	{
		row: 6, variant: "main-crashes", happens: rebootMain((*routineRun).crash),
		goal: mainReboots, goalIn: mainRebootsIn, only: "two",
	},
	{row: 7, variant: "main-reboots", happens: rebootMainWithUnit(2*time.Minute, 0), goal: drainedReboot, short: "two"},
	{
		row: 7, variant: "web-server-starts-late", happens: rebootMainWithUnit(20*time.Second, 5*time.Minute),
		goal: drainedReboot, only: "two",
	},
	{
		row: 7, variant: "main-stays-away", happens: stayAwayWithUnit, only: "one",
		goal: routineValues{
			lostSeconds: 0, needlessSeconds: drainBound + returnBound,
			absenceTold: 15*60 + 60 + toldBound, failoverUntold: 0, messagesSent: 2,
		},
	},
	{
		row: 7, variant: "standby-dies-meanwhile", happens: loseStandbyDuringReboot, only: "two",
		goal: routineValues{lostSeconds: failoverBound + electionBound, needlessSeconds: drainBound + pairReturnBound},
	},
	{
		row: 7, variant: "both-at-once", happens: stopBothUnits, only: "two",
		goal: routineValues{serversDrained: 1, lostSeconds: 0, needlessSeconds: shutdownBound + pairReturnBound, messagesSent: 0},
	},
	{row: 7, variant: "main-then-standby", happens: rebootInTurn(routineMain, routineStandby), goal: rebootsInTurn},
	{row: 7, variant: "standby-then-main", happens: rebootInTurn(routineStandby, routineMain), goal: rebootsInTurn},
	{row: 8, variant: "loss-of-2-percent", happens: losePackets(0.02), goal: unnoticed, only: "two"},
	{row: 8, variant: "loss-of-10-percent", happens: losePackets(0.10), goal: someLoss},
	{row: 9, variant: "loss-of-30-percent", happens: losePackets(0.30), goal: heavyLoss, goalIn: heavyLossIn},
	{row: 10, variant: "replaced-by-edit", happens: replaceMachines(editServices), goal: machinesReplaced},
	{
		row: 10, variant: "replaced-by-api", happens: replaceMachines(putServices),
		goal: machinesReplaced, byAPI: true, only: "one", short: "one",
	},
	{row: 11, variant: "new-key", happens: replaceKey, goal: unnoticed, short: "one"},
	{row: 12, variant: "dns-refuses", happens: refuseRequests(func(*routineRun) {}), goal: dnsRefuses, only: "two"},
	{row: 12, variant: "dns-refuses-at-start", happens: refuseRequests(restartAllNodes), goal: dnsRefuses, short: "one"},

	// In the cases above, both servers die when all is calm again. In these cases they die while rota is still busy.
	{
		row: 13, variant: "after-restarts", happens: restarts(4, 6*time.Second),
		goal: routineValues{needlessSeconds: fourHoldsBound - 240 + routineInterruption.Seconds()}, interrupted: true, only: "one",
	},
	{row: 13, variant: "after-standby-reboots", happens: rebootStandby, goal: returnInterrupted, interrupted: true, only: "two"},
	{row: 13, variant: "after-main-reboots", happens: rebootMain((*routineRun).shutDown), goal: returnInterrupted, interrupted: true},
}

// With packet loss, the goal is that the results do not get worse. The seed decides which packets are lost, but not the
// order of goroutines, so the results vary. These bounds are above the worst results of repeated runs.
var (
	someLoss    = routineValues{lostSeconds: 0, namesMoved: 2, needlessSeconds: lossDuration + returnBound, messagesSent: 2}
	heavyLoss   = routineValues{lostSeconds: 0, needlessSeconds: lossDuration + longestHold}
	heavyLossIn = map[string]routineValues{
		"one":   {namesMoved: 48, messagesSent: 7},
		"two":   {namesMoved: 35, messagesSent: 7},
		"three": {namesMoved: 15, messagesSent: 4},
	}
)

var (
	mainReboots = routineValues{
		lostSeconds: failoverBound + electionBound, backAfter: returnBound, needlessSeconds: returnBound,
		messagesSent: 2, failoverUntold: 0,
	}
	mainRebootsIn = map[string]routineValues{"one": {lostSeconds: failoverBound}, "two": pairReturnsIn["two"]}
	pairReturnsIn = map[string]routineValues{"two": {backAfter: pairReturnBound, needlessSeconds: pairReturnBound}}

	returnInterrupted = routineValues{needlessSeconds: routineInterruption.Seconds()}

	drainedReboot = routineValues{
		lostSeconds: 0, messagesSent: 0, shutdownDelay: drainBound, backAfter: pairReturnBound, needlessSeconds: pairReturnBound,
	}
	// The second shutdown also waits for the first server.
	rebootsInTurn = routineValues{
		lostSeconds: 0, messagesSent: 0, shutdownDelay: shutdownBound - 10, needlessSeconds: 2 * (drainBound + pairReturnBound),
	}

	// The nodes find a new machine up as fast as they find a machine down.
	machinesReplaced = routineValues{oldAddressesStay: failoverBound, needlessSeconds: failoverBound, lostSeconds: 0, messagesSent: 0}

	dnsRefuses = routineValues{namesMoved: 0, namesUnready: 0, messagesSent: 0}
)

// restarts lets the web server of the main server restart several times, 100 s apart.
func restarts(times int, takes time.Duration) func(*routineRun) {
	return func(r *routineRun) {
		for i := range times {
			if i > 0 {
				time.Sleep(100*time.Second - takes)
			}
			r.restartWebServer(takes)
		}
	}
}

// restartNodes restarts one node after the other, as an upgrade does.
func restartNodes(r *routineRun) {
	for _, m := range r.Nodes {
		m.End()
		time.Sleep(2 * time.Second)
		m.Start()
		time.Sleep(15 * time.Second)
	}
}

func restartAllNodes(r *routineRun) {
	for _, m := range r.Nodes {
		m.End()
	}
	for _, m := range r.Nodes {
		m.Start()
	}
}

func rebootStandby(r *routineRun) {
	r.shutDown(r.standby)
	time.Sleep(time.Minute)
	r.boot(r.standby)
}

func rebootMain(stop func(r *routineRun, machine string)) func(*routineRun) {
	return func(r *routineRun) {
		stop(r, r.main)
		time.Sleep(2 * time.Minute)
		r.boot(r.main)
	}
}

// losePackets lets the path to the main server lose a share of its packets in each direction, for five minutes. That
// affects the probes from other machines and the connections between the nodes, but not the requests to the DNS.
func losePackets(share float64) func(*routineRun) {
	return func(r *routineRun) {
		r.Net.SetLossAt(r.main, share)
		time.Sleep(lossDuration * time.Second)
		r.Net.SetLossAt(r.main, 0)
	}
}

// replaceMachines gives all names two new servers, which boot for 45 s. The old web servers are stopped 30 s after
// that. The nodes stay where they are.
func replaceMachines(announce func(r *routineRun, oldServices string)) func(*routineRun) {
	return func(r *routineRun) {
		booted := time.Now().Add(45 * time.Second)
		old, oldServices := []string{r.main, r.standby}, servicesBlock(r.main, r.standby)
		r.main, r.standby = routineNewMain, routineNewStandby
		r.Net.Isolate(r.main)
		r.Net.Isolate(r.standby)
		r.meterEndpoints()
		announce(r, oldServices)
		time.Sleep(time.Until(booted))
		r.boot(r.main)
		r.boot(r.standby)

		destroy := time.AfterFunc(30*time.Second, func() { r.setWebServers(false, old...) })
		defer destroy.Stop()
		hasOldAddress := func(n *meteredName) bool {
			return slices.ContainsFunc(old, func(address string) bool { return slices.Contains(n.answer, address) })
		}
		haveLeft := func() bool { return r.meter.countNames(hasOldAddress) == 0 }
		r.measured[oldAddressesStay] = waitFor(haveLeft, time.Second, routinePatience).Seconds()
		time.Sleep(time.Until(booted.Add(31 * time.Second)))
	}
}

func editServices(r *routineRun, oldServices string) {
	r.Edit(oldServices, servicesBlock(r.main, r.standby))
}

func putServices(r *routineRun, _ string) { r.putServices() }

// replaceKey replaces the TSIG key in the DNS, and 30 s later on the nodes.
func replaceKey(r *routineRun) {
	oldLine, newLine := r.writeKey("first-key"), r.writeKey("second-key")
	bind := r.Servers["bind"]
	bind.Set(func() { bind.OnlyKey = "second-key" })
	time.Sleep(30 * time.Second)
	r.SetBIND(r.layout.bind + ", key: second-key")
	r.Edit(oldLine, newLine)
}

// refuseRequests lets the DNS refuse all requests for 30 s, and counts the names that are not ready a minute later.
func refuseRequests(meanwhile func(*routineRun)) func(*routineRun) {
	return func(r *routineRun) {
		bind := r.Servers["bind"]
		bind.Set(func() { bind.RefusesAll = true })
		meanwhile(r)
		time.Sleep(30 * time.Second)
		bind.Set(func() { bind.RefusesAll = false })
		time.Sleep(time.Minute)
		r.measured[namesUnready] = float64(r.namesNotReady())
	}
}
