package nodes

import (
	"encoding/base64"
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/sim"
)

const (
	perElection   = 6 * time.Second
	maxOldVote    = 35 * time.Second // until a vantage finds that an endpoint works again: slow_interval, and the probes for rise
	maxContact    = 10 * time.Second // until nodes use a line that works again
	maxAlone      = time.Minute      // until a node that has a leader again stops deciding alone
	maxWritePause = time.Minute      // of a publisher that has failed
	maxRenewal    = 11 * time.Second // until a holder gives up the Lease
	minHold       = 30 * time.Second
	maxHold       = 10 * time.Minute
)

// faultWorld works out what nodes can know and do. It reads only the simulated faults, never the opinion of a node.
type faultWorld struct {
	c            *nodetest.Cluster
	checksUplink bool // vantage.uplink is set

	frozen        bool                 // a person has asked for it
	elections     []time.Time          // faults began or ended that may cause one
	leaderLosses  []time.Time          // those of them after which a node has really lost its leader
	dnsUnwritable time.Time            // when a node that may lead last did not reach the other DNS; see also faultWriters
	dead          map[string]bool      // at the last update
	worked        map[string]time.Time // when an endpoint last did
	machines      map[*nodetest.Node]*machineFacts
	leaderDown    failures // a leader may rightly have the verdict down
	anyDown       failures // a leader or any node may
}

type machineFacts struct {
	unled     time.Time            // when it last could not count on a leader
	crashed   time.Time            // when its last process ended
	renewed   time.Time            // when it last could renew a Lease
	hindered  time.Time            // when it last lacked its disk or a line to any node
	abstained time.Time            // when its uplink checks last failed
	failed    map[string]time.Time // when its probes of an endpoint last failed
	reported  map[string]time.Time // the same, while it may have had a leader
	aloneDown failures             // it may rightly have the verdict down while it decides alone
}

// failures has the periods in which endpoints may count as down.
type failures map[string]failure

type failure struct {
	begun, last time.Time     // of the last period
	hold        time.Duration // the longest that min_hold can have become
}

func within(d time.Duration, of time.Time) bool { return time.Since(of) <= d }

func (all failures) note(endpoint string) {
	f := all[endpoint]
	if !within(maxOldVote, f.last) {
		f.begun = time.Now()
	}
	if !within(time.Second, f.last) {
		f.hold = min(max(2*f.hold, minHold), maxHold)
	}
	f.last = time.Now()
	all[endpoint] = f
}

// noteDeath lets the hold grow within a period, too: a leader may have seen the endpoint work in between, although one node did not.
func (all failures) noteDeath(endpoint string) {
	if f := all[endpoint]; within(time.Second, f.last) {
		f.hold = min(2*f.hold, maxHold)
		all[endpoint] = f
	}
}

// keepsOut reports whether the endpoint may still be left out.
func (f failure) keepsOut() bool { return within(maxOldVote+f.hold, f.last) }

func newFaultWorld(c *nodetest.Cluster, checksUplink bool) *faultWorld {
	w := &faultWorld{c: c, checksUplink: checksUplink, dead: map[string]bool{}, machines: map[*nodetest.Node]*machineFacts{}, leaderDown: failures{}, anyDown: failures{}}
	w.worked = map[string]time.Time{}
	for _, m := range c.Nodes {
		w.machines[m] = &machineFacts{failed: map[string]time.Time{}, reported: map[string]time.Time{}, aloneDown: failures{}}
	}
	return w
}

func (w *faultWorld) running() []*nodetest.Node {
	return slices.DeleteFunc(slices.Clone(w.c.Nodes), func(m *nodetest.Node) bool { return !m.IsRunning() })
}

// isDead takes an endpoint as setDialError does.
func (w *faultWorld) isDead(endpoint string) bool {
	return w.c.DialError(endpoint) != nil
}

func (w *faultWorld) reaches(m *nodetest.Node, host string) bool {
	return w.c.Net.Link(m.Host, host) != sim.Broken
}

func (w *faultWorld) abstains(m *nodetest.Node) bool {
	return w.checksUplink && !w.reaches(m, nodetest.UplinkHost)
}

// mayHaveLeader reports whether the lines of a node allow its votes to reach a leader.
func (w *faultWorld) mayHaveLeader(m *nodetest.Node) bool {
	if w.c.Mode == nodetest.Lease {
		return within(maxRenewal, w.machines[m].renewed)
	}
	peers := func(a *nodetest.Node) []*nodetest.Node {
		return slices.DeleteFunc(w.running(), func(b *nodetest.Node) bool { return a != b && !w.reaches(a, b.Host) && !w.reaches(b, a.Host) })
	}
	return slices.ContainsFunc(peers(m), func(leader *nodetest.Node) bool { return len(peers(leader)) > len(w.c.Nodes)/2 })
}

// mustHaveLeader reports whether some nodes have all that they need to commit, and this node hears them, whichever of them leads.
func (w *faultWorld) mustHaveLeader(m *nodetest.Node) bool {
	if !m.IsRunning() {
		return false
	}
	if w.c.Mode == nodetest.Lease {
		return m.APIServer() == kubetest.Connected && !slices.ContainsFunc(w.running(), func(holder *nodetest.Node) bool {
			return w.mayHaveLeader(holder) && (holder.Room.Load() != 0 || holder.Process().CannotStore())
		})
	}
	leaders := w.workingMajorities()
	return len(leaders) > 0 && w.hasGoodLines(m, leaders)
}

// workingMajorities returns the nodes of all majorities without a fault among them.
func (w *faultWorld) workingMajorities() (out []*nodetest.Node) {
	running := w.running()
	for set := range uint(1) << len(running) {
		if bits.OnesCount(set) != len(w.c.Nodes)/2+1 {
			continue
		}
		group := slices.DeleteFunc(slices.Clone(running), func(m *nodetest.Node) bool { return set>>slices.Index(running, m)&1 == 0 })
		if !slices.ContainsFunc(group, func(m *nodetest.Node) bool { return m.Room.Load() != 0 || !w.hasGoodLines(m, group) }) {
			out = append(out, group...)
		}
	}
	return out
}

func (w *faultWorld) hasGoodLines(m *nodetest.Node, to []*nodetest.Node) bool {
	return !slices.ContainsFunc(to, func(other *nodetest.Node) bool {
		return other != m && (w.c.Net.Link(m.Host, other.Host) != sim.Good || w.c.Net.Link(other.Host, m.Host) != sim.Good)
	})
}

// update notes the faults of this second.
func (w *faultWorld) update() {
	for _, e := range checkedEndpoints {
		if w.isDead(e) && !w.dead[e] {
			w.leaderDown.noteDeath(e)
			w.anyDown.noteDeath(e)
		}
		w.dead[e] = w.isDead(e)
		if !w.dead[e] {
			w.worked[e] = time.Now()
		}
	}
	for m, facts := range w.machines {
		if m.APIServer() == kubetest.Connected || m.APIServer() == kubetest.SilentWatches {
			facts.renewed = time.Now()
		}
		if !w.mustHaveLeader(m) || w.frozen {
			if !within(time.Second, facts.unled) {
				w.noteLeaderLoss()
			}
			facts.unled = time.Now()
		}
		if !w.reaches(m, nodetest.DNSHost) && w.mayHaveLeader(m) {
			w.dnsUnwritable = time.Now()
		}
		if m.Room.Load() != 0 || !w.hasGoodLines(m, w.c.Nodes) {
			facts.hindered = time.Now()
		}
		if w.abstains(m) {
			facts.abstained = time.Now()
		}
		for e, f := range facts.aloneDown {
			if !m.IsRunning() && within(2*time.Second, f.last) { // the next process has these verdicts until its first probes
				facts.aloneDown.note(e)
			}
		}
	}
	for _, m := range w.running() {
		w.updateVotes(m)
	}
	anyLeader := slices.ContainsFunc(w.running(), func(m *nodetest.Node) bool { return !within(0, w.machines[m].unled) })
	for _, e := range checkedEndpoints {
		now, recent, opposed := 0, 0, false
		for _, facts := range w.machines {
			if within(0, facts.reported[e]) {
				now++
			}
			if within(maxOldVote, facts.reported[e]) {
				recent++
			} else if !within(maxOldVote, facts.abstained) { // it abstains until it has probed again
				opposed = true
			}
		}
		// One vantage of several can only cause a tie, unless all others abstain. Under a Lease only the holder votes.
		falls := now > 0 && (recent > 1 || !opposed || w.c.Mode != nodetest.Raft || w.isDead(e))
		stays := w.leaderDown[e].keepsOut() && (now > 0 || !anyLeader)
		if falls || stays {
			w.leaderDown.note(e)
			w.anyDown.note(e)
		} else if recent > 0 && w.mayBeTied() {
			w.noteDispute(e)
		}
	}
}

// mayBeTied reports whether one vote may be half of those that count: with two nodes, or while others are left out.
func (w *faultWorld) mayBeTied() bool {
	abstained := func(m *nodetest.Node) bool { return within(maxOldVote, w.machines[m].abstained) }
	leftOut := !w.isCalm(time.Now().Add(-maxOldVote)) || slices.ContainsFunc(w.c.Nodes, abstained)
	return len(w.c.Nodes) == 2 || leftOut
}

// noteDispute lets clients leave an endpoint. Of the services at the databases, only ledger does not wait for a person.
func (w *faultWorld) noteDispute(endpoint string) {
	w.anyDown.note(endpoint)
	if !slices.Contains([]string{nodetest.MainDB, nodetest.StandbyDB, nodetest.ThirdDB}, endpoint) {
		w.leaderDown.note(endpoint)
	}
}

func (w *faultWorld) updateVotes(m *nodetest.Node) {
	facts, heard := w.machines[m], w.mayHaveLeader(m)
	electing := len(w.elections) > 0 && within(nodetest.MaxOutage, w.elections[len(w.elections)-1])
	for _, e := range checkedEndpoints {
		fails := w.isDead(e) || w.isDead(m.Name+" "+e) || !w.reaches(m, e) && !w.abstains(m)
		if fails {
			facts.failed[e] = time.Now()
		}
		if fails && heard {
			facts.reported[e] = time.Now()
		}
		falls := fails && (electing || within(maxAlone, facts.unled)) || within(maxOldVote, facts.failed[e]) && within(0, facts.unled)
		stays := facts.aloneDown[e].keepsOut() && (fails || w.frozen || w.abstains(m))
		if falls || stays {
			facts.aloneDown.note(e)
			w.anyDown.note(e)
		}
	}
}

// noteLeaderLoss counts at most one for each fault, so needless elections excuse nothing.
func (w *faultWorld) noteLeaderLoss() {
	if n := len(w.elections); n > 0 && !slices.Contains(w.leaderLosses, w.elections[n-1]) {
		w.leaderLosses = append(w.leaderLosses, w.elections[n-1])
	}
}

// isCalm reports whether rota has had no fault of its own since a time.
func (w *faultWorld) isCalm(since time.Time) bool {
	return !slices.ContainsFunc(w.elections, since.Before) && !slices.ContainsFunc(w.c.Nodes, func(m *nodetest.Node) bool {
		return latest(w.machines[m].unled, w.machines[m].hindered).After(since)
	})
}

// isOverdue reports whether rota has had the time for something that it could begin at a given moment.
func (w *faultWorld) isOverdue(since time.Time) bool {
	end, first := since.Add(nodetest.MaxOutage), true
	if w.isCalm(since.Add(-maxContact)) {
		end = end.Add(-perElection)
	}
	for _, at := range w.leaderLosses {
		if at.After(since.Add(-perElection)) && !at.After(end) {
			if !first {
				end = end.Add(perElection)
			}
			first = false
		}
	}
	return time.Now().After(end)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// faultFile is what the configuration file of a node has, beyond nodetest.FaultsText. Each edit of services gives the service
// edited a new address, so the answer for that name tells which file is in force.
type faultFile struct {
	address    string   // of the service edited
	publishers []string // all write to the same DNS; www.example.test names the last one
	key        string   // the name of their TSIG key; empty: none
	discovers  bool     // the API may add services
	target     string   // what a discover block finds for the service found; empty: there is no such block

	contradicts bool // it has a service that contradicts the service added, which came from the API
	secondPort  bool // the name server listens on it; a change needs a restart
	syntaxError bool
}

func (f faultFile) publisher() string { return f.publishers[len(f.publishers)-1] }

// render returns the values for Node.SetTextAndPublishers, and writes the files that they name.
func (f faultFile) render(c *nodetest.Cluster) (text, publishers string) {
	write := func(name, content string) string {
		path := filepath.Join(c.Dir, name)
		if _, err := os.Stat(path); err != nil { // a node may be reading it
			c.Must(os.WriteFile(path, []byte(content), 0o600))
		}
		return path
	}
	text = strings.Replace(c.Text(), nodetest.FirstEdited, f.address, 1)
	text = strings.Replace(text, "publish: bind", "publish: "+f.publisher(), 1)

	signed := ""
	if f.key != "" {
		secret := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", f.key))
		path := write(f.key, fmt.Sprintf("key %q { algorithm hmac-sha256; secret %q; };\n", f.key, secret))
		text += fmt.Sprintf("keys: {%s: {file: %q}}\n", f.key, path)
		signed = ", key: " + f.key
	}
	for _, name := range f.publishers {
		publishers += nodetest.Publisher(name, c.BIND+signed)
	}

	blocks := "{type: api, publish: dns}"
	if f.contradicts {
		text = strings.Replace(text, "services:\n", "services:\n  new.lb.test: "+withSRVName+"\n", 1)
		blocks = "{type: api, publish: dns, networks: 192.0.2.0/24}" // so it is not the block in force that judges requests
	}
	if f.target != "" {
		path := write(f.target+".json", fmt.Sprintf(`[{"targets": [%q]}]`, f.target))
		blocks += fmt.Sprintf(", {type: file, path: %q, service: found.lb.test, publish: dns}", path)
	}
	if f.discovers {
		text += "discover: [" + blocks + "]\n"
	}

	if f.secondPort {
		text = strings.Replace(text, `listen: "127.0.0.1:53"`, `listen: ["127.0.0.1:53", "127.0.0.1:5300"]`, 1)
	}
	if f.syntaxError {
		text += "safety: {min_hold\n"
	}
	return text, publishers
}

// faultFiles works out from the steps alone which files nodes may use, and which edits may count.
type faultFiles struct {
	*faultWorld
	of       map[*nodetest.Node]*nodeFiles
	versions map[string]faultFile // by address
	edits    *orderSubject
	open     []openEdit

	acceptedKey string    // by the other DNS; empty: any
	added       apiStatus // of the service that a file can contradict
}

type apiStatus int

const (
	notAdded apiStatus = iota
	isAdded
	mayBeDeleted
)

// nodeFiles has the files of one node.
type nodeFiles struct {
	onDisk   faultFile
	atStart  faultFile
	mayUse   []faultFile // its publishers are those of one of these
	hindered time.Time   // when it last may have been unable to put the file on its disk in use
}

// openEdit is an edit that its nodes cannot have applied yet.
type openEdit struct {
	order     *givenOrder // it gets its value when it may count
	address   string
	nodes     []*nodetest.Node
	mustCount bool // as soon as nothing is in its way
}

func newFaultFiles(w *faultWorld) *faultFiles {
	first := faultFile{address: nodetest.FirstEdited, publishers: []string{"bind"}}
	fs := &faultFiles{
		faultWorld: w,
		of:         map[*nodetest.Node]*nodeFiles{},
		versions:   map[string]faultFile{first.address: first},
		edits:      newOrderSubject(first.address),
	}
	for _, m := range w.c.Nodes {
		fs.of[m] = &nodeFiles{onDisk: first}
		fs.noteStart(m)
	}
	return fs
}

func (fs *faultFiles) noteStart(m *nodetest.Node) {
	own := fs.of[m]
	own.atStart = own.onDisk
	own.mayUse = []faultFile{own.onDisk}
}

func (fs *faultFiles) noteWrite(m *nodetest.Node, f faultFile) {
	own := fs.of[m]
	own.onDisk = f
	own.hindered = time.Now()
	fs.versions[f.address] = f
	if !fs.isRefusedByNode(m) {
		own.mayUse = append(own.mayUse, f)
	}
}

// noteEdit notes that some nodes have got the same new services. The first of them is where the person works.
func (fs *faultFiles) noteEdit(nodes []*nodetest.Node, mustCount bool) {
	edit := openEdit{
		order:     &givenOrder{node: nodes[0], sent: time.Now(), queued: true},
		address:   fs.of[nodes[0]].onDisk.address,
		nodes:     nodes,
		mustCount: mustCount,
	}
	if !mustCount || !fs.canApply(nodes) {
		fs.doubtEdits(nodes)
	}
	fs.edits.orders = append(fs.edits.orders, edit.order)
	fs.open = append(fs.open, edit)
	fs.updateEdits()
}

// doubtEdits no longer demands that the earlier edits at some nodes count. They may still wait for a leader, and a node
// need not apply a file that it cannot read again.
func (fs *faultFiles) doubtEdits(nodes []*nodetest.Node) {
	for _, o := range fs.edits.orders {
		if slices.Contains(nodes, o.node) {
			o.accepted = false
		}
	}
}

// isRefusedByNode reports whether a node cannot use its file, whatever the state has.
func (fs *faultFiles) isRefusedByNode(m *nodetest.Node) bool {
	own := fs.of[m]
	needsRestart := m.IsRunning() && own.onDisk.secondPort != own.atStart.secondPort
	return own.onDisk.syntaxError || needsRestart
}

// mayApply reports whether the file of a node may come in force.
func (fs *faultFiles) mayApply(m *nodetest.Node) bool {
	contradicts := fs.of[m].onDisk.contradicts && fs.added == isAdded
	return !fs.isRefusedByNode(m) && !contradicts
}

// canApply reports whether some of the nodes run, and nothing keeps any of these from applying its file.
func (fs *faultFiles) canApply(nodes []*nodetest.Node) bool {
	running := 0
	for _, m := range nodes {
		if !m.IsRunning() {
			continue
		}
		mayContradict := fs.of[m].onDisk.contradicts && fs.added != notAdded
		if fs.isRefusedByNode(m) || mayContradict || m.ReadingHangs.Load() {
			return false
		}
		running++
	}
	return running > 0
}

// update notes the facts of this second.
func (fs *faultFiles) update() {
	fs.updateEdits()
	for m, own := range fs.of {
		if !fs.canApply([]*nodetest.Node{m}) {
			own.hindered = time.Now()
		}
		facts := fs.machines[m]
		if !within(maxContact+nodetest.MaxOutage, latest(own.hindered, facts.unled, facts.hindered)) {
			own.mayUse = []faultFile{own.onDisk}
		}
	}
}

func (fs *faultFiles) updateEdits() {
	fs.open = slices.DeleteFunc(fs.open, func(e openEdit) bool {
		has := func(m *nodetest.Node) bool { return fs.of[m].onDisk.address == e.address }
		if slices.ContainsFunc(e.nodes, func(m *nodetest.Node) bool { return has(m) && fs.mayApply(m) }) {
			e.order.value = e.address
		}
		if !fs.canApply(e.nodes) {
			return false
		}
		e.order.answered = time.Now()
		e.order.accepted = e.mustCount && has(e.order.node)
		return true
	})
}

// canWrite reports whether a node is sure to have a publisher, with a key that the other DNS accepts.
func (fs *faultFiles) canWrite(m *nodetest.Node, publisher string) bool {
	for _, f := range fs.of[m].mayUse {
		isRefused := fs.acceptedKey != "" && f.key != fs.acceptedKey
		if isRefused || !slices.Contains(f.publishers, publisher) {
			return false
		}
	}
	return true
}
