package api

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestPercentIsNeverRoundedUp(t *testing.T) {
	for percent, want := range map[float64]string{100: "100 %", 99.9999999: "99.999 %", 99.996: "99.99 %", 99.1: "99.10 %", 0: "0 %"} {
		if got := PercentText(percent); got != want {
			t.Errorf("%v: got %s, want %s", percent, got, want)
		}
	}
}

// past writes the history and the incidents of services that have a main server and a standby.
type past struct {
	at        time.Time
	store     *history.Store
	incidents incident.Entries
}

func newPast(begin time.Time, services []*rota.Service) *past {
	p := &past{at: begin}
	p.store = history.New(func() time.Time { return p.at })
	p.store.Resume()
	p.record(services, history.Up, 1)
	return p
}

// record sets the health and the share of the main servers.
func (p *past) record(services []*rota.Service, health history.State, share float64) {
	for _, svc := range services {
		main, standby := svc.Endpoints[0].Address, svc.Endpoints[1].Address
		p.store.SetService(svc.Name, health, true, []history.Endpoint{{Address: main, State: health}, {Address: standby, State: history.Up}})
		p.store.SetAnswer(svc.Name, history.Answer{TTL: 30, Endpoints: []history.Answered{
			{Address: main, Health: health, Share: share}, {Address: standby, Health: history.Up, Share: 1 - share},
		}})
	}
}

// failOver loses 15 seconds of each name, which is half the TTL.
func (p *past) failOver(services []*rota.Service, at time.Time, lasts time.Duration) {
	p.at = at
	p.record(services, history.Down, 0)
	p.at = at.Add(lasts)
	p.record(services, history.Up, 1)

	type object = map[string]any
	var names []string
	var members []object
	for _, svc := range services[:min(len(services), 20)] {
		names = append(names, svc.Name.Short())
		members = append(members, object{"endpoint": rota.EndpointID{Service: svc.Name, Address: svc.Endpoints[0].Address}})
	}
	entry, _ := json.Marshal(object{
		"id": fmt.Sprintf("%08x", len(p.incidents)), "services": names, "count": len(services), "members": members,
		"sites": []string{services[0].Endpoints[0].Site}, "episodes": []object{{"number": 1, "down": at, "ended": p.at}},
	})
	p.incidents = append(p.incidents, entry)
}

func (p *past) stop(at time.Time, lasts time.Duration) {
	p.at = at.Add(-time.Second) // the second of a stop still counts
	p.store.Pause()
	p.at = at.Add(lasts)
	p.store.Resume()
}

// giveTo ends the past at the present of a server.
func (p *past) giveTo(tb testing.TB, s *Server) {
	p.at = s.Reader.o.Now()
	s.Reader.o.History = StoredHistory{p.store}
	if err := s.Reader.o.Incidents.Add(p.incidents, p.at); err != nil {
		tb.Fatal(err)
	}
}

func TestAvailabilityReport(t *testing.T) {
	f, spec := statustest.NewLog(), &rota.Spec{Vantages: statustest.Vantages}
	for _, name := range []string{"a.example.org", "new.example.org", "www.example.org"} {
		svc := statustest.Service(name, "192.0.2.1", "192.0.2.2")
		svc.Endpoints[1].Priority = svc.Endpoints[0].Priority + 1
		spec.Services = append(spec.Services, svc)
	}
	f.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
	o := options(t, f)
	october := func(day, hour int) time.Time { return time.Date(2026, time.October, day, hour, 0, 0, 0, time.UTC) }
	o.Now = func() time.Time { return october(45, 12) }
	s := server(t, o)
	www := []*rota.Service{&spec.Services[2]}
	p := newPast(october(-5, 0), []*rota.Service{&spec.Services[0], www[0]})
	p.failOver(www, october(-2, 0), time.Hour)
	p.stop(october(5, 0), day)
	p.failOver(www, october(10, 0), 6*time.Hour)
	p.failOver(www, october(31, 22), 5*time.Hour)
	p.failOver(www, october(40, 0), time.Hour)
	p.giveTo(t, s)

	const month = "since=2026-10-01&until=2026-11-01"
	const ofWWW = "www.example.org 99.99 %, lost 30s, 2 incidents, main 98.88 %, unobserved 24h0m0s"
	for query, want := range map[string][]string{
		month: {
			"a.example.org 100 %, lost 0s, 0 incidents, main 100 %, unobserved 24h0m0s",
			"new.example.org no data, lost 0s, 0 incidents, main 0 %, unobserved 744h0m0s", ofWWW,
		},
		month + "&name=www.example.org&name=WWW.example.org.": {ofWWW},
		"name=www.example.org&since=2026-11-01&until=2026-12-01": {
			"www.example.org 99.99 %, lost 15s, 2 incidents, main 98.76 %, unobserved 0s",
		},
		"name=www.example.org&since=2026-10-05&until=2026-10-06": {
			"www.example.org no data, lost 0s, 0 incidents, main 0 %, unobserved 24h0m0s",
		},
		"name=www.example.org": {"www.example.org 99.99 %, lost 30s, 2 incidents, main 99.16 %, unobserved 0s"},
	} {
		var got []string
		for _, x := range decode[AvailabilityReport](t, get(s, "/api/v1/availability?"+query)).Items {
			got = append(got, fmt.Sprintf("%s %s, lost %v, %d incidents, main %s, unobserved %v",
				x.Service, x.Text(), x.Unavailable, x.Incidents, PercentText(x.Main.Percent), x.Unobserved))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s:\ngot  %q\nwant %q", query, got, want)
		}
	}

	onPage := decode[HistoryView](t, get(s, "/api/v1/history?name=www.example.org")).Availability[0].Periods[2]
	inReport := decode[AvailabilityReport](t, get(s, "/api/v1/availability?name=www.example.org&since=90d")).Items[0]
	if *inReport.Percent != *onPage.Percent || inReport.Unavailable != time.Minute || inReport.Incidents != 4 {
		t.Errorf("90 days: the report has %+v, and the page has %+v", inReport, onPage)
	}
	if got := decode[List[incident.Incident]](t, get(s, "/api/v1/incidents?since=2026-11-01")).Items; len(got) != 2 {
		t.Errorf("got %d incidents since November, want the two that the report counts", len(got))
	}

	if got := decode[List[incident.Incident]](t, get(s, "/api/v1/incidents?"+month)).Items; len(got) != 2 {
		t.Errorf("got %d incidents in October, want the two that the report counts", len(got))
	}

	for query, want := range map[string]string{
		"since=401d":                        "only the last 400 days; use 400d, or a date after 2025-10-10",
		"since=4000d":                       "only the last 400 days",
		"since=-1h":                         "want a duration",
		"since=2025-10-10":                  "only the last 400 days",
		"since=2026-12-01":                  "before the end of the period",
		"since=2026-10-02&until=2026-10-02": "before the end of the period",
		"until=2026-13-01":                  "want a duration",
		"name=ww.example.org":               "did you mean www.example.org",
	} {
		w := get(s, "/api/v1/availability?"+query)
		if w.Code == http.StatusOK {
			t.Errorf("%s is not refused", query)
		}
		statustest.Mentions(t, w.Body.String(), want)
	}
}

// busyQuarter returns 90 days in which rota restarts once a day, 15 hosts fail on each day, and everything fails on every
// tenth day.
func busyQuarter(services []*rota.Service, end time.Time) *past {
	rng, onHost := rand.New(rand.NewPCG(1, 2)), map[netip.Addr][]*rota.Service{}
	for _, svc := range services {
		onHost[svc.Endpoints[0].Address] = append(onHost[svc.Endpoints[0].Address], svc)
	}
	someMinutes := func() time.Duration { return time.Duration(60+rng.IntN(3000)) * time.Second }
	p := newPast(end.Add(-90*day), services)
	for days := range 90 {
		midnight := end.Add(time.Duration(days-90) * day)
		for hour := range time.Duration(15) {
			host := services[rng.IntN(len(services))].Endpoints[0].Address
			p.failOver(onHost[host], midnight.Add(hour*time.Hour), someMinutes())
		}
		p.stop(midnight.Add(16*time.Hour), someMinutes())
		if days%10 == 9 {
			p.failOver(services, midnight.Add(20*time.Hour), someMinutes())
		}
	}
	return p
}

func BenchmarkAvailabilityReport(b *testing.B) {
	for _, services := range []int{20, *benchServices} {
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			s := ordinary(b, services, 0, "in-step")
			busyQuarter(slices.Collect(s.Reader.o.LocalState().ServiceList().All()), s.Reader.o.Now()).giveTo(b, s)
			for b.Loop() {
				fetch(b, s, http.StatusOK, "availability?since=90d")
			}
		})
	}
}
