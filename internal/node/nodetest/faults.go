package nodetest

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/kube/kubetest"
)

// CutOff cuts the lines to all other nodes.
func (m *Node) CutOff() {
	for _, other := range m.Cluster.Nodes {
		m.Cluster.Net.Partition([]string{m.Host}, []string{other.Host})
	}
}

// BlockIncoming drops the connections that other nodes open to this one, as a firewall does.
func (m *Node) BlockIncoming() {
	for _, other := range m.Others() {
		m.Cluster.Net.Firewall(other.Host, m.Host)
	}
}

// BlockOutgoing drops the connections that this node opens to the others.
func (m *Node) BlockOutgoing() {
	for _, other := range m.Others() {
		m.Cluster.Net.Firewall(m.Host, other.Host)
	}
}

// LoseUplink lets the machine reach only the endpoints and nodes with these addresses, and receivers.
func (m *Node) LoseUplink(site ...string) {
	m.Cluster.Net.Isolate(m.Host, site...)
	m.SetAPIServer(kubetest.Silent)
}

// CutAll leaves each node only its way to some addresses for a time.
func (c *Cluster) CutAll(lasting time.Duration, except ...string) {
	for _, m := range c.Nodes {
		m.LoseUplink(except...)
	}
	time.Sleep(lasting)
	for _, m := range c.Nodes {
		m.Reconnect()
	}
}

// Stall keeps a node from committing, and returns the function that ends this.
func (m *Node) Stall() (end func()) {
	m.CutOff()
	if m.SetAPIServer(kubetest.Refused); m.Cluster.Mode == Alone {
		m.Room.Store(DiskFull)
	}
	time.Sleep(15 * time.Second)
	return func() {
		m.Room.Store(0)
		m.Reconnect()
	}
}

// Reconnect ends the faults of the machine's uplink, and of its lines to other nodes and the API server.
func (m *Node) Reconnect() {
	for _, other := range m.Cluster.Nodes {
		m.Cluster.Net.Reconnect(m.Host, other.Host)
		m.Cluster.Net.Reconnect(other.Host, m.Host)
	}
	m.Cluster.Net.EndIsolation(m.Host)
	m.SetAPIServer(kubetest.Connected)
}

// SetAPIServer sets how the machine reaches Kubernetes, also after a restart.
func (m *Node) SetAPIServer(to kubetest.Connection) {
	m.apiServer = to
	if m.IsRunning() {
		m.Process().Kubernetes.SetConnection(to)
	}
}

// ConnectAPIServer is SetAPIServer for all nodes.
func (c *Cluster) ConnectAPIServer(to kubetest.Connection) {
	for _, m := range c.Nodes {
		m.SetAPIServer(to)
	}
}

// APIServer returns what SetAPIServer has set.
func (m *Node) APIServer() kubetest.Connection { return m.apiServer }

// ForbidStoring sets whether the API server refuses the writes of this process to the ConfigMap with the state.
func (p *Process) ForbidStoring(forbid bool) {
	if p.cannotStore = forbid; forbid {
		p.Kubernetes.Intercept(kubetest.ForbidWrites("configmaps"))
	} else {
		p.Kubernetes.Intercept(nil)
	}
}

// CannotStore returns what ForbidStoring has set.
func (p *Process) CannotStore() bool { return p.cannotStore }

// Values of Node.Room.
const (
	DiskHangs = -1
	DiskFull  = -2 // it also refuses the empty entry of a new leader, and new files in the data directory
)

// smallDisk is a log with the fault in Node.Room.
type smallDisk struct {
	cluster.Store
	process *Process
}

func (d smallDisk) hang() {
	for d.process.node.Room.Load() == DiskHangs && !d.process.killed.Load() {
		time.Sleep(time.Second)
	}
}

func (d smallDisk) TestWrite() error {
	d.hang()
	return d.Store.TestWrite()
}

func (d smallDisk) SetUint64(key []byte, v uint64) error {
	d.hang()
	return d.Store.SetUint64(key, v)
}

func (d smallDisk) StoreLogs(logs []*raft.Log) error {
	d.hang()
	room := int(d.process.node.Room.Load())
	isTooLarge := func(l *raft.Log) bool { return len(l.Data) >= room }
	if room == DiskFull || room > 0 && slices.ContainsFunc(logs, isTooLarge) {
		return syscall.ENOSPC
	}
	return d.Store.StoreLogs(logs)
}

// nodesByDir has the nodes on the simulated machines of all tests, by their data directories.
var nodesByDir sync.Map

// createUnlessFull is files.CreateTemp.
func createUnlessFull(dir, pattern string) (*os.File, error) {
	for d := dir; d != filepath.Dir(d); d = filepath.Dir(d) {
		if m, ok := nodesByDir.Load(d); ok && m.(*Node).Room.Load() == DiskFull {
			return nil, &fs.PathError{Op: "open", Path: dir, Err: syscall.ENOSPC}
		}
	}
	return os.CreateTemp(dir, pattern)
}
