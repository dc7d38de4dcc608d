package incident

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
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
	x := n.journal.List(Query{Service: fullName(name)}, n.now())[0]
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

// withoutRows returns the entries as a full journal has them.
func (n *night) withoutRows() (out Entries) {
	for _, e := range n.journal.entries {
		bare := *e
		bare.dropRows()
		out = append(out, bare.json())
	}
	return out
}

func TestEachServiceHasItsOwnImpact(t *testing.T) {
	n := sharedHost(t, 3)
	for range 6 {
		n.fail(time.Minute, first)
		n.wantImpact("s00002.example.org", ImpactFailover, "!affected now", "s00002.example.org: the new answer")
		n.wantImpact(wiki, ImpactOutage, "affected now", "Failed:   "+first)
		n.repair(time.Minute, first)
	}
	n.restartWith(n.journal.Entries())
	n.wantImpact(www, ImpactFailover, "!did not protect")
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
	n.wantImpact(www, ImpactFailover)
	n.wantImpact("s01999.example.org", ImpactFailover)
	n.wantImpact(wiki, ImpactOutage)
}

func TestOneFailoverAmongManyOutages(t *testing.T) {
	var withoutStandby []string
	for i := range 2 * maxImpacts {
		withoutStandby = append(withoutStandby, fmt.Sprintf("a%d.example.org", i))
	}
	n := sharedHost(t, 1, withoutStandby...)
	n.fail(0, first)
	n.wait(time.Minute)
	n.repair(time.Minute, first)
	n.wantImpact(www, ImpactFailover)
	n.wantImpact(spare, ImpactNone)
}

// When the second host fails too, the panic puts the first host back.
func TestRowCountsNoTimeWithAWorkingHost(t *testing.T) {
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

func TestNamesOfAnotherServerInTheSiteAreNotConcerned(t *testing.T) {
	const other, healthy = "192.0.2.30", "192.0.2.31"
	n := sharedHost(t, 50)
	n.edit(func(s *rota.Spec) {
		s.Services = append(s.Services, statustest.Service("y.example.org", healthy), statustest.Service("z.example.org", other))
	})
	n.fail(time.Hour, first)
	n.repair(time.Minute, first)
	n.fail(time.Minute, other)
	n.want(2, "!failed 2 times")
	for name, want := range map[rota.Name]int{"y.example.org.": 0, "z.example.org.": 1, "s00049.example.org.": 1} {
		if got := len(n.journal.List(Query{Service: name}, n.now())); got != want {
			t.Errorf("%s has %d incidents, want %d", name, got, want)
		}
	}
}

func TestNamesThatRecoverOneByOneHaveOneIncident(t *testing.T) {
	const names = 60
	n := sharedHost(t, names)
	n.reportNoOpinions()
	var targets []rota.TargetID
	n.edit(func(s *rota.Spec) {
		s.Services = s.Services[:names]
		for i := range s.Services {
			s.Services[i].Endpoints = slices.Clone(s.Services[i].Endpoints)
			e := &s.Services[i].Endpoints[0]
			e.Checks = []rota.Use{{Check: new(statustest.Check())}}
			e.Checks[0].Check.Path = fmt.Sprint("/", i)
			targets = append(targets, e.Target(e.Checks[0]).ID)
		}
	})
	decide := func(targets []rota.TargetID, s rota.Status) {
		e := state.Event{At: n.now(), Kind: state.EventVerdicts}
		for _, id := range targets {
			v := statustest.Verdict(first, s, statustest.Refused)
			v.Target, v.Since = id, e.At
			e.Verdicts = append(e.Verdicts, v)
		}
		n.Must(t, e)
		n.wait(time.Second)
	}
	decide(targets, rota.Up)
	n.wait(time.Hour)
	decide(targets, rota.Down)
	for some := range slices.Chunk(targets, names/2) {
		n.want(1, "not over")
		decide(some, rota.Up)
	}
	n.want(1, "Duration: 2s\n")
}

func TestNamesBeyondTheSampleHaveAnUnknownResult(t *testing.T) {
	n := sharedHost(t, 700)
	n.edit(func(s *rota.Spec) {
		for i := range s.Services {
			s.Services[i].Policy.Failback = rota.FailbackManual
		}
	})
	n.fail(time.Hour, first)
	early := n.journal.Entries()
	n.repair(time.Minute, first)
	if err := n.journal.Add(early, n.now()); err != nil || n.journal.entries[0].Rows.of("s00699.example.org").isOpen() {
		t.Errorf("an older copy has reopened a row; error: %v", err)
	}
	for name, want := range map[rota.Name]Impact{fullName(www): ImpactFailover, "s00699.example.org.": ImpactUnknown} {
		x := n.journal.List(Query{Service: name, Until: n.now().Add(-time.Second)}, n.now())[0]
		if own := x.Shown(); own.Impact != want || own.FailedText() != first || x.ServiceCount != 702 || x.AtLeast {
			t.Errorf("want %s, got %+v among %d names", want, own, x.ServiceCount)
		}
	}
}

// While a publisher writes, each of its services is like no other, so most of them are beyond the sample.
func TestNamesGetTheirResultWhenThePublisherHasWritten(t *testing.T) {
	n := sharedHost(t, 700)
	n.edit(func(s *rota.Spec) {
		for i := range s.Services {
			s.Services[i].Publish = []string{"cf"}
		}
	})
	n.InStep("cf")
	n.wait(time.Hour)
	live := n.Sources.Publishers
	writing := live()
	for i := range writing[0].Zones {
		writing[0].Zones[i].State = "writing"
	}
	n.Sources.Publishers = func() []status.PublisherStatus { return writing }
	n.fail(0, first)
	if got := n.journal.List(Query{Service: "s00699.example.org."}, n.now())[0].Shown(); got.Impact != ImpactUnknown || !got.Unrecorded {
		t.Errorf("during the write: %+v", got)
	}
	n.Sources.Publishers = live
	n.wait(time.Second)
	n.wantImpact("s00699.example.org", ImpactFailover)
}

func TestNameHasItsIncidentOnlyWhileItIsHit(t *testing.T) {
	n := newNight(t)
	n.fail(0, first, "198.51.100.10")
	n.repair(time.Minute, first)
	n.wait(time.Hour)
	n.want(1, "not over")
	since := n.now().Add(-time.Minute)
	for name, want := range map[rota.Name]int{"api.example.org.": 0, "www.example.org.": 1} {
		counted, _ := n.journal.Tally(since, n.now()).Of(name)
		listed := n.journal.List(Query{Service: name, Since: since}, n.now())
		allowed := n.journal.List(Query{Allows: func(other rota.Name) bool { return other == name }, Since: since}, n.now())
		if counted != want || len(listed) != want || len(allowed) != want {
			t.Errorf("%s: %d are counted, %d listed and %d allowed; want %d", name, counted, len(listed), len(allowed), want)
		}
	}
}

func TestLimitedTokenSeesEachCause(t *testing.T) {
	n := newNight(t)
	n.fail(0, first)
	n.repair(time.Minute, first)
	n.Fail(n.passed+time.Minute, first, "status 503", "ams", "fra", "nyc")
	n.wait(time.Minute)
	x := n.journal.List(Query{Allows: func(rota.Name) bool { return true }}, n.now())[0]
	statustest.Mentions(t, x.Cause, "refused", "503")
}

func TestFormerTTLIsNamed(t *testing.T) {
	for left, want := range map[time.Duration]string{time.Hour: "for 1h more. That time was left of a former", time.Second: "!former"} {
		n := sharedHost(t, 1)
		old := readiness.OldTTL{Seconds: 3600, Until: n.now().Add(left)}
		n.Sources.OldTTLs = func() readiness.OldTTLs { return func(string, rota.Name) readiness.OldTTL { return old } }
		n.fail(0, first)
		n.wantImpact(www, ImpactFailover, want)
	}
}

func TestOldestRowsGiveWayToIncidents(t *testing.T) {
	const incidents, last = 25, "s09999.example.org."
	n := sharedHost(t, 10_000)
	n.fail(0, first)
	n.repair(time.Minute, first)
	var copies Entries
	for i := range incidents {
		e := *n.journal.entries[0]
		e.ID, e.Episodes = fmt.Sprintf("%08x", i), slices.Clone(e.Episodes)
		e.last().Down = e.last().Down.Add(time.Duration(i) * time.Hour)
		e.last().Ended = e.last().Down.Add(time.Minute)
		e.changed()
		copies = append(copies, e.json())
	}
	t.Logf("an incident has %d bytes", len(copies[0]))
	n.passed += incidents * time.Hour
	n.restartWith(copies)
	n.want(incidents)
	own := n.journal.List(Query{Service: last}, n.now())
	counted, atLeast := n.journal.Tally(statustest.Start, n.now()).Of(last)
	if len(own) < 15 || own[0].ID != fmt.Sprintf("%08x", incidents-1) || counted != len(own) || !atLeast || n.journal.size() > MaxBytes {
		t.Errorf("%d incidents are listed and %d are counted (at least: %v) in %d bytes", len(own), counted, atLeast, n.journal.size())
	}

	// A follower copies all of that, and a new leader gets it back, in messages that a slow line can carry.
	for _, pair := range [][2]*Journal{{new(Journal), n.journal}, {n.journal, new(Journal)}} {
		follower, leader := pair[0], pair[1]
		want := n.journal.Edition()
		for range incidents {
			err := follower.Follow(func(q Request) (Reply, error) {
				r, err := leader.Serve(q, n.now())
				if b, _ := json.Marshal([]any{q, r}); len(b) > 1<<20 {
					t.Fatalf("a request and its reply have %d bytes", len(b))
				}
				return r, err
			}, n.now())
			if err != nil {
				t.Fatal(err)
			}
		}
		if follower.Edition() != want || leader.Edition() != want {
			t.Error("the copy differs")
		}
	}
}

func TestBriefProblemBesideAHostHitsNoFurtherName(t *testing.T) {
	n := newNight(t)
	names := []rota.Name{"api.example.org.", "www.example.org."}
	n.InBind(status.PublishedZone{State: "failing", Error: "timeout", Since: n.now(), Names: names})
	n.fail(0, first)
	n.wait(10 * time.Second)
	n.want(1, "could not be written")
	if got := n.journal.List(Query{Service: names[1]}, n.now()); len(got) > 0 {
		t.Errorf("a healthy name has the incident:\n%s", got[0].Text())
	}
}

func TestIncidentOfA33e1a64Opens(t *testing.T) {
	var stored Entries
	b, err := os.ReadFile("testdata/incidents-a33e1a64.json")
	if err = cmp.Or(err, json.Unmarshal(b, &stored)); err != nil {
		t.Fatal(err)
	}
	n := sharedHost(t, 30)
	n.passed += time.Hour
	n.restartWith(stored)
	n.follow(new(Journal))
	n.wantImpact(www, ImpactFailover, "Failed:   "+first, "Further names: 11 more")
	n.wantImpact(wiki, ImpactOutage, "2m in total")
	if count, atLeast := n.journal.Tally(statustest.Start, n.now()).Of("s00029.example.org."); count != 0 || !atLeast {
		t.Errorf("a name that was not stored has %d incidents, at least: %v", count, atLeast)
	}
}

func TestScopeHidesOtherServices(t *testing.T) {
	n := sharedHost(t, 100)
	n.Override(n.passed, "tom", "for the wiki", rota.ActionForceUp, spare, standby)
	n.fail(time.Second, first)
	within := func(name string) string {
		allows := func(n rota.Name) bool { return n.Short() == name }
		b, err := json.Marshal(n.journal.List(Query{Allows: allows}, n.now()))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	statustest.Mentions(t, within("s00099.example.org"), first+" failed", "refused", `"impact":"failover"`, "!s0000", "!wiki")
	statustest.Mentions(t, within(wiki), `"impact":"outage"`, "!s000", "!"+second)
	for range 2 {
		for _, name := range []string{www, "s00007.example.org"} {
			statustest.Mentions(t, within(name), name, `"service_count":1,`, "!wiki", "!spare", "!s00001", "!outage", "!tom")
		}
		statustest.Mentions(t, within("else.example.org"), "!id")
		n.restartWith(n.withoutRows())
	}
}
