package page

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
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
