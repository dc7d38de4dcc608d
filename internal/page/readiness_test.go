package page

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestOverviewSaysWhetherAFailoverWouldWork(t *testing.T) {
	overview := func(r readiness.Report) string {
		_, h := siteWith(t, 2, func(o *api.Options) {
			o.Failover = func() *status.FailoverReport { return &status.FailoverReport{Node: "ams", Report: r} }
		})
		return textOf(load(h, "/"))
	}
	for want, report := range map[string]readiness.Report{
		"Failover: ready for 1 name; 1 name has no second server": {Ready: 1, NoFailover: 1},
		"Failover: ready for 1 name, unknown for 1":               {Ready: 1, Unknown: 1},
		"Failover: unknown": {Unknown: 2},
	} {
		statustest.Mentions(t, overview(report), want)
	}
	for _, f := range []readiness.Finding{
		{Cause: readiness.StandbyDown, Severity: readiness.Defect},
		{Cause: readiness.CertificateEnds, Severity: readiness.Defect},
		{Cause: readiness.CertificateEnds, Severity: readiness.Risk},
	} {
		f.Result, f.Evidence = readiness.Fails, "the spare is broken\t" // the status and the page clean it differently
		entry := readiness.Entry{Finding: f, Count: 1, Names: []rota.Name{"s00001.example.org."}}
		page := overview(readiness.Report{NotReady: 1, Entries: []readiness.Entry{entry}})
		if n := strings.Count(page, "spare is broken"); n != 1 {
			t.Errorf("%+v: the reason is there %d times", f, n)
		}
	}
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
	if p := overviewReadiness(unknown, &status.Summary{Problems: []problem.Problem{{Kind: "undecided", Alone: true}}}); p.Heading != "" {
		t.Error(p.Heading)
	}
}
