package status

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Problems, metrics and brief lists do not look at other services than the unusual ones.
func TestUsualServicesHaveNoProblem(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		walk := randomstate.Walk
		if rapid.Bool().Draw(t, "steered") {
			walk = randomstate.WalkSteered
		}
		walk(t, func(st *state.State) {
			v := (&Sources{State: func() *state.State { return st }, Now: st.At}).View()
			in, unusual := v.situation(), v.Unusual()
			limited(in.problems(in.classes())) // no state may make the texts panic
			for svc := range st.ServiceList().All() {
				if unusual[svc.Name] {
					continue
				}
				x, found := v.Service(svc), in.ownProblems(classOf(svc))
				if len(found)+len(x.Dead)+len(x.Failing) > 0 || x.Status != "up" || x.Up != len(svc.Endpoints) || v.NeedsAllMetrics(svc, st.Selection(svc.Name), nil) {
					t.Fatalf("%+v has the problems %+v", x, found)
				}
			}
		})
	})
}

// withCopies adds more copies of the first service than a brief list shows. Some differ from it in one thing.
func withCopies(t *rapid.T, spec *rota.Spec) {
	spec.Vantages = []rota.Vantage{{Name: "a"}}
	if len(spec.Services) == 0 || len(spec.Services[0].Endpoints) == 0 {
		return
	}
	first := &spec.Services[0]
	if rapid.IntRange(0, 3).Draw(t, "ordinary") > 0 {
		first.Disabled, first.Policy.ExpectUp, first.Policy.Failback = false, 0, rota.FailbackAutomatic
	}
	for i := range BriefListed + 12 {
		v := spec.Services[0]
		v.Name, v.Endpoints = rota.MustParseName(fmt.Sprintf("copy%d.example.org", i)), slices.Clone(v.Endpoints)
		switch e := &v.Endpoints[rapid.IntRange(0, len(v.Endpoints)-1).Draw(t, "endpoint")]; i {
		case 1:
			e.Address = netip.MustParseAddr("198.51.100.1")
		case 2:
			e.Site = "lon"
		case 3:
			e.Priority++
		case 4:
			v.Safety.MinPublished++
		case 5:
			v.Publish = []string{rota.Embedded}
		case 6, 7, 8:
			check := *e.Checks[0].Check
			check.Path = fmt.Sprint("/", i)
			e.Checks = append(slices.Clone(e.Checks), rota.Use{Check: &check, Observe: i == 6})
		case 9:
			e.Checks = nil
		}
		spec.Services = append(spec.Services, v)
	}
}

// drawReport returns one that mostly agrees with the verdicts.
func drawReport(t *rapid.T, st *state.State) *rota.Report {
	r := &rota.Report{Vantage: "a", Seq: 1, At: st.At()}
	for _, id := range st.TargetIDs() {
		o := &rota.Opinion{Target: id, Status: st.Verdict(id).Status, Since: st.At().Add(-time.Hour)}
		if rapid.IntRange(0, 15).Draw(t, "differs") == 15 {
			o.Status = rapid.SampledFrom([]rota.Status{rota.Up, rota.Down, rota.Unknown}).Draw(t, "opinion")
		}
		r.Opinions = append(r.Opinions, o)
	}
	return r
}

// drawZone returns the zone of a publisher that has written the answers of one of two states.
func drawZone(t *rapid.T, states ...*state.State) []PublisherStatus {
	z := PublishedZone{Zone: "example.org.", State: rapid.SampledFrom([]ZoneState{"in-step", "in-step", "failing"}).Draw(t, "zone"), Read: states[0].At()}
	for n := range states[0].ServiceList().Names() {
		if st := states[rapid.IntRange(0, 9).Draw(t, "written")/9]; st.Selection(n) != nil {
			for _, w := range st.WantsOf(st.Service(n), rota.DefaultPlace) {
				z.Records = append(z.Records, w.Set)
			}
		}
	}
	return []PublisherStatus{{Publisher: randomstate.Publisher, Zones: []PublishedZone{z}}}
}

// What is said of similar services after a look at the first one is what a look at each would say.
func TestSimilarServicesAreToldAsIfEachWasExamined(t *testing.T) {
	testhelp.Long(t)
	examinedOnce := 0
	property.Check(t, func(t *rapid.T) {
		st, before := new(state.State), new(state.State)
		apply := func(e state.Event) {
			e.Index, e.At = st.Index()+1, time.Date(2026, 1, 1, 0, int(st.Index()), 0, 0, time.UTC)
			before = st
			st, _ = st.Apply(e) // a refused event leaves the state as it is
		}
		spec := randomstate.Spec(t, false)
		withCopies(t, &spec)
		apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
		apply(state.Event{Kind: state.EventSpec, Spec: &spec})
		for round := range 4 {
			var verdicts []rota.Verdict
			for _, id := range st.TargetIDs() {
				d := rota.Verdict{Target: id, Status: rota.Up, Since: st.At().Add(time.Duration(len(verdicts)) * time.Second)}
				if round > 0 && rapid.IntRange(0, 2).Draw(t, "down") == 2 {
					d.Status, d.Unreachable = rota.Down, rapid.Bool().Draw(t, "unreachable")
					d.Votes = []rota.Vote{{Vantage: "a", Status: rota.Down, Reason: rapid.SampledFrom([]string{"status 500", "connect: refused"}).Draw(t, "reason")}}
				}
				verdicts = append(verdicts, d)
			}
			if apply(state.Event{Kind: state.EventVerdicts, Verdicts: verdicts}); round == 3 {
				apply(randomstate.Event(t, st, false))
			}
			reports, publishers := []*rota.Report{drawReport(t, st)}, drawZone(t, st, before)
			v := (&Sources{
				Node: "a", State: func() *state.State { return st }, Now: func() time.Time { return st.At().Add(problem.PassingFor) },
				Reports: func() []*rota.Report { return reports }, Publishers: func() []PublisherStatus { return publishers },
			}).View()
			in := v.situation()
			var each []*serviceClass
			var all []ServiceView
			for svc := range st.ServiceList().All() {
				each, all = append(each, &serviceClass{Service: svc}), append(all, v.Services(svc)...)
			}
			for _, c := range in.classes() {
				examinedOnce += len(c.others)
			}
			brief, problems := v.Overview()
			if diff := cmp.Diff(limited(in.problems(each)), problems); diff != "" {
				t.Fatalf("problems: %s", diff)
			}
			if got, want := fmt.Sprint(Totals(brief)), fmt.Sprint(Totals(all)); got != want {
				t.Fatalf("totals: %s, want %s", got, want)
			}
			summary := v.Summary(nil)
			for _, x := range summary.Services {
				for _, n := range summary.Unlisted[x.Service] {
					// A publisher that says that it is in step is believed, so a change that it has not seen yet is not noticed.
					own, impact := summary.Describe(n)
					if own.Level != x.Level || own.Status != x.Status || min(impact, ImpactUpdating) != min(summary.Impacts[x.Service], ImpactUpdating) {
						t.Fatalf("%+v with impact %d is counted with %+v with impact %d", own, impact, x, summary.Impacts[x.Service])
					}
				}
			}
		}
	})
	if examinedOnce == 0 {
		t.Error("no services were similar")
	}
}
