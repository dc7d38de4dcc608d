package api

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

const (
	apiName = "api.example.org"
	refused = "connect: refused"
)

// edit changes the configuration, in which rota's own name server answers api.example.org.
func (x *troubled) edit(after time.Duration, change func(api *rota.Service, all *rota.Spec)) {
	x.Helper()
	spec := x.spec()
	spec.Services[0].Publish = []string{rota.Embedded}
	change(&spec.Services[0], spec)
	x.must(x.T, rota.Event{At: t0.Add(after), Kind: rota.EventSpec, Actor: "tom", Spec: spec})
}

func newest(t *testing.T) *troubled {
	x := newTroubled(t)
	x.must(t, rota.Event{At: t0, Kind: rota.EventLead, Lead: &rota.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}})
	x.edit(0, func(*rota.Service, *rota.Spec) {})
	return x
}

func (x *troubled) failAll(after time.Duration, addresses ...string) {
	for _, a := range addresses {
		x.fail(after, a, refused, "ams", "fra", "nyc")
	}
}

// inBind publishes api.example.org in a zone that still has all its addresses.
func (x *troubled) inBind(z PublishedZone) {
	x.edit(0, func(api *rota.Service, _ *rota.Spec) { api.Publish = []string{"bind"} })
	z.Zone, z.Read, z.Records = "example.org.", t0, []rota.RRset{addresses(apiName, "192.0.2.20", "192.0.2.21", "192.0.2.22", "192.0.2.23")}
	x.publisher("bind", z)
}

// Whatever keeps a failed endpoint in an answer, the first problem says so, with the reason. If it names a drain, that ends it.
func TestDeadAnswers(t *testing.T) {
	const drain = "rota drain dead:api.example.org --reason down"
	held := func(why string) PublishedZone {
		return PublishedZone{State: "held", Held: []rota.HeldChange{{Why: why, Forceable: strings.Contains(why, "--force"), Change: rota.Change{Old: addresses(apiName, "192.0.2.20"), New: addresses(apiName)}}}}
	}
	noLeader := func(c *ClusterStatus) { c.Leader, c.Leading, c.StaleSince = "", false, t0 }
	for name, c := range map[string]struct {
		do        func(*troubled)
		why, next string // empty: clients get no dead address
		ends      bool
	}{
		"an ordinary failover": {do: func(x *troubled) { x.failAll(time.Minute, "192.0.2.20") }},
		"one vantage alone":    {do: func(x *troubled) { x.fail(time.Minute, "192.0.2.20", refused, "ams") }},
		"a write that is under way": {do: func(x *troubled) {
			x.inBind(PublishedZone{State: "pending"})
			x.failAll(problemsAt-2*time.Second, "192.0.2.20")
		}},
		"a write that takes long": {func(x *troubled) {
			x.inBind(PublishedZone{State: "pending"})
			x.failAll(time.Minute, "192.0.2.20")
		}, "bind does not have the change yet", "rota get publishers", false},
		"panic": {
			func(x *troubled) { x.failAll(time.Minute, "192.0.2.22", "192.0.2.21", "192.0.2.20") },
			"too few endpoints are up (panic mode)", drain, true,
		},
		"panic, and the DNS cannot be written": {func(x *troubled) {
			x.inBind(PublishedZone{State: "failing", Error: "denied"})
			x.failAll(time.Minute, "192.0.2.22", "192.0.2.21", "192.0.2.20")
		}, "too few endpoints are up (panic mode)", "rota get publishers", false},
		"all are down": {
			func(x *troubled) { x.failAll(time.Minute, "192.0.2.23", "192.0.2.22", "192.0.2.21", "192.0.2.20") },
			"no endpoint is up", "rota explain api.example.org", false,
		},
		"a safety limit": {func(x *troubled) {
			x.inBind(held("too many; rota apply --force releases it"))
			x.failAll(time.Minute, "192.0.2.20")
		}, "a safety limit of bind holds the removal", "rota apply bind/example.org --force --reason down", true},
		"a hold that nobody can release": {func(x *troubled) {
			x.inBind(held("these are the last records"))
			x.failAll(time.Minute, "192.0.2.20")
		}, "bind waits: these are the last records", "rota plan", false},
		"a freeze": {func(x *troubled) {
			x.must(x.T, rota.Event{At: t0, Kind: rota.EventFreeze, Actor: "tom"})
			x.failAll(time.Minute, "192.0.2.20")
		}, "tom froze all answers", drain, true},
		"a freeze of this node": {func(x *troubled) {
			before := x.State()
			x.o.Frozen, x.o.Answered = func() *rota.Freeze { return &rota.Freeze{Actor: "tom"} }, func() *rota.State { return before }
			x.failAll(time.Minute, "192.0.2.20")
		}, "tom froze this node", "rota thaw", true},
		"disabled": {func(x *troubled) {
			x.edit(0, func(api *rota.Service, _ *rota.Spec) { api.Disabled = true })
			x.failAll(time.Minute, "192.0.2.20")
		}, "the service is disabled", drain, true},
		"forced up": {func(x *troubled) {
			x.override(0, "mira", "test", rota.ActionForceUp, apiName, "192.0.2.20")
			x.failAll(time.Minute, "192.0.2.20")
		}, "mira forced it up", drain, true},
		"a check on trial": {func(x *troubled) {
			c := check()
			c.Name, c.Port = "new", 8443
			x.edit(time.Minute, func(api *rota.Service, _ *rota.Spec) { api.Endpoints[0].Checks = []rota.Use{{Check: &c}} })
			v := verdict("192.0.2.20", rota.Down, refused)
			v.Target = rota.NewTarget(netip.MustParseAddr("192.0.2.20"), c).ID
			x.must(x.T, rota.Event{At: t0.Add(time.Minute), Kind: rota.EventVerdicts, Verdicts: []rota.Verdict{v}})
		}, "the check new is on trial", drain, true},
		"no quorum": {func(x *troubled) {
			x.silence(time.Minute, "fra", "nyc")
			x.fail(2*time.Minute, "192.0.2.20", refused, "ams")
		}, "too few vantages vote", drain, true},
		"no quorum, says the leader": {func(x *troubled) {
			x.silence(time.Minute, "fra", "nyc")
			x.fail(2*time.Minute, "192.0.2.20", refused, "ams")
			said := x.o.view().LeaderTrouble()
			x.cluster(func(c *ClusterStatus) {
				c.Leader, c.Leading, c.Troubles = "fra", false, []rota.Trouble{rota.ParseTrouble("fra", said[0])}
			})
		}, "too few vantages vote", drain, true},
		"no leader": {func(x *troubled) {
			x.silence(time.Minute, "fra", "nyc")
			x.cluster(noLeader)
			x.fail(2*time.Minute, "192.0.2.20", refused, "ams")
		}, "no node leads", "rota cluster status", false},
		"an election": {do: func(x *troubled) {
			x.silence(time.Minute, "fra", "nyc")
			x.cluster(func(c *ClusterStatus) { noLeader(c); c.StaleSince = t0.Add(problemsAt - time.Second) })
			x.fail(2*time.Minute, "192.0.2.20", refused, "ams")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newest(t)
			c.do(x)
			found := x.o.view().problems()
			if impact := x.o.view().Summary(nil).Impacts[apiName]; c.why != "" && !impact.Harms() {
				t.Errorf("the impact is %d", impact)
			}
			if c.why == "" {
				if slices.ContainsFunc(found, func(p Problem) bool { return p.ClientsFail() }) {
					t.Errorf("%+v", found)
				}
				return
			}
			if len(found) == 0 {
				t.Fatal("no problem")
			}
			p := found[0]
			if first, _, _ := strings.Cut(p.Text, ". "); !slices.Contains(p.Dead, "192.0.2.20") || !strings.HasSuffix(first, "checks, because "+c.why) || p.Next != c.next || p.Ends != c.ends {
				t.Fatalf("%+v", p)
			}
			if v := x.o.view(); !slices.Equal(v.service(v.state.Service(apiName+".")).Dead, p.Dead) {
				t.Errorf("the service has other dead addresses than %v", p.Dead)
			}
			if c.next != drain {
				return
			}
			if _, err := serverOf(x).Writer.SetOverride(t.Context(), OverrideRequest{Match: strings.Fields(p.Next)[2], Action: "drain", Reason: "down", Author: "ops"}); err != nil {
				t.Fatal(err)
			}
			if slices.Contains(x.State().Records(apiName+".").Addresses(), netip.MustParseAddr("192.0.2.20")) ||
				slices.ContainsFunc(x.o.view().problems(), func(p Problem) bool { return p.Concerns(apiName) }) {
				t.Errorf("after the drain: %s", x.list())
			}
		})
	}
}

// dead:* leaves alone what has left its answer in the ordinary way, and services that have nothing else.
func TestDrainDeadOfAllServices(t *testing.T) {
	x := newest(t)
	s := serverOf(x)
	req := OverrideRequest{Match: "dead:*", Action: "drain", Reason: "down", Author: "ops"}
	x.failAll(time.Minute, "203.0.113.24", "198.51.100.10")
	if _, err := s.Writer.SetOverride(t.Context(), req); err == nil || !strings.Contains(err.Error(), "names no endpoint now") {
		t.Error(err)
	}
	x.failAll(time.Minute, "192.0.2.21", "192.0.2.22", "192.0.2.23")
	reply, err := s.Writer.SetOverride(t.Context(), req)
	if err != nil || len(reply.Set) != 3 || reply.Set[2].Endpoint.String() != "api.example.org/192.0.2.23" {
		t.Errorf("%+v, %v", reply, err)
	}
}

// Only the leader knows what another DNS has, so it tells the other nodes.
func TestFollowerKnowsOfDeadAddress(t *testing.T) {
	x := newest(t)
	x.inBind(PublishedZone{State: "failing", Error: "denied"})
	if said := x.o.view().LeaderTrouble(); len(said) > 0 {
		t.Fatal(said)
	}
	x.failAll(time.Minute, "192.0.2.20")
	said := x.o.view().LeaderTrouble()
	x.o.Publishers = nil
	x.cluster(func(c *ClusterStatus) {
		c.Leader, c.Leading, c.Troubles = "fra", false, []rota.Trouble{rota.ParseTrouble("fra", said[0])}
	})
	want := "dead the leader fra: api.example.org: Clients get 192.0.2.21, 192.0.2.22 and 192.0.2.23 (up), but also 192.0.2.20, which fails its checks, because rota cannot write to bind: denied; on fra, next: `rota get publishers`."
	if got := x.list(); !strings.HasPrefix(got, want) {
		t.Error(got)
	}
}

// States that are unusual and no panic have their own words.
func TestUnusualAnswers(t *testing.T) {
	judge := func(x *troubled, status rota.Status, addresses ...string) {
		e := rota.Event{At: t0.Add(2 * time.Minute), Kind: rota.EventVerdicts}
		for _, a := range addresses {
			v := verdict(a, status, "")
			if v.Since = e.At; status == rota.Down {
				v.Unreachable, x.down[a] = true, map[string]string{"ams": refused, "fra": refused, "nyc": refused}
			}
			e.Verdicts = append(e.Verdicts, v)
		}
		x.must(x.T, e)
	}
	withoutIPv6 := func(safety rota.OnAllDown, families rota.Families) func(*troubled) {
		return func(x *troubled) {
			x.edit(time.Minute, func(api *rota.Service, _ *rota.Spec) {
				api.Endpoints = service(apiName, "192.0.2.20", "2001:db8::1").Endpoints
				api.Safety.OnAllDown, api.Safety.Fallback, api.Policy.Families = safety, "sorry.example.net.", families
			})
			judge(x, rota.Up, "2001:db8::1")
			judge(x, rota.Down, "2001:db8::1")
		}
	}
	const noIPv6 = "down api.example.org over IPv6, for 8m0s: ams, fra and nyc cannot connect to 2001:db8::1 (refused). No IPv6 endpoint is up, "
	for name, c := range map[string]struct {
		do                 func(*troubled)
		problems, explains string
	}{
		"a lost site": {
			func(x *troubled) {
				x.edit(time.Minute, func(api *rota.Service, all *rota.Spec) {
					api.Endpoints[3].Site, all.Services[2].Endpoints[4].Site = "fra", "fra"
				})
				judge(x, rota.Down, "192.0.2.20", "192.0.2.21", "192.0.2.22", "198.51.100.10", "198.51.100.11", "198.51.100.12", "198.51.100.13")
			},
			"degraded site ams, for 8m0s: Outage of site ams: 7 addresses are down, and clients get the other endpoints. ams, fra and nyc cannot connect to " +
				"192.0.2.20, 192.0.2.21 and 192.0.2.22 (refused). Services: api.example.org and www.example.org. [rota status site:ams]\n",
			"site ams",
		},
		"replaced addresses": {
			func(x *troubled) {
				x.edit(time.Minute, func(api *rota.Service, _ *rota.Spec) { api.Endpoints = service(apiName, "192.0.2.99").Endpoints })
				judge(x, rota.Down, "192.0.2.99")
			},
			"held api.example.org, for 8m0s: Clients still get 192.0.2.20, 192.0.2.21, 192.0.2.22 and 1 more, no longer configured and not checked, because no new endpoint is up. " +
				"ams, fra and nyc cannot connect to 192.0.2.99 (refused). Correct a wrong address or check and reload; to use the new ones anyway: `rota force up api.example.org --reason anyway`. [rota explain api.example.org]\n",
			"rota force up",
		},
		"no IPv6": {
			withoutIPv6(rota.OnAllDownFallback, ""),
			noIPv6 + "so clients get only addresses of the other family: 192.0.2.20. [rota explain api.example.org]\n", "so the name has no IPv6 address",
		},
		"no IPv6, and the families go together": {
			withoutIPv6(rota.OnAllDownFallback, rota.FamiliesTogether),
			noIPv6 + "and families is together, so clients get the fallback: sorry.example.net. [rota explain api.example.org]\n", "no IPv6 endpoint is up and families is together",
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newest(t)
			c.do(x)
			if got := x.list(); got != c.problems {
				t.Errorf("got  %swant %s", got, c.problems)
			}
			v4, _ := x.State().Summary(apiName+".", rota.TypeA)
			v6, _ := x.State().Summary(apiName+".", rota.TypeAAAA)
			v := x.o.view()
			if s := v.service(v.state.Service(apiName + ".")); !strings.Contains(v4+v6, c.explains) || strings.Contains(v4+v6, "PANIC") || s.Status == "panic" || len(s.Notes) != 1 {
				t.Errorf("%s\n%s\n%s, %q", v4, v6, s.Status, s.Notes)
			}
		})
	}
}

// One endpoint that passes beside others that answer and never passed looks like the primary of a database.
func TestPanicNamesItsKey(t *testing.T) {
	for key, wasUp := range map[string]bool{"expect_up: 1": false, "panic, lower safety.fail_open_below": true} {
		x := newest(t)
		replicas := []string{"192.0.2.21", "192.0.2.22"}
		if !wasUp {
			replicas = []string{"192.0.2.31", "192.0.2.32"}
		}
		x.edit(0, func(api *rota.Service, _ *rota.Spec) {
			api.Endpoints = service(apiName, "192.0.2.20", replicas[0], replicas[1]).Endpoints
		})
		x.failAll(time.Minute, replicas...)
		if summary, _ := x.State().Summary(apiName+".", rota.TypeA); !strings.Contains(summary, key) || !strings.Contains(summary, "`rota drain dead:api.example.org --reason down`") {
			t.Error(summary)
		}
		if got := x.list(); !strings.Contains(got, key) || !strings.Contains(got, "rota drain dead:api.example.org --reason down") {
			t.Error(got)
		}
	}
}

// A verdict that only tells another kind of failure does not read like a new fall.
func TestVerdictThatWasDownBefore(t *testing.T) {
	v := verdict("192.0.2.20", rota.Down, refused)
	for after, want := range map[time.Duration]string{time.Millisecond: " DOWN", time.Minute: " DOWN since " + t0.UTC().Format(time.DateTime+"Z")} {
		if got := EventText(rota.Record{Event: rota.Event{At: t0.Add(after), Kind: rota.EventVerdicts, Verdicts: []rota.Verdict{v}}}); !strings.HasSuffix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
