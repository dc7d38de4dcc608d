package api

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// says checks the status of the service, the beginning of the list of problems, and the sum of each of some of its metrics.
func says(x *statustest.Cluster, want, problems string, metrics map[string]float64) {
	x.Helper()
	if got := decode[status.ServiceDetail](x.T, get(serverOf(x), "/api/v1/services/api.example.org")).Service; string(got.Status) != want || want == "up" && len(got.Failing) > 0 {
		x.Errorf("the status is %s, with %q; want %s", got.Status, got.Failing, want)
	}
	if got := x.List(); !strings.HasPrefix(got, problems) || problems == "" && got != "" {
		x.Errorf("problems:\n%swant:\n%s", got, problems)
	}
	registry := gathererOf(NewCollector(CollectorOptions{Source: x.Log, Records: x.Records, Reports: x.Sources.Reports, Now: x.Sources.Now}))
	families, err := registry.Gather()
	if err != nil {
		x.Fatal(err)
	}
	sums := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if strings.Contains(m.String(), "api.example.org") {
				sums[f.GetName()] += m.GetGauge().GetValue()
			}
		}
	}
	for name, want := range metrics {
		if got, ok := sums[name]; !ok || got != want {
			x.Errorf("%s is %v (there: %v), want %v", name, got, ok, want)
		}
	}
}

func TestFailback(t *testing.T) {
	x := statustest.WithPolicy(t, rota.Policy{Failback: rota.FailbackManual})
	order := func(more, result, answer string) {
		t.Helper()
		got := decode[FailbackReply](t, post(serverOf(x), "/api/v1/failback", `{"services":["api.*"]`+more+`}`)).Services
		if len(got) != 1 || got[0].Result != result || strings.Join(got[0].Answer, " ") != answer {
			t.Errorf("got %+v, want %s with %s", got, result, answer)
		}
	}
	const awaits = "rota_service_awaits_failback"
	x.FailAll(time.Minute, "192.0.2.20", "192.0.2.21")
	order(`,"dry_run":true`, "later", "192.0.2.22")
	says(x, "degraded", "degraded api.example.org", map[string]float64{awaits: 0})
	x.Recover(5*time.Minute, "192.0.2.20")
	x.Recover(6*time.Minute, "192.0.2.21")
	order(`,"dry_run":true`, "now", "192.0.2.20 192.0.2.21")
	says(x, "up", "failback api.example.org, for 4m0s: The preferred endpoints are up again, but rota waits for a manual failback. Until you fail back, priority 2 stays in use. rota wants 192.0.2.22 in the DNS. "+
		"[rota failback api.example.org]\n", map[string]float64{awaits: 1})

	if w := post(serverOf(x), "/api/v1/failback", `{"services":["api.example.org","typo.example.org"]}`); w.Code != http.StatusNotFound {
		t.Errorf("an unknown service: %d %s", w.Code, w.Body)
	}
	order(`,"reason":"data is copied"`, "now", "192.0.2.20 192.0.2.21")
	says(x, "up", "", map[string]float64{awaits: 0})
	if got := eventtext.Summary(x.Records(0, 1)[0]); !strings.HasPrefix(got, "failback api.example.org") || !strings.HasSuffix(got, "(data is copied)") {
		t.Errorf("the event reads %q", got)
	}
	order("", "nothing", "192.0.2.20 192.0.2.21")
}
