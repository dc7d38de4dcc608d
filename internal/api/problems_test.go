package api

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
)

// troubled is a cluster of ams, fra and nyc with three services, to which a test does something.
type troubled struct {
	*testing.T
	*fold
	o    Sources
	down map[string]map[string]string // reasons by address and vantage
}

const problemsAt = 10 * time.Minute // after t0

func newTroubled(t *testing.T) *troubled {
	x := &troubled{T: t, fold: newFold(), down: map[string]map[string]string{}}
	x.must(t, rota.Event{At: t0, Kind: rota.EventLead, Lead: &rota.Lead{Node: "ams", Term: 1}})
	x.must(t, rota.Event{At: t0, Kind: rota.EventSpec, Actor: "ams", Spec: x.spec()})
	var up []rota.Verdict
	for _, s := range x.State().ServiceList().Services() {
		for _, e := range s.Endpoints {
			up = append(up, verdict(e.Address.String(), rota.Up, ""))
		}
	}
	x.must(t, rota.Event{At: t0, Kind: rota.EventVerdicts, Verdicts: up})
	now := t0.Add(problemsAt)
	x.o = Sources{
		Node: "ams", Now: func() time.Time { return now }, State: x.State, Records: func() []rota.Record { return x.Records(0, 0) },
		NameServer: func() NameServer {
			return NameServer{Addresses: []string{"127.0.0.1:53"}, Zones: []rota.Name{"lb.example.org."}}
		},
	}
	x.o.Cluster = func() ClusterStatus {
		return ClusterStatus{
			NodeStatus:    rota.NodeStatus{Node: "ams", Leader: "ams", Leading: true},
			ClusterHealth: ClusterHealth{Healthy: true, Decides: true, Members: []rota.ClusterMember{{Name: "ams", Self: true}, {Name: "fra"}, {Name: "nyc"}}},
		}
	}
	x.o.Reports = func() []*rota.Report { return x.reports(now) }
	return x
}

func (x *troubled) spec() *rota.Spec {
	return &rota.Spec{Vantages: vantages, Services: []rota.Service{
		service("api.example.org", "192.0.2.20", "192.0.2.21", "192.0.2.22", "192.0.2.23"),
		service("cdn.example.net", "203.0.113.24"),
		service("www.example.org", "198.51.100.10", "198.51.100.11", "198.51.100.12", "198.51.100.13", "198.51.100.14"),
	}}
}

// remembers lets all nodes have this version, and every service a publisher.
func (x *troubled) remembers() {
	x.Helper()
	x.must(x.T, rota.Event{At: t0, Kind: rota.EventLead, Lead: &rota.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}})
	x.removeServices()
}

// removeServices removes services from the configuration after a minute.
func (x *troubled) removeServices(names ...string) {
	x.Helper()
	spec := x.spec()
	spec.Services = slices.DeleteFunc(spec.Services, func(s rota.Service) bool { return slices.Contains(names, s.Name.Short()) })
	for i := range spec.Services {
		spec.Services[i].Publish = []string{"bind"}
	}
	x.must(x.T, rota.Event{At: t0.Add(time.Minute), Kind: rota.EventSpec, Actor: "tom", Spec: spec})
}

// fail makes an endpoint down for some vantages, and if these are a majority, its verdict too.
func (x *troubled) fail(after time.Duration, address, reason string, by ...string) {
	x.Helper()
	x.down[address] = map[string]string{}
	for _, v := range by {
		x.down[address][v] = reason
	}
	if len(by) < 2 {
		return
	}
	v := verdict(address, rota.Down, reason)
	v.Since = t0.Add(after)
	for i := range v.Votes {
		if !slices.Contains(by, v.Votes[i].Vantage) {
			v.Votes[i].Status, v.Votes[i].Reason = rota.Up, ""
		}
	}
	x.must(x.T, rota.Event{At: t0.Add(after), Kind: rota.EventVerdicts, Verdicts: []rota.Verdict{v}})
}

func (x *troubled) reports(now time.Time) []*rota.Report {
	var out []*rota.Report
	for _, v := range vantages {
		r := &rota.Report{Vantage: v.Name, Seq: 7, At: now}
		for _, s := range x.State().ServiceList().Services() {
			for _, e := range s.Endpoints {
				o := &rota.Opinion{Target: rota.NewTarget(e.Address, check()).ID, Status: rota.Up, Since: t0, Class: rota.ClassOK}
				if why, ok := x.down[e.Address.String()][v.Name]; ok {
					o.Status, o.Reason, o.Class = rota.Down, why, rota.ClassStatus
				}
				r.Opinions = append(r.Opinions, o)
			}
		}
		slices.SortFunc(r.Opinions, func(a, b *rota.Opinion) int { return strings.Compare(string(a.Target), string(b.Target)) })
		out = append(out, r)
	}
	return out
}

// list returns the problems as text, one a line.
func (x *troubled) list() string {
	var b strings.Builder
	for _, p := range x.o.view().problems() {
		fmt.Fprintf(&b, "%s %s", p.Kind, p.Subject)
		if !p.Since.IsZero() {
			fmt.Fprintf(&b, ", for %v", t0.Add(problemsAt).Sub(p.Since))
		}
		if p.By != "" {
			fmt.Fprintf(&b, ", by %s", p.By)
		}
		fmt.Fprintf(&b, ": %s [%s]\n", p.Text, p.Next)
	}
	return b.String()
}

func (x *troubled) override(after time.Duration, author, reason string, action rota.Action, service string, addresses ...string) {
	x.Helper()
	e := rota.Event{At: t0.Add(after), Kind: rota.EventOverride, Author: author}
	for _, a := range addresses {
		e.Overrides = append(e.Overrides, rota.Override{
			Endpoint: rota.EndpointID{Service: rota.MustParseName(service), Address: netip.MustParseAddr(a)}, Action: action,
			Author: author, Reason: reason, Set: e.At, Expires: e.At.Add(time.Hour),
		})
	}
	x.must(x.T, e)
}

// publisher makes the options show a zone of a publisher.
func (x *troubled) publisher(name string, zones ...PublishedZone) {
	before := x.o.Publishers
	x.o.Publishers = func() []PublisherStatus {
		out := []PublisherStatus{{Publisher: name, Type: "rfc2136", Zones: zones}}
		if before != nil {
			out = append(before(), out...)
		}
		return out
	}
}

// cluster changes what this node knows of its cluster.
func (x *troubled) cluster(do func(*ClusterStatus)) {
	before := x.o.Cluster
	x.o.Cluster = func() ClusterStatus {
		c := before()
		do(&c)
		return c
	}
}

// silence makes reports of vantages old.
func (x *troubled) silence(after time.Duration, names ...string) {
	before := x.o.Reports
	x.o.Reports = func() []*rota.Report {
		out := before()
		for _, r := range out {
			if slices.Contains(names, r.Vantage) {
				r.At = t0.Add(after)
			}
		}
		return out
	}
}

func addresses(name string, data ...string) rota.RRset {
	return rota.RRset{Name: rota.MustParseName(name), Type: rota.TypeA, TTL: 30, Data: data}
}

func TestProblems(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(x *troubled)
		want string
	}{
		"all is well": {func(*troubled) {}, ""},
		"one endpoint": {
			func(x *troubled) { x.fail(6*time.Minute, "198.51.100.10", "connect: refused", "fra", "nyc") },
			`degraded www.example.org, for 4m0s: fra and nyc cannot connect to 198.51.100.10 (refused), but ams still reaches it. A quorum votes down, so it left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"panic": {
			func(x *troubled) {
				for i, a := range []string{"192.0.2.21", "192.0.2.22", "192.0.2.23"} {
					x.fail(time.Duration(i+1)*time.Minute, a, "status 503, want 200", "ams", "fra", "nyc")
				}
			},
			`panic api.example.org, for 7m0s: Clients get 192.0.2.20 (up), but also 192.0.2.23, which fails its checks, because too few endpoints are up (panic mode). ams, fra and nyc get status 503 from 192.0.2.21, 192.0.2.22 and 192.0.2.23. With 3 of 4 endpoints down, rota ignores the checks, and the last good answer stays: 192.0.2.20 and 192.0.2.23. A drain keeps failed endpoints out for 24 hours, or until ` + "`rota ready`" + `. To avoid a panic, lower safety.fail_open_below. [rota drain dead:api.example.org --reason down]
`,
		},
		"down": {
			func(x *troubled) { x.fail(time.Minute, "203.0.113.24", "connect: timed out", "ams", "fra", "nyc") },
			`down cdn.example.net, for 9m0s: Clients get 203.0.113.24, which fails its checks, because no endpoint is up. ams, fra and nyc cannot connect to 203.0.113.24 (timed out). The last good answer stays: 203.0.113.24. No other endpoint can serve instead: repair one, or the check. [rota explain cdn.example.net]
`,
		},
		"the worst first": {
			func(x *troubled) {
				x.fail(time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
				for _, a := range []string{"192.0.2.21", "192.0.2.22", "192.0.2.23"} {
					x.fail(2*time.Minute, a, "connect: refused", "ams", "fra", "nyc")
				}
				x.fail(time.Minute, "203.0.113.24", "connect: refused", "ams", "fra", "nyc")
			},
			`down cdn.example.net, for 9m0s: Clients get 203.0.113.24, which fails its checks, because no endpoint is up. ams, fra and nyc cannot connect to 203.0.113.24 (refused). The last good answer stays: 203.0.113.24. No other endpoint can serve instead: repair one, or the check. [rota explain cdn.example.net]
panic api.example.org, for 8m0s: Clients get 192.0.2.20 (up), but also 192.0.2.23, which fails its checks, because too few endpoints are up (panic mode). ams, fra and nyc cannot connect to 192.0.2.21, 192.0.2.22 and 192.0.2.23 (refused). With 3 of 4 endpoints down, rota ignores the checks, and the last good answer stays: 192.0.2.20 and 192.0.2.23. A drain keeps failed endpoints out for 24 hours, or until ` + "`rota ready`" + `. To avoid a panic, lower safety.fail_open_below. [rota drain dead:api.example.org --reason down]
degraded www.example.org, for 9m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"several reasons": {
			func(x *troubled) {
				x.fail(time.Minute, "198.51.100.10", "connect: refused", "fra", "nyc")
				x.fail(2*time.Minute, "198.51.100.11", "certificate expired 2026-11-20", "ams", "fra", "nyc")
			},
			`degraded www.example.org, for 8m0s: ams, fra and nyc find 198.51.100.11 down (certificate expired 2026-11-20). fra and nyc cannot connect to 198.51.100.10 (refused), but ams still reaches it. They left the answer. Clients get 198.51.100.12, 198.51.100.13 and 198.51.100.14. [rota explain www.example.org]
`,
		},
		"drained": {
			func(x *troubled) {
				x.override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10")
				x.fail(2*time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
			},
			"",
		},
		"the last one drained": {
			func(x *troubled) {
				x.override(time.Minute, "mira", "kernel", rota.ActionDrain, "cdn.example.net", "203.0.113.24")
			},
			`panic cdn.example.net, for 9m0s, by mira: mira took out the last endpoint (“kernel”), so the last good answer stays: 203.0.113.24. [rota ready cdn.example.net]
`,
		},
		"the last one drained, and its checks fail": {
			func(x *troubled) {
				x.override(time.Minute, "mira", "kernel", rota.ActionDrain, "cdn.example.net", "203.0.113.24")
				x.fail(2*time.Minute, "203.0.113.24", "connect: refused", "ams", "fra", "nyc")
			},
			`panic cdn.example.net, for 9m0s, by mira: Clients get 203.0.113.24, which fails its checks, because no other endpoint is left. mira took out the last endpoint (“kernel”), so the last good answer stays: 203.0.113.24. The checks fail, too: ams, fra and nyc cannot connect to 203.0.113.24 (refused). No other endpoint can serve instead: repair one, or the check. [rota explain cdn.example.net]
`,
		},
		"a zone fails because of another name": {
			func(x *troubled) {
				x.fail(2*time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
				spec := x.spec()
				spec.Services[2].Publish = []string{"bind"}
				x.must(x.T, rota.Event{At: t0.Add(3 * time.Minute), Kind: rota.EventSpec, Actor: "tom", Spec: spec})
				x.publisher("bind", PublishedZone{
					Zone: "example.org.", State: "failing", Since: t0.Add(9 * time.Minute), Error: "old.example.org: a CNAME is in the way", Names: []rota.Name{"old.example.org."},
					Records: []rota.RRset{addresses("www.example.org", "198.51.100.11")},
				})
			},
			`failing bind example.org, for 1m0s: It cannot write old.example.org: a CNAME is in the way. The records there stay as they are. Other names of the zone are written. [rota get publishers]
degraded www.example.org, for 8m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"a person edited the configuration, and the removals are held": {
			func(x *troubled) {
				spec := x.spec()
				spec.Services[1].Endpoints = service("cdn.example.net", "203.0.113.25").Endpoints
				x.must(x.T, rota.Event{At: t0.Add(5 * time.Minute), Kind: rota.EventSpec, Actor: "tom", Spec: spec})
				x.must(x.T, rota.Event{At: t0.Add(5 * time.Minute), Kind: rota.EventVerdicts, Verdicts: []rota.Verdict{verdict("203.0.113.25", rota.Up, "")}})
				x.publisher("bind", PublishedZone{Zone: "example.net.", State: "held", Held: []rota.HeldChange{{
					Since: t0.Add(5 * time.Minute), Why: "4 of 16 records already left in the last 10m, allowed 30 %: 4; rota apply --force releases it", Forceable: true,
					Change: rota.Change{Old: addresses("cdn.example.net", "203.0.113.24", "203.0.113.25"), New: addresses("cdn.example.net", "203.0.113.25")},
				}}})
			},
			`held cdn.example.net, for 5m0s, by tom: Removing 203.0.113.24 from cdn.example.net waits: 4 of 16 records already left in the last 10m, allowed 30 %: 4. Until then clients get the old records, too. tom edited the configuration. [rota plan]
`,
		},
		"a write has emptied a name, which is right again": {
			func(x *troubled) {
				x.publisher("cf", PublishedZone{Zone: "example.org.", State: "in-step", Damage: "www.example.org: a write left it empty", Damaged: t0.Add(8 * time.Minute)})
			},
			`failing cf example.org, for 2m0s: www.example.org: a write left it empty. [rota status]
`,
		},
		"a publisher is refused everywhere": {
			func(x *troubled) {
				x.fail(6*time.Minute, "198.51.100.10", "connect: refused", "fra", "nyc")
				x.publisher("cf",
					PublishedZone{
						Zone: "example.org.", State: "failing", Code: "denied", Error: "example.org: access denied; renew the credentials", Since: t0.Add(5 * time.Minute),
						Records: []rota.RRset{addresses("www.example.org", "198.51.100.10", "198.51.100.11")},
					},
					PublishedZone{Zone: "example.net.", State: "failing", Code: "denied", Error: "example.net: access denied; renew the credentials", Since: t0.Add(4 * time.Minute)},
				)
				x.o.Proof = func() Proof {
					return Proof{Zones: []rota.ProofZone{{Publisher: "cf", Zone: "example.org", Findings: []rota.ProofFinding{{
						Code: "foreign-data", Server: "ns1 (192.0.2.51:53)", Name: "www.example.org", Type: "A", Text: "answers 198.51.100.10", Advice: "wait",
					}}}}, Disagreements: []rota.Disagreement{{Service: "www.example.org", Publishers: []string{"cf", "bind"}, Text: "cf and bind differ"}}}
				}
			},
			`dead www.example.org, for 4m0s: Clients get 198.51.100.11 (up), but also 198.51.100.10, which fails its checks, because rota cannot write to cf: access denied. fra and nyc cannot connect to 198.51.100.10 (refused), but ams still reaches it. rota tries again by itself. Until it can write, remove the record there by hand. [rota get publishers]
failing cf example.org and example.net, for 5m0s: It cannot write: access denied; renew the credentials. Clients of www.example.org may still get 198.51.100.10, which is down. [rota get publishers]
`,
		},
		"one name server has stopped": {
			func(x *troubled) {
				f := rota.ProofFinding{
					Code: "lame", Server: "ns2.example.org (192.0.2.52:53)", Since: t0.Add(time.Minute), Text: "does not answer: UDP silent, TCP closed (refused)",
					Advice: "start it, or open port 53",
				}
				x.o.Proof = func() Proof {
					return Proof{Zones: []rota.ProofZone{
						{Publisher: "bind", Zone: "example.org", Findings: []rota.ProofFinding{f}}, {Publisher: "bind", Zone: "example.net", Findings: []rota.ProofFinding{f}},
					}}
				}
			},
			`differs example.org and example.net, for 9m0s: ns2.example.org (192.0.2.52:53) does not answer: UDP silent, TCP closed (refused). Start it, or open port 53. [rota get zones]
`,
		},
		"a node has died": {
			func(x *troubled) {
				x.silence(6*time.Minute, "fra")
				x.cluster(func(c *ClusterStatus) {
					c.Members[1].SilentSince = t0.Add(6 * time.Minute)
					c.Troubles = []rota.Trouble{
						{Kind: rota.TroubleSilent, Node: "fra", Text: "does not answer (since 02:20:00Z): if it still runs, its name server may answer with old addresses"},
					}
				})
			},
			`silent fra, for 4m0s: It sends no reports any more. 2 of 3 still vote, and 2 are needed. It does not answer other nodes. If it still runs, its name server may answer with old addresses. [rota get vantages]
`,
		},
		"another node has a full disk": {
			func(x *troubled) {
				x.cluster(func(c *ClusterStatus) {
					c.Troubles = []rota.Trouble{{Node: "nyc", Text: "the event log cannot be written: no space left on device"}}
				})
			},
			`node nyc: The event log cannot be written: no space left on device. [rota cluster status]
`,
		},
		"too few vantages vote": {
			func(x *troubled) { x.silence(6*time.Minute, "fra", "nyc") },
			`undecided the vantages, for 4m0s: 1 of 3 vote, and 2 are needed, so answers stay as they are, whatever fails. Missing: fra and nyc. [rota get vantages]
`,
		},
		"no leader, and nobody answers": {
			func(x *troubled) {
				x.cluster(func(c *ClusterStatus) {
					c.Leader, c.Leading, c.Decides, c.StaleSince = "", false, false, t0.Add(8*time.Minute)
					c.Members[1].SilentSince, c.Members[2].SilentSince = t0.Add(8*time.Minute), t0.Add(8*time.Minute)
					c.Troubles = []rota.Trouble{
						{Kind: rota.TroubleUndecided, Text: rota.TroubleUndecided + ": there is no leader"},
						{Kind: rota.TroubleSilent, Node: "fra", Text: "does not answer (since 02:22:00Z): it may run"},
						{Kind: rota.TroubleSilent, Node: "nyc", Text: "does not answer (since 02:22:00Z): it may run"},
					}
				})
			},
			`outdated ams, for 2m0s: ams reaches no other node: it is cut off, or the others have stopped. Nothing can be decided here. What it shows and answers may be old. [rota cluster status]
`,
		},
		"an election": {
			func(x *troubled) {
				x.cluster(func(c *ClusterStatus) {
					c.Leader, c.Leading, c.Decides, c.StaleSince = "", false, false, t0.Add(problemsAt-3*time.Second)
				})
			},
			"",
		},
		"cut off from the leader": {
			func(x *troubled) {
				x.cluster(func(c *ClusterStatus) { c.Leader, c.Leading, c.StaleSince = "fra", false, t0.Add(8*time.Minute) })
			},
			`outdated ams, for 2m0s: ams receives nothing new from the leader fra. What it shows and answers may be old. [rota cluster status]
`,
		},
		"frozen, and an endpoint fails": {
			func(x *troubled) {
				x.must(x.T, rota.Event{At: t0.Add(time.Minute), Kind: rota.EventFreeze, Actor: "tom", Reason: "move\x1b[2J\nfake"})
				x.fail(6*time.Minute, "198.51.100.10", "connect: refused", "fra", "nyc")
			},
			`dead www.example.org, for 4m0s: Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more (up), but also 198.51.100.10, which fails its checks, because tom froze all answers. fra and nyc cannot connect to 198.51.100.10 (refused), but ams still reaches it. ` + "`rota thaw`" + ` ends the freeze. A drain keeps failed endpoints out for 24 hours, or until ` + "`rota ready`" + `. [rota drain dead:www.example.org --reason down]
frozen all services, for 9m0s, by tom: Answers stay as they are, whatever the checks say, until somebody ends the freeze. Drains and other overrides still count. Reason: “move?[2J?fake”. [rota thaw]
`,
		},
		"a new service": {
			func(x *troubled) {
				spec := x.spec()
				spec.Services = append(spec.Services, service("new.example.org", "192.0.2.99"))
				x.must(x.T, rota.Event{At: t0.Add(time.Minute), Kind: rota.EventSpec, Spec: spec})
			},
			`warmup new.example.org, for 9m0s: There is no verdict yet on 192.0.2.99. Until then the DNS keeps the records that it has. [rota explain new.example.org]
`,
		},
		"a service was removed from the configuration": {
			func(x *troubled) {
				x.remembers()
				x.removeServices("cdn.example.net")
				x.publisher("bind", PublishedZone{Zone: "example.net.", State: "in-step"})
			},
			`removed cdn.example.net, for 9m0s, by tom: It was removed from the configuration on 2026-11-21; its records stay in bind: A 203.0.113.24. The command below removes them; with --keep it leaves them there and ends this notice. [rota remove cdn.example.net --reason TEXT]
`,
		},
		"a service was removed together with its publisher": {
			func(x *troubled) {
				x.remembers()
				x.removeServices("cdn.example.net")
			},
			`removed cdn.example.net, for 9m0s, by tom: It was removed from the configuration on 2026-11-21; its records stay in bind: A 203.0.113.24. rota cannot remove them, because bind was removed from the configuration, too. Delete them there by hand; the command below ends this notice. [rota remove cdn.example.net --keep]
`,
		},
		"several services were removed": {
			func(x *troubled) {
				x.remembers()
				x.removeServices("cdn.example.net", "api.example.org")
			},
			`removed api.example.org and cdn.example.net, for 9m0s, by tom: They were removed from the configuration on 2026-11-21; their records stay in bind. rota remove NAME... --reason TEXT removes the records; with --keep it leaves them there and ends this notice. [rota get removed-services]
`,
		},
		"a released change is being written": {
			func(x *troubled) { x.publisher("bind", PublishedZone{Zone: "example.net.", State: "held"}) }, "",
		},
		"a host of several services": {
			func(x *troubled) {
				spec := x.spec()
				spec.Services = append(spec.Services, service("a.example.org", "192.0.2.20", "192.0.2.21"), service("b.example.org", "192.0.2.20"), service("c.example.org", "192.0.2.20"))
				x.must(x.T, rota.Event{At: t0.Add(time.Minute), Kind: rota.EventSpec, Spec: spec})
				x.fail(6*time.Minute, "192.0.2.20", "connect: timed out", "fra", "nyc")
			},
			`down 192.0.2.20 in 2 services, for 4m0s: Their clients get 192.0.2.20, which fails its checks, because no endpoint is up. fra and nyc cannot connect to 192.0.2.20 (timed out), but ams still reaches it. Clients get what on_all_down says, by default the last good answers. No other endpoint can serve instead: repair one, or the check. Services: b.example.org and c.example.org. [rota status 192.0.2.20]
degraded 192.0.2.20 in 2 services, for 4m0s: fra and nyc cannot connect to 192.0.2.20 (timed out), but ams still reaches it. It left the answers, and clients get the other endpoints. Services: a.example.org and api.example.org. [rota status 192.0.2.20]
`,
		},
		"the last endpoints of several services are drained at once": {
			func(x *troubled) {
				spec := x.spec()
				spec.Services = append(spec.Services, service("img.example.net", "203.0.113.24"))
				x.must(x.T, rota.Event{At: t0, Kind: rota.EventSpec, Spec: spec})
				e := rota.Event{At: t0.Add(time.Minute), Kind: rota.EventOverride, Author: "mira"}
				for _, s := range []rota.Name{"cdn.example.net.", "img.example.net."} {
					e.Overrides = append(e.Overrides, rota.Override{
						Endpoint: rota.EndpointID{Service: s, Address: netip.MustParseAddr("203.0.113.24")}, Action: rota.ActionDrain, Author: "mira", Reason: "disk", Set: e.At, Expires: e.At.Add(time.Hour),
					})
				}
				x.must(x.T, e)
			},
			`panic 2 services, for 9m0s, by mira: mira took out the last endpoint of each (“disk”). Clients get what on_all_down says, by default the last good answers. Services: cdn.example.net and img.example.net. [rota get overrides]
`,
		},
		"the last endpoints of several services are drained at once, and are dead": {
			func(x *troubled) {
				spec := x.spec()
				spec.Services = append(spec.Services, service("img.example.net", "203.0.113.24"))
				x.must(x.T, rota.Event{At: t0, Kind: rota.EventSpec, Spec: spec})
				e := rota.Event{At: t0.Add(time.Minute), Kind: rota.EventOverride, Author: "mira"}
				for _, s := range []rota.Name{"cdn.example.net.", "img.example.net."} {
					e.Overrides = append(e.Overrides, rota.Override{
						Endpoint: rota.EndpointID{Service: s, Address: netip.MustParseAddr("203.0.113.24")}, Action: rota.ActionDrain, Author: "mira", Reason: "disk", Set: e.At, Expires: e.At.Add(time.Hour),
					})
				}
				x.must(x.T, e)
				x.fail(2*time.Minute, "203.0.113.24", "connect: refused", "ams", "fra", "nyc")
			},
			`panic 2 services, for 9m0s, by mira: Their clients get 203.0.113.24, which fails its checks, because no other endpoint is left. mira took out the last endpoint of each (“disk”). Clients get what on_all_down says, by default the last good answers. The checks fail, too: ams, fra and nyc cannot connect to 203.0.113.24 (refused). No other endpoint can serve instead: repair one, or the check. Services: cdn.example.net and img.example.net. [rota get overrides]
`,
		},
		"two services fail for different reasons": {
			func(x *troubled) {
				x.fail(time.Minute, "203.0.113.24", "connect: refused", "ams", "fra", "nyc")
				x.fail(time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
			},
			`down cdn.example.net, for 9m0s: Clients get 203.0.113.24, which fails its checks, because no endpoint is up. ams, fra and nyc cannot connect to 203.0.113.24 (refused). The last good answer stays: 203.0.113.24. No other endpoint can serve instead: repair one, or the check. [rota explain cdn.example.net]
degraded www.example.org, for 9m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"a wildcard is quoted in commands": {
			func(x *troubled) {
				spec := x.spec()
				spec.Services = append(spec.Services, service("*.example.org", "192.0.2.99"))
				x.must(x.T, rota.Event{At: t0.Add(time.Minute), Kind: rota.EventSpec, Spec: spec})
			},
			`warmup *.example.org, for 9m0s: There is no verdict yet on 192.0.2.99. Until then the DNS keeps the records that it has. [rota explain '*.example.org']
`,
		},
		"the override expired before the endpoint failed": {
			func(x *troubled) {
				x.override(-59*time.Minute, "mira", "kernel", rota.ActionMaintenance, "www.example.org", "198.51.100.10")
				x.fail(2*time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
			},
			`degraded www.example.org, for 8m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"the override has expired": {
			func(x *troubled) {
				x.fail(time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
				x.override(-55*time.Minute, "mira", "kernel", rota.ActionMaintenance, "www.example.org", "198.51.100.10")
			},
			`degraded www.example.org, for 9m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. The maintenance of 198.51.100.10 by mira has expired. [rota explain www.example.org]
`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTroubled(t)
			c.do(x)
			if diff := cmp.Diff(c.want, x.list()); diff != "" {
				t.Error(diff)
			}
		})
	}
}
