package nodes

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/util/clock"
)

// The machines of TestRoutine.
const (
	routineMain       = "192.0.2.1"
	routineStandby    = "192.0.2.2"
	routineSpare      = "192.0.2.3" // has no web server
	routineNewMain    = "192.0.2.11"
	routineNewStandby = "192.0.2.12"
)

// routineLayout says where the nodes run. The first node leads, so the main server takes the leader with it.
type routineLayout struct {
	name     string
	mode     nodetest.Mode
	machines []string
	bind     string // the keys of the publisher
}

var routineLayouts = []routineLayout{
	{"one", nodetest.Alone, []string{routineSpare}, nodetest.DefaultBIND},
	{"two", nodetest.Raft, []string{routineMain, routineStandby}, nodetest.BINDWithoutLeader},
	{"three", nodetest.Raft, []string{routineMain, routineStandby, routineSpare}, nodetest.DefaultBIND},
}

// routineService is a name on the two servers.
type routineService struct {
	name       string
	bothActive bool
	timing     string // more keys of the service, in JSON
}

// routineServices returns a name with the timing that `rota init` writes, 60 names with the default timing, and a name
// for which both servers are active.
func routineServices() []routineService {
	all := []routineService{{name: "www." + nodetest.Zone, timing: `, "interval": "2s", "ttl": 5`}}
	for i := range 60 {
		all = append(all, routineService{name: fmt.Sprintf("w%02d.%s", i+1, nodetest.Zone)})
	}
	return append(all, routineService{name: "both." + nodetest.Zone, bothActive: true})
}

// definition returns the keys of the service in JSON, which suits both the file and the API.
func (s routineService) definition(main, standby string) string {
	second := fmt.Sprintf(`{"address": %q, "priority": 2}`, standby)
	if s.bothActive {
		second = fmt.Sprintf("%q", standby)
	}
	return fmt.Sprintf(`{"endpoints": [%q, %s], "check": {"type": "http"}, "publish": ["bind"]%s}`, main, second, s.timing)
}

func (s routineService) priorities(main, standby string) [][]string {
	if s.bothActive {
		return [][]string{{main, standby}}
	}
	return [][]string{{main}, {standby}}
}

// servicesBlock returns the block services of a file.
func servicesBlock(main, standby string) string {
	var text strings.Builder
	text.WriteString("services:\n")
	for _, s := range routineServices() {
		fmt.Fprintf(&text, "  %s: %s\n", s.name, s.definition(main, standby))
	}
	return text.String()
}

// routineRun is one case of TestRoutine in one layout. Its methods do what happens on an ordinary day.
type routineRun struct {
	*nodetest.Cluster
	layout routineLayout
	web    *webServers
	meter  *clientMeter

	main, standby string                 // the addresses of the servers
	ownFalls      map[string][]time.Time // by name, the restarts in which its own probes have failed fall times
	measured      routineValues
}

// newRoutineRun starts the nodes, and waits until they are calm. With byAPI, the services come through the API.
func newRoutineRun(t *testing.T, dir string, layout routineLayout, byAPI bool) *routineRun {
	r := &routineRun{
		layout: layout, meter: newClientMeter(), main: routineMain, standby: routineStandby,
		ownFalls: map[string][]time.Time{}, measured: routineValues{},
	}
	text := "notify: [{type: webhook, url: \"https://hooks.example.test/\"}]\n"
	if byAPI {
		text += "discover: [{type: api, publish: bind}]\n"
	} else {
		text += servicesBlock(r.main, r.standby)
	}
	r.meterEndpoints()
	nodetest.Start(t, dir, text, nodetest.InMode(layout.mode, len(layout.machines)), r.prepare)
	if byAPI {
		r.putServices()
	}
	r.Await("all names are published and ready", func() bool { return r.namesAway() == 0 && r.namesNotReady() == 0 })
	time.Sleep(routineWarmUp)
	r.Await("the nodes are calm after their start", r.isCalm)
	if told := r.messagesSince(time.Time{}); len(told) > 0 {
		t.Fatalf("the installation has caused a message: %s", told[0].Text)
	}
	r.Begun = time.Now()
	r.meter.reset()
	return r
}

// routineWarmUp is the time in which the probes spread over their interval, and the start stops to matter.
const routineWarmUp = 30 * time.Second

// prepare is the option that connects a cluster with the servers and the meter.
func (r *routineRun) prepare(c *nodetest.Cluster) {
	r.Cluster = c
	r.web = &webServers{net: c.Net, running: map[string]bool{}}
	c.Hosts, c.OnlyBIND, c.Endpoints = r.layout.machines, true, r.web.dial
	c.SetText(c.Text() + r.writeKey("first-key"))
	c.BIND = r.layout.bind + ", key: first-key"
	bind := c.Servers["bind"]
	bind.OnlyKey = "first-key"
	bind.OnWrite = func(ctx context.Context, _ *nodetest.Node, b provider.Batch) (int, error) {
		n, err := bind.Backend.Write(ctx, b)
		r.meter.noteWrite(b.Changes[:n])
		return n, err
	}
	r.setWebServers(true, r.main, r.standby)
}

// writeKey writes the file of a TSIG key, and returns the line of the configuration that names the file.
func (r *routineRun) writeKey(name string) string {
	path := filepath.Join(r.Dir, name)
	secret := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", name))
	r.Must(os.WriteFile(path, fmt.Appendf(nil, "key %q { algorithm hmac-sha256; secret %q; };\n", name, secret), 0o600))
	return fmt.Sprintf("keys: {%s: {file: %q}}\n", name, path)
}

func (r *routineRun) meterEndpoints() {
	for _, s := range routineServices() {
		r.meter.setEndpoints(s.name, s.priorities(r.main, r.standby))
	}
}

// putServices stores one service after the other through the API, as Terraform does.
func (r *routineRun) putServices() {
	for _, s := range routineServices() {
		r.Order(0, "PUT config/services/"+s.name, json.RawMessage(s.definition(r.main, r.standby)))
		time.Sleep(100 * time.Millisecond)
	}
}

func (r *routineRun) setWebServers(running bool, addresses ...string) {
	for _, address := range addresses {
		r.web.setRunning(address, running)
		r.meter.setServing(address, running)
	}
}

// restartWebServer lets the main server refuse connections for some time.
func (r *routineRun) restartWebServer(takes time.Duration) {
	began := time.Now()
	r.setWebServers(false, r.main)
	time.Sleep(takes)
	r.setWebServers(true, r.main)
	r.noteOwnFalls(began)
}

// noteOwnFalls notes the names whose own probes have failed fall times since a restart began, on any node. It asks the
// nodes for their probes, because a refused connection does not tell the server which name it was for.
func (r *routineRun) noteOwnFalls(began time.Time) {
	for _, m := range r.Nodes {
		probes := lastProbes(m)
		for _, target := range m.State().Targets() {
			failures := 0
			for _, probe := range probes[target.ID] {
				failures += rota.OneIf(probe.Status == rota.Down && !probe.Started.Before(began))
			}
			if failures >= int(target.Check.Fall) {
				r.ownFalls[target.Check.Host] = append(r.ownFalls[target.Check.Host], began)
			}
		}
	}
}

// lastProbes returns the probes that a node remembers of each target.
func lastProbes(m *nodetest.Node) map[rota.TargetID][]status.Probe {
	var checks api.List[status.CheckView]
	m.Cluster.Must(m.Request("GET checks", nil, &checks))
	probes := map[rota.TargetID][]status.Probe{}
	for _, check := range checks.Items {
		if check.Probes != nil {
			probes[check.Target] = check.Probes.Recent
		}
	}
	return probes
}

// nodesOn returns the node of a machine, if the machine has a node.
func (r *routineRun) nodesOn(machine string) []*nodetest.Node {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(m *nodetest.Node) bool { return m.Host != machine })
}

// shutDown stops the services of a machine in order, without a drain. Then the machine is silent.
func (r *routineRun) shutDown(machine string) {
	r.setWebServers(false, machine)
	for _, m := range r.nodesOn(machine) {
		m.End()
	}
	time.Sleep(time.Second) // the other machines see its connections close
	r.Net.Isolate(machine)
}

// crash makes a machine silent at once.
func (r *routineRun) crash(machine string) {
	r.Net.Isolate(machine)
	r.setWebServers(false, machine)
	for _, m := range r.nodesOn(machine) {
		m.Kill()
	}
}

// boot starts a machine with its node and its web server.
func (r *routineRun) boot(machine string) {
	r.Net.EndIsolation(machine)
	r.setWebServers(true, machine)
	for _, m := range r.nodesOn(machine) {
		m.Start()
	}
}

func (r *routineRun) namesAway() int { return r.meter.countNames((*meteredName).isAway) }

// namesNotReady returns how many names the leader does not call ready for a failover.
func (r *routineRun) namesNotReady() int {
	var report status.FailoverReport
	if m := r.Leader(); m != nil {
		r.Must(m.Request("GET readiness", nil, &report))
	}
	if report.Ready < len(routineServices()) {
		for _, e := range report.Entries {
			r.T.Logf("%d names: %s", e.Count, e.Evidence)
		}
	}
	return len(routineServices()) - report.Ready
}

// messagesSince returns what the receiver has got since a time, from all nodes.
func (r *routineRun) messagesSince(since time.Time) []notify.Message {
	return slices.DeleteFunc(r.Messages(), func(m notify.Message) bool { return m.At.Before(since) })
}

// openProblems returns how many problems the receiver was told of, but not of their end.
func (r *routineRun) openProblems() int {
	open := map[string]bool{}
	for _, m := range r.messagesSince(time.Time{}) {
		for _, p := range m.Open {
			open[p.ID] = true
		}
		for _, p := range m.Over {
			delete(open, p.ID)
		}
	}
	return len(open)
}

// isCalm reports whether no further move or message is to be expected: all names have their preferred addresses, the
// receiver knows of no problem, and no node shows more than notes.
func (r *routineRun) isCalm() bool {
	if r.namesAway() > 0 || r.openProblems() > 0 {
		return false
	}
	matters := func(p problem.Problem) bool { return p.Level != problem.LevelNote }
	return !slices.ContainsFunc(r.Nodes, func(m *nodetest.Node) bool { return slices.ContainsFunc(m.Problems(), matters) })
}

// waitFor lets time pass until a condition holds, at most up to a limit, and returns how long it has waited.
func waitFor(holds func() bool, every, limit time.Duration) time.Duration {
	began := time.Now()
	for !holds() && time.Since(began) < limit {
		time.Sleep(every)
	}
	return time.Since(began)
}

// webServers are the endpoints of TestRoutine. The checks use HTTP, because names with the same TCP check would share
// one target. The servers do not use net/http, which would take most of the test's processor time.
type webServers struct {
	net *sim.Network
	// refuses reports whether a server that runs answers a request with 503. It may be nil.
	refuses func(server string, request []byte) bool

	mu      sync.Mutex      // guards running
	running map[string]bool // by address; other machines refuse connections, unless the network isolates them

	badGateway sync.Map // by address: true while the server answers with status 502
}

// The times after which TCP sends a lost packet again. The second time doubles with each try.
const (
	handshakeRetry = time.Second
	segmentRetry   = 200 * time.Millisecond
)

func (w *webServers) setRunning(address string, running bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[address] = running
}

func (w *webServers) setBadGateway(address string, fails bool) { w.badGateway.Store(address, fails) }

func (w *webServers) isRunning(address string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running[address]
}

// dial is a quickDial.
func (w *webServers) dial(ctx context.Context, from, to string) (net.Conn, error) {
	for w.net.LosesPacket(from, to) || w.net.LosesPacket(to, from) {
		if clock.Pause(ctx, handshakeRetry, nil) != nil {
			return nil, syscall.ETIMEDOUT
		}
	}
	if !w.isRunning(to) {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	go w.answer(ctx, server, from, to)
	return client, nil
}

// answer serves one request.
func (w *webServers) answer(ctx context.Context, conn net.Conn, client, server string) {
	defer conn.Close()
	request := make([]byte, 512)
	if _, err := conn.Read(request); err != nil {
		return
	}
	status := "200 OK"
	if w.refuses != nil && w.refuses(server, request) {
		status = "503 Service Unavailable"
	}
	if w.deliver(ctx, client, server) && w.deliver(ctx, server, client) {
		if fails, _ := w.badGateway.Load(server); fails == true {
			status = "502 Bad Gateway"
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 "+status+"\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
		return
	}
	_, _ = io.Copy(io.Discard, conn) // the probe must see its timeout, and not a closed connection
}

// deliver waits until a segment has arrived, and returns false if ctx ends first.
func (w *webServers) deliver(ctx context.Context, from, to string) bool {
	for wait := segmentRetry; w.net.LosesPacket(from, to); wait *= 2 {
		if clock.Pause(ctx, wait, nil) != nil {
			return false
		}
	}
	return true
}
