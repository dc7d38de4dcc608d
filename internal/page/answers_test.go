package page

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// lastSteps returns the counts of all steps, which end with these.
func lastSteps(counts ...uint64) []uint64 {
	return append(make([]uint64, traffic.Steps-len(counts)), counts...)
}

// wantAnswers checks the text of the part with the chart.
func wantAnswers(t *testing.T, h http.Handler, query string, want ...string) {
	t.Helper()
	part := regexp.MustCompile(`(?s)id="answers".*?</section>`).FindString(ask(h, http.MethodGet, "/services/s00000.example.org"+query, nil).Body.String())
	got := regexp.MustCompile(`(\s*<[^>]*>\s*)+`).ReplaceAllString(part, " ")
	for _, text := range want {
		if !strings.Contains(got, text) || strings.Contains(part, "<script") {
			t.Errorf("%s: want %q in %s", query, text, got)
		}
	}
}

func TestCountedAnswers(t *testing.T) {
	endpoints := []traffic.EndpointAnswers{{Endpoint: "192.0.2.1", Answers: lastSteps(750, 0)}, {Endpoint: "sorry.example.net", Answers: lastSteps(250)}}
	src, h := siteWith(t, 1, func(o *api.Options) {
		o.Traffic = func(context.Context, traffic.Query) ([]api.NodeHistory, bool) {
			return []api.NodeHistory{
				{Node: "fra", History: traffic.History{Since: start.Add(-time.Hour), Endpoints: endpoints}},
				{Node: "ams", History: traffic.History{Since: start.Add(-48 * time.Hour), Endpoints: endpoints}},
				{Node: "nyc", Err: errors.New("timeout")},
				{Node: "no-name-server"},
			}, true
		}
	})
	wantAnswers(t, h, "?span=2h&by=", "75 % (1,500 answers)", "sorry.example.net : 25 % (500 answers)", "Counted by ams and fra (since 01:14:00).", "The answers of nyc are missing", "not clients")
	wantAnswers(t, h, "?span=7d", "75 % (1,500 answers)", "keeps the counts for 24 hours")
	endpoints[1].Answers[0] = 1000 // two hours ago
	wantAnswers(t, h, "?span=never", "75 % (1,500 answers)")
	endpoints[1].Answers[0] = 0
	twoSites := src.State().Spec()
	twoSites.Services[0].Endpoints[1].Site = "fra"
	if _, err := src.Append(t.Context(), state.Event{At: start, Kind: state.EventSpec, Spec: &twoSites}); err != nil {
		t.Fatal(err)
	}
	wantAnswers(t, h, "?span=2m&by=site", "no site : 25 % (500 answers)", "Counted by ams and fra.")
	for i := range 10 {
		endpoints = append(endpoints, traffic.EndpointAnswers{Endpoint: fmt.Sprint("198.51.100.", i), Answers: lastSteps(100)})
	}
	wantAnswers(t, h, "?by=endpoint", "6 others : 25 % (1,000 answers)")
	endpoints = nil
	wantAnswers(t, h, "", "No answers were counted")

	spec := src.State().Spec()
	spec.Services[0].Publish = []string{"bind"}
	if _, err := src.Append(t.Context(), state.Event{At: start, Kind: state.EventSpec, Spec: &rota.Spec{Vantages: spec.Vantages, Services: spec.Services}}); err != nil {
		t.Fatal(err)
	}
	wantAnswers(t, h, "", "rota cannot count the answers of external name servers: bind.")
}

// Four answers a second move from a to b. Only a half of the first and of the last step is known.
func TestChartOfAFailover(t *testing.T) {
	a := timeAxis{from: start.Add(-117 * time.Minute), since: start.Add(30 * time.Second), until: start.Add(150 * time.Second), step: time.Minute}
	layers := []layer{{Name: "a", counts: lastSteps(120, 60, 0)}, {Name: "b", counts: lastSteps(0, 180, 120)}}
	hour := periodUntil(a.until, "1h")
	want := &chart{
		ViewBox: "60 0 60 1000", Unit: "per second", Unknown: 95,
		Paths:    []string{"M117 1000V200h1V800h1V1000h1V1000h-1V1000h-1V1000h-1z", "M117 200V200h1V200h1V200h1V1000h-1V800h-1V200h-1z"},
		Rates:    []mark{{"100.0%", "0"}, {"80.0%", "1"}, {"60.0%", "2"}, {"40.0%", "3"}, {"20.0%", "4"}, {"0.0%", "5"}},
		Tooltips: []mark{{"117", "02:14:00, in 30 s\na: 120"}, {"118", "02:15:00, in 1 min\nb: 180\na: 60"}, {"119", "02:16:00, in 30 s\nb: 120"}},
	}
	if diff := cmp.Diff(want, newChart(layers, a, hour)); diff != "" {
		t.Error(diff)
	}
	a.until = start.Add(121 * time.Second)
	if diff := cmp.Diff(want.Rates, newChart(layers, a, hour).Rates); diff != "" {
		t.Errorf("a step that has just begun changes the scale: %s", diff)
	}
}

func TestScaleOfAChart(t *testing.T) {
	for peak, want := range map[float64]string{0: "2 per hour", 0.01: "40 per hour", 1: "80 per minute", 1300: "1.5k per second", 2.2e6: "2.5M per second"} {
		var c chart
		if top := c.scale(peak); top < peak || c.Rates[len(c.Rates)-1].Text+" "+c.Unit != want {
			t.Errorf("%v: %v %s, want up to %s", peak, c.Rates, c.Unit, want)
		}
	}
}
