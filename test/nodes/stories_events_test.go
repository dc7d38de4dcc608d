package nodes

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client/reboot"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/promises"
	"github.com/rota-dns/rota/internal/util/clock"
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

// The rest of this file has the orders of a story: those of a person, and those of the unit rota-drain@.

// canLogIn reports whether a person can give a command to a node.
func (w *storyWorld) canLogIn(m *nodetest.Node) bool {
	return m.IsRunning() && !w.is(m.Host, promises.LineDown)
}

// drain does `rota drain --here` for the main server on the last node that runs, and returns that node. If rota
// refuses, the person leaves the server alone, and the result is nil.
func (w *storyWorld) drain() *nodetest.Node {
	for _, m := range slices.Backward(w.Nodes) {
		if !w.canLogIn(m) {
			continue
		}
		w.set(w.main, promises.Drained, true)
		request := api.OverrideRequest{Match: mainWebServer, Action: string(rota.ActionDrain), Reason: "a deploy", Here: true}
		err := m.Request("POST overrides", request, nil)
		if err == nil {
			return m
		}
		w.set(w.main, promises.Drained, false)
		w.note("the drain is refused: %v", err)
		break
	}
	return nil
}

// endDrain repeats `rota ready --here` until the node accepts it.
func (w *storyWorld) endDrain(m *nodetest.Node) {
	for !w.canLogIn(m) || m.Request("DELETE overrides?here=true&match="+mainWebServer, nil, nil) != nil {
		if clock.Pause(w.ctx, 10*time.Second, nil) != nil {
			return
		}
	}
	w.set(w.main, promises.Drained, false)
}

func (w *storyWorld) unitOn(machine string) reboot.Server {
	unit := w.drainUnit(machine)
	unit.Tell = func(line string) { w.note("rota-drain@%s: %.150s", machine, line) }
	return unit
}

// stopUnit does what rota-drain@ does at a shutdown. The shutdown goes on after an error.
func (w *storyWorld) stopUnit(machine string) {
	w.endUnit(machine)
	w.set(machine, promises.Rebooting, true)
	unit := w.unitOn(machine)
	if err := unit.Leave(w.ctx); err != nil {
		unit.Tell(err.Error())
	}
}

// bootServer boots a machine. It does not wait for the start of rota-drain@, because Ansible does not either.
func (w *storyWorld) bootServer(machine string) {
	w.set(machine, promises.MachineDown, false)
	w.boot(machine)
	if !w.is(machine, promises.Rebooting) {
		return
	}
	ctx, cancel := context.WithCancel(w.ctx)
	w.write(func(*promises.Record, time.Duration) { w.units[machine] = cancel })
	unit := w.unitOn(machine)
	w.background.Go(func() {
		err := unit.Return(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			unit.Tell(err.Error())
		}
		w.set(machine, promises.Rebooting, false)
	})
}

// endUnit kills the start of rota-drain@, if that still runs.
func (w *storyWorld) endUnit(machine string) {
	w.write(func(*promises.Record, time.Duration) {
		if kill := w.units[machine]; kill != nil {
			kill()
		}
	})
}
