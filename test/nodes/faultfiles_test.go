package nodes

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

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
		publishers += nodetest.Publisher(name, nodetest.DefaultBIND+signed)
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
