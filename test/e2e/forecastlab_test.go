//go:build linux

package e2e

import (
	"context"
	"maps"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// outageLab has the real processes of a plan.
type outageLab struct {
	*testNetwork
	plan     *outagePlan
	hosts    map[string]*endpoint
	vantages map[string]*labVantage
	servers  map[string]string // addresses, by dnsQuestion.server
	bind     *peers.NameServer
	bindAt   *machine

	broken     map[*machine]scenario.Verb // the hosts and BIND
	hiddenFrom map[*machine][]*machine    // the vantages that do not reach a host
}

type labVantage struct {
	*node
	agent                 []string // its command line; nil: it is a node
	partitioned, isolated bool
}

func startOutageLab(t *testing.T, p *outagePlan) *outageLab {
	l := &outageLab{
		testNetwork: newTestNetwork(t), plan: p, hosts: map[string]*endpoint{}, vantages: map[string]*labVantage{}, servers: map[string]string{},
		broken: map[*machine]scenario.Verb{}, hiddenFrom: map[*machine][]*machine{},
	}
	l.startHosts()
	if p.bind {
		l.bindAt = l.machine("dns1")
		l.bind = peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: zoneName + "."}}, At: l.bindAt.at()})
		l.servers["bind"] = l.bind.Addr()
	}
	file := filepath.Join(t.TempDir(), "rota.yaml")
	for _, of := range slices.Concat(p.nodes, p.agents) {
		n := &node{t: t, name: of.Name, config: file, data: filepath.Join(t.TempDir(), "data"), machine: l.machine(of.Name), log: &testhelp.Buffer{}}
		n.env = []string{"NAME=" + of.Name, "SITE=" + of.Site, "DIR=" + n.data, "HOST=" + n.machine.addr, "BIND=" + l.servers["bind"], "GOMAXPROCS=1"}
		n.ends()
		l.vantages[of.Name] = &labVantage{node: n}
	}
	l.startVantages()
	return l
}

// startHosts gives all hosts one namespace, because Linux has 1,024 ARP entries for all namespaces together.
func (l *outageLab) startHosts() {
	all := l.machine("hosts")
	all.run(l.t, "", "ip", "route", "add", "local", planNetwork, "dev", "lo")
	l.router.run(l.t, "", "ip", "route", "add", planNetwork, "via", all.addr)
	for _, h := range append([]scenario.Node{{Name: planUplink}}, l.plan.hosts...) {
		e := &endpoint{t: l.t, machine: &machine{namespace: all.namespace, name: h.Name, addr: h.Name, prefix: h.Name + "/32"}}
		e.start()
		l.t.Cleanup(e.kill)
		l.hosts[h.Name], l.places = e, append(l.places, e.machine)
	}
}

func (l *outageLab) startVantages() {
	c, first := &cluster{testNetwork: l.testNetwork}, l.vantages["n1"]
	for _, of := range l.plan.nodes {
		n := l.vantages[of.Name].node
		c.nodes, l.servers[n.name] = append(c.nodes, n), n.machine.addr+":53"
	}
	if first.write(l.plan.config(l.plan.services)); l.plan.raft() {
		c.bootstrap()
	} else {
		first.start()
	}
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	for _, of := range l.plan.agents {
		a, token := l.vantages[of.Name], strings.Fields(first.rota("cluster", "token", "--agent", of.Name))[0]
		a.agent = []string{"agent", "--name", a.name, "--data-dir", a.data, "--join", token}
		a.run()
	}
	eventually(l.t, "all vantages vote", func() bool {
		all := (&instance{node: first.node}).vantages()
		maps.DeleteFunc(all, func(_ string, v vantage) bool { return v.State != "voting" || v.Checks == 0 })
		return len(all) == len(l.vantages)
	})
}

func (v *labVantage) run() {
	if v.agent == nil {
		v.launch()
		return
	}
	c := exec.Command(binary, v.agent...)
	c.Env, c.Stdout, c.Stderr = v.env, v.log, v.log
	v.process = launch(v.t, v.machine, c)
}

// do lets a step happen, and reports whether rota has taken it.
func (l *outageLab) do(s plannedStep) bool {
	switch s.Verb {
	case scenario.Drain, scenario.Ready, scenario.Failback:
		args := []string{string(s.Verb), s.Targets[0], "--reason", "test"}
		if s.For > 0 {
			args = append(args, "--for", s.For.String())
		}
		out, err := l.vantages[s.node].try(args...)
		if err != nil && !s.refused {
			l.t.Logf("%v: %s", s.Step, out)
		}
		return err == nil
	case scenario.Reload:
		l.vantages[s.node].write(s.config)
		for _, v := range l.vantages {
			if v.agent == nil && v.process != nil {
				v.signal(l.t, syscall.SIGHUP)
			}
		}
	default:
		l.setFault(s.Step)
	}
	return true
}

func (l *outageLab) setFault(s scenario.Step) {
	nameOf := func(target string) string { return target[strings.Index(target, ":")+1:] }
	name := nameOf(s.Targets[0])
	for _, h := range l.plan.hosts {
		switch e := l.hosts[h.Name]; {
		case name != h.Name && name != h.Site:
		case len(s.From) > 0:
			l.hiddenFrom[e.machine] = append(l.hiddenFrom[e.machine], l.vantages[nameOf(s.From[0])].machine)
		default:
			l.setHost(e, s.Verb)
		}
	}
	for _, v := range slices.Concat(l.plan.nodes, l.plan.agents) {
		if name == v.Name || name == v.Site {
			l.vantages[v.Name].setFault(s.Verb)
		}
	}
	if name != "bind" {
		l.route()
		return
	}
	key, was := peers.DefaultKey(), l.broken[l.bindAt]
	l.broken[l.bindAt] = s.Verb
	if s.Verb == scenario.Refuse {
		key.Name = "another"
	}
	if s.Verb == scenario.Refuse || was == scenario.Refuse {
		l.bind.SetKeys(key)
	}
	l.route()
}

func (l *outageLab) setHost(e *endpoint, verb scenario.Verb) {
	if e.failEvery.Store(0); verb == scenario.Error {
		e.failEvery.Store(1)
	}
	if verb == scenario.Refuse {
		e.kill()
	} else if l.broken[e.machine] == scenario.Refuse {
		e.start()
	}
	l.broken[e.machine], l.hiddenFrom[e.machine] = verb, nil
}

func (v *labVantage) setFault(verb scenario.Verb) {
	switch verb {
	case scenario.Down:
		v.kill()
	case scenario.Restart:
		v.kill()
		v.run()
	case scenario.Partition:
		v.partitioned = true
	case scenario.Isolate:
		v.isolated = true
	case scenario.Up:
		if v.partitioned, v.isolated = false, false; v.process == nil {
			v.run()
		}
	}
}

// route tells the router which packets are lost now.
func (l *outageLab) route() {
	var lost []way
	cut := func(a *machine, others ...*machine) {
		for _, b := range others {
			if a != b {
				lost = append(lost, both(a, b)...)
			}
		}
	}
	for _, m := range l.places {
		if cut(m, l.hiddenFrom[m]...); l.broken[m] == scenario.Down {
			cut(m, l.places...)
		}
	}
	for _, v := range l.vantages {
		if v.isolated || v.process == nil {
			cut(v.machine, l.places...)
		} else if v.partitioned {
			for _, other := range l.vantages {
				cut(v.machine, other.machine)
			}
		}
	}
	clear(l.faults)
	l.set(func(fault) fault { return fault{cut: true} }, lost...)
}

// How name servers are asked.
const (
	askEvery    = 250 * time.Millisecond
	silentAfter = 2 * time.Second
)

// answerRecorder asks all questions of a plan again and again.
type answerRecorder struct {
	start time.Time
	mu    sync.Mutex
	log   answerLog
}

func (l *outageLab) record() *answerRecorder {
	r := &answerRecorder{start: time.Now(), log: answerLog{}}
	var wg sync.WaitGroup
	l.t.Cleanup(wg.Wait)
	for server, address := range l.servers {
		c, err := l.client.dial("udp", address)
		if err != nil {
			l.t.Fatal(err)
		}
		questions := slices.DeleteFunc(l.plan.questions(), func(q dnsQuestion) bool { return q.server != server })
		wg.Go(func() { r.watch(l.t.Context(), &dns.Conn{Conn: c}, questions) })
	}
	return r
}

func (r *answerRecorder) watch(ctx context.Context, c *dns.Conn, questions []dnsQuestion) {
	defer c.Close()
	for heard, tick := time.Now(), time.Tick(askEvery); ctx.Err() == nil; <-tick {
		for _, q := range questions {
			answer, err := q.ask(c)
			if err != nil {
				if time.Since(heard) > silentAfter {
					r.add(heard.Add(askEvery), noServer, questions...)
				}
				break
			}
			heard = time.Now()
			r.add(heard, answer, q)
		}
	}
}

func (r *answerRecorder) add(at time.Time, answer string, questions ...dnsQuestion) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range questions {
		r.log.add(q, at.Sub(r.start), answer)
	}
}

// restart forgets all but the present answers, and counts the time from now.
func (r *answerRecorder) restart() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.start = time.Now()
	for q, answer := range r.log.last() {
		r.log[q] = []timedAnswer{{0, answer}}
	}
}

func (r *answerRecorder) answers() answerLog {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.log)
}

func (q dnsQuestion) ask(c *dns.Conn) (string, error) {
	m := new(dns.Msg).SetQuestion(q.name+".", dns.TypeA).SetEdns0(1232, false)
	if m.RecursionDesired = false; q.site != "" {
		m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 24, Address: net.ParseIP(clientsOf(q.site))}}
	}
	in, _, err := (&dns.Client{Timeout: 2 * askEvery}).ExchangeWithConn(m, c)
	if err != nil {
		return "", err
	}
	if in.Rcode != dns.RcodeSuccess && in.Rcode != dns.RcodeNameError {
		return "", dns.ErrRcode // for a resolver that is the same as no answer
	}
	var data []string
	var ttl uint32
	for _, rr := range in.Answer {
		data, ttl = append(data, dns.Field(rr, 1)), rr.Header().Ttl
	}
	return answerText(data, ttl), nil
}
