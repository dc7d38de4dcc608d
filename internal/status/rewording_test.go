package status_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/status/statustest"
)

var connectTimeout = rota.Observation{
	Status: rota.Down, Class: rota.ClassTimeout, Cause: rota.CauseConnectTimeout, Reason: "connect: not done within 3s",
}

// probeResults has a result for each class of failure that a rule looks at, and for each cause.
var probeResults = []rota.Observation{
	{Status: rota.Up, Class: rota.ClassOK, Reason: "status 200"},
	{Status: rota.Down, Class: rota.ClassRefused, Reason: statustest.Refused},
	{Status: rota.Down, Class: rota.ClassTimeout, Reason: "first byte: not done within 3s"},
	{Status: rota.Down, Class: rota.ClassStatus, Reason: "status 503, want 200-399"},
	{Status: rota.Down, Class: rota.ClassCertificate, Reason: "certificate has expired"},
	connectTimeout,
	explain.AsShared(connectTimeout),
	{Status: rota.Draining, Class: rota.ClassSaid, Reason: "it drains"},
	{Class: rota.ClassExporter, Reason: "exporter: connect: refused"},
	{Class: rota.ClassUnroutable, Reason: "connect: no route"},
	{Cause: rota.CauseNotProbed, Reason: rota.NotProbedReason},
	{Cause: rota.CauseWithheld, Reason: new(rota.Opinion).Withheld().Reason},
}

// Each reason is also replaced by the reasons of the other results, because these are the words that once decided.
func TestRewordedReasonsDecideNothing(t *testing.T) {
	outcomes := map[string]bool{}
	for _, first := range probeResults {
		for _, others := range probeResults {
			want := outcomeOf(t, first, others)
			outcomes[want] = true
			for _, words := range probeResults {
				first, others := first, others
				first.Reason, others.Reason = words.Reason, "other words"
				if got := outcomeOf(t, first, others); got != want {
					t.Fatalf("with %+v and %+v:\n%s\nwant:\n%s", first, others, got, want)
				}
			}
		}
	}
	if len(outcomes) < len(probeResults) {
		t.Errorf("the results have only %d different outcomes", len(outcomes))
	}
}

// outcomeOf lets all vantages report one result for an endpoint, and another result for all other endpoints. All then
// recover. It returns the verdicts, answers and levels after both steps.
func outcomeOf(t *testing.T, first, others rota.Observation) string {
	x := statustest.Newest(t)
	firstTarget := statustest.Verdict(statustest.AtLon, rota.Up, "").Target
	var out strings.Builder
	for step, results := range [][2]rota.Observation{{first, others}, {probeResults[0], probeResults[0]}} {
		now := x.Sources.Now().Add(time.Duration(step-1) * time.Second)
		ids := x.State().TargetIDs()
		var opinions []*rota.Opinion
		for _, id := range ids {
			o := results[rota.OneIf(id != firstTarget)]
			opinions = append(opinions, &rota.Opinion{Target: id, Since: now, Status: o.Status, Class: o.Class, Cause: o.Cause, Reason: o.Reason})
		}
		var reports []*rota.Report
		table := reportwire.NewTable(slices.Clone(ids))
		for _, v := range statustest.Vantages {
			packed := table.Pack(&rota.Report{Vantage: v.Name, Seq: 1, Opinions: opinions})
			report, err := new(reportwire.Unpacker).Unpack(table, packed, now)
			if err != nil {
				t.Fatal(err)
			}
			reports = append(reports, report)
		}
		x.Sources.Reports = func() []*rota.Report { return reports }
		events, _ := new(leader.Leader).Next(x.State(), reports, now, now)
		for _, e := range events {
			e.At = now
			x.Must(t, e)
		}

		for _, id := range ids {
			v := x.State().Verdict(id)
			v.Votes = nil
			fmt.Fprintf(&out, "%+v, withheld: %t\n", v, reports[0].Opinion(id).IsWithheld())
		}
		for _, v := range x.State().ServiceList().Services() {
			fmt.Fprintln(&out, v.Name, x.State().Selection(v.Name).V4.ServingTexts())
		}
		for _, p := range x.Sources.View().Problems() {
			fmt.Fprintln(&out, p.Kind, p.Level)
		}
	}
	return out.String()
}
