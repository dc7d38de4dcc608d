package api

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

var (
	benchServices = flag.Int("services", 10_000, "services in BenchmarkOrdinary")
	benchSites    = flag.Int("sites", 0, "sites in BenchmarkOrdinary, at most 7; with any, all services have places")
)

// ordinary returns a node whose services have two endpoints, a label, and an HTTP check that sends their name. Each host is in 20 services. The first
// hosts of one site are dead. The publisher's zone has the given state; unless that is in-step, it still has the dead addresses.
func ordinary(tb testing.TB, services, deadHosts int, zoneState string) *Server {
	f, spec, dead := statustest.NewLog(), &rota.Spec{Vantages: statustest.Vantages}, map[netip.Addr]bool{}
	apply := func(e state.Event) {
		e.At = statustest.Start
		if _, err := f.Append(tb.Context(), e); err != nil {
			tb.Fatal(err)
		}
	}
	for i, site := range []string{"ams", "fra", "gru", "hkg", "iad", "jnb", "kix"}[:*benchSites] {
		spec.Sites = append(spec.Sites, rota.Site{Name: site, Areas: []rota.Area{rota.AreaDefault, "DE", "BR", "HK", "US", "ZA", "JP"}[i : i+1]})
	}
	apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}})
	for i := range services {
		svc, host := statustest.Service(fmt.Sprintf("s%d.example.org", i)), i%(services/20)
		svc.Labels = map[string]string{"customer": fmt.Sprint("c", i)}
		if len(spec.Sites) > 0 {
			svc.Policy.Place = rota.PlaceNearest
		}
		web := &rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Timing: rota.DefaultTiming()}
		web.Host, web.Path = svc.Name.Short(), "/health"
		for j, site := range []string{"ams", "fra"} {
			a := netip.AddrFrom4([4]byte{10, byte(j), byte(host >> 8), byte(host)})
			svc.Endpoints = append(svc.Endpoints, rota.Endpoint{Address: a, Weight: 1, Site: site, Checks: []rota.Use{{Check: web}}})
			dead[a] = j == 0 && host < deadHosts
		}
		spec.Services = append(spec.Services, svc)
	}
	apply(state.Event{Kind: state.EventSpec, Spec: spec})
	now := statustest.Start.Add(time.Minute)
	var rs []*rota.Report
	for _, v := range statustest.Vantages {
		rs = append(rs, &rota.Report{Vantage: v.Name, Seq: 1, At: now})
	}
	var up, down []rota.Verdict
	for _, t := range f.State().Targets() {
		d := rota.Verdict{Target: t.ID, Status: rota.Up, Since: statustest.Start}
		if up = append(up, d); dead[t.Address] {
			d.Status = rota.Down
			down = append(down, d)
		}
		for _, r := range rs {
			r.Opinions = append(r.Opinions, &rota.Opinion{Target: t.ID, Status: d.Status, Since: statustest.Start})
		}
	}
	apply(state.Event{Kind: state.EventVerdicts, Verdicts: up})
	written := f.State()
	apply(state.Event{Kind: state.EventVerdicts, Verdicts: down})
	if zoneState == "in-step" {
		written = f.State()
	}
	z := status.PublishedZone{Zone: "example.org.", State: status.ZoneState(zoneState), Read: now}
	for svc := range written.ServiceList().All() {
		c := rota.Change{Old: written.WantsOf(svc, rota.DefaultPlace)[0].Set, New: f.State().WantsOf(svc, rota.DefaultPlace)[0].Set}
		if z.Records = append(z.Records, c.Old); zoneState == "held" && !c.Old.Equal(c.New) {
			z.Held = append(z.Held, rota.HeldChange{Why: "too many", Change: c, Forceable: true})
		}
	}
	o := Options{
		Source: f, Append: f.Append, Admission: auth.Admission{AnonymousRead: true},
		Reports: func() []*rota.Report { return rs }, Now: func() time.Time { return now },
		Publishers: func() []status.PublisherStatus {
			return []status.PublisherStatus{{Publisher: "cf", Zones: []status.PublishedZone{z}}}
		},
	}
	o.Registry = Metrics{Write: NewCollector(CollectorOptions{Source: f, Reports: o.Reports, Now: o.Now}).WriteMetrics}
	s, err := New(o)
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

// fetch returns the body of an answer that must have a status.
func fetch(tb testing.TB, s *Server, status int, target string) []byte {
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path.Join("/api/v1", target), nil))
	if w.Code != status {
		tb.Fatalf("%s: %d %s", target, w.Code, w.Body)
	}
	return w.Body.Bytes()
}

// BenchmarkMetrics scrapes 9,000 endpoints, which is nearly the most that still have series of their own.
func BenchmarkMetrics(b *testing.B) {
	s := ordinary(b, 4500, 0, "in-step")
	for b.Loop() {
		fetch(b, s, http.StatusOK, "../../metrics")
	}
}

func BenchmarkOrdinary(b *testing.B) {
	const name = "s0.example.org"
	for _, c := range []struct {
		name, zone string
		dead       int
	}{{"up", "in-step", 0}, {"dead host", "in-step", 1}, {"dead site", "in-step", *benchServices}, {"held", "held", 500}} {
		b.Run(c.name, func(b *testing.B) {
			s := ordinary(b, *benchServices, c.dead, c.zone)
			for _, requests := range [][]string{
				{"status", "services?limit=1", "overview", "vantages", "publishers?brief=true", "overrides", "freeze", "maintenance"},
				{"first pages", "services?limit=100", "endpoints?limit=100", "checks?limit=100"},
				{"one name", "services/" + name, "endpoints?match=" + name, "explain?name=" + name, "problems?service=" + name},
				{"metrics", "../../metrics"},
			} {
				b.Run(requests[0], func(b *testing.B) {
					for b.Loop() {
						for _, target := range requests[1:] {
							fetch(b, s, http.StatusOK, target)
						}
					}
				})
			}
			b.Run("findings", func(b *testing.B) {
				for b.Loop() {
					s.Reader.View().Findings()
				}
			})
			b.Run("notification", func(b *testing.B) {
				if c.name != "dead site" {
					b.Skip("only a dead site is told at once")
				}
				for b.Loop() {
					notifyOnce(b, s.Reader.View())
				}
			})
			b.Run("summary", func(b *testing.B) {
				for b.Loop() {
					if _, err := s.Reader.Summary(""); err != nil {
						b.Fatal(err)
					}
				}
			})
		})
	}
}

// cancelSender ends a notifier at its first message.
type cancelSender context.CancelFunc

func (cancel cancelSender) Send(_ context.Context, m notify.Message) (string, error) {
	cancel()
	_, err := json.Marshal(m)
	return "", err
}

// notifyOnce finds the problems, and makes a message of them.
func notifyOnce(b *testing.B, v *status.View) {
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	problems := func() (out []notify.Notice) {
		found := v.Findings()
		for i := range found {
			out = append(out, notify.Notice{Finding: &found[i]})
		}
		return out
	}
	view := notify.View{
		Now: v.Now, Receivers: []notify.Receiver{{Name: "pager", Kinds: []string{"down"}, Sender: cancelSender(cancel)}},
		All: notify.Topic{
			Keeper: "term 1", Problems: problems, Memory: func(string) string { return "" },
			Store: func(context.Context, string, string, string) error { return nil },
		},
	}
	if err := notify.New(func() notify.View { return view }, slog.New(slog.DiscardHandler)).Run(ctx); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkDissent measures a scrape, which compares the opinions of 5 vantages on 100,000 targets.
func BenchmarkDissent(b *testing.B) {
	f := statustest.NewLog()
	spec := &rota.Spec{}
	rs := make([]*rota.Report, 5)
	for i := range rs {
		name := fmt.Sprintf("v%d", i)
		spec.Vantages = append(spec.Vantages, rota.Vantage{Name: name, Site: name})
		rs[i] = &rota.Report{Vantage: name, Seq: 1, At: statustest.Start}
	}
	for i := range 1000 {
		svc := statustest.Service(fmt.Sprintf("s%d.example.org", i))
		for j := range 100 {
			a := netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), byte(j)})
			svc.Endpoints = append(svc.Endpoints, rota.Endpoint{Address: a, Weight: 1, Checks: []rota.Use{{Check: new(statustest.Check())}}})
		}
		spec.Services = append(spec.Services, svc)
	}
	if _, err := f.Append(b.Context(), state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec}); err != nil {
		b.Fatal(err)
	}
	for _, t := range f.State().Targets() {
		for _, r := range rs {
			r.Opinions = append(r.Opinions, &rota.Opinion{Target: t.ID, Status: rota.Up})
		}
	}
	c := NewCollector(CollectorOptions{Source: f, NoEndpoints: true, Reports: func() []*rota.Report { return rs }, Now: func() time.Time { return statustest.Start }})
	b.Run("scrape", func(b *testing.B) {
		for b.Loop() {
			if _, err := (Metrics{Write: c.WriteMetrics}).Gather(); err != nil {
				b.Fatal(err)
			}
		}
	})
}
