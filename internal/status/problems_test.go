package status_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/witness"
)

func TestProblems(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(x *statustest.Cluster)
		want string
	}{
		"all is well": {func(*statustest.Cluster) {}, ""},
		"one endpoint": {
			func(x *statustest.Cluster) { x.Fail(6*time.Minute, "198.51.100.10", "connect: refused", "fra", "nyc") },
			`degraded www.example.org, for 4m0s: fra and nyc cannot connect to 198.51.100.10 (refused), but ams still reaches it. Enough vantages agree on the failure, so it left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"panic": {
			func(x *statustest.Cluster) {
				for i, a := range []string{"192.0.2.21", "192.0.2.22", "192.0.2.23"} {
					x.Fail(time.Duration(i+1)*time.Minute, a, "status 503, want 200", "ams", "fra", "nyc")
				}
			},
			`panic api.example.org, for 7m0s: Clients get 192.0.2.20 (up), but also 192.0.2.23, which fails its checks, because too few endpoints are up (panic mode). ams, fra and nyc get status 503 from 192.0.2.21, 192.0.2.22 and 192.0.2.23. With 3 of 4 endpoints down, rota ignores the checks, and the last good answer stays: 192.0.2.20 and 192.0.2.23. You can drain the failed endpoints, which keeps them out of the answer until you run ` + "`rota ready`" + `. To avoid a panic, lower safety.fail_open_below. [rota drain dead:api.example.org --reason down]
`,
		},
		"down": {
			func(x *statustest.Cluster) {
				x.Fail(time.Minute, "203.0.113.24", "connect: timed out", "ams", "fra", "nyc")
			},
			`down cdn.example.net, for 9m0s: Clients get 203.0.113.24, which fails its checks, because no endpoint is up. ams, fra and nyc cannot connect to 203.0.113.24 (timed out). The last good answer stays: 203.0.113.24. No other endpoint can take over. Repair an endpoint, or correct the check if it is wrong. [rota explain cdn.example.net]
`,
		},
		"the worst first": {
			func(x *statustest.Cluster) {
				x.Fail(time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
				for _, a := range []string{"192.0.2.21", "192.0.2.22", "192.0.2.23"} {
					x.Fail(2*time.Minute, a, "connect: refused", "ams", "fra", "nyc")
				}
				x.Fail(time.Minute, "203.0.113.24", "connect: refused", "ams", "fra", "nyc")
			},
			`down cdn.example.net, for 9m0s: Clients get 203.0.113.24, which fails its checks, because no endpoint is up. ams, fra and nyc cannot connect to 203.0.113.24 (refused). The last good answer stays: 203.0.113.24. No other endpoint can take over. Repair an endpoint, or correct the check if it is wrong. [rota explain cdn.example.net]
panic api.example.org, for 8m0s: Clients get 192.0.2.20 (up), but also 192.0.2.23, which fails its checks, because too few endpoints are up (panic mode). ams, fra and nyc cannot connect to 192.0.2.21, 192.0.2.22 and 192.0.2.23 (refused). With 3 of 4 endpoints down, rota ignores the checks, and the last good answer stays: 192.0.2.20 and 192.0.2.23. You can drain the failed endpoints, which keeps them out of the answer until you run ` + "`rota ready`" + `. To avoid a panic, lower safety.fail_open_below. [rota drain dead:api.example.org --reason down]
degraded www.example.org, for 9m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"several reasons": {
			func(x *statustest.Cluster) {
				x.Fail(time.Minute, "198.51.100.10", "connect: refused", "fra", "nyc")
				x.Fail(2*time.Minute, "198.51.100.11", "certificate expired 2026-11-20", "ams", "fra", "nyc")
			},
			`degraded www.example.org, for 8m0s: ams, fra and nyc find 198.51.100.11 down (certificate expired 2026-11-20). fra and nyc cannot connect to 198.51.100.10 (refused), but ams still reaches it. They left the answer. Clients get 198.51.100.12, 198.51.100.13 and 198.51.100.14. [rota explain www.example.org]
`,
		},
		"drained": {
			func(x *statustest.Cluster) {
				x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10")
				x.Fail(2*time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
			},
			"",
		},
		"the last one drained": {
			func(x *statustest.Cluster) {
				x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "cdn.example.net", "203.0.113.24")
			},
			`panic cdn.example.net, for 9m0s, by mira: mira took out the last endpoint (“kernel”), so the last good answer stays: 203.0.113.24. Do not stop 203.0.113.24. [rota ready cdn.example.net]
`,
		},
		"the last one drained, and its checks fail": {
			func(x *statustest.Cluster) {
				x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "cdn.example.net", "203.0.113.24")
				x.Fail(2*time.Minute, "203.0.113.24", "connect: refused", "ams", "fra", "nyc")
			},
			`panic cdn.example.net, for 9m0s, by mira: Clients get 203.0.113.24, which fails its checks, because no other endpoint is left. mira took out the last endpoint (“kernel”), so the last good answer stays: 203.0.113.24. The checks fail, too: ams, fra and nyc cannot connect to 203.0.113.24 (refused). No other endpoint can take over. Repair an endpoint, or correct the check if it is wrong. [rota explain cdn.example.net]
`,
		},
		"a zone fails because of another name": {
			func(x *statustest.Cluster) {
				x.Fail(2*time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
				spec := x.Spec()
				spec.Services[2].Publish = []string{"bind"}
				x.Must(x.T, state.Event{At: statustest.Start.Add(3 * time.Minute), Kind: state.EventSpec, Actor: "tom", Spec: spec})
				x.Publisher("bind", status.PublishedZone{
					Zone: "example.org.", State: "failing", Since: statustest.Start.Add(9 * time.Minute), Error: "old.example.org: a CNAME is in the way",
					Refusals: []provider.Refusal{{Names: []rota.Name{"old.example.org."}, Text: "a CNAME is in the way"}}, Names: []rota.Name{"old.example.org."},
					Records: []rota.RRset{statustest.Addresses("www.example.org", "198.51.100.11")},
				})
			},
			`failing bind example.org, for 1m0s: It cannot write old.example.org: a CNAME is in the way. The records in that DNS stay unchanged. rota still updates the other names of the zone. [rota get publishers]
degraded www.example.org, for 8m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. rota wants 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more in the DNS, but bind does not have the change yet. [rota explain www.example.org]
`,
		},
		"a person edited the configuration, and the removals are held": {
			func(x *statustest.Cluster) {
				spec := x.Spec()
				spec.Services[1].Endpoints = statustest.Service("cdn.example.net", "203.0.113.24", "203.0.113.25").Endpoints
				x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventSpec, Spec: spec})
				x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict("203.0.113.25", rota.Up, "")}})
				spec = x.Spec()
				spec.Services[1].Endpoints = statustest.Service("cdn.example.net", "203.0.113.25").Endpoints
				x.Must(x.T, state.Event{At: statustest.Start.Add(5 * time.Minute), Kind: state.EventSpec, Actor: "tom", Spec: spec})
				x.Publisher("bind", status.PublishedZone{Zone: "example.net.", State: "held", Held: []rota.HeldChange{{
					Since: statustest.Start.Add(5 * time.Minute), Why: "4 of 16 records already left in the last 10m, allowed 30 %: 4; rota apply --force releases it", Forceable: true,
					Change: rota.Change{Old: statustest.Addresses("cdn.example.net", "203.0.113.24", "203.0.113.25"), New: statustest.Addresses("cdn.example.net", "203.0.113.25")},
				}}})
			},
			`held cdn.example.net, for 5m0s, by tom: Removing 203.0.113.24 from cdn.example.net is on hold: 4 of 16 records already left in the last 10m, allowed 30 %: 4. Until the change is written, the old records stay in the DNS. tom edited the configuration. [rota plan]
`,
		},
		"a write has emptied a name, which is right again": {
			func(x *statustest.Cluster) {
				x.Publisher("cf", status.PublishedZone{Zone: "example.org.", State: "in-step", Damage: "www.example.org: a write left it empty", Damaged: statustest.Start.Add(8 * time.Minute)})
			},
			`failing cf example.org, for 2m0s: www.example.org: a write left it empty. [rota apply cf/example.org]
`,
		},
		"a publisher is refused everywhere": {
			func(x *statustest.Cluster) {
				x.Fail(6*time.Minute, "198.51.100.10", "connect: refused", "fra", "nyc")
				x.Publisher("cf",
					status.PublishedZone{
						Zone: "example.org.", State: "failing", Code: "denied", Error: "example.org: access denied; renew the credentials", Since: statustest.Start.Add(5 * time.Minute),
						Records: []rota.RRset{statustest.Addresses("www.example.org", "198.51.100.10", "198.51.100.11")},
					},
					status.PublishedZone{Zone: "example.net.", State: "failing", Code: "denied", Error: "example.net: access denied; renew the credentials", Since: statustest.Start.Add(4 * time.Minute)},
				)
				x.Sources.Proof = func() status.Proof {
					return status.Proof{Zones: []witness.ProofZone{{Publisher: "cf", Zone: "example.org", Findings: []witness.ProofFinding{{
						Code: "foreign-data", Server: "ns1 (192.0.2.51:53)", Name: "www.example.org", Type: "A", Text: "answers 198.51.100.10", Advice: "wait",
					}}}}, Disagreements: []witness.Disagreement{{Service: "www.example.org", Publishers: []string{"cf", "bind"}, Text: "cf and bind differ"}}}
				}
			},
			`dead www.example.org, for 4m0s: Clients get 198.51.100.11 (up), but also 198.51.100.10, which fails its checks, because rota cannot write to cf: access denied. fra and nyc cannot connect to 198.51.100.10 (refused), but ams still reaches it. rota keeps retrying. Until a write succeeds, point the name to a working address in that DNS by hand. [rota get publishers]
failing cf example.org and example.net, for 5m0s: It cannot write: access denied; renew the credentials. Clients of www.example.org may still get 198.51.100.10, which is down. [rota get publishers]
`,
		},
		"one name server has stopped": {
			func(x *statustest.Cluster) {
				f := witness.ProofFinding{
					Code: "lame", Server: "ns2.example.org (192.0.2.52:53)", Since: statustest.Start.Add(time.Minute), Text: "does not answer: UDP silent, TCP closed (refused)",
					Advice: "start it, or open port 53",
				}
				x.Sources.Proof = func() status.Proof {
					return status.Proof{Zones: []witness.ProofZone{
						{Publisher: "bind", Zone: "example.org", Findings: []witness.ProofFinding{f}}, {Publisher: "bind", Zone: "example.net", Findings: []witness.ProofFinding{f}},
					}}
				}
			},
			`differs example.org and example.net, for 9m0s: ns2.example.org (192.0.2.52:53) does not answer: UDP silent, TCP closed (refused). Start it, or open port 53. [rota get zones]
`,
		},
		"a node has died": {
			func(x *statustest.Cluster) {
				x.Silence(6*time.Minute, "fra")
				x.ChangeStatus(func(c *status.ClusterStatus) {
					c.Members[1].SilentSince = statustest.Start.Add(6 * time.Minute)
					c.Troubles = []rota.Trouble{
						{Kind: rota.TroubleSilent, Node: "fra", Cause: "does not answer (since 02:20:00Z)"},
					}
				})
			},
			`silent fra, for 4m0s: It has stopped sending reports. rota receives 2 of 3 votes, and needs 2 to declare an endpoint up or down. It does not answer other nodes. If the node is still running, its name server may answer with outdated addresses. [rota get vantages]
`,
		},
		"another node has a full disk": {
			func(x *statustest.Cluster) {
				x.ChangeStatus(func(c *status.ClusterStatus) {
					c.Troubles = []rota.Trouble{{Node: "nyc", Cause: "the event log cannot be written: no space left on device"}}
				})
			},
			`node nyc: The event log cannot be written: no space left on device. [rota cluster status]
`,
		},
		"too few vantages vote": {
			func(x *statustest.Cluster) { x.Silence(6*time.Minute, "fra", "nyc") },
			`undecided the vantages, for 4m0s: Failover has stopped: rota receives 1 of 3 votes, but needs 2 to declare an endpoint up or down. No vote comes from fra and nyc. [rota get vantages]
`,
		},
		"no leader, and nobody answers": {
			func(x *statustest.Cluster) {
				x.ChangeStatus(func(c *status.ClusterStatus) {
					c.Leader, c.Leading, c.Decides, c.StaleSince = "", false, false, statustest.Start.Add(8*time.Minute)
					c.Members[1].SilentSince, c.Members[2].SilentSince = statustest.Start.Add(8*time.Minute), statustest.Start.Add(8*time.Minute)
					c.Troubles = []rota.Trouble{
						{Kind: rota.TroubleUndecided, Cause: rota.NothingDecided + ": there is no leader"},
						{Kind: rota.TroubleSilent, Node: "fra", Cause: "does not answer (since 02:22:00Z): it may run"},
						{Kind: rota.TroubleSilent, Node: "nyc", Cause: "does not answer (since 02:22:00Z): it may run"},
					}
				})
			},
			`outdated ams, for 2m0s: ams reaches no other node: it is cut off, or the others have stopped. This node cannot make failover decisions. Its status and its DNS answers may be out of date. These nodes do not answer: fra and nyc. [rota cluster status]
`,
		},
		"an election": {
			func(x *statustest.Cluster) {
				x.ChangeStatus(func(c *status.ClusterStatus) {
					c.Leader, c.Leading, c.Decides, c.StaleSince = "", false, false, statustest.Start.Add(statustest.ProblemsAt-3*time.Second)
				})
			},
			"",
		},
		"cut off from the leader": {
			func(x *statustest.Cluster) {
				x.ChangeStatus(func(c *status.ClusterStatus) {
					c.Leader, c.Leading, c.StaleSince = "fra", false, statustest.Start.Add(8*time.Minute)
				})
			},
			`outdated ams, for 2m0s: ams receives nothing new from the leader fra. Its status and its DNS answers may be out of date. [rota cluster status]
`,
		},
		"frozen, and an endpoint fails": {
			func(x *statustest.Cluster) {
				x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventFreeze, Actor: "tom", Reason: "move\x1b[2J\nfake"})
				x.Fail(6*time.Minute, "198.51.100.10", "connect: refused", "fra", "nyc")
			},
			`dead www.example.org, for 4m0s: Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more (up), but also 198.51.100.10, which fails its checks, because tom froze all answers. fra and nyc cannot connect to 198.51.100.10 (refused), but ams still reaches it. ` + "`rota thaw`" + ` ends the freeze. You can drain the failed endpoints, which keeps them out of the answer until you run ` + "`rota ready`" + `. [rota drain dead:www.example.org --reason down]
frozen all services, for 9m0s, by tom: The DNS answers do not follow the health checks until somebody ends the freeze. Drains and other overrides still take effect. Reason: “move?[2J?fake”. [rota thaw]
`,
		},
		"a new service": {
			func(x *statustest.Cluster) {
				spec := x.Spec()
				spec.Services = append(spec.Services, statustest.Service("new.example.org", "192.0.2.99"))
				x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventSpec, Spec: spec})
			},
			`warmup new.example.org, for 9m0s: There is no verdict yet on 192.0.2.99. Until the checks have a result, rota leaves the DNS records unchanged. [rota explain new.example.org]
`,
		},
		"a service was removed from the configuration": {
			func(x *statustest.Cluster) {
				x.Remembers()
				x.RemoveServices("cdn.example.net")
				x.Publisher("bind", status.PublishedZone{Zone: "example.net.", State: "in-step"})
			},
			`removed cdn.example.net, for 9m0s, by tom: It was removed from the configuration on 2026-11-21; its records stay in bind: A 203.0.113.24. The command below removes the records. Add --keep to keep the records and only dismiss this notice. [rota remove cdn.example.net --reason TEXT]
`,
		},
		"a service was removed together with its publisher": {
			func(x *statustest.Cluster) {
				x.Remembers()
				x.RemoveServices("cdn.example.net")
			},
			`removed cdn.example.net, for 9m0s, by tom: It was removed from the configuration on 2026-11-21; its records stay in bind: A 203.0.113.24. rota cannot remove them, because bind was removed from the configuration, too. Delete the records from that DNS by hand. The command below dismisses this notice. [rota remove cdn.example.net --keep]
`,
		},
		"several services were removed": {
			func(x *statustest.Cluster) {
				x.Remembers()
				x.RemoveServices("cdn.example.net", "api.example.org")
			},
			`removed api.example.org and cdn.example.net, for 9m0s, by tom: They were removed from the configuration on 2026-11-21; their records stay in bind. rota remove NAME... --reason TEXT removes the records. Add --keep to keep the records and only dismiss this notice. [rota get removed-services]
`,
		},
		"a released change is being written": {
			func(x *statustest.Cluster) {
				x.Publisher("bind", status.PublishedZone{Zone: "example.net.", State: "held"})
			}, "",
		},
		"a host of several services": {
			func(x *statustest.Cluster) {
				spec := x.Spec()
				spec.Services = append(spec.Services, statustest.Service("a.example.org", "192.0.2.20", "192.0.2.21"), statustest.Service("b.example.org", "192.0.2.20"), statustest.Service("c.example.org", "192.0.2.20"))
				x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventSpec, Spec: spec})
				x.Fail(6*time.Minute, "192.0.2.20", "connect: timed out", "fra", "nyc")
			},
			`down 192.0.2.20 in 2 services, for 4m0s: Their clients get 192.0.2.20, which fails its checks, because no endpoint is up. fra and nyc cannot connect to 192.0.2.20 (timed out), but ams still reaches it. The setting on_all_down determines the answers. By default, rota keeps the last good addresses. No other endpoint can take over. Repair an endpoint, or correct the check if it is wrong. Services: b.example.org and c.example.org. [rota status 192.0.2.20]
degraded 192.0.2.20 in 2 services, for 4m0s: fra and nyc cannot connect to 192.0.2.20 (timed out), but ams still reaches it. It left the answers, and clients get the other endpoints. Services: a.example.org and api.example.org. [rota status 192.0.2.20]
`,
		},
		"the last endpoints of several services are drained at once": {
			func(x *statustest.Cluster) {
				spec := x.Spec()
				spec.Services = append(spec.Services, statustest.Service("img.example.net", "203.0.113.24"))
				x.Must(x.T, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
				e := state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventOverride, Author: "mira"}
				for _, s := range []rota.Name{"cdn.example.net.", "img.example.net."} {
					e.Overrides = append(e.Overrides, rota.Override{
						Endpoint: rota.EndpointID{Service: s, Address: netip.MustParseAddr("203.0.113.24")}, Action: rota.ActionDrain, Author: "mira", Reason: "disk", Set: e.At, Expires: e.At.Add(time.Hour),
					})
				}
				x.Must(x.T, e)
			},
			`panic 2 services, for 9m0s, by mira: mira took out the last endpoint of each service (“disk”). The setting on_all_down determines the answers. By default, rota keeps the last good addresses. Do not stop 203.0.113.24. Services: cdn.example.net and img.example.net. [rota get overrides]
`,
		},
		"the last endpoints of several services are drained at once, and are dead": {
			func(x *statustest.Cluster) {
				spec := x.Spec()
				spec.Services = append(spec.Services, statustest.Service("img.example.net", "203.0.113.24"))
				x.Must(x.T, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
				e := state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventOverride, Author: "mira"}
				for _, s := range []rota.Name{"cdn.example.net.", "img.example.net."} {
					e.Overrides = append(e.Overrides, rota.Override{
						Endpoint: rota.EndpointID{Service: s, Address: netip.MustParseAddr("203.0.113.24")}, Action: rota.ActionDrain, Author: "mira", Reason: "disk", Set: e.At, Expires: e.At.Add(time.Hour),
					})
				}
				x.Must(x.T, e)
				x.Fail(2*time.Minute, "203.0.113.24", "connect: refused", "ams", "fra", "nyc")
			},
			`panic 2 services, for 9m0s, by mira: Their clients get 203.0.113.24, which fails its checks, because no other endpoint is left. mira took out the last endpoint of each service (“disk”). The setting on_all_down determines the answers. By default, rota keeps the last good addresses. The checks fail, too: ams, fra and nyc cannot connect to 203.0.113.24 (refused). No other endpoint can take over. Repair an endpoint, or correct the check if it is wrong. Services: cdn.example.net and img.example.net. [rota get overrides]
`,
		},
		"two services fail for different reasons": {
			func(x *statustest.Cluster) {
				x.Fail(time.Minute, "203.0.113.24", "connect: refused", "ams", "fra", "nyc")
				x.Fail(time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
			},
			`down cdn.example.net, for 9m0s: Clients get 203.0.113.24, which fails its checks, because no endpoint is up. ams, fra and nyc cannot connect to 203.0.113.24 (refused). The last good answer stays: 203.0.113.24. No other endpoint can take over. Repair an endpoint, or correct the check if it is wrong. [rota explain cdn.example.net]
degraded www.example.org, for 9m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"a wildcard is quoted in commands": {
			func(x *statustest.Cluster) {
				spec := x.Spec()
				spec.Services = append(spec.Services, statustest.Service("*.example.org", "192.0.2.99"))
				x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventSpec, Spec: spec})
			},
			`warmup *.example.org, for 9m0s: There is no verdict yet on 192.0.2.99. Until the checks have a result, rota leaves the DNS records unchanged. [rota explain '*.example.org']
`,
		},
		"the override expired before the endpoint failed": {
			func(x *statustest.Cluster) {
				x.Override(-59*time.Minute, "mira", "kernel", rota.ActionMaintenance, "www.example.org", "198.51.100.10")
				x.Fail(2*time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
			},
			`degraded www.example.org, for 8m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It is not in the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. [rota explain www.example.org]
`,
		},
		"the override has expired, and another author has run ready": {
			func(x *statustest.Cluster) {
				x.Fail(time.Minute, "198.51.100.10", "connect: refused", "ams", "fra", "nyc")
				x.Override(-55*time.Minute, "mira", "kernel", rota.ActionMaintenance, "www.example.org", "198.51.100.10")
				x.Must(x.T, state.Event{At: x.State().At(), Kind: state.EventLift, Author: "deploy", Lift: []rota.EndpointID{x.State().Overrides()[0].Endpoint}})
			},
			`degraded www.example.org, for 9m0s: ams, fra and nyc cannot connect to 198.51.100.10 (refused). It left the answer. Clients get 198.51.100.11, 198.51.100.12, 198.51.100.13 and 1 more. The maintenance of 198.51.100.10 by mira has expired. [rota explain www.example.org]
`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.NewCluster(t)
			c.do(x)
			if x.Sources.Publishers == nil && x.State().Catalog().Publishes("www.example.org.", "cf") {
				x.InStep("cf")
			}
			if diff := cmp.Diff(c.want, x.List()); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestWrongDSComesFirst(t *testing.T) {
	x := statustest.Newest(t)
	x.Sources.Proof = func() status.Proof {
		return status.Proof{Zones: []witness.ProofZone{{Zone: "example.org", Findings: []witness.ProofFinding{
			{Code: "lame", Text: "newer", Since: statustest.Start.Add(time.Minute)}, {Code: "wrong-ds", Text: "SERVFAIL", Since: statustest.Start},
		}}}}
	}
	first, _, _ := strings.Cut(x.List(), "\n")
	statustest.Mentions(t, first, "SERVFAIL")
}

// In a large outage only some problems are returned, and the last one counts the others.
func TestProblemsAreLimited(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	all := largeSources(t, 1000).View().Problems()
	if len(all) != 200 {
		t.Fatalf("%d problems", len(all))
	}
	if last := all[len(all)-1]; last.Subject != "801 more problems" || last.Kind != "degraded" {
		t.Errorf("the last is %+v", last)
	}
}

// The problem of a service is found whatever happens to others, at a cost that does not grow with their number.
func TestProblemsOfOneService(t *testing.T) {
	s := largeSources(t, 1000)
	for name, kind := range map[string]string{"s999.example.org": "degraded", "s1000.example.org": ""} {
		found := s.View().ProblemsOf(s.State().Service(rota.Name(name + ".")))
		if kind == "" && len(found) != 0 || kind != "" && (len(found) != 1 || found[0].Service != name || string(found[0].Kind) != kind) {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

// States that are unusual and no panic have their own words.
func TestUnusualAnswers(t *testing.T) {
	judge := func(x *statustest.Cluster, status rota.Status, addresses ...string) {
		e := state.Event{At: statustest.Start.Add(2 * time.Minute), Kind: state.EventVerdicts}
		for _, a := range addresses {
			v := statustest.Verdict(a, status, "")
			if v.Since = e.At; status == rota.Down {
				v.Unreachable, x.Down[a] = true, map[string]string{"ams": statustest.Refused, "fra": statustest.Refused, "nyc": statustest.Refused}
			}
			e.Verdicts = append(e.Verdicts, v)
		}
		x.Must(x.T, e)
	}
	withoutIPv6 := func(safety rota.OnAllDown, families rota.Families) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			x.Edit(time.Minute, func(api *rota.Service, _ *rota.Spec) {
				api.Endpoints = statustest.Service(statustest.API, "192.0.2.20", "2001:db8::1").Endpoints
				api.Safety.OnAllDown, api.Safety.Fallback, api.Policy.Families = safety, "sorry.example.net.", families
			})
			judge(x, rota.Up, "2001:db8::1")
			judge(x, rota.Down, "2001:db8::1")
		}
	}
	const noIPv6 = "down api.example.org over IPv6, for 8m0s: ams, fra and nyc cannot connect to 2001:db8::1 (refused). No IPv6 endpoint is up, "
	for name, c := range map[string]struct {
		do                 func(*statustest.Cluster)
		problems, explains string
	}{
		"a lost site": {
			func(x *statustest.Cluster) {
				x.Edit(time.Minute, func(api *rota.Service, all *rota.Spec) {
					api.Endpoints[3].Site, all.Services[2].Endpoints[4].Site = "fra", "fra"
					for i := range all.Services[1].Endpoints {
						all.Services[1].Endpoints[i].Site = "fra"
					}
				})
				judge(x, rota.Down, "192.0.2.20", "192.0.2.21", "192.0.2.22", "198.51.100.10", "198.51.100.11", "198.51.100.12", "198.51.100.13")
			},
			"degraded site ams, for 8m0s: Outage of site ams: 7 addresses are down, and rota wants the other endpoints in the DNS. ams, fra and nyc cannot connect to " +
				"192.0.2.20, 192.0.2.21 and 192.0.2.22 (refused). Services: api.example.org and www.example.org. [rota status site:ams]\n",
			"site ams",
		},
		"replaced addresses": {
			func(x *statustest.Cluster) {
				x.Edit(time.Minute, func(api *rota.Service, _ *rota.Spec) {
					api.Endpoints = statustest.Service(statustest.API, "192.0.2.99").Endpoints
				})
				judge(x, rota.Down, "192.0.2.99")
			},
			"held api.example.org, for 8m0s: Clients still get 192.0.2.20, 192.0.2.21, 192.0.2.22 and 1 more (no longer configured or checked), because none of the new endpoints is up. " +
				"ams, fra and nyc cannot connect to 192.0.2.99 (refused). If the new servers are still starting, wait; if an address or a check is wrong, correct it and reload; to use the new endpoints anyway: `rota force up api.example.org --reason anyway`. [rota explain api.example.org]\n",
			"rota force up",
		},
		"no IPv6": {
			withoutIPv6(rota.OnAllDownFallback, ""),
			noIPv6 + "so the answer has only addresses of the other family: 192.0.2.20. [rota explain api.example.org]\n", "so the name has no IPv6 address",
		},
		"no IPv6, and the families go together": {
			withoutIPv6(rota.OnAllDownFallback, rota.FamiliesTogether),
			noIPv6 + "and `families: together` is set, so the answer is the fallback: sorry.example.net. [rota explain api.example.org]\n", "no IPv6 endpoint is up and families is together",
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			c.do(x)
			if got := x.List(); got != c.problems {
				t.Errorf("got  %swant %s", got, c.problems)
			}
			v4, _ := explain.Summary(x.State(), statustest.API+".", rota.TypeA)
			v6, _ := explain.Summary(x.State(), statustest.API+".", rota.TypeAAAA)
			v := x.Sources.View()
			if s := v.Service(v.State.Service(statustest.API + ".")); !strings.Contains(v4+v6, c.explains) || strings.Contains(v4+v6, "PANIC") || s.Status == "panic" || len(s.Notes) != 1 {
				t.Errorf("%s\n%s\n%s, %q", v4, v6, s.Status, s.Notes)
			}
		})
	}
}

// One endpoint that passes beside others that answer and never passed looks like the primary of a database.
func TestPanicNamesItsKey(t *testing.T) {
	for key, wasUp := range map[string]bool{"expect_up: 1": false, "panic, lower safety.fail_open_below": true} {
		x := statustest.Newest(t)
		replicas := []string{"192.0.2.21", "192.0.2.22"}
		if !wasUp {
			replicas = []string{"192.0.2.31", "192.0.2.32"}
		}
		x.Edit(0, func(api *rota.Service, _ *rota.Spec) {
			api.Endpoints = statustest.Service(statustest.API, "192.0.2.20", replicas[0], replicas[1]).Endpoints
		})
		x.FailAll(time.Minute, replicas...)
		if summary, _ := explain.Summary(x.State(), statustest.API+".", rota.TypeA); !strings.Contains(summary, key) || !strings.Contains(summary, "`rota drain dead:api.example.org --reason down`") {
			t.Error(summary)
		}
		if got := x.List(); !strings.Contains(got, key) || !strings.Contains(got, "rota drain dead:api.example.org --reason down") {
			t.Error(got)
		}
	}
}
