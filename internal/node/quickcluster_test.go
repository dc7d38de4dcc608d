package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/sim"
)

// quickMode says where the events of a quickCluster come from.
type quickMode string

const (
	modeAlone quickMode = "alone"
	modeRaft  quickMode = "raft"
	modeLease quickMode = "lease"
)

// quickCluster runs whole nodes in a synctest bubble. Only what is around them is simulated: the network, faults of the disk, endpoints, other name
// servers, receivers, and the API server of Kubernetes.
type quickCluster struct {
	t          *testing.T
	dir        string
	net        *sim.Network // its faults name machines by quickNode.host
	kubernetes *kubetest.Server
	nodes      []*quickNode
	read       *scrapes
	begun      time.Time
	more       prometheus.Gatherer // more metrics of the first node

	// Set by options.
	mode       quickMode
	size       int
	bind       string                                                  // the type of that publisher with its keys; its DNS is a mock in any case
	realTiming bool                                                    // of raft, which makes long tests slow
	logs       io.Writer                                               // of all nodes; nil: none
	machines   []string                                                // the addresses of the first nodes, for nodes that share their machines with endpoints
	onlyBIND   bool                                                    // leaves out the publishers slow and trial
	endpoints  quickDial                                               // connects to endpoints; nil: see setDialError
	names      []string                                                // of the first nodes, in place of a, b, c
	publishers string                                                  // the block publish of all nodes, in place of bind
	exchange   quickExchange                                           // answers queries to other machines; nil: the publishers' servers do
	receiver   func(context.Context, *quickNode, notify.Message) error // accepts or refuses a message; nil: accepts all

	mu       sync.Mutex // guards the fields below
	text     string     // the part of the configuration that all nodes share
	api      string     // the value of the key api; empty: only the unix socket
	servers  map[string]*madeUpServer
	ill      map[string]error  // see setDialError
	hosts    map[string]string // addresses of host names
	asked    map[string]int    // lookups by node
	messages []notify.Message  // to the receivers of notifications
	told     []string          // their titles, with the node that sent them
}

// quickDial opens a connection from one machine to another.
type quickDial func(ctx context.Context, from, to string) (net.Conn, error)

// quickExchange sends a query from a node to a name server.
type quickExchange func(ctx context.Context, from *quickNode, server netip.Addr, q *dns.Msg) (*dns.Msg, error)

const quickZone = "example.test"

// inMode is an option for so many nodes with the real timing of raft. Without it there are three with a slow raft.
func inMode(mode quickMode, nodes int) func(*quickCluster) {
	return func(c *quickCluster) { c.mode, c.size, c.realTiming = mode, nodes, true }
}

// newQuickCluster starts the nodes a, b, c and so on; the first one leads. text is the configuration that they share, apart from the publishers bind,
// slow and trial. A name server must listen on 127.0.0.1:53, and checks must be of the type tcp, with a port below 1024.
func newQuickCluster(t *testing.T, dir, text string, more func() prometheus.Collector, options ...func(*quickCluster)) *quickCluster {
	t.Helper()
	c := &quickCluster{
		t: t, dir: dir, net: sim.NewNetwork(1), kubernetes: kubetest.NewServer(), mode: modeRaft, size: 3, text: text,
		servers: map[string]*madeUpServer{}, ill: map[string]error{}, hosts: map[string]string{}, asked: map[string]int{},
	}
	if more != nil {
		r := prometheus.NewRegistry()
		r.MustRegister(more())
		c.more = r
	}
	zones := filepath.Join(dir, "zones")
	c.must(os.WriteFile(zones, []byte("- {Name: "+quickZone+", SOA: {MName: ns1, RName: hostmaster, Serial: 1}, Records: []}\n"), 0o600))
	for _, p := range []string{"bind", "slow", "trial"} {
		mock, err := mock.New(mock.Options{Zones: zones})
		c.must(err)
		c.servers[p] = &madeUpServer{Backend: mock}
		c.servers[p].clearFaults()
	}
	for _, set := range options {
		set(c)
	}
	t.Cleanup(c.end)
	for range c.size {
		c.grow()
	}
	c.read, c.begun = newScrapes(time.Minute), time.Now()
	return c
}

func (c *quickCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// await lets time pass until a condition holds.
func (c *quickCluster) await(what string, holds func() bool) {
	c.t.Helper()
	for begun := time.Now(); !holds(); time.Sleep(500 * time.Millisecond) {
		if time.Since(begun) > 2*time.Minute {
			c.t.Fatalf("not within two minutes: %s", what)
		}
	}
}

// add makes a node and does not start it.
func (c *quickCluster) add() *quickNode {
	name := string(rune('a' + len(c.nodes)))
	if len(c.nodes) < len(c.names) {
		name = c.names[len(c.nodes)]
	}
	m := &quickNode{c: c, name: name, host: fmt.Sprint("192.0.2.", 101+len(c.nodes)), dir: filepath.Join(c.dir, name)}
	if len(c.nodes) < len(c.machines) {
		m.host = c.machines[len(c.nodes)]
	}
	c.nodes = append(c.nodes, m)
	quickDirs.Store(m.dir, m)
	c.t.Cleanup(func() { quickDirs.Delete(m.dir) })
	return m
}

// grow adds a node as an operator does, and waits until it takes part.
func (c *quickCluster) grow() *quickNode {
	c.t.Helper()
	m := c.add()
	if c.mode == modeRaft {
		m.join()
	}
	m.start()
	c.await(m.name+" takes part", func() bool {
		s := m.status()
		return c.leader() != nil && s.Leader != "" && (s.Voter || c.mode == modeLease)
	})
	return m
}

// end stops all nodes.
func (c *quickCluster) end() {
	for _, m := range c.nodes {
		m.end()
	}
	time.Sleep(time.Minute) // until the last operations of raft have ended
}

// leader returns the node that leads, or nil.
func (c *quickCluster) leader() *quickNode {
	for _, m := range c.nodes {
		if n := m.running.Load(); n != nil && n.Leads() {
			return m
		}
	}
	return nil
}

// transfer hands the leadership to a node; empty: to any.
func (c *quickCluster) transfer(to string) {
	c.t.Helper()
	c.must(c.leader().request("POST cluster/transfer?to="+to, nil, nil))
}

// advance lets time pass. Meanwhile the metrics of all nodes are read every minute, as by Prometheus.
func (c *quickCluster) advance(d time.Duration) {
	c.t.Helper()
	for ; d > 0; d -= c.read.every {
		time.Sleep(c.read.every)
		var names []string
		read := map[string]prometheus.Gatherer{}
		for i, m := range c.nodes {
			names = append(names, m.name)
			switch {
			case m.running.Load() == nil:
			case i == 0 && c.more != nil:
				read[m.name] = prometheus.Gatherers{m, c.more}
			default:
				read[m.name] = m
			}
		}
		c.read.next(c.t, names, read)
	}
}

// setStatus sets the result of the next probes of endpoints, which are written as for setDialError.
func (c *quickCluster) setStatus(status rota.Status, endpoints ...string) {
	c.setDialError(map[rota.Status]error{rota.Down: syscall.ECONNREFUSED, rota.Unknown: syscall.ENOBUFS}[status], endpoints...)
}

// setDialError lets connections to endpoints fail: all, those from one node, or those to one port, as in "192.0.2.1", "a 192.0.2.1" and
// "192.0.2.1:81". With ETIMEDOUT they get no answer; nil ends the fault.
func (c *quickCluster) setDialError(err error, endpoints ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range endpoints {
		c.ill[e] = err
	}
}

// edit changes the configuration of all nodes, one after the other.
func (c *quickCluster) edit(old, text string) {
	c.t.Helper()
	c.mu.Lock()
	next := strings.Replace(c.text, old, text, 1)
	if next == c.text && old != text {
		c.t.Fatalf("the configuration has no %q", old)
	}
	c.text = next
	c.mu.Unlock()
	for _, m := range c.nodes {
		_ = m.reload() // a metric reports errors
	}
}

// log logs an event of the test with its time.
func (c *quickCluster) log(format string, args ...any) {
	c.t.Helper()
	c.t.Logf("%v: "+format, append([]any{time.Since(c.begun).Round(time.Second)}, args...)...)
}

// order sends a request to the node with this number, which must accept it.
func (c *quickCluster) order(at int, request string, body any) {
	c.t.Helper()
	c.must(c.nodes[at].request(request, body, nil))
}

// setOverride orders something about an endpoint, on the node with this number.
func (c *quickCluster) setOverride(at int, action rota.Action, service string, last time.Duration, endpoint string) {
	c.t.Helper()
	c.order(at, "POST overrides", api.OverrideRequest{Match: service + "/" + endpoint, Action: fmt.Sprint(action), For: last.String(), Reason: "a deploy"})
}
