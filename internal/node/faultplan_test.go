package node

import (
	"cmp"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
)

// faultPlan is what a seed decides. It does not decide raft's timeouts, the times of probes, or the order of goroutines.
type faultPlan struct {
	mode   quickMode
	seed   uint64
	nodes  int
	rounds [][]faultStep // all faults end after each
}

type faultStep struct {
	kind     faultKind
	node     int
	atLeader bool          // in place of node, if one leads
	n        int           // for the choices of the kind
	endpoint string        // fails or recovers with the step; empty: none
	wait     time.Duration // before the next step
}

type faultKind struct {
	name     string
	only     quickMode // empty: in all modes
	disturbs bool      // it may cause an election or a stall
	do       func(r *faultRun, m *quickNode, n int)
}

// planFaults draws two rounds. For odd seeds the first begins with a stall of all nodes while an endpoint dies, which other faults seldom add up to.
func planFaults(mode quickMode, seed uint64) faultPlan {
	r := rand.New(rand.NewPCG(seed, 2))
	sizes := map[quickMode][]int{modeAlone: {1}, modeRaft: {2, 3, 3, 3, 3, 5}, modeLease: {2, 2, 3}}[mode]
	p := faultPlan{mode: mode, seed: seed, nodes: sizes[r.IntN(len(sizes))], rounds: make([][]faultStep, 2)}
	if seed%2 == 1 {
		stall := faultKind{"nothing can be committed", "", true, (*faultRun).stall}
		p.rounds[0] = []faultStep{{kind: stall, n: r.IntN(1000), endpoint: mainSite, wait: maxOutage + 5*time.Second}}
	}
	kinds := slices.DeleteFunc(faultKinds(), func(k faultKind) bool { return k.only != "" && k.only != mode })
	endpoints := []string{mainSite, mainSite, poolHost, poolHost, mainDB, mainDB, standbySite, "", "", ""}
	for i := range p.rounds {
		for range 2 + r.IntN(5) {
			p.rounds[i] = append(p.rounds[i], faultStep{
				kind: kinds[r.IntN(len(kinds))], node: r.IntN(p.nodes), atLeader: r.IntN(3) == 0, n: r.IntN(1000),
				endpoint: endpoints[r.IntN(len(endpoints))], wait: time.Second << r.IntN(6),
			})
		}
	}
	return p
}

func faultKinds() []faultKind {
	return []faultKind{
		{"drain", "", false, func(r *faultRun, m *quickNode, _ int) { r.drain(m, false) }},
		{"drain --here", "", false, func(r *faultRun, m *quickNode, _ int) { r.drain(m, true) }},
		{"edit", "", false, (*faultRun).editAll},
		{"freeze", "", false, func(r *faultRun, m *quickNode, _ int) {
			r.judge.frozen = true
			r.try(m, "POST freeze", api.FreezeRequest{Reason: "a test"})
		}},
		{"transfer", modeRaft, true, func(r *faultRun, m *quickNode, _ int) { r.try(m, "POST cluster/transfer", nil) }},

		{"crash", "", true, func(_ *faultRun, m *quickNode, _ int) { m.kill() }},
		{"crash and start", "", true, func(r *faultRun, m *quickNode, _ int) { r.crashAndStart(m) }},
		{"all crash and start", "", true, func(r *faultRun, _ *quickNode, _ int) { r.crashAndStart(r.nodes...) }},
		{"restart", "", true, func(r *faultRun, m *quickNode, _ int) {
			if m.room.Load() == 0 { // otherwise SIGTERM may not end it
				_ = m.terminate() // a holder of the Lease fails if it cannot store its state
			}
			r.crashAndStart(m)
		}},
		{"full disk", "", true, func(r *faultRun, m *quickNode, n int) { r.breakDisk(m, []int64{1, diskFull}[n%2]) }},
		{"disk hangs", "", true, func(r *faultRun, m *quickNode, _ int) { r.breakDisk(m, diskHangs) }},

		{"wrong vantage", "", true, func(r *faultRun, m *quickNode, _ int) {
			r.judge.misled[m] = true
			r.setDialError(syscall.ETIMEDOUT, m.name+" "+mainSite)
		}},
		{"other DNS unreachable", "", true, func(r *faultRun, m *quickNode, _ int) { r.net.Cut(m.host, dnsHost) }},
		{"cut off", "", true, func(_ *faultRun, m *quickNode, _ int) {
			m.cutOff()
			m.setAPIServer(kubetest.Silent)
		}},
		{"split", modeRaft, true, func(r *faultRun, _ *quickNode, n int) {
			var sides [2][]string
			for i, m := range r.nodes {
				sides[n>>i&1] = append(sides[n>>i&1], m.host)
			}
			r.net.Partition(sides[0], sides[1])
		}},
		{"one direction fails", modeRaft, true, func(r *faultRun, m *quickNode, n int) { r.net.Cut(m.host, r.nodes[n%len(r.nodes)].host) }},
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
		{"state cannot be stored", modeLease, true, func(r *faultRun, m *quickNode, _ int) {
			r.judge.storeFails = true
			m.process.kubernetes.Intercept(kubetest.ForbidWrites("configmaps"))
		}},
		{"replicas do not reach each other", modeLease, false, func(_ *faultRun, m *quickNode, _ int) { m.cutOff() }},
	}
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
			r.breakDisk(m, diskFull)
		}
	}
}

// breakDisk sets quickNode.room, unless the disk has a fault already.
func (r *faultRun) breakDisk(m *quickNode, room int64) {
	r.judge.storeFails = true
	m.room.CompareAndSwap(0, room)
}

func (r *faultRun) crashAndStart(nodes ...*quickNode) {
	for _, m := range nodes {
		m.kill()
	}
	for _, m := range nodes {
		if m.room.Load() != diskHangs { // no program starts from such a disk
			r.start(m)
		}
	}
}

// try sends a request that may fail.
func (r *faultRun) try(m *quickNode, operation string, body any) {
	r.requests.Go(func() { _ = m.request(operation, body, nil) })
}

// drain drains an endpoint that has no order yet, except the last one.
func (r *faultRun) drain(m *quickNode, here bool) {
	all := r.judge.configured["orders"]
	if r.drains == len(all)-1 {
		return
	}
	endpoint := all[r.drains]
	r.drains++
	r.judge.noteDrain(endpoint, drainOrder{})
	r.requests.Go(func() {
		var reply api.OverrideReply
		if m.request("POST overrides", api.OverrideRequest{Match: endpoint, Action: "drain", For: "1h", Reason: "a test", Here: here}, &reply) == nil {
			r.judge.noteDrain(endpoint, drainOrder{acceptedBy: m, at: time.Now()})
		}
	})
}

// editAll replaces an address in the files of all nodes, at most once in a round, and lets them reload.
func (r *faultRun) editAll(*quickNode, int) {
	if r.edited {
		return
	}
	all := r.judge.configured["edited"]
	old := all[len(all)-1]
	next := netip.MustParseAddr(old).Next().String()
	r.edited, r.judge.configured["edited"] = true, append(all, next)
	r.mu.Lock()
	r.text = strings.Replace(r.text, old, next, 1)
	r.mu.Unlock()
	for _, m := range r.nodes {
		m.process.hangUp()
	}
}
