package status_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestDigestNamesACrashLoop(t *testing.T) {
	x := withLayout(t, withBackup)
	x.Sources.Repeating = func() map[netip.Addr]bool { return map[netip.Addr]bool{netip.MustParseAddr(first): true} }
	const loop = first + " fails again and again"
	x.FailAll(8*time.Minute, first)
	x.InStep("cf")
	statustest.Mentions(t, x.Sources.View().Digest().Causes[0].Text, loop)

	x.Recover(9*time.Minute, first)
	d := x.Sources.View().Digest()
	if len(d.Causes) != 1 || d.Causes[0].Label != "failed over" || !d.Services[0].Explained {
		t.Fatalf("while the server is up: %+v", d)
	}
	statustest.Mentions(t, d.Headline.Title, loop)
	statustest.Mentions(t, d.Services[0].Service.Notes, loop)

	x.Sources.Repeating = nil
	if d := x.Sources.View().Digest(); len(d.Causes) > 0 {
		t.Errorf("one failure is no crash loop: %+v", d.Causes)
	}
}

// later is added to all times of a crash loop, so that its failures follow the start.
const later = time.Hour

func lookLater(x *statustest.Cluster) {
	x.Sources.Now = func() time.Time { return statustest.Start.Add(later + statustest.ProblemsAt) }
	reports := x.Sources.Reports
	x.Sources.Reports = func() []*rota.Report {
		all := reports()
		for _, r := range all {
			r.At = r.At.Add(later)
		}
		return all
	}
}

// crashesAt lets the prober say that the usual check of these servers has kept failing for ten minutes.
func crashesAt(x *statustest.Cluster, servers ...string) {
	x.Sources.Crashing = func() func(rota.Target) time.Time {
		return func(t rota.Target) time.Time {
			if !slices.Contains(servers, t.Address.String()) || t.Check.Port != statustest.Check().Port {
				return time.Time{}
			}
			return x.Sources.Now().Add(-10 * time.Minute)
		}
	}
}

// mainAndStandby returns a service whose first half of the addresses is preferred.
func mainAndStandby(name string, addresses ...string) rota.Service {
	s := statustest.Service(name, addresses...)
	s.Safety.MinHold = 5 * time.Minute
	for i := range s.Endpoints {
		s.Endpoints[i].Priority = uint16(1 + 2*i/len(addresses))
	}
	return s
}

func TestWhichNamesOfACrashLoopLoseTheirProtection(t *testing.T) {
	const a, b, c, a6, b6 = "192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1", "2001:db8::2"
	const shop, www = "shop.example.org", "www.example.org"
	const firstFailure, lastFailure = later + statustest.ProblemsAt - 3*time.Minute, later + statustest.ProblemsAt - time.Minute
	otherPort := mainAndStandby(www, a, b)
	otherPort.Endpoints[1].Checks[0].Check.Port = 8080
	twoActive := mainAndStandby(www, c, a)
	twoActive.Endpoints[1].Priority = 1
	for name, tc := range map[string]struct {
		services         []rota.Service
		crashes, deploys []string // both fail twice lately
		since            time.Duration
		causes           int
		isToldByFailover bool
	}{
		"a standby with two families": {[]rota.Service{mainAndStandby(shop, a, a6, b, b6)}, []string{b, b6}, nil, lastFailure, 1, false},
		"the main server of another name": {
			[]rota.Service{mainAndStandby(shop, a, b), mainAndStandby(www, b, a)}, []string{b}, nil, firstFailure, 1, true,
		},
		"a failover from another server": {
			[]rota.Service{mainAndStandby(shop, a, b), mainAndStandby(www, c, a)}, []string{b, c}, nil, firstFailure, 1, false,
		},
		"deploys on another server": {[]rota.Service{mainAndStandby(shop, a, b), twoActive}, []string{b}, []string{c}, lastFailure, 1, false},
		"deploys at another port":   {[]rota.Service{mainAndStandby(shop, a, b), otherPort}, []string{b}, nil, lastFailure, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			x.Edit(0, func(_ *rota.Service, all *rota.Spec) { all.Services = tc.services })
			judge := func(at time.Duration, health rota.Status, servers ...string) {
				var verdicts []rota.Verdict
				for _, target := range x.State().Targets() {
					if slices.Contains(servers, target.Address.String()) {
						v := statustest.Verdict(target.Address.String(), health, "")
						v.Target, v.Since = target.ID, statustest.Start.Add(at)
						verdicts = append(verdicts, v)
					}
				}
				x.Must(t, state.Event{At: statustest.Start.Add(at), Kind: state.EventVerdicts, Verdicts: verdicts})
			}
			judge(0, rota.Up, a, b, c, a6, b6)
			for _, at := range []time.Duration{firstFailure, lastFailure} {
				judge(at, rota.Down, slices.Concat(tc.crashes, tc.deploys)...)
				judge(at+7*time.Second, rota.Up, slices.Concat(tc.crashes, tc.deploys)...)
			}
			lookLater(x)
			crashesAt(x, tc.crashes...)
			x.InStep("cf")

			v := x.Sources.View()
			toldTo := func(matched ...string) (told []string) {
				hearsFailoverOf := func(service string) bool { return slices.Contains(matched, service) }
				for _, f := range v.Findings() {
					if f.AsLostProtection(hearsFailoverOf) != nil {
						told = append(told, f.About...)
					}
				}
				return told
			}
			if told := toldTo(shop); !slices.Equal(told, []string{shop}) {
				t.Errorf("the receiver of the shop is told of %q", told)
			}
			if told := toldTo(shop, www); (len(told) == 0) != tc.isToldByFailover {
				t.Errorf("the receiver of both names is told of %q", told)
			}
			causes := slices.DeleteFunc(v.Digest().Causes, func(c status.Cause) bool { return c.Level == problem.LevelNote })
			if len(causes) != tc.causes {
				t.Errorf("the causes are %+v", causes)
			}
			beganThen := func(p problem.Problem) bool { return p.Since.Equal(statustest.Start.Add(tc.since)) }
			if !slices.ContainsFunc(v.Problems(), beganThen) {
				t.Errorf("no problem began after %v: %+v", tc.since, v.Problems())
			}
		})
	}
}

func TestServerCountsAsDownBetweenCrashes(t *testing.T) {
	const now = statustest.ProblemsAt
	twice := []time.Duration{now - 3*time.Minute, now - time.Minute}
	for name, c := range map[string]struct {
		layout        func(*rota.Service)
		server        string
		failures      []time.Duration
		keepsCrashing bool
		drained       bool
		isDown        bool
	}{
		"one failure":                {layout: twoActive, server: first, failures: twice[1:]},
		"a deploy and its rollback":  {layout: twoActive, server: first, failures: twice},
		"the same after a failover":  {layout: withBackup, server: first, failures: twice},
		"a crash loop":               {layout: twoActive, server: first, failures: twice, keepsCrashing: true, isDown: true},
		"a standby that fails twice": {layout: withBackup, server: second, failures: twice},
		"a standby in a crash loop":  {layout: withBackup, server: second, failures: twice, keepsCrashing: true, isDown: true},
		"a drained server":           {layout: twoActive, server: first, failures: twice, keepsCrashing: true, drained: true},
		"two minutes later": {
			layout: twoActive, server: first, failures: []time.Duration{now - 3*time.Minute, now - 2*time.Minute}, keepsCrashing: true,
		},
		"a server that hangs for 15 minutes": {
			layout: func(s *rota.Service) { s.Safety.MinHold = time.Hour }, server: first,
			failures: []time.Duration{now - 16*time.Minute, now - time.Minute}, isDown: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := withLayout(t, c.layout)
			lookLater(x)
			if c.keepsCrashing {
				crashesAt(x, c.server)
			}
			for _, at := range c.failures {
				x.FailAll(later+at, c.server)
				x.Recover(later+at+7*time.Second, c.server)
			}
			if c.drained {
				x.Override(later+now, "tom", "repair", rota.ActionDrain, statustest.API, c.server)
			}
			x.InStep("cf")
			v := x.Sources.View()
			problems := slices.DeleteFunc(v.Problems(), func(p problem.Problem) bool { return p.Kind != "degraded" })
			if len(problems) != rota.OneIf(c.isDown) {
				t.Fatalf("the problems are %+v", problems)
			}
			if !c.isDown {
				return
			}
			statustest.Mentions(t, problems[0], c.server, "warning")
			statustest.Mentions(t, v.Digest().Headline.Title, c.server+" fails again and again")
			startsMessage := func(f status.Finding) bool { return f.Kind == "degraded" && !f.OnlyContinues && !f.FailedOver }
			if !slices.ContainsFunc(v.Findings(), startsMessage) {
				t.Error("receivers are not told")
			}
		})
	}
}

func TestPlannedWorkMakesNoCrashLoop(t *testing.T) {
	const now = later + statustest.ProblemsAt
	type step func(x *statustest.Cluster, id rota.EndpointID)
	order := func(ago time.Duration, author string, action rota.Action) step {
		return func(x *statustest.Cluster, id rota.EndpointID) {
			x.Override(now-ago, author, "work", action, statustest.API, id.Address.String())
		}
	}
	ready := func(ago time.Duration, author string) step {
		return func(x *statustest.Cluster, id rota.EndpointID) {
			at := statustest.Start.Add(now - ago)
			x.Must(x.T, state.Event{At: at, Kind: state.EventLift, Author: author, Lift: []rota.EndpointID{id}})
		}
	}
	fails := func(ago time.Duration) step {
		return func(x *statustest.Cluster, id rota.EndpointID) {
			x.FailAll(now-ago, id.Address.String())
			x.Recover(now-ago+7*time.Second, id.Address.String())
		}
	}
	tick := func(x *statustest.Cluster, _ rota.EndpointID) {
		x.Must(x.T, state.Event{At: statustest.Start.Add(now), Kind: state.EventTick})
	}
	const minute, soon = time.Minute, 30 * time.Second
	drain := order(12*minute, "tom", rota.ActionDrain)
	for name, c := range map[string]struct {
		steps  []step
		isDown bool
	}{
		"restarts during a drain":     {[]step{drain, fails(minute), ready(soon, "tom")}, false},
		"restarts in maintenance":     {[]step{order(12*minute, "tom", rota.ActionMaintenance), fails(minute), ready(soon, "tom")}, false},
		"the drain expires":           {[]step{order(time.Hour+soon, "tom", rota.ActionDrain), fails(minute), tick}, false},
		"a repair during the hold":    {[]step{fails(3 * minute), order(2*minute, "tom", rota.ActionDrain), fails(minute), ready(soon, "tom")}, false},
		"one failure after the work":  {[]step{drain, fails(3 * minute), ready(2*minute, "tom"), fails(minute)}, false},
		"two people work":             {[]step{drain, order(12*minute, "ann", rota.ActionDrain), ready(11*minute, "ann"), fails(minute), ready(soon, "tom")}, false},
		"it crashes after the work":   {[]step{drain, ready(11*minute, "tom"), fails(minute)}, true},
		"ready without a drain":       {[]step{fails(minute), ready(soon, "tom")}, true},
		"ready long after the expiry": {[]step{order(time.Hour+11*minute, "tom", rota.ActionDrain), fails(minute), ready(soon, "tom")}, true},
		"it was forced up":            {[]step{order(12*minute, "tom", rota.ActionForceUp), fails(minute), ready(soon, "tom")}, true},
	} {
		for _, server := range []string{first, second} {
			t.Run(name+" at "+server, func(t *testing.T) {
				x := withLayout(t, withBackup)
				lookLater(x)
				crashesAt(x, server)
				for _, do := range c.steps {
					do(x, rota.EndpointID{Service: statustest.API + ".", Address: netip.MustParseAddr(server)})
				}
				x.InStep("cf")
				problems := x.Sources.View().Problems()
				if got := slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.Kind == "degraded" }); got != c.isDown {
					t.Errorf("the problems are %+v", problems)
				}
			})
		}
	}
}
