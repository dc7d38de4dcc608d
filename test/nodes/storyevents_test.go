package nodes

import (
	"time"

	"github.com/rota-dns/rota/internal/testutil/promises"
)

// storyEvent is something that happens in an ordinary year. A new event brings all its pairs with it.
type storyEvent struct {
	name    string
	lasts   time.Duration
	takes   worldPart
	happens func(w *storyWorld, lasts time.Duration) // returns when the event is over

	manyNames bool // the servers also carry the 60 names of TestRoutine
}

// worldPart is a set of the things on which events act. Two events cannot act on the same thing at the same time.
type worldPart uint

const (
	mainApplication worldPart = 1 << iota
	mainMachine
	standbyMachine
	firstNode
	firstNodesMachine
	person
	primaryServer
	publicServers
	receiver
)

var storyEvents = []storyEvent{
	{name: "app-restarts", lasts: 3 * time.Second, takes: mainApplication, happens: stopApplication},
	{name: "crash-loop", lasts: 5 * time.Minute, takes: mainApplication, happens: crashAgainAndAgain, manyNames: true},
	{name: "main-dies", lasts: 8 * time.Minute, takes: mainMachine, happens: die(routineMain)},
	{name: "standby-dies", lasts: 8 * time.Minute, takes: standbyMachine, happens: die(routineStandby)},
	{name: "main-reboots", lasts: 2 * time.Minute, takes: mainMachine, happens: rebootWithUnit(routineMain)},
	{name: "standby-reboots", lasts: 2 * time.Minute, takes: standbyMachine, happens: rebootWithUnit(routineStandby)},
	{name: "main-stays-away", lasts: 20 * time.Minute, takes: mainMachine, happens: rebootWithUnit(routineMain)},
	{name: "drain", lasts: 5 * time.Minute, takes: person, happens: drainMain},
	{name: "node-restarts", lasts: 5 * time.Minute, takes: firstNode, happens: restartNodeAgainAndAgain},
	{name: "node-stops", lasts: 8 * time.Minute, takes: firstNode, happens: stopNode},
	{name: "line-fails", lasts: 80 * time.Second, takes: firstNodesMachine, happens: loseLine},
	{name: "api-fails-briefly", lasts: 2 * time.Minute, takes: primaryServer, happens: failPrimary},
	{name: "api-fails", lasts: 8 * time.Minute, takes: primaryServer, happens: failPrimary},
	{name: "name-servers-die", lasts: 8 * time.Minute, takes: publicServers, happens: only(promises.NameServersDead)},
	{name: "receiver-refuses", lasts: 90 * time.Second, takes: receiver, happens: only(promises.ReceiverRefuses)},
	{name: "overwrite", takes: primaryServer, happens: overwrite},
}

// in returns the parts together with everything that depends on them in a layout.
func (p worldPart) in(layout routineLayout) worldPart {
	if layout.machines[0] == routineMain && p&(mainMachine|firstNodesMachine) != 0 {
		p |= mainMachine | firstNodesMachine
	}
	if p&mainMachine != 0 {
		p |= mainApplication
	}
	if p&firstNodesMachine != 0 {
		p |= firstNode
	}
	return p
}

func stopApplication(w *storyWorld, lasts time.Duration) {
	w.setWebServers(false, w.main)
	w.during(w.main, promises.ApplicationDown, lasts)
	w.setWebServers(true, w.main)
}

// repeat does something at fixed intervals, for some time.
func repeat(every, lasts time.Duration, do func()) {
	began := time.Now()
	for passed := time.Duration(0); passed < lasts; passed += every {
		time.Sleep(time.Until(began.Add(passed)))
		do()
	}
	time.Sleep(time.Until(began.Add(lasts)))
}

func crashAgainAndAgain(w *storyWorld, lasts time.Duration) {
	repeat(24*time.Second, lasts, func() { stopApplication(w, 4*time.Second) })
}

func die(machine string) func(*storyWorld, time.Duration) {
	return func(w *storyWorld, lasts time.Duration) {
		w.endUnit(machine)
		w.set(machine, promises.MachineDown, true)
		w.crash(machine)
		time.Sleep(lasts)
		w.bootServer(machine)
	}
}

// rebootWithUnit is over as soon as the server answers, which is when Ansible would go on to the next server.
func rebootWithUnit(machine string) func(*storyWorld, time.Duration) {
	return func(w *storyWorld, lasts time.Duration) {
		w.stopUnit(machine)
		w.set(machine, promises.MachineDown, true)
		w.shutDown(machine)
		time.Sleep(lasts)
		w.bootServer(machine)
	}
}

func drainMain(w *storyWorld, lasts time.Duration) {
	drainedAt := w.drain()
	time.Sleep(lasts)
	if drainedAt != nil {
		w.background.Go(func() { w.endDrain(drainedAt) })
	}
}

func stopNode(w *storyWorld, lasts time.Duration) {
	first := w.Nodes[0]
	w.set(first.Name, promises.NodeStopped, true)
	first.End()
	time.Sleep(lasts)
	first.Start()
	w.set(first.Name, promises.NodeStopped, false)
}

func restartNodeAgainAndAgain(w *storyWorld, lasts time.Duration) {
	repeat(40*time.Second, lasts, func() { stopNode(w, 2*time.Second) })
}

func loseLine(w *storyWorld, lasts time.Duration) {
	machine := w.Nodes[0].Host
	w.Net.Isolate(machine)
	w.during(machine, promises.LineDown, lasts)
	w.Net.EndIsolation(machine)
}

func failPrimary(w *storyWorld, lasts time.Duration) {
	primary := w.Servers["bind"]
	primary.Set(func() { primary.Unread[""], primary.Refuses[""] = errServerFails, errServerFails })
	w.during("", promises.DNSFails, lasts)
	primary.ClearFaults()
}

// only is an event that consists of a state, for the parts of the world that look their state up in the record.
func only(state promises.State) func(*storyWorld, time.Duration) {
	return func(w *storyWorld, lasts time.Duration) { w.during("", state, lasts) }
}

func overwrite(w *storyWorld, _ time.Duration) { w.writeAsOtherProgram(storyWWW, w.main, 600) }
