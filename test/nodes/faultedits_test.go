package nodes

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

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
