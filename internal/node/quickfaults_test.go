package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/rota-dns/rota/internal/kube/kubetest"
)

func (m *quickNode) others() []*quickNode {
	return slices.DeleteFunc(slices.Clone(m.c.nodes), func(other *quickNode) bool { return other == m })
}

// cutOff cuts the lines to all other nodes.
func (m *quickNode) cutOff() {
	for _, other := range m.c.nodes {
		m.c.net.Partition([]string{m.host}, []string{other.host})
	}
}

// setAPIServer sets how the machine reaches Kubernetes, also after a restart.
func (m *quickNode) setAPIServer(to kubetest.Connection) {
	if m.apiServer = to; m.running.Load() != nil {
		m.process.kubernetes.SetConnection(to)
	}
}

// forbidStoring sets whether the API server refuses the writes of this process to the ConfigMap with the state.
func (p *quickProcess) forbidStoring(forbid bool) {
	if p.cannotStore = forbid; forbid {
		p.kubernetes.Intercept(kubetest.ForbidWrites("configmaps"))
	} else {
		p.kubernetes.Intercept(nil)
	}
}

// blockIncoming drops the connections that other nodes open to this one, as a firewall does.
func (m *quickNode) blockIncoming() {
	for _, other := range m.others() {
		m.c.net.Firewall(other.host, m.host)
	}
}

// blockOutgoing drops the connections that this node opens to the others.
func (m *quickNode) blockOutgoing() {
	for _, other := range m.others() {
		m.c.net.Firewall(m.host, other.host)
	}
}

// loseUplink lets the machine reach only the endpoints and nodes with these addresses, and receivers.
func (m *quickNode) loseUplink(site ...string) {
	m.c.net.Isolate(m.host, site...)
	m.setAPIServer(kubetest.Silent)
}

// reconnect ends the faults of the machine's uplink, and of its lines to other nodes and the API server.
func (m *quickNode) reconnect() {
	for _, other := range m.c.nodes {
		m.c.net.Reconnect(m.host, other.host)
		m.c.net.Reconnect(other.host, m.host)
	}
	m.c.net.EndIsolation(m.host)
	m.setAPIServer(kubetest.Connected)
}

// quickDirs has the quickNodes of all tests by their data directories.
var quickDirs sync.Map

// createUnlessFull is files.CreateTemp.
func createUnlessFull(dir, pattern string) (*os.File, error) {
	for d := dir; d != filepath.Dir(d); d = filepath.Dir(d) {
		if m, ok := quickDirs.Load(d); ok && m.(*quickNode).room.Load() == diskFull {
			return nil, &fs.PathError{Op: "open", Path: dir, Err: syscall.ENOSPC}
		}
	}
	return os.CreateTemp(dir, pattern)
}
