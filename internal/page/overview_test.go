package page

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

func TestRowHasTheColorOfItsLevel(t *testing.T) {
	for _, c := range []struct {
		status string
		gets   problem.Gets
		level  problem.Level
		want   look
	}{
		{"up", problem.GetsNothing, problem.LevelOutage, lookDown},                // as with a wrong DS record
		{"up", problem.GetsPlanned, problem.LevelWarning, lookPart.as("up")},      // a publisher fails
		{"degraded", problem.GetsPlanned, problem.LevelOK, lookDraining.as("up")}, // a person has drained an endpoint
		{"degraded", problem.GetsStandby, problem.LevelWarning, lookPart.as("failed over")},
		{"panic", problem.GetsSomeDead, problem.LevelOutage, lookDown.as("outage")},
	} {
		x := &status.ServiceView{Status: selection.ServiceState(c.status), Served: status.Served{Gets: c.gets, Read: true}, Level: c.level, Held: 1}
		row := newServiceRow(x, status.ImpactDown)
		if row.Look != c.want {
			t.Errorf("%s with the level %s looks like %v, want %v", c.status, c.level, row.Look, c.want)
		}
	}
}

func TestInSyncIsNeverBlank(t *testing.T) {
	stuck := problem.Problem{Kind: "differs", Scope: problem.ScopeZones, Zones: []string{"example.net"}}
	hasServerProblem := nameServerProblems([]problem.Problem{stuck})
	for _, c := range []struct {
		x    status.ServiceView
		want string
	}{
		{status.ServiceView{Service: "unasked.example.org"}, "yes"},
		{status.ServiceView{Service: "unasked.example.net"}, "unknown"},
		{status.ServiceView{Service: "asked.example.net", Servers: 2, Agreeing: 2}, "yes"},
		{status.ServiceView{Service: "lagging.example.net", Servers: 2, Agreeing: 1}, "1 of 2"},
		{status.ServiceView{Service: "follower.example.org", Blocked: "standby"}, "unknown"},
		{status.ServiceView{Service: "held.example.org", Blocked: "held", Servers: 2, Agreeing: 2}, "no"},
	} {
		c.x.Publish = []string{"bind"}
		if got := newInSync(&c.x, hasServerProblem(&c.x)); got.Word != c.want {
			t.Errorf("%s: got %+v, want %s", c.x.Service, got, c.want)
		}
	}
}

func TestMalformedFilter(t *testing.T) {
	for _, text := range []string{"health:fine", "site:a site:b", "label:tier", string(make([]byte, maxFilter+1))} {
		if _, err := parseFilter(new(state.State), text); err == nil {
			t.Errorf("%.20q is accepted", text)
		}
	}
}

// People search for the address that is down, and it is in no answer.
func TestFindFailedAddress(t *testing.T) {
	_, h := siteWith(t, 2)
	for query, want := range map[string]bool{"192.0.2.2": true, "192.0.2.3": false, "192.0.2.99": false} {
		if got := strings.Contains(ask(h, http.MethodGet, "/?q="+query, nil).Body.String(), `<a class="m" href="./services/s00000.example.org"`); got != want {
			t.Errorf("%s finds the service: %v, want %v", query, got, want)
		}
	}
}

// With many services the healthy ones are behind a link, those in trouble are first, and the page stays small.
func TestManyServices(t *testing.T) {
	_, h := siteWith(t, 1000)
	page := ask(h, http.MethodGet, "/", nil).Body.String()
	if len(page) > 300_000 {
		t.Errorf("the overview has %d bytes", len(page))
	}
	rows := regexp.MustCompile(`<a class="m" href="./services/([^"]+)"`).FindAllStringSubmatch(page, -1)
	if len(rows) != rowsOnPage || rows[0][1] != "s00000.example.org" {
		t.Errorf("%d rows, the first is %v", len(rows), rows[:1])
	}
	more := regexp.MustCompile(`href="\.(/\?after=[^"#]*)`).FindStringSubmatch(page)
	if more == nil || !strings.Contains(ask(h, http.MethodGet, more[1], nil).Body.String(), "s00100.example.org") {
		t.Errorf("the next page is %v", more)
	}
	if !strings.Contains(ask(h, http.MethodGet, "/?after=1000", nil).Body.String(), "s00000.example.org") {
		t.Error("a page after the last one is empty")
	}
}

func BenchmarkOverview(b *testing.B) {
	for _, n := range []int{100, 1000, 10000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			_, h := siteWith(b, n)
			for b.Loop() {
				if w := ask(h, http.MethodGet, "/", nil); w.Code != http.StatusOK {
					b.Fatal(w.Code)
				}
			}
		})
	}
}

func BenchmarkFilteredOverview(b *testing.B) {
	_, h := siteWith(b, 10000)
	for _, query := range []string{"s0012", "example", "192.0.2.1", "web1.example.net", "health:bad"} {
		b.Run(query, func(b *testing.B) {
			for b.Loop() {
				if w := ask(h, http.MethodGet, "/?q="+query, nil); w.Code != http.StatusOK {
					b.Fatal(w.Code)
				}
			}
		})
	}
}

func BenchmarkFilteredEvents(b *testing.B) {
	_, h := siteWith(b, 10000)
	const suffix = "example.org."
	var parts []string // all services have them in their names
	for length := 1; length <= len(suffix); length++ {
		for i := range len(suffix) - length + 1 {
			parts = append(parts, suffix[i:i+length])
		}
	}
	for name, query := range map[string]string{
		"letters": strings.Repeat("e+x+a+m+p+l+o+r+g+s+", 15),
		"parts":   strings.Join(parts, "+"),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if w := ask(h, http.MethodGet, "/events?q="+query, nil); w.Code != http.StatusOK {
					b.Fatal(w.Code)
				}
			}
		})
	}
}

// Open pages must not take all processors from the probes, and a reader must not wait behind these pages.
func TestUpdatesOfTheOverviewTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isSlow atomic.Bool
		var computing atomic.Int32
		goOn := make(chan struct{})
		_, h := siteWith(t, 2, func(o *api.Options) {
			reports := o.Reports
			o.Reports = func() []*rota.Report {
				if isSlow.Load() {
					computing.Add(1)
					<-goOn
				}
				return reports()
			}
		})
		asScript := func(reason string) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				r.Header.Set("Rota-Update", reason)
				h.ServeHTTP(w, r)
			}
		}
		askOnce(h, http.MethodGet, "/", nil) // The later requests share this fingerprint.
		isSlow.Store(true)
		var pages sync.WaitGroup
		load := func(from http.Handler, wantComputing int32) {
			pages.Go(func() {
				if w := askOnce(from, http.MethodGet, "/", nil); w.Code != http.StatusOK {
					t.Errorf("a page has the status %d", w.Code)
				}
			})
			synctest.Wait()
			if got := computing.Load(); got != wantComputing {
				t.Errorf("%d pages are computed at once, want %d", got, wantComputing)
			}
		}
		load(asScript("1"), 1)
		load(asScript("1"), 1)
		load(h, 2)
		load(asScript("search"), 3)
		close(goOn)
		pages.Wait()
	})
}
