package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/util/clock"
)

// quickCluster is a cluster of three nodes in a synctest bubble, where an hour takes a second. The nodes have real
// checks, publishers and witnesses. The network, the endpoints and the name servers are simulated. A Prometheus reads
// the metrics all the time.
type quickCluster struct {
	t     *testing.T
	dir   string
	net   *sim.Network
	nodes []*quickNode
	read  *scrapes
	begun time.Time
	more  func() prometheus.Collector // more metrics of the first node

	realTiming bool // of raft, which makes long tests slow. Only with it do nodes decide alone

	mu      sync.Mutex // guards the fields below
	text    string     // the part of the configuration that all nodes share
	servers map[string]*madeUpServer
	ill     map[string]rota.Status // results of checks that are not up: by endpoint, or by node and endpoint
	looked  lifecycle.Signal
	hosts   map[string]string // addresses of host names
	asked   map[string]int    // lookups by node
	told    []string          // messages to the receivers of notifications, with the node that sent them
}

// madeUpReceiver notes what a node tells it.
type madeUpReceiver struct{ m *quickNode }

func (r madeUpReceiver) Send(_ context.Context, x notify.Message) (string, error) {
	c := r.m.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if x.AllClear {
		x.Title += " (all clear)"
	}
	c.told = append(c.told, r.m.name+": "+x.Title)
	return "", nil
}

// madeUpServer has the zones of one publisher. The keys of its maps of faults are names of nodes: "" is for all nodes,
// "world" for clients that ask as the witness does.
type madeUpServer struct {
	provider.Backend

	mu       sync.Mutex            // guards the fields below
	unread   map[string]error      // errors of reads
	refuses  map[string]error      // errors of writes
	outdated map[string]rota.RRset // answers that differ from the zone, by name of the record
}

func (s *madeUpServer) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// clearFaults ends all faults.
func (s *madeUpServer) clearFaults() {
	s.set(func() {
		s.unread, s.refuses, s.outdated = map[string]error{}, map[string]error{}, map[string]rota.RRset{}
	})
}

// madeUpBackend connects one node to a server.
type madeUpBackend struct {
	*madeUpServer
	from string
}

func (w madeUpBackend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	w.mu.Lock()
	err := errors.Join(w.unread[""], w.unread[w.from])
	w.mu.Unlock()
	if err != nil {
		return provider.Reading{}, &provider.Reason{Code: provider.CodeServfail, Transient: true, Zone: zone, Text: err.Error()}
	}
	return w.Backend.Read(ctx, zone, keys)
}

func (w madeUpBackend) Write(ctx context.Context, b provider.Batch) (int, error) {
	w.mu.Lock()
	err := errors.Join(w.refuses[""], w.refuses[w.from])
	w.mu.Unlock()
	if err != nil {
		return 0, &provider.Reason{Code: provider.CodeServfail, Transient: true, Zone: b.Zone, Text: err.Error()}
	}
	return w.Backend.Write(ctx, b)
}

type quickNode struct {
	c       *quickCluster
	name    string
	address string // of the cluster port
	dir     string
	text    string // its configuration, in place of the shared one; guarded by the mu of the cluster

	running atomic.Pointer[Node] // nil: it is stopped
	room    atomic.Int64         // its log refuses entries of this size or more, in bytes; 0: none; or diskHangs
	stop    context.CancelFunc
	parts   sync.WaitGroup
	metrics *prometheus.Registry
}

const quickZone = "example.test"

// newQuickCluster starts the nodes. text is the configuration that they share, apart from the publishers bind, slow and
// trial.
func newQuickCluster(t *testing.T, dir, text string, more func() prometheus.Collector, options ...func(*quickCluster)) *quickCluster {
	t.Helper()
	c := &quickCluster{t: t, dir: dir, net: sim.NewNetwork(1), text: text, more: more, servers: map[string]*madeUpServer{}, ill: map[string]rota.Status{}, hosts: map[string]string{}, asked: map[string]int{}}
	zones := filepath.Join(dir, "zones")
	if err := os.WriteFile(zones, []byte("- {Name: "+quickZone+", SOA: {MName: ns1, RName: hostmaster, Serial: 1}, Records: []}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, p := range []string{"bind", "slow", "trial"} {
		mock, err := mock.New(mock.Options{Zones: zones})
		if err != nil {
			t.Fatal(err)
		}
		c.servers[p] = &madeUpServer{Backend: mock}
		c.servers[p].clearFaults()
	}
	for i, name := range []string{"a", "b", "c"} {
		c.nodes = append(c.nodes, &quickNode{c: c, name: name, address: fmt.Sprintf("192.0.2.%d:3648", 101+i), dir: filepath.Join(dir, name)})
	}
	for _, set := range options {
		set(c)
	}
	c.bootstrap()
	c.read, c.begun = newScrapes(time.Minute), time.Now()
	return c
}

// config is the configuration of a node, with its name for {node}.
func (m *quickNode) config() (*config.Config, error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	return config.Parse("rota.yaml", fmt.Appendf(nil, `node: {name: %s, data_dir: %q}
api: {listen: ""}
cluster: {election: raft, listen: "127.0.0.1:0", advertise: %q}
publish:
  bind: {type: rfc2136, servers: 192.0.2.53, zone: %[4]s, proof: {servers: 192.0.2.53}}
  slow: {type: rfc2136, servers: 192.0.2.54, zone: %[4]s, read_every: 11m, proof: {servers: 192.0.2.54}}
  trial: {type: rfc2136, servers: 192.0.2.55, zone: %[4]s, dry_run: true}
%[5]s`, m.name, m.dir, m.address, quickZone, strings.ReplaceAll(cmp.Or(m.text, m.c.text), "{node}", m.name)), build.WithKinds(config.Options{}))
}

// bootstrap makes a cluster of the nodes and starts them.
func (c *quickCluster) bootstrap() {
	c.t.Helper()
	first := c.nodes[0]
	cfg, err := first.config()
	if err != nil {
		c.t.Fatal(err)
	}
	if _, err := membership.Bootstrap(c.t.Context(), cfg, slog.New(slog.DiscardHandler)); err != nil {
		c.t.Fatal(err)
	}
	id, err := cluster.ReadIdentity(first.dir)
	if err != nil {
		c.t.Fatal(err)
	}
	ca, err := link.LoadCA(membership.CertificateFiles(first.dir))
	if err != nil {
		c.t.Fatal(err)
	}
	first.start()
	for first.running.Load().leadingTerm.Load() == 0 {
		time.Sleep(time.Second)
	}
	for _, m := range c.nodes[1:] {
		who := link.Identity{Cluster: id.Cluster, Role: link.Node, ID: cluster.NewID(), Name: m.name}
		files := membership.CertificateFiles(m.dir)
		if err := errors.Join(os.MkdirAll(filepath.Join(m.dir, linkDir), 0o700), ca.Save(files), ca.Issue(files, who),
			cluster.Join(m.dir, cluster.Identity{Cluster: id.Cluster, Node: who.ID, Name: m.name})); err != nil {
			c.t.Fatal(err)
		}
		m.start()
		if err := first.running.Load().own.Load().raft.Membership.AddVoter(c.t.Context(), cluster.Member{ID: who.ID, Name: m.name, Address: m.address}); err != nil {
			c.t.Fatal(err)
		}
	}
}

// at returns the node with this cluster address.
func (c *quickCluster) at(address string) *quickNode {
	return c.nodes[slices.IndexFunc(c.nodes, func(m *quickNode) bool { return m.address == address })]
}

// call sends a request to another node.
func (m *quickNode) call(ctx context.Context, address string, f func(context.Context, *Node) error) error {
	return m.c.net.Call(ctx, m.address, address, func(ctx context.Context) error {
		if other := m.c.at(address).running.Load(); other != nil {
			return f(ctx, other)
		}
		return errors.New("connection refused")
	})
}

func (m *quickNode) surroundings() environment {
	return environment{
		nodes: func(w *membership.Network) *cluster.Network {
			o := w.Options()
			o.Transport = func(cluster.Identity) (raft.Transport, error) {
				return m.c.net.Transport(m.address), nil
			}
			if !m.c.realTiming {
				o.Timing = cluster.Timing{Heartbeat: 5 * time.Second, Commit: 5 * time.Second}
			}
			o.Forward = func(ctx context.Context, leader cluster.Member, e state.Event) (out state.Event, err error) {
				err = m.call(ctx, leader.Address, func(ctx context.Context, n *Node) (err error) {
					out, err = n.own.Load().raft.AppendLocal(ctx, e)
					return err
				})
				if err != nil && strings.HasSuffix(err.Error(), ": no answer") {
					err = membership.NoAnswerError(err)
				}
				return out, err
			}
			o.Format = nil // all nodes have this version
			o.Clock = func(ctx context.Context, other cluster.Member) (at time.Time, err error) {
				err = m.call(ctx, other.Address, func(_ context.Context, n *Node) error {
					at = n.own.Load().raft.Clock()
					return nil
				})
				return at, err
			}
			o.Ability = func(ctx context.Context, other cluster.Member) (a cluster.Ability, err error) {
				err = m.call(ctx, other.Address, func(ctx context.Context, n *Node) error {
					a = n.own.Load().raft.Ability(ctx)
					return nil
				})
				return a, err
			}
			return o
		},
		backend: func(p config.Publisher, _ provider.ServiceStatuses) (provider.Backend, error) {
			return madeUpBackend{m.c.servers[p.Name], m.name}, nil
		},
		disk:     func(s cluster.Store) cluster.Store { return smallDisk{s, &m.room} },
		exchange: m.c.exchange,
		sender:   func(settings.Receiver, notify.Run) notify.Sender { return madeUpReceiver{m} },
		lookup:   m.lookup,
	}
}

// lookup finds the addresses of host names, as the resolver of the node does.
func (m *quickNode) lookup(_ context.Context, network, name string) (a discover.Answer, err error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	m.c.asked[m.name]++
	for s := range strings.FieldsSeq(m.c.hosts[name]) {
		if network == "srv" {
			a.SRV = append(a.SRV, discover.SRV{Host: s, Port: 80, Weight: 1})
		} else if x := netip.MustParseAddr(s); x.Is4() == (network == "ip4") {
			a.Addresses = append(a.Addresses, x)
		}
	}
	if a.Addresses == nil && a.SRV == nil {
		return a, errors.New("server misbehaving")
	}
	return a, nil
}

// exchange answers like the name servers of the publishers.
func (c *quickCluster) exchange(ctx context.Context, _ string, server netip.AddrPort, q *dns.Msg) (*dns.Msg, error) {
	s := c.servers[map[string]string{"192.0.2.53": "bind", "192.0.2.54": "slow"}[server.Addr().String()]]
	if s == nil {
		return nil, fmt.Errorf("nobody answers at %v", server)
	}
	var unseen error
	s.set(func() { unseen = s.unread["world"] })
	if unseen != nil {
		return nil, unseen
	}
	a := new(dns.Msg).SetReply(q)
	a.Authoritative = true
	asked := q.Question[0]
	serial := uint32(s.Backend.(*mock.Backend).Counter() + 1)
	soa := &dns.SOA{Hdr: dns.RR_Header{Name: quickZone + ".", Rrtype: dns.TypeSOA, Class: dns.ClassINET, Ttl: 300}, Ns: "ns1." + quickZone + ".", Mbox: "hostmaster." + quickZone + ".", Serial: serial, Minttl: 30}
	name := rota.MustParseName(asked.Name)
	switch {
	case asked.Qtype == dns.TypeSOA && name.Short() == quickZone:
		a.Answer = append(a.Answer, soa)
	default:
		have, err := s.Backend.Read(ctx, quickZone+".", []rota.Key{{Name: name, Type: rota.Type(asked.Qtype)}})
		if err != nil {
			return nil, err
		}
		for _, set := range have.Sets {
			s.set(func() {
				if old, ok := s.outdated[set.Name.Short()]; ok {
					set = old
				}
			})
			for _, data := range set.Data {
				rr, err := dns.NewRR(fmt.Sprintf("%s %d IN %s %s", set.Name, set.TTL, set.Type, data))
				if err != nil {
					return nil, err
				}
				a.Answer = append(a.Answer, rr)
			}
		}
		if len(a.Answer) == 0 {
			a.Ns = []dns.RR{soa}
		}
	}
	return a, nil
}

// start starts the node, without the parts that listen on sockets.
func (m *quickNode) start() {
	m.c.t.Helper()
	cfg, err := m.config()
	if err != nil {
		m.c.t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	if testing.Verbose() {
		log = slog.New(slog.NewTextHandler(m.c.t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})).With("on", m.name)
	}
	n, err := newNodeIn(m.surroundings(), cfg, log)
	if err != nil {
		m.c.t.Fatal(err)
	}
	n.Load = m.config
	m.metrics = prometheus.NewRegistry()
	m.metrics.MustRegister(n.collector, nodeMetrics{n})
	if m == m.c.nodes[0] && m.c.more != nil {
		m.metrics.MustRegister(m.c.more())
	}
	m.running.Store(n)
	var ctx context.Context
	ctx, m.stop = context.WithCancel(context.Background())
	reports := &cluster.Outbox{
		Vantage: n.name, Report: func() *rota.Report { return m.probeResults(n) }, ReportChanged: m.c.looked.Wait, Table: n.own.Load().raft.Table, TableChanged: n.mode.Changed,
		Format: n.own.Load().reporting.reportFormat, Leader: n.own.Load().reporting.reportTarget, LeaderChanged: n.decisionsChanged.Wait,
		Send: func(ctx context.Context, b []byte) error {
			leader, ok := n.own.Load().raft.Leader()
			switch {
			case !ok:
				return cluster.ErrNoLeader
			case leader.Self:
				return n.own.Load().reporting.inbox.Receive(n.name, "this node", 0, b)
			}
			return m.call(ctx, leader.Address, func(_ context.Context, to *Node) error {
				return to.own.Load().reporting.inbox.Receive(n.name, m.address, 0, b)
			})
		},
	}
	for _, part := range []func(context.Context) error{
		n.freeze.watchFile, n.collector.Run, n.probing.followState, n.own.Load().reporting.followState, func(ctx context.Context) error { return readClocksRegularly(ctx, n) }, reports.Run, n.dnsWatch.Run, n.dnsWatch.expect, n.own.Load().applyEditedFile, n.own.Load().discovery.watchSourceEdits, n.own.Load().lead, n.notifier.Run,
	} {
		m.parts.Go(func() { _ = part(ctx) }) // returns only when ctx ends
	}
	if m.c.realTiming {
		m.startLocalParts(ctx, n)
	}
}

// end stops the node.
func (m *quickNode) end() {
	n := m.running.Swap(nil)
	if n == nil {
		return
	}
	m.stop()
	m.parts.Wait()
	ended, end := context.WithCancel(context.Background())
	end()
	if err := errors.Join(n.close(), n.api.Run(ended)); err != nil && !errors.Is(err, context.Canceled) {
		m.c.t.Error(err)
	}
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
		if n := m.running.Load(); n != nil && n.leadingTerm.Load() != 0 {
			return m
		}
	}
	return nil
}

// advance lets time pass. Meanwhile the metrics of all nodes are read every minute, as by Prometheus.
func (c *quickCluster) advance(d time.Duration) {
	c.t.Helper()
	var names []string
	for ; d > 0; d -= c.read.every {
		read := map[string]*prometheus.Registry{}
		names = names[:0]
		time.Sleep(c.read.every)
		for _, m := range c.nodes {
			names = append(names, m.name)
			if m.running.Load() != nil {
				read[m.name] = m.metrics
			}
		}
		c.read.next(c.t, names, read)
	}
}

// setStatus sets the result of checks for endpoints: for all checks, or for those of one node or one name, as in "a
// 192.0.2.1" or "ping 192.0.2.1".
func (c *quickCluster) setStatus(status rota.Status, endpoints ...string) {
	c.mu.Lock()
	for _, e := range endpoints {
		c.ill[e] = status
	}
	c.mu.Unlock()
	c.looked.Fire()
}

// probeResults returns the results of the node's checks.
func (m *quickNode) probeResults(n *Node) *rota.Report {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	r := &rota.Report{}
	for _, t := range n.State().Targets() {
		o := &rota.Opinion{Target: t.ID, Status: rota.Up, Class: rota.ClassOK}
		for _, who := range []string{"", m.name + " ", t.Check.Name + " "} {
			if s, ok := m.c.ill[who+t.Address.String()]; ok && s != rota.Up {
				o.Status, o.Class, o.Reason = s, rota.ClassRefused, "connect: refused"
			}
		}
		r.Opinions = append(r.Opinions, o)
	}
	return r
}

// readClocksRegularly reads the clocks as often as a real node does.
func readClocksRegularly(ctx context.Context, n *Node) error {
	for clock.Pause(ctx, time.Second, nil) == nil {
		n.selfCheck.Update(rota.Abstention{})
	}
	return nil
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
		if n := m.running.Load(); n != nil {
			_ = n.reload(c.t.Context(), "a test") // a metric reports errors
		}
	}
}

// log logs an event of the test with its time.
func (c *quickCluster) log(format string, args ...any) {
	c.t.Helper()
	c.t.Logf("%v: "+format, append([]any{time.Since(c.begun).Round(time.Second)}, args...)...)
}

// appendEvent appends an event on a node.
func (c *quickCluster) appendEvent(at int, e state.Event) {
	c.t.Helper()
	e.Actor = "a person"
	if _, err := c.nodes[at].running.Load().own.Load().raft.Append(c.t.Context(), e); err != nil {
		c.t.Error(err)
	}
}

// changeRecord changes a record at a publisher's name server, as somebody outside rota would.
func (c *quickCluster) changeRecord(publisher string, key rota.Key, data ...string) {
	c.t.Helper()
	back, fence := c.servers[publisher].Backend, provider.FenceKey(quickZone+".")
	have, err := back.Read(c.t.Context(), quickZone+".", []rota.Key{key, fence})
	if err != nil {
		c.t.Fatal(err)
	}
	b := provider.Batch{Zone: quickZone + "."}
	for _, set := range have.Sets {
		change := rota.Change{Old: set, New: set}
		if set.Key() == key {
			change.New.Data = data
		}
		if set.Key() == fence {
			b.Fence = change
		} else {
			b.Changes = append(b.Changes, change)
		}
	}
	if _, err := back.Write(c.t.Context(), b); err != nil {
		c.t.Fatal(err)
	}
}

// setOverride orders something about endpoints, on the node with this number.
func (c *quickCluster) setOverride(at int, action rota.Action, service string, last time.Duration, endpoints ...string) {
	c.t.Helper()
	e := state.Event{Kind: state.EventOverride, Reason: "a deploy"}
	now := c.nodes[at].running.Load().mode.Now()
	for _, a := range endpoints {
		e.Overrides = append(e.Overrides, rota.Override{
			Endpoint: rota.EndpointID{Service: rota.MustParseName(service), Address: netip.MustParseAddr(a)}, Action: action,
			Author: "a person", Set: now, Expires: now.Add(last),
		})
	}
	c.appendEvent(at, e)
}
