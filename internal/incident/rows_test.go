package incident

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const www, wiki, spare = "s00000.example.org", "wiki.example.org", "spare.example.org"

// sharedHost has some services that can fail over from the first host, wiki, which cannot, and spare, which has that
// host as its standby. The further names are like wiki.
func sharedHost(t *testing.T, services int, further ...string) *night {
	n := newNight(t)
	spec := &rota.Spec{Vantages: statustest.Vantages}
	add := func(name string, addresses ...string) {
		svc := statustest.Service(name, addresses...)
		svc.Publish, svc.Safety.MinHold = []string{rota.Embedded}, 0
		for i := range svc.Endpoints {
			svc.Endpoints[i].Priority = uint16(1 + i)
		}
		spec.Services = append(spec.Services, svc)
	}
	for i := range services {
		add(fmt.Sprintf("s%05d.example.org", i), first, second)
	}
	add(spare, standby, first)
	for _, name := range append(further, wiki) {
		add(name, first)
	}
	slices.SortFunc(spec.Services, func(a, b rota.Service) int { return cmp.Compare(a.Name, b.Name) })
	n.Must(t, state.Event{At: n.now(), Kind: state.EventSpec, Spec: spec})
	n.wait(time.Hour)
	return n
}

func (n *night) wantImpact(name string, want Impact, texts ...string) {
	n.Helper()
	x := n.journal.List(n.State().Service(fullName(name)), n.now())[0]
	if got := x.Shown().Impact; got != want || x.Impact != ImpactOutage {
		n.Errorf("%s: %s, want %s; the whole incident: %s\n%s", name, got, want, x.Impact, x.Text())
	}
	statustest.Mentions(n.T, x.Text(), texts...)
}

func (n *night) restartWith(stored Entries) {
	n.journal = new(Journal)
	if err := n.journal.Add(stored, n.now()); err != nil {
		n.Fatal(err)
	}
}

// withoutParts returns the entries as an older release stores and sends them.
func (n *night) withoutParts() (out Entries) {
	for _, e := range n.journal.entries {
		old := *e
		old.Parts, old.encoded = nil, nil
		out = append(out, old.json())
	}
	return out
}

func TestEachServiceHasItsOwnImpact(t *testing.T) {
	n := sharedHost(t, 3)
	for range 6 {
		n.fail(time.Minute, first)
		n.wantImpact("s00002.example.org", ImpactFailover, "!affected now", "s00002.example.org: the new answer")
		n.wantImpact(wiki, ImpactOutage, "affected now", "!the new answer")
		n.repair(time.Minute, first)
	}
	n.restartWith(n.journal.Entries())
	n.wantImpact(www, ImpactFailover, "!did not protect", "!no endpoint is up")
	n.wantImpact(wiki, ImpactOutage, "6m in total: failover did not protect")
	n.wantImpact(spare, ImpactNone)
	n.want(1, "Outage for at least 6m in total (6 failures): "+wiki, "No impact: "+spare)
}

func TestOutagesOfDifferentLengths(t *testing.T) {
	n := sharedHost(t, 1)
	n.fail(0, first)
	n.fail(2*time.Minute, second)
	n.repair(3*time.Minute, second)
	n.repair(5*time.Minute, first)
	n.wantImpact(www, ImpactOutage, "affected for at least 3m:")
	n.wantImpact(wiki, ImpactOutage, "affected for at least 10m:")
}

func TestOneOutageAmongManyFailovers(t *testing.T) {
	n := sharedHost(t, 2000)
	n.fail(0, first)
	n.wait(time.Minute)
	n.repair(time.Minute, first)
	n.wantImpact(www, ImpactFailover, "!worst case")
	n.wantImpact("s01999.example.org", ImpactFailover, "worst case", "!no endpoint is up")
	n.wantImpact(wiki, ImpactOutage)
}

func TestOneFailoverAmongManyOutages(t *testing.T) {
	var withoutStandby []string
	for i := range 2 * maxParts {
		withoutStandby = append(withoutStandby, fmt.Sprintf("a%d.example.org", i))
	}
	n := sharedHost(t, 1, withoutStandby...)
	n.fail(0, first)
	n.wait(time.Minute)
	n.repair(time.Minute, first)
	n.wantImpact(www, ImpactFailover)
	n.wantImpact(spare, ImpactNone)
}

// The last services get a part only when their second host fails too. The panic then puts the first host back.
func TestLatePartCountsNoTimeWithAWorkingHost(t *testing.T) {
	n := sharedHost(t, 30)
	spec := n.State().Spec()
	for i := range 30 {
		svc := &spec.Services[i]
		svc.Endpoints = slices.Clone(svc.Endpoints)
		svc.Endpoints[1].Priority = 1
		svc.Safety.OnAllDown = rota.OnAllDownAll
	}
	n.Must(t, state.Event{At: n.now(), Kind: state.EventSpec, Spec: &spec})
	n.wait(time.Hour)
	n.fail(0, first)
	n.fail(9*time.Minute, second)
	n.repair(3*time.Minute, first, second)
	n.wantImpact(www, ImpactOutage, "affected for at least 3m:")
	n.wantImpact("s00029.example.org", ImpactOutage, "affected for at least 3m:")
}

func TestOutageOfTheWholeTimeHasOneLength(t *testing.T) {
	for _, start := range []time.Duration{100 * time.Millisecond, 900 * time.Millisecond} {
		n := sharedHost(t, 1)
		n.fail(start, first)
		n.repair(48*time.Second-2*start, first)
		n.wantImpact(wiki, ImpactOutage, "Duration: 47s", "affected for at least 47s:", "Outage for at least 47s:")
		n.want(1, "affected for at least 47s:", "The impact counts only")
	}
}

func TestPartsGiveWayToIncidents(t *testing.T) {
	n := sharedHost(t, 30)
	for range 60 {
		n.fail(time.Hour, first)
		n.repair(time.Minute, first)
	}
	n.want(60)
	n.wantImpact(www, ImpactFailover)
	n.follow(new(Journal))
	if n.journal.entries[0].Parts != nil {
		t.Error("the oldest incident still has its parts")
	}
}

func TestEntriesOfAnOlderRelease(t *testing.T) {
	n := sharedHost(t, 1)
	add := func(more Entries) {
		if err := n.journal.Add(more, n.now()); err != nil {
			t.Fatal(err)
		}
	}
	n.fail(0, first)
	add(n.withoutParts())
	n.wantImpact(www, ImpactFailover)

	early := n.journal.Entries()
	n.fail(time.Minute, second)
	n.repair(time.Minute, first, second)
	old := n.withoutParts()
	n.restartWith(old)
	n.wantImpact(www, ImpactUnknown, "no separate record", "!did not protect")
	n.restartWith(early)
	add(old)
	n.wantImpact(www, ImpactUnknown)
}

func TestScopeHidesOtherServices(t *testing.T) {
	n := sharedHost(t, 100)
	n.Override(n.passed, "tom", "for the wiki", rota.ActionForceUp, spare, standby)
	n.fail(time.Second, first)
	within := func(name string) string {
		allows := func(n rota.Name) bool { return n.Short() == name }
		b, err := json.Marshal(n.journal.ListWithin(Scope{allows, n.State().ServiceList()}, n.now()))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	statustest.Mentions(t, within(www), first+" failed", "refused", `"impact":"failover"`)
	statustest.Mentions(t, within(wiki), `"impact":"outage"`, "!s000", "!"+second)
	for range 2 {
		for _, name := range []string{www, "s00007.example.org", "s00099.example.org"} {
			statustest.Mentions(t, within(name), name, `"service_count":1,`, "!wiki", "!spare", "!s00001", "!outage", "!tom")
		}
		statustest.Mentions(t, within("else.example.org"), "!id")
		n.restartWith(n.withoutParts())
	}
}

func TestScopeCopiesOnlyItsOwnServices(t *testing.T) {
	const services = 1000
	n := sharedHost(t, services)
	n.fail(0, first)
	scope := Scope{func(name rota.Name) bool { return name.Short() == wiki }, n.State().ServiceList()}
	if got := testing.AllocsPerRun(1, func() { n.journal.ListWithin(scope, n.now()) }); got > services/2 {
		t.Errorf("a request for one name takes %.0f allocations", got)
	}
}
