package sim

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
)

func (w *simulation) newMember(i int, address string) *member {
	return &member{
		w: w, i: i, lifecycle: make(channelMutex, 1), eyes: &testVantage{report: &rota.Report{}, changed: make(chan struct{})},
		machine: machine{name: address, address: address, dir: filepath.Join(w.dir, address)},
	}
}

// runMachineStep runs a step that affects the machine of a member.
func (w *simulation) runMachineStep(m *member, x step) {
	defer w.changeEndpoint(x.n)
	switch x.kind {
	case "hang": // the disk hangs, often the leader's
		if l := w.leader(); l != nil && x.x < 0.6 {
			m = w.nodes[slices.IndexFunc(w.nodes, func(m *member) bool { return m.running() == l })]
		}
		m.onDisk((*disk).hang)
		w.changeEndpoint(x.n + 1)
		time.Sleep(2*maxStepTime + time.Duration(x.n)*20*time.Millisecond)
		m.onDisk((*disk).repair)
	case "full":
		m.onDisk((*disk).fill)
	case "majority-hangs": // the disks of a majority hang
		for i := range len(w.nodes)/2 + 1 {
			w.nodes[(x.node+i)%len(w.nodes)].onDisk(map[bool]func(*disk){true: (*disk).hang, false: (*disk).fill}[x.n%2 == 0])
		}
	case "power":
		m.close(noPower)
		m.open(false)
	case "power-loss-after-event": // power loss right after an event
		w.appendAsOperator(m, x)
		for _, m := range w.nodes {
			m.close(noPower)
		}
		for _, m := range w.nodes {
			m.open(false)
		}
	case "clock": // a running node keeps its time, so only the next start uses the changed clock
		skew := []time.Duration{3 * time.Second, 90 * time.Second, time.Hour}[x.n%3]
		if x.x < 0.5 {
			skew = -skew
		}
		m.close(inOrder)
		m.change(func(on *machine) { on.skew = skew })
		m.open(false)
	case "nameless":
		w.net.FailLookups(m.machineState().address)
	case "rename":
		m.close(inOrder)
		m.change(func(on *machine) { on.name = on.address + "-" + string(rune('a'+on.changes%26)) })
		m.open(false)
	case "move":
		if !w.mayChange() {
			return
		}
		m.close(inOrder)
		m.change(func(on *machine) { on.address = address(m.i) + "-" + string(rune('a'+on.changes%26)) })
		m.open(false)
		w.registerNodes(maxStepTime)
	case "new-disk": // with an empty disk, so it is a new node
		if !w.mayChange() {
			return
		}
		m.close(killed)
		m.change(func(on *machine) { on.dir += "-anew" })
		m.open(false)
		w.registerNodes(maxStepTime)
	case "copy": // the disk is copied, and both machines run
		if len(w.all()) > len(w.nodes) {
			return
		}
		m.close(killed)
		on := m.machineState()
		twin := w.newMember(m.i, fmt.Sprintf("%s-copy-%d", address(m.i), on.changes))
		if err := copyDir(on.dir, twin.machine.dir); err != nil {
			w.violated("%v", err)
		}
		twin.machine.name, twin.eyes = on.name, m.eyes
		w.mu.Lock()
		w.copies = append(w.copies, twin)
		w.mu.Unlock()
		m.open(false)
		twin.open(false)
	}
}

// onDisk calls f with the disk of a running member.
func (m *member) onDisk(f func(*disk)) {
	m.lifecycle.Lock()
	defer m.lifecycle.Unlock()
	if m.running() != nil {
		f(m.disk)
	}
}

// mayChange reports whether no other node was moved or replaced since the last calm: an operator changes one at a time.
func (w *simulation) mayChange() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.changing
	w.changing = true
	return !was
}

// repairMachines ends all faults of machines, and starts stopped nodes.
func (w *simulation) repairMachines() {
	w.mu.Lock()
	copies := w.copies
	w.moved = w.changing || len(copies) > 0
	w.copies, w.changing = nil, false
	w.mu.Unlock()
	for _, m := range copies {
		m.onDisk((*disk).repair)
		m.close(inOrder)
	}
	for _, m := range w.nodes {
		m.onDisk((*disk).repair)
		if m.machineState().skew != 0 {
			m.close(inOrder)
			m.change(func(on *machine) { on.skew = 0 })
		}
		m.open(false)
	}
}

// registerNodes runs the commands of an operator after a node was moved or replaced, until the cluster knows all nodes.
func (w *simulation) registerNodes(patience time.Duration) {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	for {
		err := w.registerOnce(ctx)
		if err == nil {
			return
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			w.record("the cluster does not know all nodes as they are: %v", err)
			return
		}
	}
}

func (w *simulation) registerOnce(ctx context.Context) error {
	leader := w.leader()
	if leader == nil {
		return cluster.ErrNoLeader
	}
	for _, m := range w.nodes {
		n := m.running()
		if n == nil {
			continue
		}
		is := cluster.Member{ID: n.Status().NodeID, Name: m.machineState().name, Address: m.machineState().address}
		members := leader.Members()
		if slices.ContainsFunc(members, func(x cluster.Member) bool { return x.ID == is.ID && x.Address == is.Address && x.Voter }) {
			continue
		}
		for _, x := range members {
			if x.Address == is.Address && x.ID != is.ID {
				if err := leader.Membership.Remove(ctx, x.ID); err != nil {
					return err
				}
			}
		}
		if err := leader.Membership.AddVoter(ctx, is); err != nil {
			return err
		}
	}
	return nil
}
