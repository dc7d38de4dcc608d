package peers

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"syscall"
	"testing"
)

// NodeExporter is a running node_exporter for this machine.
type NodeExporter struct {
	t    testing.TB
	addr string
	run  *process
}

// StartNodeExporter starts node_exporter on an address, such as 127.0.0.7 or ::1, and a port, such as one of FreePort.
// It ends with the test.
func StartNodeExporter(t testing.TB, address string, port int) *NodeExporter {
	t.Helper()
	n := &NodeExporter{t: t, addr: net.JoinHostPort(address, strconv.Itoa(port))}
	n.Restart()
	return n
}

// Addr returns the address and port of node_exporter.
func (n *NodeExporter) Addr() string { return n.addr }

// Restart starts node_exporter again on the same port, and waits until it answers.
func (n *NodeExporter) Restart() {
	n.t.Helper()
	if n.run != nil {
		n.run.kill()
	}
	n.run = start(n.t, Place{}, "prometheus-node-exporter", "prometheus-node-exporter", n.t.TempDir(),
		"--web.listen-address="+n.addr, "--no-collector.systemd", "--log.level=error")
	n.run.await(func() error {
		_, err := n.Page()
		return err
	})
}

// Page returns the metrics page.
func (n *NodeExporter) Page() (string, error) {
	c := http.Client{Timeout: startLimit, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Get("http://" + n.addr + "/metrics")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %d", resp.StatusCode)
	}
	b, err := io.ReadAll(resp.Body)
	return string(b), err
}

// Kill kills node_exporter and waits for its end.
func (n *NodeExporter) Kill() { n.run.kill() }

// Signal sends a signal to node_exporter, such as SIGSTOP.
func (n *NodeExporter) Signal(sig syscall.Signal) {
	n.t.Helper()
	n.run.signal(sig)
}
