//go:build linux

package e2e

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// clusterOptions says what a cluster has.
type clusterOptions struct {
	sites     []string // the site of each node
	names     []string // the name of each node; empty: n1 and so on
	of        string   // vantage.of; empty: nodes
	endpoints int
	keys      []string // more keys of each endpoint, such as its site; empty: none
	bind      bool     // also publish in a BIND
	road      bool     // messages to the BIND can be delayed
	cluster   string   // more keys of the cluster section, beginning with a comma
	uplink    bool     // every node has an uplink check
	race      bool     // the nodes and commands run under the race detector
	check     string   // of the endpoints; empty: http
	pace      string   // of the check: keys of a configuration; empty: quick
	hold      string   // safety.min_hold; empty: none
	pages     string   // file with the token of an operator: the nodes show their web pages on port 8080; empty: they do not
}

// cluster has several nodes, each on its own simulated machine, with their endpoints, the BIND they write to, and a watcher for every name
// server.
type cluster struct {
	*testNetwork

	shape     clusterOptions
	nodes     []*node
	endpoints []*endpoint
	all       []string // addresses of the endpoints
	uplink    *endpoint
	bind      *peers.NameServer
	bindAt    *machine
	road      *peers.Proxy
	roadAt    *machine
	watchers  []*watcher
	byNode    map[*node]*watcher
}

// clusterStatus is the answer of a node about itself and its cluster.
type clusterStatus struct {
	Cluster  string
	NodeID   string `json:"node_id"`
	Node     string
	Raft     string
	Term     uint64
	Leader   string
	Leading  bool
	Last     uint64 `json:"last_index"`
	Applied  uint64 `json:"applied_index"`
	Snapshot uint64 `json:"snapshot_index"`
	Voters   int
	Voter    bool
	Removed  bool
	Since    time.Time
	Healthy  bool
	Trouble  []string
}

// newCluster makes the network and the configuration files of a cluster, and starts no node.
func newCluster(t testing.TB, s clusterOptions) *cluster {
	t.Helper()
	c := &cluster{testNetwork: newTestNetwork(t), shape: s, byNode: map[*node]*watcher{}}
	for i := range s.endpoints {
		e := c.endpoint(fmt.Sprintf("e%d", i+1))
		c.endpoints, c.all = append(c.endpoints, e), append(c.all, e.addr)
	}
	slices.Sort(c.all)
	if s.uplink {
		c.uplink = c.endpoint("up1")
	}
	if s.bind {
		c.bindAt = c.machine("dns1")
		c.bind = peers.Start(t, peers.BIND, peers.Config{
			Zones: []peers.Zone{{Name: zoneName + ".", Text: "mail IN MX 10 mx.example.net.\nother 60 IN A 192.0.2.99\n"}}, At: c.bindAt.at(),
		})
		if s.road {
			c.roadAt = c.machine("road1")
			c.road = peers.NewProxyAt(t, c.roadAt.at(), c.bind.Addr())
		}
	}
	for i, site := range s.sites {
		name := fmt.Sprintf("n%d", i+1)
		if i < len(s.names) {
			name = s.names[i]
		}
		c.add(name, site)
	}
	return c
}

// add makes one more node with a configuration file, which has not joined yet.
func (c *cluster) add(name, site string) *node {
	c.t.Helper()
	p := c.machine(name)
	dir := c.t.TempDir()
	n := &node{
		t: c.t, name: name, config: filepath.Join(dir, "rota.yaml"), data: filepath.Join(dir, "data"),
		dns: p.addr + ":53", machine: p,
	}
	if c.shape.race && testhelp.RaceRun() {
		n.command = buildWithRaceDetector(c.t)
	}
	n.write(c.configOf(n, site))
	n.ends()
	c.nodes = append(c.nodes, n)
	return n
}

func (c *cluster) configOf(n *node, site string) string {
	pace := cmp.Or(c.shape.pace, "interval: 1s, timeout: 1s, fast_interval: 250ms, fall: 2, rise: 2, ok: 2")
	check := cmp.Or(c.shape.check, "http://{}:80/")
	addresses, uplink, api := strings.Join(c.all, ", "), "", `listen: ""`
	if len(c.shape.keys) > 0 {
		var list []string
		for i, e := range c.endpoints {
			list = append(list, fmt.Sprintf("{address: %s, %s}", e.addr, c.shape.keys[i]))
		}
		addresses = strings.Join(list, ", ")
	}
	if c.shape.pages != "" {
		api = fmt.Sprintf("listen: \"%s:8080\", dashboard: {anonymous: read}, tokens: [{name: ops, role: operator, token: {file: %q}}]", n.machine.addr, c.shape.pages)
	}
	if c.uplink != nil {
		pace = "interval: 1s, timeout: 1s, fast_interval: 500ms, fall: 3, rise: 2, ok: 2" // slower than a node notices that it is cut off
		uplink = fmt.Sprintf(", uplink: {checks: [\"tcp://%s:80\"]}", c.uplink.addr)
	}
	text := fmt.Sprintf(`
node: {name: %s, site: %s, data_dir: "DATA"}
api: {%s}
cluster: {election: raft, listen: "%s:3648", advertise: "%[4]s:3648"%s}
vantage: {of: %s, max_age: 15s%s}
dns:
  listen: "DNS"
  zones: {lb.test: {ns: [ns1.lb.test], soa: {minimum: 1s}, records: "ns1 60 IN A 127.0.0.1"}}
defaults: {ttl: 1s, %s}
safety: {min_hold: %s}
services:
  %s: {endpoints: [%s], check: %q}
`, n.name, site, api, n.machine.addr, c.shape.cluster, cmp.Or(c.shape.of, "nodes"), uplink, pace, cmp.Or(c.shape.hold, "0s"), www, addresses, check)
	if c.bind != nil {
		k, server := peers.DefaultKey(), c.bind.Addr()
		if c.road != nil {
			server = c.road.Addr()
		}
		text += fmt.Sprintf("  %s: {endpoints: [%s], check: %q, publish: bind}\n", service, addresses, check)
		text += fmt.Sprintf("publish: {bind: {type: rfc2136, servers: [%q], key: ddns}}\nkeys: {ddns: {algorithm: %s, name: %s., secret: %q}}\n",
			server, k.Algorithm, k.Name, k.Secret)
	}
	return text
}

// startCluster makes a cluster and starts it like an operator: bootstrap on the first node, join on the others. It waits until all name
// servers answer with all endpoints, and then watches them.
func startCluster(t testing.TB, s clusterOptions) *cluster {
	t.Helper()
	c := newCluster(t, s)
	c.bootstrap()
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	c.settle()
	c.watch()
	return c
}

// bootstrap creates the cluster on the first node.
func (c *cluster) bootstrap() {
	c.t.Helper()
	c.nodes[0].rota("cluster", "bootstrap", "-c", c.nodes[0].config)
	c.nodes[0].start()
}

// token returns a join token from a node.
func (c *cluster) token(by *node) string {
	c.t.Helper()
	var out struct{ Token string }
	if err := by.do(http.MethodPost, "/api/v1/cluster/tokens", map[string]any{"role": "node"}, &out); err != nil {
		c.t.Fatalf("a token: %v", err)
	}
	return out.Token
}

// join lets a node join the cluster of the first one, and waits until it has a vote.
func (c *cluster) join(n *node) {
	c.t.Helper()
	n.rota("cluster", "join", c.token(c.nodes[0]), "-c", n.config)
	n.launch()
	eventually(c.t, n.name+" has a vote", func() bool {
		n.alive()
		s, err := n.status()
		return err == nil && s.Voter && s.Healthy
	})
}

// settle waits until there are verdicts and every name server answers with all endpoints.
func (c *cluster) settle() {
	c.t.Helper()
	for _, n := range c.nodes {
		eventually(c.t, n.name+" answers all endpoints", func() bool {
			got, err := askFrom(c.client, n.dns, www, dns.TypeA)
			return err == nil && slices.Equal(got, c.all) && settled(n)
		})
	}
	if c.bind != nil {
		eventually(c.t, "BIND answers all endpoints", func() bool {
			got, err := askFrom(c.client, c.bind.Addr(), service, dns.TypeA)
			return err == nil && slices.Equal(got, c.all)
		})
	}
}

// watch starts a watcher for every name server that has none.
func (c *cluster) watch() {
	c.t.Helper()
	for _, n := range c.nodes {
		if c.byNode[n] == nil {
			c.byNode[n] = watchFrom(c.t, c.client, n.dns, www, c.all...)
			c.watchers = append(c.watchers, c.byNode[n])
		}
	}
	if c.bind != nil && !slices.ContainsFunc(c.watchers, func(w *watcher) bool { return w.name == service }) {
		c.watchers = append(c.watchers, watchFrom(c.t, c.client, c.bind.Addr(), service, c.all...))
	}
}

// kill is kill -9 of a node. Its name server may then be silent.
func (c *cluster) kill(n *node) {
	c.byNode[n].excuse(true)
	n.kill()
}

// restart starts a node that was killed.
func (c *cluster) restart(n *node) {
	c.t.Helper()
	n.launch()
	c.answersAgain(n)
}

// answersAgain waits until a started node answers. From then on it must not be silent.
func (c *cluster) answersAgain(n *node) {
	c.t.Helper()
	eventually(c.t, n.name+" answers", func() bool {
		n.alive()
		got, err := askFrom(c.client, n.dns, www, dns.TypeA)
		return err == nil && len(got) > 0
	})
	c.byNode[n].excuse(false)
}

// watcherOfBind returns the watcher of the BIND.
func (c *cluster) watcherOfBind() *watcher {
	return c.watchers[slices.IndexFunc(c.watchers, func(w *watcher) bool { return w.name == service })]
}

// until waits until these name servers answer exactly want; without any, all that are not excused.
func (c *cluster) until(what string, want []string, ws ...*watcher) {
	c.t.Helper()
	for _, w := range c.chosen(ws) {
		eventually(c.t, fmt.Sprintf("%s: %s answers %v", what, w.server, want), func() bool { return w.answering(want...) })
	}
}

// hold makes every other answer than want an error, on all name servers. Without addresses it ends this.
func (c *cluster) hold(want ...string) {
	for _, w := range c.watchers {
		w.hold(want...)
	}
}

func (c *cluster) chosen(ws []*watcher) []*watcher {
	if len(ws) > 0 {
		return ws
	}
	var out []*watcher
	for _, w := range c.watchers {
		w.mu.Lock()
		if !w.excused {
			out = append(out, w)
		}
		w.mu.Unlock()
	}
	return out
}

// without returns all addresses except those of these endpoints.
func (c *cluster) without(es ...*endpoint) []string {
	return slices.DeleteFunc(slices.Clone(c.all), func(a string) bool {
		return slices.ContainsFunc(es, func(e *endpoint) bool { return e.addr == a })
	})
}

// leader waits for a leader among these nodes, or among all that run.
func (c *cluster) leader(among ...*node) *node {
	c.t.Helper()
	if len(among) == 0 {
		among = c.nodes
	}
	var found *node
	eventually(c.t, "somebody leads", func() bool {
		for _, n := range among {
			if n.process == nil {
				continue
			}
			if s, err := n.status(); err == nil && s.Leading {
				found = n
				return true
			}
		}
		return false
	})
	return found
}

// others returns all other nodes.
func (c *cluster) others(but ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return slices.Contains(but, n) })
}

// healthy waits until the nodes know a leader and all other nodes, and have all events.
func (c *cluster) healthy(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		eventually(c.t, n.name+" is in step", func() bool {
			s, err := n.status()
			return err == nil && s.Leader != "" && s.Since.IsZero() && s.Voters == len(c.nodes)
		})
	}
}

// same waits until all nodes have the same state.
func (c *cluster) same() {
	c.t.Helper()
	var v struct {
		OK       bool
		Problems []string
		Members  []struct {
			Name    string
			Answers bool
			Same    bool
		}
	}
	last := ""
	defer func() {
		if c.t.Failed() {
			c.t.Logf("last verification: %s", last)
		}
	}()
	eventually(c.t, "all nodes hold the same state", func() bool {
		v.Members = nil
		if err := c.leader().get("/api/v1/cluster/verify", &v); err != nil {
			last = err.Error()
			return false
		}
		last = fmt.Sprintf("%+v", v)
		for _, m := range v.Members {
			if !m.Answers || !m.Same {
				return false
			}
		}
		return len(v.Members) == len(c.nodes)
	})
}

// status returns the status of a node.
func (n *node) status() (clusterStatus, error) {
	var s clusterStatus
	err := n.get("/api/v1/cluster", &s)
	return s, err
}

// do sends a request to the API over the unix socket. If it is refused, the error is a *statusError.
func (n *node) do(method, path string, body, into any) error {
	return n.doWithin(apiLimit, method, path, body, into)
}

func (n *node) doWithin(limit time.Duration, method, path string, body, into any) error {
	var b io.Reader
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return err
		}
		b = bytes.NewReader(text)
	}
	r, err := http.NewRequest(method, "http://localhost"+path, b)
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	return n.roundTrip(limit, r, into)
}

// override sets an override on a node, and reports whether it was accepted.
func (n *node) override(e *endpoint, action, reason string) error {
	return n.overrideWithin(apiLimit, e, action, reason)
}

func (n *node) overrideWithin(limit time.Duration, e *endpoint, action, reason string) error {
	return n.doWithin(limit, http.MethodPost, "/api/v1/overrides", map[string]any{
		"match": e.addr, "action": action, "for": "1h", "reason": reason, "force": true,
	}, nil)
}

// lift ends it.
func (n *node) lift(e *endpoint) error {
	return n.do(http.MethodDelete, "/api/v1/overrides?match="+e.addr, nil, nil)
}

// override is an override in an event.
type override struct {
	Endpoint struct{ Service, Address string }
	Action   string
	Reason   string
}

// event is an event in a node's history.
type event struct {
	Event struct {
		Index     uint64
		Kind      string
		Actor     string
		Overrides []override
		Published *struct{ Publisher string }
		Verdicts  []struct {
			Target string
			Status string
			Votes  []struct{ Vantage, Status string }
		}
	}
	Refused string
}

// events lists the events after an index, the oldest first.
func (n *node) events(after uint64) ([]event, error) {
	var list struct{ Items []event }
	err := n.get(fmt.Sprintf("/api/v1/events?limit=10000&after=%d", after), &list)
	return list.Items, err
}

// writer is a client that sets one override after the other during faults, each with a number as its reason, and remembers which were
// accepted.
type writer struct {
	c     *cluster
	e     *endpoint
	stop  chan struct{}
	done  chan struct{}
	began uint64 // index of the newest event before the first write

	mu    sync.Mutex // guards what follows
	tried int
	taken []string
	last  error
}

// write starts a writer that uses any running node. Its overrides change no answer: the endpoint is up, and is forced up.
func (c *cluster) write(e *endpoint) *writer {
	c.t.Helper()
	s, err := c.leader().status()
	if err != nil {
		c.t.Fatal(err)
	}
	w := &writer{c: c, e: e, stop: make(chan struct{}), done: make(chan struct{}), began: s.Applied}
	nodes := slices.Clone(c.nodes)
	go func() {
		defer close(w.done)
		for i := 0; ; i++ {
			select {
			case <-w.stop:
				return
			case <-time.After(50 * time.Millisecond):
			}
			reason := fmt.Sprintf("write %d", i)
			err := nodes[i%len(nodes)].overrideWithin(writeLimit, e, "force-up", reason)
			w.mu.Lock()
			w.tried++
			if w.last = err; err == nil {
				w.taken = append(w.taken, reason)
			}
			w.mu.Unlock()
		}
	}()
	return w
}

// writeLimit is how long a writer waits for an answer. Without one it does not know the result, and continues with the next write.
const writeLimit = time.Second

// count returns how many writes were accepted.
func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.taken)
}

// progress waits until more writes are accepted.
func (w *writer) progress(what string) {
	w.c.t.Helper()
	before := w.count()
	eventually(w.c.t, what, func() bool { return w.count() > before+3 })
}

// check stops the writer, and checks that every node's history has each accepted write exactly once and in the right order. This order is
// certain, because the writer waits for each answer.
func (w *writer) check() {
	w.c.t.Helper()
	close(w.stop)
	<-w.done
	w.c.t.Logf("%d of %d writes were taken", len(w.taken), w.tried)
	if len(w.taken) == 0 {
		w.c.t.Errorf("no write was taken: %v", w.last)
	}
	for _, n := range w.c.nodes {
		missing := []string{}
		eventually(w.c.t, n.name+" has all that was written", func() bool {
			all, err := n.events(w.began)
			if err != nil {
				return false
			}
			seen := map[string]bool{}
			var order []string
			for _, e := range all {
				if len(e.Event.Overrides) == 0 || e.Refused != "" {
					continue
				}
				reason := e.Event.Overrides[0].Reason // there is one override for each service of the endpoint
				if seen[reason] = true; slices.Contains(w.taken, reason) {
					order = append(order, reason)
				}
			}
			missing = slices.DeleteFunc(slices.Clone(w.taken), func(x string) bool { return seen[x] })
			if len(missing) > 0 {
				return false
			}
			if !slices.Equal(order, w.taken) {
				w.c.t.Errorf("%s: writes are in another order, or more than once: %v, and these were taken: %v", n.name, order, w.taken)
			}
			return true
		})
		if len(missing) > 0 {
			w.c.t.Errorf("%s lost %v", n.name, missing)
		}
	}
}
