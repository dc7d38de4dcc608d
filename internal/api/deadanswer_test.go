package api

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Whatever keeps a failed endpoint in an answer, the first problem says so, with the reason. If it names a drain, that ends it.
func TestDeadAnswers(t *testing.T) {
	testhelp.NoRace(t)
	const drain = "rota drain dead:api.example.org --reason down"
	held := func(why string) status.PublishedZone {
		return status.PublishedZone{State: "held", Held: []rota.HeldChange{{Why: why, Forceable: strings.Contains(why, "--force"), Change: rota.Change{Old: statustest.Addresses(statustest.API, "192.0.2.20"), New: statustest.Addresses(statustest.API)}}}}
	}
	noLeader := func(c *status.ClusterStatus) { c.Leader, c.Leading, c.StaleSince = "", false, statustest.Start }
	for name, c := range map[string]struct {
		do        func(*statustest.Cluster)
		why, next string // empty: clients get no dead address
		ends      bool
	}{
		"an ordinary failover": {do: func(x *statustest.Cluster) { x.FailAll(time.Minute, "192.0.2.20") }},
		"one vantage alone":    {do: func(x *statustest.Cluster) { x.Fail(time.Minute, "192.0.2.20", statustest.Refused, "ams") }},
		"a write that is under way": {do: func(x *statustest.Cluster) {
			x.InBind(status.PublishedZone{State: "pending"})
			x.FailAll(statustest.ProblemsAt-2*time.Second, "192.0.2.20")
		}},
		"a write that takes long": {func(x *statustest.Cluster) {
			x.InBind(status.PublishedZone{State: "pending"})
			x.FailAll(time.Minute, "192.0.2.20")
		}, "bind does not have the change yet", "rota get publishers", false},
		"panic": {
			func(x *statustest.Cluster) { x.FailAll(time.Minute, "192.0.2.22", "192.0.2.21", "192.0.2.20") },
			"too few endpoints are up (panic mode)", drain, true,
		},
		"panic, and the DNS cannot be written": {func(x *statustest.Cluster) {
			x.InBind(status.PublishedZone{State: "failing", Error: "denied"})
			x.FailAll(time.Minute, "192.0.2.22", "192.0.2.21", "192.0.2.20")
		}, "too few endpoints are up (panic mode)", "rota get publishers", false},
		"all are down": {
			func(x *statustest.Cluster) {
				x.FailAll(time.Minute, "192.0.2.23", "192.0.2.22", "192.0.2.21", "192.0.2.20")
			},
			"no endpoint is up", "rota explain api.example.org", false,
		},
		"a safety limit": {func(x *statustest.Cluster) {
			x.InBind(held("too many; rota apply --force releases it"))
			x.FailAll(time.Minute, "192.0.2.20")
		}, "a safety limit of bind holds the removal", "rota apply bind/example.org --force --reason down", true},
		"a hold that nobody can release": {func(x *statustest.Cluster) {
			x.InBind(held("these are the last records"))
			x.FailAll(time.Minute, "192.0.2.20")
		}, "bind waits: these are the last records", "rota plan", false},
		"a freeze": {func(x *statustest.Cluster) {
			x.Must(x.T, state.Event{At: statustest.Start, Kind: state.EventFreeze, Actor: "tom"})
			x.FailAll(time.Minute, "192.0.2.20")
		}, "tom froze all answers", drain, true},
		"a freeze of this node": {func(x *statustest.Cluster) {
			before := x.State()
			x.Sources.Frozen, x.Sources.Answered = func() *rota.Freeze { return &rota.Freeze{Actor: "tom"} }, func() *state.State { return before }
			x.FailAll(time.Minute, "192.0.2.20")
		}, "tom froze this node", "rota thaw", true},
		"disabled": {func(x *statustest.Cluster) {
			x.Edit(0, func(api *rota.Service, _ *rota.Spec) { api.Disabled = true })
			x.FailAll(time.Minute, "192.0.2.20")
		}, "the service is disabled", drain, true},
		"forced up": {func(x *statustest.Cluster) {
			x.Override(0, "mira", "test", rota.ActionForceUp, statustest.API, "192.0.2.20")
			x.FailAll(time.Minute, "192.0.2.20")
		}, "mira forced it up", drain, true},
		"a check on trial": {func(x *statustest.Cluster) {
			c := statustest.Check()
			c.Name, c.Port = "new", 8443
			x.Edit(time.Minute, func(api *rota.Service, _ *rota.Spec) { api.Endpoints[0].Checks = []rota.Use{{Check: &c}} })
			v := statustest.Verdict("192.0.2.20", rota.Down, statustest.Refused)
			v.Target = rota.NewTarget(netip.MustParseAddr("192.0.2.20"), c).ID
			x.Must(x.T, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}})
		}, "the check new is on trial", drain, true},
		"no quorum": {func(x *statustest.Cluster) {
			x.Silence(time.Minute, "fra", "nyc")
			x.Fail(2*time.Minute, "192.0.2.20", statustest.Refused, "ams")
		}, "too few vantages vote", drain, true},
		"no quorum, says the leader": {func(x *statustest.Cluster) {
			x.Silence(time.Minute, "fra", "nyc")
			x.Fail(2*time.Minute, "192.0.2.20", statustest.Refused, "ams")
			said := x.Sources.View().LeaderTroubles()
			said[0].Node = "fra"
			x.ChangeStatus(func(c *status.ClusterStatus) {
				c.Leader, c.Leading, c.Troubles = "fra", false, said[:1]
			})
		}, "too few vantages vote", drain, true},
		"no leader": {func(x *statustest.Cluster) {
			x.Silence(time.Minute, "fra", "nyc")
			x.ChangeStatus(noLeader)
			x.Fail(2*time.Minute, "192.0.2.20", statustest.Refused, "ams")
		}, "no node leads", "rota cluster status", false},
		"an election": {do: func(x *statustest.Cluster) {
			x.Silence(time.Minute, "fra", "nyc")
			x.ChangeStatus(func(c *status.ClusterStatus) {
				noLeader(c)
				c.StaleSince = statustest.Start.Add(statustest.ProblemsAt - time.Second)
			})
			x.Fail(2*time.Minute, "192.0.2.20", statustest.Refused, "ams")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			c.do(x)
			found := x.Sources.View().Problems()
			if impact := x.Sources.View().Summary(nil).Impacts[statustest.API]; c.why != "" && !impact.Harms() {
				t.Errorf("the impact is %d", impact)
			}
			if c.why == "" {
				if slices.ContainsFunc(found, func(p status.Problem) bool { return p.ClientsFail() }) {
					t.Errorf("%+v", found)
				}
				return
			}
			if len(found) == 0 {
				t.Fatal("no problem")
			}
			p := found[0]
			if !slices.Contains(p.Dead, "192.0.2.20") || !strings.HasPrefix(p.Text, p.Effect) || !strings.HasSuffix(p.Effect, "checks, because "+c.why+".") || p.Next != c.next || p.Ends != c.ends {
				t.Fatalf("%+v", p)
			}
			if v := x.Sources.View(); !slices.Equal(v.Service(v.State.Service(statustest.API+".")).Dead, p.Dead) {
				t.Errorf("the service has other dead addresses than %v", p.Dead)
			}
			if c.next != drain {
				return
			}
			if _, err := serverOf(x).Writer.SetOverride(t.Context(), OverrideRequest{Match: strings.Fields(p.Next)[2], Action: "drain", Reason: "down", Author: "ops"}); err != nil {
				t.Fatal(err)
			}
			if slices.Contains(x.State().Records(statustest.API+".").Addresses(), netip.MustParseAddr("192.0.2.20")) ||
				slices.ContainsFunc(x.Sources.View().Problems(), func(p status.Problem) bool { return slices.Contains(p.Named(), statustest.API) }) {
				t.Errorf("after the drain: %s", x.List())
			}
		})
	}
}

// dead:* leaves alone what has left its answer in the ordinary way, and services that have nothing else.
func TestDrainDeadOfAllServices(t *testing.T) {
	x := statustest.Newest(t)
	s := serverOf(x)
	req := OverrideRequest{Match: "dead:*", Action: "drain", Reason: "down", Author: "ops"}
	x.FailAll(time.Minute, "203.0.113.24", "198.51.100.10")
	if _, err := s.Writer.SetOverride(t.Context(), req); err == nil || !strings.Contains(err.Error(), "names no endpoint now") {
		t.Error(err)
	}
	x.FailAll(time.Minute, "192.0.2.21", "192.0.2.22", "192.0.2.23")
	reply, err := s.Writer.SetOverride(t.Context(), req)
	if err != nil || len(reply.Set) != 3 || reply.Set[2].Endpoint.String() != "api.example.org/192.0.2.23" {
		t.Errorf("%+v, %v", reply, err)
	}
}
