package incident

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// siteHost is a server whose names have their standby in another site.
type siteHost struct {
	address  string
	names    []rota.Name
	failures [][2]time.Time // the oracle: the beginning and the end of each failure that counts

	isDown    bool
	isDrained bool
}

// withSites gives the cluster hosts with so many names, by site. All hosts are up.
func (n *night) withSites(policy rota.Policy, sites map[string][]int) (hosts []*siteHost) {
	spec := &rota.Spec{Vantages: statustest.Vantages}
	for _, site := range []string{"ams", "lon"} {
		for _, names := range sites[site] {
			h := &siteHost{address: fmt.Sprintf("10.0.0.%d", len(hosts)+1)}
			hosts = append(hosts, h)
			for i := range names {
				svc := statustest.Service(fmt.Sprintf("s%03d-%d.example.org", i, len(hosts)), h.address, standby)
				svc.Publish, svc.Policy, svc.Safety.MinHold = []string{rota.Embedded}, policy, 0
				svc.Endpoints[0].Site, svc.Endpoints[0].Priority = site, 1
				svc.Endpoints[1].Site, svc.Endpoints[1].Priority = "fra", 2
				spec.Services, h.names = append(spec.Services, svc), append(h.names, svc.Name)
			}
		}
	}
	slices.SortFunc(spec.Services, func(a, b rota.Service) int { return cmp.Compare(a.Name, b.Name) })
	n.Must(n.T, state.Event{At: n.now(), Kind: state.EventSpec, Spec: spec})
	n.setHosts(0, false, hosts...)
	n.wait(time.Hour)
	return hosts
}

// setHosts gives hosts a new verdict after some time.
func (n *night) setHosts(after time.Duration, isDown bool, hosts ...*siteHost) {
	e := state.Event{At: n.now().Add(after), Kind: state.EventVerdicts}
	for _, h := range hosts {
		v := statustest.Verdict(h.address, rota.Up, "")
		if h.isDown = isDown; isDown {
			v = statustest.Verdict(h.address, rota.Down, statustest.Refused)
		}
		v.Since, v.Unreachable = e.At, isDown
		e.Verdicts = append(e.Verdicts, v)
	}
	n.Must(n.T, e)
	n.wait(after)
}

// setDrain drains a host in all its names, or ends that drain.
func (n *night) setDrain(h *siteHost, isDrained bool) {
	e := state.Event{At: n.now(), Kind: state.EventLift, Author: "ann"}
	for _, name := range h.names {
		id := rota.EndpointID{Service: name, Address: netip.MustParseAddr(h.address)}
		if !isDrained {
			e.Lift = append(e.Lift, id)
			continue
		}
		e.Kind = state.EventOverride
		e.Overrides = append(e.Overrides, rota.Override{
			Endpoint: id, Action: rota.ActionDrain, Author: "ann", Reason: "update", Set: e.At, Expires: e.At.Add(24 * time.Hour),
		})
	}
	h.isDrained = isDrained
	n.Must(n.T, e)
	n.wait(0)
}

func (n *night) incidentsOf(name rota.Name) []Incident {
	return n.journal.List(Query{Service: name}, n.now())
}

// step lets something happen to a host, and keeps the oracle up to date.
func (n *night) step(h *siteHost, random *rand.Rand) {
	counted := func() bool { return h.isDown && !h.isDrained }
	before := counted()
	switch isOrder := random.IntN(4) == 0; {
	case isOrder && h.isDrained && h.isDown && random.IntN(2) == 0: // the probes see the return a moment after `rota ready`
		n.setDrain(h, false)
		n.setHosts(8*time.Second, false, h)
	case isOrder:
		n.setDrain(h, !h.isDrained)
	default:
		n.setHosts(0, !h.isDown, h)
	}
	switch {
	case counted() && !before:
		h.failures = append(h.failures, [2]time.Time{n.now()})
	case before && !counted():
		h.failures[len(h.failures)-1][1] = n.now()
	}
}

// Hosts in two sites fail, return and are drained at random, and rota is restarted. However the incidents group the
// failures, each failure of a name is in exactly one of them, with its own beginning and length.
func TestEachFailureCountsOnceWithItsOwnTimes(t *testing.T) {
	for seed := range testhelp.Size[uint64](3, 12) {
		random := rand.New(rand.NewPCG(165, seed))
		n := newNight(t)
		hosts := n.withSites(rota.Policy{}, map[string][]int{"ams": {25, 3, 1}, "lon": {2, 1}})
		for range 60 {
			for _, i := range random.Perm(len(hosts))[:1+random.IntN(2)] {
				n.step(hosts[i], random)
			}
			n.wait(settling)
			if random.IntN(6) == 0 {
				n.restartWith(n.journal.Entries())
				n.wait(0)
			}
			n.wait([]time.Duration{time.Second, time.Minute, 3 * time.Minute, 20 * time.Minute}[random.IntN(4)])
		}
		for _, h := range hosts {
			for _, name := range h.names {
				if err := h.compare(n.incidentsOf(name), n.now()); err != nil {
					t.Fatalf("seed %d, %s: %v", seed, name, err)
				}
			}
		}
	}
}

// compare checks that the incidents of a name, oldest first, divide the failures of its host among them.
func (h *siteHost) compare(incidents []Incident, now time.Time) error {
	slices.SortFunc(incidents, func(a, b Incident) int { return a.Began.Compare(b.Began) })
	rest := h.failures
	for _, x := range incidents {
		own := rest[:min(len(rest), x.Failures)]
		var failed time.Duration
		for _, f := range own {
			failed += cmp.Or(f[1], now).Sub(f[0])
		}
		isRight := len(own) == x.Failures && x.Began.Equal(own[0][0]) && x.Ended.Equal(own[len(own)-1][1]) && x.Failed == failed
		if !isRight {
			return fmt.Errorf("the next failures are %v, but the incident is:\n%s", rest[:min(len(rest), x.Failures+1)], x.Text())
		}
		rest = rest[len(own):]
	}
	if len(rest) > 0 {
		return fmt.Errorf("no incident has the failures %v", rest)
	}
	return nil
}

func TestSiteIsTheCauseOnlyOnceItHasFailed(t *testing.T) {
	n := newNight(t)
	hosts := n.withSites(rota.Policy{}, map[string][]int{"ams": {50, 3, 1}})
	n.setHosts(0, true, hosts[0])
	n.setHosts(65*time.Second, true, hosts[1])
	n.want(2, "10.0.0.1 failed", "10.0.0.2 failed", "!Site ams")
	statustest.Mentions(t, n.List(), "10.0.0.1 in 50 services", "10.0.0.2 in 3 services", "!site ams")

	n.setHosts(65*time.Second, true, hosts[2])
	n.want(1, "Site ams failed")
	statustest.Mentions(t, n.incidentsOf(hosts[1].names[0])[0].Text(), "Site ams failed", "Duration: 65s, not over")
}

// Some surviving servers must not turn a large failure into many small problems.
func TestHalfOfASiteIsOneProblem(t *testing.T) {
	n := newNight(t)
	hosts := n.withSites(rota.Policy{}, map[string][]int{"ams": {2, 2, 2, 2, 2, 2, 2, 2}})
	n.setHosts(0, true, hosts[:3]...)
	statustest.Mentions(t, n.List(), "10.0.0.1 in 2 services", "10.0.0.3 in 2 services", "!site ams")

	n.setHosts(time.Second, true, hosts[3])
	statustest.Mentions(t, n.List(), "In site ams, 4 ", "!10.0.0.1 in 2 services", "!Outage of")
	n.want(1, "!Site ams failed")
}

func TestOwnTimeLineKeepsTheReason(t *testing.T) {
	n := newNight(t)
	hosts := n.withSites(rota.Policy{}, map[string][]int{"ams": {1, 1, 1}})
	n.fail(0, standby)
	n.setHosts(0, true, hosts[0], hosts[1])
	n.wait(time.Minute)
	n.repair(0, standby)
	n.setHosts(time.Minute, false, hosts[0])
	n.wait(3 * time.Minute)
	statustest.Mentions(t, n.incidentsOf(hosts[0].names[0])[0].Text(), "Duration: 2m\n", "because")

	n.setHosts(time.Minute, true, hosts[0])
	n.setHosts(time.Minute, false, hosts[1])
	other := hosts[1].names[0]
	statustest.Mentions(t, n.incidentsOf(other)[0].Text(), other.Short()+": clients may get a failing address", "because")
}

func TestFailureOfAServerThatAnswersNamesItsService(t *testing.T) {
	for isUnreachable, want := range map[bool]string{true: "10.0.0.1 is down", false: "10.0.0.1 is down for "} {
		n := newNight(t)
		host := n.withSites(rota.Policy{}, map[string][]int{"ams": {1, 1}})[0]
		down := statustest.Verdict(host.address, rota.Down, "")
		down.Since, down.Unreachable = n.now(), isUnreachable
		n.Must(t, state.Event{At: n.now(), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{down}})
		if !isUnreachable {
			want += host.names[0].Short()
		}
		if got := n.Sources.View().Findings()[0].Failure().Clause; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNameIsNotShownTheServersOfOthers(t *testing.T) {
	n := newNight(t)
	hosts := n.withSites(rota.Policy{}, map[string][]int{"ams": {1, 1, 1}})
	n.setHosts(0, true, hosts[0], hosts[1])
	n.setHosts(time.Minute, false, hosts[0])
	n.wait(3 * time.Minute)
	n.want(1, "10.0.0.1 and 10.0.0.2 failed", "not over")
	statustest.Mentions(t, n.incidentsOf(hosts[0].names[0])[0].Text(), "10.0.0.1 failed", "Duration: 60s\n", "!10.0.0.2", "!not over")

	// An entry of the last release has no mark, and its report stays as people have quoted it.
	n.journal.entries[0].HasOwnTimes = false
	statustest.Mentions(t, n.incidentsOf(hosts[0].names[0])[0].Text(), "Duration: 4m, not over")
}

func TestWaitForManualFailbackIsNoSecondIncident(t *testing.T) {
	n := newNight(t)
	hosts := n.withSites(rota.Policy{Failback: rota.FailbackManual}, map[string][]int{"ams": {1, 1}})
	n.setHosts(0, true, hosts[0])
	n.setHosts(time.Minute, false, hosts[0])
	for range 4 {
		n.wait(time.Hour)
	}
	statustest.Mentions(t, n.List(), "rota failback")
	n.want(1, "Duration: 60s\n")
}

func TestGroupsAreCountedBeforeTheCut(t *testing.T) {
	n := sharedHost(t, 217)
	n.fail(0, first)
	x := n.journal.List(Query{}, n.now())[0]
	var got []string
	for _, g := range x.ServiceGroups() {
		got = append(got, g.ServicesText(0))
	}
	if want := []string{"1 more", "217 more", "1 more"}; !slices.Equal(got, want) || len(x.Impacts) != maxImpacts {
		t.Errorf("the groups have %q, want %q; there are %d impacts", got, want, len(x.Impacts))
	}
}

func TestPlannedFailback(t *testing.T) {
	for _, c := range []struct {
		what      string
		requested time.Duration // after the verdict on the standby
		want      []string
	}{
		{"it was requested before the verdict", -5 * time.Second, []string{"Planned failback of s000-1.example.org", "!failed (incident", "!Failed:", "!No effect"}},
		{"the standby had already failed", time.Second, []string{"!Planned", "failed (incident"}},
	} {
		t.Run(c.what, func(t *testing.T) {
			n := newNight(t)
			main := n.withSites(rota.Policy{Failback: rota.FailbackManual}, map[string][]int{"ams": {1}})[0]
			n.setHosts(0, true, main)
			n.setHosts(time.Minute, false, main)
			n.wait(time.Hour)
			n.journal = new(Journal)
			n.setHosts(0, true, main)
			n.fail(0, standby)
			verdict := n.now()
			n.setHosts(2*time.Second, false, main)
			n.Must(t, state.Event{At: n.now(), Kind: state.EventFailback, Failback: main.names, Requested: verdict.Add(c.requested)})
			n.wait(time.Second)
			n.want(1, c.want...)
			statustest.Mentions(t, n.incidentsOf(main.names[0])[0].Text(), c.want...)

			n.setHosts(time.Minute, true, main)
			n.wait(time.Minute)
			statustest.Mentions(t, n.incidentsOf(main.names[0])[0].Text(), "failed (incident", "!Planned")
		})
	}
}

func TestMajorityOverrulesNodeThatWasCutOff(t *testing.T) {
	for _, c := range []struct {
		what      string
		hadLeader bool
		want      []string
	}{
		{"the others had a leader", true, []string{first + " failed", "!" + second + " "}},
		{"nobody led", false, []string{second}},
	} {
		t.Run(c.what, func(t *testing.T) {
			cutOff, leader := newNight(t), newNight(t)
			cutOff.ChangeStatus(func(c *status.ClusterStatus) { c.Leading, c.Leader, c.AloneSince = false, "", cutOff.now() })
			cutOff.fail(0, first, second, standby)
			cutOff.wait(time.Minute)
			leader.fail(0, first)
			if !c.hadLeader {
				leader.restartWith(leader.journal.Entries())
			}
			leader.wait(time.Minute)
			leader.follow(cutOff.journal)
			x := leader.journal.List(Query{}, leader.now())
			if len(x) != 1 {
				t.Fatalf("%d incidents", len(x))
			}
			statustest.Mentions(t, x[0].Title+" "+x[0].Impacts[0].FailedText()+" ", c.want...)
		})
	}
}

// A pager must not call somebody again for each host while a site dies.
func TestHostsThatTakeNamesFromOneSiteShareTheirAlert(t *testing.T) {
	n := newNight(t)
	hosts := n.withSites(rota.Policy{}, map[string][]int{"ams": {3, 2, 1}, "lon": {4, 1}})
	for _, h := range []*siteHost{hosts[0], hosts[1], hosts[3]} {
		n.setHosts(65*time.Second, true, h)
	}
	causes := map[string]int{} // 0: there is no such finding
	for _, f := range n.Sources.View().Findings() {
		causes[f.Subject] = 1 + f.Incident()
	}
	ams1, ams2, lon := causes["10.0.0.1 in 3 services"], causes["10.0.0.2 in 2 services"], causes["10.0.0.4 in 4 services"]
	if ams1 == 0 || ams1 != ams2 || lon == 0 || lon == ams1 {
		t.Errorf("the causes are %v", causes)
	}
}
