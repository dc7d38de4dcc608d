//go:build linux

package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// The hosts of a plan are in one network. The last number of an address begins with the number of the site.
const (
	planNetwork = "10.78.0.0/24"
	planUplink  = "10.78.0.1"
)

var planSites = []string{"ams", "fra", "nyc"}

// clientsOf returns an address from the network that a site serves.
func clientsOf(site string) string { return fmt.Sprintf("10.79.%d.0", slices.Index(planSites, site)) }

// outagePlan is a random installation, and what happens to it.
type outagePlan struct {
	*rand.Rand
	interval             time.Duration
	nodes, agents, hosts []scenario.Node // the name of a host is its address
	bind                 bool
	head                 string // of the configuration
	services             []plannedService
	steps                []plannedStep
}

type plannedService struct {
	name, keys    string
	bind, byPlace bool
	endpoints     []string
}

type plannedStep struct {
	scenario.Step
	config  string        // with scenario.Reload
	node    string        // takes a command
	at      time.Duration // since the start
	refused bool
}

func oneOf[T any](p *outagePlan, list ...T) T { return list[p.IntN(len(list))] }

// newOutagePlan returns a plan without steps. If it is not timed, no rule waits, and a verdict that a busy machine causes has no lasting effect.
func newOutagePlan(seed uint64, timed bool) *outagePlan {
	p := &outagePlan{Rand: rand.New(rand.NewPCG(seed, 0))}
	p.interval, p.bind = oneOf[time.Duration](p, 3, 5, 10)*time.Second, p.IntN(3) > 0
	for i, site := range oneOf(p, planSites[:1], planSites, planSites, []string{"ams", "fra", "ams"}) {
		p.nodes = append(p.nodes, scenario.Node{Name: fmt.Sprint("n", i+1), Site: site})
	}
	for i := range oneOf(p, 0, 0, 1, 2) {
		p.agents = append(p.agents, scenario.Node{Name: fmt.Sprint("a", i+1), Site: oneOf(p, "fra", "nyc", "sto")})
	}
	for i, site := range planSites {
		for j := range 1 + p.IntN(3) {
			p.hosts = append(p.hosts, scenario.Node{Name: fmt.Sprintf("10.78.0.%d%d", i+1, j), Site: site})
		}
	}
	pace := fmt.Sprintf("interval: %v, timeout: %ds, fast_interval: %s, fall: %d, rise: %d", p.interval, 2+p.IntN(2), oneOf(p, "500ms", "1s", "2s"), 1+p.IntN(3), 1+p.IntN(3))
	safety := oneOf(p, "", "min_hold: 0s, ", "min_hold: 10s, ") + oneOf(p, "", "", "", "max_change: {records: 20%, per: 1m, min_records: 3}")
	if !timed {
		pace, safety = "interval: 2s, timeout: 2s, fast_interval: 250ms, fall: 3, rise: 2", "min_hold: 0s"
	}
	p.head = fmt.Sprintf("%s%sdefaults: {%s}\nsafety: {%s}\n", p.randomVantages(timed), p.randomNameServers(), pace, safety)
	for i := range 3 + p.IntN(2) {
		p.services = append(p.services, p.randomService(i, timed))
	}
	return p
}

func (p *outagePlan) raft() bool { return len(p.nodes)+len(p.agents) > 1 }

func (p *outagePlan) randomVantages(timed bool) string {
	text := "node: {name: '${NAME}', site: '${SITE}', data_dir: '${DIR}'}\napi: {listen: ''}\n"
	if p.raft() {
		text += "cluster: {election: raft, listen: '${HOST}:3648'}\n"
	}
	keys := oneOf(p, "", "", "", "quorum: any, ", "quorum: all, ", "quorum: 60%, ") + oneOf(p, "", "", "of: sites, ") + oneOf(p, "", "max_age: 25s, ")
	if p.IntN(3) == 0 && timed {
		keys += "uplink: {checks: ['tcp://" + planUplink + ":80']}, "
	}
	var accept []string
	for _, a := range p.agents {
		accept = append(accept, fmt.Sprintf("{name: %s, site: %s}", a.Name, a.Site))
	}
	if len(accept) > 0 {
		keys += "agents: {accept: [" + strings.Join(accept, ", ") + "]}"
	}
	return text + "vantage: {" + keys + "}\n"
}

func (p *outagePlan) randomNameServers() string {
	text := "dns: {listen: '${HOST}:53', ecs: true, zones: {lb.test: {ns: [ns.example.org], delegated: false}}}\nsites:\n"
	for i, site := range planSites {
		next := 1 + p.IntN(2)
		text += fmt.Sprintf("  %s: {serves: [%s/24%s], next: [%s, %s]}\n", site, clientsOf(site), []string{", default", "", ""}[i], planSites[(i+next)%3], planSites[(i+3-next)%3])
	}
	if k := peers.DefaultKey(); p.bind {
		text += fmt.Sprintf("publish: {bind: {type: rfc2136, servers: ['${BIND}'], key: ddns, proof: off%s}}\nkeys: {ddns: {algorithm: %s, name: %s., secret: %q}}\n",
			oneOf(p, "", "", ", site: fra", ", min_gap: 4s"), k.Algorithm, k.Name, k.Secret)
	}
	return text
}

func (p *outagePlan) randomService(i int, timed bool) plannedService {
	s := plannedService{name: fmt.Sprintf("s%d.lb.test", i), bind: p.bind && i%2 == 1, byPlace: p.IntN(3) == 0}
	policy := oneOf(p, "", "", "", "failback: manual, ", "slow_start: 10s, ")
	if !timed {
		policy = ""
	}
	if s.byPlace {
		policy += "place: nearest"
	}
	s.keys = fmt.Sprintf("ttl: %ds, checks: [%s], policy: {%s}, safety: {%s%s}", oneOf(p, 5, 30),
		oneOf(p, "'http://{}/'", "'http://{}/'", "'tcp://{}:80'", "'http://{}/', 'tcp://{}:80'"), policy,
		oneOf(p, "", "", "", "fail_open_below: 0%, ", "fail_open_below: 70%, ", "min_published: 2, ", "max_sites: 1, "),
		oneOf(p, "", "", "", "on_all_down: all", "on_all_down: none", "on_all_down: fallback, fallback: {cname: sorry.example.net}"))
	if s.bind {
		s.name, s.keys = fmt.Sprintf("s%d.%s", i, zoneName), s.keys+", publish: bind"
	}
	s.endpoints = p.randomEndpoints()
	return s
}

func (p *outagePlan) randomEndpoints() (out []string) {
	priorities := 1 + p.IntN(2)
	for _, i := range p.Perm(len(p.hosts))[:2+p.IntN(len(p.hosts)-1)] {
		out = append(out, fmt.Sprintf("{address: %s, site: %s, priority: %d, weight: %d}", p.hosts[i].Name, p.hosts[i].Site, 1+p.IntN(priorities), oneOf(p, 1, 1, 1, 2, 5, 0)))
	}
	return out
}

func (p *outagePlan) config(services []plannedService) string {
	text := p.head + "services:\n"
	for _, s := range services {
		text += fmt.Sprintf("  %s: {%s,\n    endpoints: [%s]}\n", s.name, s.keys, strings.Join(s.endpoints, ", "))
	}
	return text
}

// randomStep returns a step that may follow those of the plan. The more is wrong, the more likely it is a recovery.
func (p *outagePlan) randomStep() plannedStep {
	if open := p.recoveries(); p.IntN(4) < len(open) {
		return plannedStep{Step: oneOf(p, open...)}
	}
	host, site, vantage := oneOf(p, p.hosts...).Name, "site:"+oneOf(p, planSites...), "node:"+oneOf(p, p.nodes...).Name
	if len(p.agents) > 0 && p.IntN(3) == 0 {
		vantage = "agent:" + oneOf(p, p.agents...).Name
	}
	s, err := scenario.ParseStep(oneOf(p,
		"down "+host, "down "+host, "refuse "+host, "refuse "+host, "error "+host, "error "+host, "down "+host+" from "+vantage,
		"down "+site, "down "+site, "refuse "+site, "error "+site,
		"down "+vantage, "partition "+vantage, "isolate "+vantage, "restart "+vantage, "refuse publisher:bind", "down publisher:bind",
		"drain "+host+oneOf(p, "", " for 1m"), "drain "+site, "failback "+oneOf(p, p.services...).name, "reload next.yaml", "reload next.yaml"))
	if err != nil {
		panic(err)
	}
	if s.Verb != scenario.Reload {
		return plannedStep{Step: s}
	}
	services := slices.Clone(p.services)
	services[p.IntN(len(services))].endpoints = p.randomEndpoints()
	return plannedStep{Step: s, config: p.config(services)}
}

// recoveries returns the steps that would end what is wrong at the end of the plan.
func (p *outagePlan) recoveries() (out []scenario.Step) {
	for _, s := range p.steps {
		out = slices.DeleteFunc(out, func(r scenario.Step) bool { return r.String() == s.String() })
		switch s.Verb {
		case scenario.Down, scenario.Refuse, scenario.Error, scenario.Partition, scenario.Isolate:
			out = append(out, scenario.Step{Verb: scenario.Up, Targets: s.Targets})
		case scenario.Drain:
			if !s.refused && s.For == 0 {
				out = append(out, scenario.Step{Verb: scenario.Ready, Targets: s.Targets})
			}
		}
	}
	return out
}

// dnsQuestion is what one client asks one name server.
type dnsQuestion struct {
	server string // a node, or "bind"
	name   string
	site   string // of the client; empty: it does not say
}

func (p *outagePlan) questions() (out []dnsQuestion) {
	for _, s := range p.services {
		if s.bind {
			out = append(out, dnsQuestion{"bind", s.name, ""})
			continue
		}
		sites := []string{""}
		if s.byPlace {
			sites = planSites
		}
		for _, n := range p.nodes {
			for _, site := range sites {
				out = append(out, dnsQuestion{n.Name, s.name, site})
			}
		}
	}
	return out
}

func (p *outagePlan) String() string {
	text := fmt.Sprintf("nodes %v\n%s", p.nodes, p.config(p.services))
	for _, s := range p.steps {
		text += fmt.Sprintf("%.1fs: %v\n%s", s.at.Seconds(), s.Step, strings.TrimPrefix(s.config, p.head))
	}
	return text
}
