package page

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestHeadlinesHaveNoNestedParentheses(t *testing.T) {
	for text, want := range map[string]string{
		"x is down (status 503 (busy)).":          "x is down (status 503, busy).",
		"x (a (b (c)) d) and y (e)":               "x (a, b, c d) and y (e)",
		"x is down (net(eth0) is 90 % (max 80)).": "x is down (net(eth0) is 90 %, max 80).",
		"(cut (here": "(cut, here",
		"1) ü (b)":   "1) ü (b)",
	} {
		if got := withoutNesting(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const nested = "x (a (b))"
	var page strings.Builder
	f, row := &frame{}, problemRow{Cause: nested, Effects: []effectRow{{}}}
	for _, err := range []error{
		headline(heading{Title: nested, Text: nested}).Render(t.Context(), &page),
		problems(f, problemList{Rows: []problemRow{row}}).Render(t.Context(), &page),
		readinessSection(f, readinessPart{Heading: nested}).Render(t.Context(), &page),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if n := strings.Count(page.String(), "x (a, b)"); n != 4 {
		t.Errorf("%d of 4 headlines are flat: %s", n, &page)
	}
}

func TestNotesLeaveThePageCalm(t *testing.T) {
	for _, kind := range []string{"held", "node", "undecided", "failing"} {
		note := status.Problem{Kind: kind, Level: status.LevelNote}
		s := &status.Summary{
			Level: status.LevelNote, Problems: []status.Problem{note}, Incidents: []status.Incident{{Effects: []status.Problem{note}}},
			Services: []status.ServiceView{{Service: "a", Publish: []string{"bind"}}}, Impacts: map[string]status.Impact{"a": status.ImpactNone},
		}
		if h, list := summaryHeading(s), newProblemList(s); h.Title != "a works" || h.Tone != toneCalm || list.heading() != "Notes" {
			t.Errorf("%s: %+v above %q", kind, h, list.heading())
		}
	}
}

func TestTotalsCountNothingThatIsAbsent(t *testing.T) {
	_, h := siteWith(t, 1)
	statustest.Mentions(t, load(h, "/"), "works; ", " is down</h1>", "<dd>1 degraded</dd>", "!0 up")
}

func TestShortFailureFillsABar(t *testing.T) {
	in := periodUntil(start.Add(45*time.Minute), "2h") // from 01:00
	states := slices.Repeat([]string{"up"}, in.steps())
	clear(states[:5])
	states[61], states[62] = "degraded", "down"
	want := []barRun{
		{"unrecorded", "M0 10h1v2H0z", "01:00:00 to 01:04:00: not recorded"},
		{"up", "M1 5h14v7H1z", "01:05:00 to 02:00:00: up"},
		{"up", "M16 5h14v7H16z", "02:04:00 to 03:00:00: up"},
		{"down", "M15 0h1v12H15z", "02:02:00 to 02:03:00: down"},
	}
	if diff := cmp.Diff(want, newBars(states, in).Runs); diff != "" {
		t.Error(diff)
	}
}

// recordedFor gives the node a history, and the service at standbyPath one that may be shorter.
func recordedFor(node, service time.Duration) func(*api.Options) {
	return func(o *api.Options) {
		at := o.Now().Add(-node)
		store := history.New(func() time.Time { return at })
		store.Resume()
		at = o.Now().Add(-service)
		store.SetService("s00001.example.org.", history.Up, true, []history.Endpoint{{Address: netip.MustParseAddr(active), State: history.Up}})
		at = o.Now()
		o.History = api.StoredHistory{Store: store}
	}
}

func TestChartsBeginWithTheRecord(t *testing.T) {
	const young = 7 * time.Minute
	for _, c := range []struct {
		node time.Duration
		path string
		want []string
	}{
		{young, "/", []string{"Past 7 min", "The record begins at 02:08:00"}},
		{young, "/?span=7d", []string{"Past 7 min"}},
		{young, "/?span=2m", []string{"Past 2 minutes", "!The record begins"}},
		{young, "/hosts/" + active, []string{"Past 7 min", "up all the time"}},
		{young, standbyPath, []string{"The past 7 min", "up all the time", "!90 days."}},
		{3 * day, standbyPath, []string{"The past 7 min", "up all the time"}},
		{3 * day, "/", []string{"Past 24 hours", "!The record begins"}},
	} {
		t.Run(fmt.Sprint(c.node, c.path), func(t *testing.T) {
			_, h := siteWithStandby(t, nil, recordedFor(c.node, young))
			statustest.Mentions(t, load(h, c.path), c.want...)
		})
	}
}

func TestEveryLengthOfARecordGetsAReadableAxis(t *testing.T) {
	now := start.Add(1234567 * time.Millisecond)
	for recorded := shortestPeriod; recorded < 8*day; recorded += recorded / 9 {
		p := periodUntil(now, "7d").since(now.Add(-recorded), now)
		empty := now.Add(-recorded).Sub(p.from)
		if labels := len(p.axis()); empty >= p.step || p.steps() < 20 || p.steps() > 170 || labels > 7 || labels == 0 && recorded > time.Minute {
			t.Errorf("%v: %v are empty, with %d steps and %d labels", recorded, empty, p.steps(), labels)
		}
	}
}

func TestFailoverIsTheHeadlineOfANodeThatIsLeftAlone(t *testing.T) {
	s := summaryOf("undecided", "degraded")
	s.Problems[0].Alone = true
	s.Services = []status.ServiceView{{Service: "a", Publish: []string{"bind"}, FailedOver: true}}
	s.Impacts, s.HostsDown = map[string]status.Impact{"a": status.ImpactNone}, []string{"192.0.2.1"}
	statustest.Mentions(t, summaryHeading(s).Title, "This node decides alone")

	s.Incidents = []status.Incident{{Cause: "The other server is down.", Effects: s.Problems}}
	h := summaryHeading(s)
	if h.Title != "a works; 192.0.2.1 is down" || h.Text != "a failed over to the standby. This node decides alone." {
		t.Errorf("%+v", h)
	}
	s.Impacts["a"] = status.ImpactDead
	statustest.Mentions(t, summaryHeading(s).Title, "a fails for some clients")
}

func TestFailoverBetweenTwoServersIsOneEntry(t *testing.T) {
	down := readiness.Finding{Cause: readiness.StandbyDown, Severity: readiness.Defect, Result: readiness.Fails, Evidence: "too few"}
	for _, priority := range []uint16{1, 2} { // of the other server
		src, h := siteWith(t, 2, func(o *api.Options) {
			entry := readiness.Entry{Finding: down, Count: 1, Names: []rota.Name{"s00001.example.org."}}
			report := readiness.Report{NotReady: 1, Entries: []readiness.Entry{entry}}
			o.Failover = func() *status.FailoverReport { return &status.FailoverReport{Node: "ams", Report: report} }
		})
		spec := src.State().Spec()
		spec.Services = spec.Services[1:]
		spec.Services[0].Endpoints[0].Priority, spec.Services[0].Endpoints[1].Priority = 1, priority
		verdict := rota.Verdict{Target: rota.NewTarget(netip.MustParseAddr(active), check()).ID, Status: rota.Down, Since: start}
		for _, e := range []state.Event{
			{At: start, Kind: state.EventSpec, Spec: &spec},
			{At: start, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}},
		} {
			if _, err := src.Append(t.Context(), e); err != nil {
				t.Fatal(err)
			}
		}
		page := load(h, "/")
		if strings.Contains(page, "failed over</span>") != (priority == 2) {
			t.Errorf("priority %d: the row has the wrong state: %s", priority, textOf(page))
		}
		if entries := strings.Count(page, `class="effect"`); entries != 1 || strings.Contains(page, "Failover: ") {
			t.Errorf("priority %d: %d entries in %s", priority, entries, textOf(page))
		}
	}
}

func TestNodeAloneHasNoSecondEntryForReadiness(t *testing.T) {
	unknown := status.FailoverReport{Report: readiness.Report{Unknown: 2}}
	if p := overviewReadiness(unknown, &status.Summary{Problems: []status.Problem{{Kind: "undecided", Alone: true}}}); p.Heading != "" {
		t.Error(p.Heading)
	}
}
