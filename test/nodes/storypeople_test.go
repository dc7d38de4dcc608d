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

// This file has the orders of a story: those of a person, and those of the unit rota-drain@.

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
