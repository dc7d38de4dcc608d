package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
)

// faultKind is what a faultStep does.
type faultKind struct {
	name     string
	only     quickMode // it is drawn in this mode; empty: in all
	disturbs bool      // it may cause an election or a stall
	do       func(r *faultRun, m *quickNode, n int)
}

func faultKindNamed(name string) faultKind {
	all := slices.Concat(orderKinds(), machineFaults(), lineFaults(), fileKinds(), []faultKind{
		{"wait", "", false, func(*faultRun, *quickNode, int) {}},
		{"nothing can be committed", "", true, (*faultRun).stall},
	})
	return all[slices.IndexFunc(all, func(k faultKind) bool { return k.name == name })]
}

func orderKinds() []faultKind {
	host := func(n int) string { return drainedEndpoints[n%4/3] } // mostly the same one, so that orders contradict each other
	return []faultKind{
		{"drain", "", false, func(r *faultRun, m *quickNode, n int) { r.setDrain(m, host(n), "drain", n%3 == 0) }},
		{"drain or ready", "", false, func(r *faultRun, m *quickNode, n int) { r.toggleDrain(m, host(n), false) }},
		{"drain or ready --here", "", false, func(r *faultRun, m *quickNode, n int) { r.toggleDrain(m, host(n), true) }},
		{"drain or ready of the standby", "", false, func(r *faultRun, m *quickNode, n int) { r.toggleDrain(m, standbyDB, n%2 == 0) }},
		{"failback", "", false, func(r *faultRun, m *quickNode, _ int) { r.failBack(m, false) }},
		{"failback --here", "", false, func(r *faultRun, m *quickNode, _ int) { r.failBack(m, true) }},
		{"edit", "", false, (*faultRun).editAt},
	}
}

// fullDisks are values of quickNode.room: for empty entries, for small ones, for nothing.
var fullDisks = []int64{1, 150, diskFull}

func machineFaults() []faultKind {
	return []faultKind{
		{"freeze", "", false, func(r *faultRun, m *quickNode, _ int) {
			r.judge.frozen = true
			r.give(&givenOrder{node: m}, "POST freeze", api.FreezeRequest{Reason: "a test"})
		}},
		{"transfer", modeRaft, true, func(r *faultRun, m *quickNode, _ int) { r.give(&givenOrder{node: m}, "POST cluster/transfer", nil) }},
		{"crash", "", true, func(r *faultRun, m *quickNode, _ int) { r.crash(m) }},
		{"crash and start", "", true, func(r *faultRun, m *quickNode, _ int) { r.crashAndStart(m) }},
		{"all crash and start", "", true, func(r *faultRun, _ *quickNode, _ int) { r.crashAndStart(r.nodes...) }},
		{"restart", "", true, func(r *faultRun, m *quickNode, _ int) { r.restart(m) }},
		{"full disk", "", true, func(_ *faultRun, m *quickNode, n int) { m.room.CompareAndSwap(0, fullDisks[n/3%3]) }},
		{"disk hangs", "", true, func(_ *faultRun, m *quickNode, _ int) { m.room.CompareAndSwap(0, diskHangs) }},
		{"faulty disk, edit and restart", "", true, func(r *faultRun, m *quickNode, n int) {
			m.room.CompareAndSwap(0, []int64{1, diskFull, diskHangs}[n%3])
			r.editAt(m, n)
			r.watch(time.Duration(1+n%20) * time.Second)
			r.judge.elections = append(r.judge.elections, time.Now())
			r.restart(m)
		}},
		{"all faults end", "", true, func(r *faultRun, _ *quickNode, _ int) {
			r.repairMachines()
			r.start(r.nodes...)
		}},
	}
}

func lineFaults() []faultKind {
	return []faultKind{
		{"wrong vantage", "", false, func(r *faultRun, m *quickNode, _ int) { r.setDialError(syscall.ETIMEDOUT, m.name+" "+mainSite) }},
		{"other DNS unreachable", "", true, func(r *faultRun, m *quickNode, _ int) { r.net.Cut(m.host, dnsHost) }},
		{"cut off", "", true, func(_ *faultRun, m *quickNode, _ int) { cutFromCluster(m) }},
		{"lines flap", "", true, func(r *faultRun, m *quickNode, n int) { r.flap(m, n, cutFromCluster) }},
		{"lost uplink", "", true, func(_ *faultRun, m *quickNode, _ int) { isolateSite(m) }},
		{"lost network", "", true, func(_ *faultRun, m *quickNode, _ int) { m.loseUplink() }},
		{"uplink flaps", "", true, func(r *faultRun, m *quickNode, n int) { r.flap(m, n, isolateSite) }},
		{"all lose their uplinks", "", true, func(r *faultRun, _ *quickNode, _ int) {
			for _, m := range r.nodes {
				isolateSite(m)
			}
		}},

		{"split", modeRaft, true, func(r *faultRun, _ *quickNode, n int) {
			var sides [2][]string
			for i, m := range r.nodes {
				sides[n>>i&1] = append(sides[n>>i&1], m.host)
			}
			r.net.Partition(sides[0], sides[1])
		}},
		{"one direction fails", modeRaft, true, func(r *faultRun, m *quickNode, n int) { r.net.Cut(m.host, m.others()[n%(r.size-1)].host) }},
		{"no connections to one node", modeRaft, true, func(r *faultRun, m *quickNode, n int) { r.net.Firewall(m.host, m.others()[n%(r.size-1)].host) }},
		{"no connections in", modeRaft, true, func(_ *faultRun, m *quickNode, _ int) { m.blockIncoming() }},
		{"no connections out", modeRaft, true, func(_ *faultRun, m *quickNode, _ int) { m.blockOutgoing() }},
		{"short interruption", modeRaft, true, func(r *faultRun, m *quickNode, n int) {
			r.net.Pause(m.host, time.Duration(n)*25*time.Millisecond)
		}},
		{"slow network", modeRaft, true, func(r *faultRun, _ *quickNode, n int) {
			r.net.SetQuality(time.Duration(n)*300*time.Microsecond, float64(n)/10000)
		}},

		{"API server refuses", modeLease, true, func(_ *faultRun, m *quickNode, _ int) { m.setAPIServer(kubetest.Refused) }},
		{"watches are silent", modeLease, true, func(_ *faultRun, m *quickNode, _ int) {
			m.setAPIServer(cmp.Or(m.apiServer, kubetest.SilentWatches))
		}},
		{"state cannot be stored", modeLease, true, func(_ *faultRun, m *quickNode, _ int) { m.process.forbidStoring(true) }},
		{"replicas do not reach each other", modeLease, false, func(_ *faultRun, m *quickNode, _ int) { m.cutOff() }},
	}
}

func cutFromCluster(m *quickNode) {
	m.cutOff()
	m.setAPIServer(kubetest.Silent)
}

func isolateSite(m *quickNode) {
	m.loseUplink(faultSites[slices.Index(m.c.nodes, m)%len(faultSites)]...)
}

// flap repeats a fault. It lasts for 1 to 12 seconds, and so does the time until the next one.
func (r *faultRun) flap(m *quickNode, n int, fail func(*quickNode)) {
	second, down, up := 0, 1+n%12, 1+n/12%12
	r.note("%d s down, %d s up", down, up)
	r.flaps = append(r.flaps, func() {
		switch second % (down + up) {
		case 0:
			fail(m)
		case down:
			m.reconnect()
		}
		second++
	})
}

// stall takes from all nodes what they need for a commit.
func (r *faultRun) stall(_ *quickNode, n int) {
	r.stalled = true
	for _, m := range r.nodes {
		switch {
		case r.mode == modeLease:
			m.setAPIServer([]kubetest.Connection{kubetest.Refused, kubetest.Silent}[n%2])
		case r.mode == modeRaft && n%3 > 0:
			m.cutOff()
		default:
			m.room.Store(fullDisks[n/3%3])
		}
	}
}

// toggle lets a dead endpoint work, and one that works refuse connections or be silent.
func (r *faultRun) toggle(endpoint string, n int) {
	var err error
	if !r.judge.isDead(endpoint) {
		err = []error{syscall.ECONNREFUSED, syscall.ETIMEDOUT}[n/10%2]
	}
	r.note("%s: %v", endpoint, cmp.Or(err, errors.New("works")))
	r.setDialError(err, endpoint)
}

func (r *faultRun) crash(m *quickNode) {
	m.kill()
	r.judge.noteLeaderLoss()
	r.judge.machines[m].unled, r.judge.machines[m].crashed = time.Now(), time.Now()
}

func (r *faultRun) start(nodes ...*quickNode) {
	for _, m := range nodes {
		cannotStart := m.room.Load() == diskHangs || r.judge.files.of[m].onDisk.syntaxError
		if m.running.Load() == nil && !cannotStart {
			r.judge.files.noteStart(m)
			m.start()
		}
	}
}

func (r *faultRun) crashAndStart(nodes ...*quickNode) {
	for _, m := range nodes {
		r.crash(m)
	}
	r.start(nodes...)
}

// restart watches the other nodes while one stops. It may exit with an error, such as that it cannot store its state.
func (r *faultRun) restart(m *quickNode) {
	ended := make(chan error, 1)
	go func() { ended <- m.terminate() }()
	for time.Sleep(100 * time.Millisecond); len(ended) == 0 && r.violation == ""; {
		r.watch(time.Second)
	}
	if err := <-ended; errors.Is(err, errDoesNotStop) {
		r.violated("node %s: %v", m.name, err)
	}
	r.crashAndStart(m)
}

// give sends an order that may fail, and does not wait for the answer.
func (r *faultRun) give(o *givenOrder, operation string, body any) *givenOrder {
	o.sent = time.Now()
	frozen := r.judge.frozen
	r.requests.Go(func() {
		var reply struct{ Local *api.LocalOrder }
		err := o.node.request(operation, body, &reply)
		r.note("  reply of %s to %s: local: %+v, error: %.250v", o.node.name, operation, reply.Local, err)
		r.judge.mu.Lock()
		defer r.judge.mu.Unlock()
		o.answered, o.accepted, o.atOnce, o.queued = time.Now(), err == nil, !frozen, reply.Local != nil
	})
	return o
}

func (r *faultRun) toggleDrain(m *quickNode, endpoint string, here bool) {
	r.setDrain(m, endpoint, map[string]string{"drain": "ready", "ready": "drain"}[r.judge.subjects[endpoint].last().value], here)
}

func (r *faultRun) setDrain(m *quickNode, endpoint, value string, here bool) {
	r.note("rota %s %s --here=%v", value, endpoint, here)
	s, o := r.judge.subjects[endpoint], &givenOrder{node: m, value: value}
	if s.orders = append(s.orders, o); value == "drain" {
		r.give(o, "POST overrides", api.OverrideRequest{Match: endpoint, Action: "drain", Reason: "a test", Here: here})
	} else {
		r.give(o, fmt.Sprintf("DELETE overrides?match=%s&here=%v", endpoint, here), nil)
	}
}

// failBack orders the failback of db and ledger. It must count for db if the node shows the last failover. For ledger, another node may have a hold of its own.
func (r *faultRun) failBack(m *quickNode, here bool) {
	o := &givenOrder{node: m}
	for _, a := range r.judge.answers {
		if a.node == m && a.name == "db" && !a.heldFor.Before(r.judge.leaderDown[mainDB].begun) && !within(maxOldVote, r.judge.leaderDown[mainDB].last) {
			o.value = a.name
		}
	}
	r.judge.failbacks = append(r.judge.failbacks, r.give(o, "POST failback", api.FailbackRequest{Services: []string{mainDB}, Here: here}))
}
