package nodes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

// faultKind is what a faultStep does.
type faultKind struct {
	name     string
	only     nodetest.Mode // it is drawn in this mode; empty: in all
	disturbs bool          // it may cause an election or a stall
	do       func(r *faultRun, m *nodetest.Node, n int)
}

func faultKindNamed(name string) faultKind {
	all := slices.Concat(orderKinds(), machineFaults(), lineFaults(), fileKinds(), []faultKind{
		{"wait", "", false, func(*faultRun, *nodetest.Node, int) {}},
		{"nothing can be committed", "", true, (*faultRun).stall},
	})
	return all[slices.IndexFunc(all, func(k faultKind) bool { return k.name == name })]
}

func orderKinds() []faultKind {
	host := func(n int) string { return drainedEndpoints[n%4/3] } // mostly the same one, so that orders contradict each other
	return []faultKind{
		{"drain", "", false, func(r *faultRun, m *nodetest.Node, n int) { r.setDrain(m, host(n), "drain", n%3 == 0) }},
		{"drain or ready", "", false, func(r *faultRun, m *nodetest.Node, n int) { r.toggleDrain(m, host(n), false) }},
		{"drain or ready --here", "", false, func(r *faultRun, m *nodetest.Node, n int) { r.toggleDrain(m, host(n), true) }},
		{"drain or ready of the standby", "", false, func(r *faultRun, m *nodetest.Node, n int) { r.toggleDrain(m, nodetest.StandbyDB, n%2 == 0) }},
		{"failback", "", false, func(r *faultRun, m *nodetest.Node, _ int) { r.failBack(m, false) }},
		{"failback --here", "", false, func(r *faultRun, m *nodetest.Node, _ int) { r.failBack(m, true) }},
		{"edit", "", false, (*faultRun).editAt},
	}
}

// fullDisks are values of Node.Room: for empty entries, for small ones, for nothing.
var fullDisks = []int64{1, 150, nodetest.DiskFull}

func machineFaults() []faultKind {
	return []faultKind{
		{"freeze", "", false, func(r *faultRun, m *nodetest.Node, _ int) {
			r.judge.frozen = true
			r.give(&givenOrder{node: m}, "POST freeze", api.FreezeRequest{Reason: "a test"})
		}},
		{"transfer", nodetest.Raft, true, func(r *faultRun, m *nodetest.Node, _ int) { r.give(&givenOrder{node: m}, "POST cluster/transfer", nil) }},
		{"crash", "", true, func(r *faultRun, m *nodetest.Node, _ int) { r.crash(m) }},
		{"crash and start", "", true, func(r *faultRun, m *nodetest.Node, _ int) { r.crashAndStart(m) }},
		{"all crash and start", "", true, func(r *faultRun, _ *nodetest.Node, _ int) { r.crashAndStart(r.Nodes...) }},
		{"restart", "", true, func(r *faultRun, m *nodetest.Node, _ int) { r.restart(m) }},
		{"full disk", "", true, func(_ *faultRun, m *nodetest.Node, n int) { m.Room.CompareAndSwap(0, fullDisks[n/3%3]) }},
		{"disk hangs", "", true, func(_ *faultRun, m *nodetest.Node, _ int) { m.Room.CompareAndSwap(0, nodetest.DiskHangs) }},
		{"faulty disk, edit and restart", "", true, func(r *faultRun, m *nodetest.Node, n int) {
			m.Room.CompareAndSwap(0, []int64{1, nodetest.DiskFull, nodetest.DiskHangs}[n%3])
			r.editAt(m, n)
			r.watch(time.Duration(1+n%20) * time.Second)
			r.judge.elections = append(r.judge.elections, time.Now())
			r.restart(m)
		}},
		{"all faults end", "", true, func(r *faultRun, _ *nodetest.Node, _ int) {
			r.repairMachines()
			r.start(r.Nodes...)
		}},
	}
}

func lineFaults() []faultKind {
	return []faultKind{
		{"wrong vantage", "", false, func(r *faultRun, m *nodetest.Node, _ int) {
			r.SetDialError(syscall.ETIMEDOUT, m.Name+" "+nodetest.MainSite)
		}},
		{"other DNS unreachable", "", true, func(r *faultRun, m *nodetest.Node, _ int) { r.Net.Cut(m.Host, nodetest.DNSHost) }},
		{"cut off", "", true, func(_ *faultRun, m *nodetest.Node, _ int) { cutFromCluster(m) }},
		{"lines flap", "", true, func(r *faultRun, m *nodetest.Node, n int) { r.flap(m, n, cutFromCluster) }},
		{"lost uplink", "", true, func(_ *faultRun, m *nodetest.Node, _ int) { isolateSite(m) }},
		{"lost network", "", true, func(_ *faultRun, m *nodetest.Node, _ int) { m.LoseUplink() }},
		{"uplink flaps", "", true, func(r *faultRun, m *nodetest.Node, n int) { r.flap(m, n, isolateSite) }},
		{"all lose their uplinks", "", true, func(r *faultRun, _ *nodetest.Node, _ int) {
			for _, m := range r.Nodes {
				isolateSite(m)
			}
		}},

		{"split", nodetest.Raft, true, func(r *faultRun, _ *nodetest.Node, n int) {
			var sides [2][]string
			for i, m := range r.Nodes {
				sides[n>>i&1] = append(sides[n>>i&1], m.Host)
			}
			r.Net.Partition(sides[0], sides[1])
		}},
		{"one direction fails", nodetest.Raft, true, func(r *faultRun, m *nodetest.Node, n int) { r.Net.Cut(m.Host, m.Others()[n%(r.Size-1)].Host) }},
		{"no connections to one node", nodetest.Raft, true, func(r *faultRun, m *nodetest.Node, n int) { r.Net.Firewall(m.Host, m.Others()[n%(r.Size-1)].Host) }},
		{"no connections in", nodetest.Raft, true, func(_ *faultRun, m *nodetest.Node, _ int) { m.BlockIncoming() }},
		{"no connections out", nodetest.Raft, true, func(_ *faultRun, m *nodetest.Node, _ int) { m.BlockOutgoing() }},
		{"short interruption", nodetest.Raft, true, func(r *faultRun, m *nodetest.Node, n int) {
			r.Net.Pause(m.Host, time.Duration(n)*25*time.Millisecond)
		}},
		{"slow network", nodetest.Raft, true, func(r *faultRun, _ *nodetest.Node, n int) {
			r.Net.SetQuality(time.Duration(n)*300*time.Microsecond, float64(n)/10000)
		}},

		{"API server refuses", nodetest.Lease, true, func(_ *faultRun, m *nodetest.Node, _ int) { m.SetAPIServer(kubetest.Refused) }},
		{"watches are silent", nodetest.Lease, true, func(_ *faultRun, m *nodetest.Node, _ int) {
			m.SetAPIServer(cmp.Or(m.APIServer(), kubetest.SilentWatches))
		}},
		{"state cannot be stored", nodetest.Lease, true, func(_ *faultRun, m *nodetest.Node, _ int) { m.Process().ForbidStoring(true) }},
		{"replicas do not reach each other", nodetest.Lease, false, func(_ *faultRun, m *nodetest.Node, _ int) { m.CutOff() }},
	}
}

func cutFromCluster(m *nodetest.Node) {
	m.CutOff()
	m.SetAPIServer(kubetest.Silent)
}

func isolateSite(m *nodetest.Node) {
	m.LoseUplink(faultSites[slices.Index(m.Cluster.Nodes, m)%len(faultSites)]...)
}

// flap repeats a fault. It lasts for 1 to 12 seconds, and so does the time until the next one.
func (r *faultRun) flap(m *nodetest.Node, n int, fail func(*nodetest.Node)) {
	second, down, up := 0, 1+n%12, 1+n/12%12
	r.note("%d s down, %d s up", down, up)
	r.flaps = append(r.flaps, func() {
		switch second % (down + up) {
		case 0:
			fail(m)
		case down:
			m.Reconnect()
		}
		second++
	})
}

// stall takes from all nodes what they need for a commit.
func (r *faultRun) stall(_ *nodetest.Node, n int) {
	r.stalled = true
	for _, m := range r.Nodes {
		switch {
		case r.Mode == nodetest.Lease:
			m.SetAPIServer([]kubetest.Connection{kubetest.Refused, kubetest.Silent}[n%2])
		case r.Mode == nodetest.Raft && n%3 > 0:
			m.CutOff()
		default:
			m.Room.Store(fullDisks[n/3%3])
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
	r.SetDialError(err, endpoint)
}

func (r *faultRun) crash(m *nodetest.Node) {
	m.Kill()
	r.judge.noteLeaderLoss()
	r.judge.machines[m].unled, r.judge.machines[m].crashed = time.Now(), time.Now()
}

func (r *faultRun) start(nodes ...*nodetest.Node) {
	for _, m := range nodes {
		cannotStart := m.Room.Load() == nodetest.DiskHangs || r.judge.files.of[m].onDisk.syntaxError
		if !m.IsRunning() && !cannotStart {
			r.judge.files.noteStart(m)
			m.Start()
		}
	}
}

func (r *faultRun) crashAndStart(nodes ...*nodetest.Node) {
	for _, m := range nodes {
		r.crash(m)
	}
	r.start(nodes...)
}

// restart watches the other nodes while one stops. It may exit with an error, such as that it cannot store its state.
func (r *faultRun) restart(m *nodetest.Node) {
	ended := make(chan error, 1)
	go func() { ended <- m.Terminate() }()
	for time.Sleep(100 * time.Millisecond); len(ended) == 0 && r.violation == ""; {
		r.watch(time.Second)
	}
	if err := <-ended; errors.Is(err, nodetest.ErrDoesNotStop) {
		r.violated("node %s: %v", m.Name, err)
	}
	r.crashAndStart(m)
}

// give sends an order that may fail, and does not wait for the answer.
func (r *faultRun) give(o *givenOrder, operation string, body any) *givenOrder {
	o.sent = time.Now()
	frozen := r.judge.frozen
	r.requests.Go(func() {
		var reply struct{ Local *api.LocalOrder }
		err := o.node.Request(operation, body, &reply)
		r.note("  reply of %s to %s: local: %+v, error: %.250v", o.node.Name, operation, reply.Local, err)
		r.judge.mu.Lock()
		defer r.judge.mu.Unlock()
		o.answered, o.accepted, o.atOnce, o.queued = time.Now(), err == nil, !frozen, reply.Local != nil
	})
	return o
}

func (r *faultRun) toggleDrain(m *nodetest.Node, endpoint string, here bool) {
	r.setDrain(m, endpoint, map[string]string{"drain": "ready", "ready": "drain"}[r.judge.subjects[endpoint].last().value], here)
}

func (r *faultRun) setDrain(m *nodetest.Node, endpoint, value string, here bool) {
	r.note("rota %s %s --here=%v", value, endpoint, here)
	s, o := r.judge.subjects[endpoint], &givenOrder{node: m, value: value}
	if s.orders = append(s.orders, o); value == "drain" {
		r.give(o, "POST overrides", api.OverrideRequest{Match: endpoint, Action: "drain", Reason: "a test", Here: here})
	} else {
		r.give(o, fmt.Sprintf("DELETE overrides?match=%s&here=%v", endpoint, here), nil)
	}
}

// failBack orders the failback of db and ledger. It must count for db if the node shows the last failover. For ledger, another node may have a hold of its own.
func (r *faultRun) failBack(m *nodetest.Node, here bool) {
	o := &givenOrder{node: m}
	for _, a := range r.judge.answers {
		if a.node == m && a.name == "db" && !a.heldFor.Before(r.judge.leaderDown[nodetest.MainDB].begun) && !within(maxOldVote, r.judge.leaderDown[nodetest.MainDB].last) {
			o.value = a.name
		}
	}
	r.judge.failbacks = append(r.judge.failbacks, r.give(o, "POST failback", api.FailbackRequest{Services: []string{nodetest.MainDB}, Here: here}))
}

// fileKinds are the steps of faultPlan.fileRound. All of them may cause a handover of the lead.
func fileKinds() []faultKind {
	edit := func(name string, change func(r *faultRun, f *faultFile, n int)) faultKind {
		return faultKind{name, "", true, func(r *faultRun, m *nodetest.Node, n int) {
			r.editServices(m, func(f *faultFile) { change(r, f, n) })
		}}
	}
	return []faultKind{
		edit("add a publisher", func(r *faultRun, f *faultFile, _ int) {
			f.publishers = append(slices.Clone(f.publishers), r.newPublisher())
		}),
		edit("rename the publisher", func(r *faultRun, f *faultFile, _ int) { f.publishers = []string{r.newPublisher()} }),
		edit("change the discover block", (*faultRun).changeBlock),

		// These files are refused. They also change what must then stay as it is.
		edit("contradict the API", func(r *faultRun, f *faultFile, n int) {
			f.contradicts = true
			r.changeBlockAndPublisher(f, n)
		}),
		edit("edit that needs a restart", func(r *faultRun, f *faultFile, n int) {
			f.secondPort = !f.secondPort
			r.changeBlockAndPublisher(f, n)
		}),
		edit("syntax error", func(r *faultRun, f *faultFile, n int) {
			f.syntaxError = true
			r.changeBlockAndPublisher(f, n)
		}),

		{"reading hangs", "", true, func(r *faultRun, m *nodetest.Node, _ int) {
			m.ReadingHangs.Store(true)
			r.judge.files.doubtEdits(r.sharingFileWith(m))
		}},
		{"replace the key", "", true, func(r *faultRun, m *nodetest.Node, n int) {
			r.replaceKeyInDNS(m, n)
			f := r.judge.files.of[m].onDisk
			f.key = r.judge.files.acceptedKey
			r.writeFile(m, f)
		}},
		{"replace the key only in the DNS", "", true, (*faultRun).replaceKeyInDNS},
		{"copy the file", "", true, func(r *faultRun, m *nodetest.Node, _ int) { r.copyFileInForce(r.sharingFileWith(m)...) }},
	}
}

// newPublisher returns a name that no earlier edit has used.
func (r *faultRun) newPublisher() string { return fmt.Sprint("bind-", r.edits) }

// changeBlock removes the discover block, or lets it name a file with another target.
func (r *faultRun) changeBlock(f *faultFile, n int) {
	if f.target != "" && n%2 == 0 {
		f.target = ""
		return
	}
	f.target = fmt.Sprint("203.0.113.", 1+r.edits%250)
}

func (r *faultRun) changeBlockAndPublisher(f *faultFile, n int) {
	r.changeBlock(f, n)
	if n/2%2 == 0 {
		f.publishers = []string{r.newPublisher()}
	}
}

// replaceKeyInDNS lets the other DNS accept writes only with a key that no node has yet.
func (r *faultRun) replaceKeyInDNS(_ *nodetest.Node, n int) {
	r.edits++
	key, server := fmt.Sprint("key-", r.edits), r.Servers["bind"]
	server.Set(func() {
		server.OnlyKey = key
		server.KnowsOther = n%2 == 0
	})
	r.note("the other DNS accepts only %s; other keys may read: %v", key, n%2 == 0)
	r.judge.files.acceptedKey = key
}

// sharingFileWith returns a node, followed by those that get its edits of services. Replicas under a Lease have one
// ConfigMap, so a replica gets an edit late only if its reading hangs.
func (r *faultRun) sharingFileWith(m *nodetest.Node) []*nodetest.Node {
	if r.Mode == nodetest.Lease {
		return append([]*nodetest.Node{m}, m.Others()...)
	}
	return []*nodetest.Node{m}
}

// editAt gives the service edited a new address in the file of a node that runs.
func (r *faultRun) editAt(m *nodetest.Node, _ int) {
	if m.IsRunning() {
		r.editServices(m, func(*faultFile) {})
	}
}

// editServices changes the file of a node, which may be stopped, and gives the service edited a new address.
func (r *faultRun) editServices(m *nodetest.Node, change func(*faultFile)) {
	r.edits++
	nodes := r.sharingFileWith(m)
	for _, to := range nodes {
		f := r.judge.files.of[to].onDisk
		f.address = fmt.Sprint("198.51.100.", 1+r.edits%250)
		change(&f)
		r.writeFile(to, f)
	}
	// A reading that hangs may have begun before an edit on another node, and then this edit may count as the earlier one.
	timeIsKnown := r.Mode != nodetest.Raft || !m.ReadingHangs.Load()
	r.judge.files.noteEdit(nodes, timeIsKnown)
}

// writeFile replaces the file of a node, and sends SIGHUP.
func (r *faultRun) writeFile(m *nodetest.Node, f faultFile) {
	r.note("the file of %s has %+v", m.Name, f)
	m.SetTextAndPublishers(f.render(r.Cluster))
	r.judge.files.noteWrite(m, f)
	m.Process().HangUp()
}

// repairFile lets a reading end, corrects a syntax error, and undoes a change that needs a restart.
func (r *faultRun) repairFile(m *nodetest.Node) {
	m.ReadingHangs.Store(false)
	if !r.judge.files.isRefusedByNode(m) {
		return
	}
	own := r.judge.files.of[m]
	f := own.onDisk
	f.syntaxError = false
	f.secondPort = own.atStart.secondPort
	r.writeFile(m, f)
}

// copyFileInForce does what a node advises whose file differs. The copy has the key that the other DNS accepts.
func (r *faultRun) copyFileInForce(to ...*nodetest.Node) {
	files, leader := r.judge.files, r.Leader()
	if leader == nil {
		return
	}
	got, _ := leader.Resolve("edited.lb.test")
	if len(got) != 1 { // watch reports that
		return
	}
	f := files.versions[got[0]]
	f.key = files.acceptedKey
	f.syntaxError = false
	var edited []*nodetest.Node
	for _, m := range to {
		old := files.of[m].onDisk
		f.secondPort = files.of[m].atStart.secondPort
		if old.address != f.address {
			edited = append(edited, m)
		}
		if old.address != f.address || old.key != f.key {
			r.writeFile(m, f)
		}
	}
	if len(edited) > 0 {
		files.noteEdit(edited, false) // it needs no event, so an earlier edit that still waits may follow it
	}
}

// beginFileRound gives all files a discover block, adds a service by the API, and lets both sites of www work.
func (r *faultRun) beginFileRound() {
	if r.violation != "" {
		return
	}
	r.note("the round with files begins")
	r.SetDialError(nil, nodetest.MainSite, nodetest.StandbySite)
	r.editServices(r.Nodes[0], func(f *faultFile) {
		f.discovers = true
		r.changeBlock(f, 0)
	})
	r.watch(5 * time.Second)
	r.copyFileInForce(r.Nodes...)
	r.watch(5 * time.Second)
	r.orderInCalm(r.Nodes[0], "PUT config/services/added.lb.test", json.RawMessage(withSRVName))
	r.judge.files.added = isAdded
	r.awaitAgreement()
	_, read := r.history.since(0)
	r.sources = &faultSources{judge: r.judge, history: r.history, read: read}
}

// endContradiction deletes the service that files may contradict. A node whose file is older may refuse the request, but
// not all nodes may. Then the refused files must come in force without a reload.
func (r *faultRun) endContradiction() {
	files := r.judge.files
	contradicts := func(m *nodetest.Node) bool { return files.of[m].onDisk.contradicts }
	if r.violation != "" || !slices.ContainsFunc(r.Nodes, contradicts) {
		return
	}
	files.added = mayBeDeleted
	var refusals error
	for _, m := range r.Nodes {
		r.note("the added service is deleted (node %s)", m.Name)
		err := m.Request("DELETE config/services/added.lb.test", nil, nil)
		if err == nil {
			files.added = notAdded
			r.watch(45 * time.Second)
			return
		}
		refusals = errors.Join(refusals, err)
	}
	r.violated("no node deletes the service that a file contradicts: %v", refusals)
}
