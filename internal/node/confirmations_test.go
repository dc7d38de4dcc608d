package node

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// pastState is an old state of a service with endpoints 192.0.2.1, 192.0.2.2 and so on, with the current reports of one
// vantage.
type pastState struct {
	t    *testing.T
	spec rota.Spec
	*state.State
}

var webCheck = rota.Check{Name: "web", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}

const webName = rota.Name("www.example.org.")

func newPastState(t *testing.T, endpoints int) *pastState {
	p := &pastState{t: t, State: new(state.State), spec: rota.Spec{
		Vantages: []rota.Vantage{{Name: "a", Site: "a"}},
		Services: []rota.Service{{Name: webName, TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{"dns"}, Zone: "example.org."}},
	}}
	p.configure(endpoints)
	return p
}

func (p *pastState) apply(e state.Event) {
	p.t.Helper()
	e.Index, e.At = p.Index()+1, time.Now()
	next, err := p.Apply(e)
	if err != nil {
		p.t.Fatal(err)
	}
	p.State = next
}

func (p *pastState) configure(endpoints int) {
	p.t.Helper()
	spec := p.spec
	spec.Services = slices.Clone(spec.Services)
	spec.Services[0].Endpoints = nil
	for i := range endpoints {
		a := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
		spec.Services[0].Endpoints = append(spec.Services[0].Endpoints, rota.Endpoint{Address: a, Weight: 1, Checks: []rota.Use{{Check: &webCheck}}})
	}
	p.spec = spec
	p.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
}

func (p *pastState) target(i int) rota.TargetID {
	return rota.NewTarget(p.spec.Services[0].Endpoints[i].Address, webCheck).ID
}

// judge puts verdicts on the endpoints into the state.
func (p *pastState) judge(status ...rota.Status) {
	p.t.Helper()
	e := state.Event{Kind: state.EventVerdicts}
	for i, s := range status {
		e.Verdicts = append(e.Verdicts, rota.Verdict{Target: p.target(i), Status: s})
	}
	p.apply(e)
}

// reports returns what the vantage reports now.
func (p *pastState) reports(status ...rota.Status) []*rota.Report {
	r := &rota.Report{Vantage: "a", Seq: 1, At: time.Now()}
	for i, s := range status {
		r.Opinions = append(r.Opinions, &rota.Opinion{Target: p.target(i), Status: s})
	}
	slices.SortFunc(r.Opinions, func(a, b *rota.Opinion) int { return cmp.Compare(a.Target, b.Target) })
	return []*rota.Report{r}
}

// An endpoint that was not probed since the start is never confirmed, however long that takes.
func TestConfirmations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e confirmations
		p := newPastState(t, 2)
		p.judge(rota.Up, rota.Up)
		want := func(what string, reports []*rota.Report, want ...string) {
			t.Helper()
			e.update(p.State, reports, time.Now())
			if got := fmt.Sprint(e.unconfirmed(p.State, webName)); got != fmt.Sprint(want) {
				t.Errorf("%s: unconfirmed are %s, want %s", what, got, want)
			}
		}
		want("nothing was heard", nil, "192.0.2.1", "192.0.2.2")
		time.Sleep(1000 * time.Hour)
		want("still nothing", nil, "192.0.2.1", "192.0.2.2")
		want("the second is not known", p.reports(rota.Up, rota.Unknown), "192.0.2.2")
		want("the state has not taken in that it is down", p.reports(rota.Up, rota.Down), "192.0.2.2")
		p.judge(rota.Up, rota.Down)
		want("now it has", p.reports(rota.Up, rota.Down))
		want("silence later", nil)
		p.configure(3)
		want("an endpoint is new", nil, "192.0.2.3")
	})
}

// pastSource shows a past state to a publisher.
type pastSource struct {
	mu      sync.Mutex // guards the fields below
	past    *pastState
	seen    confirmations
	heard   []*rota.Report
	changed lifecycle.Signal
}

func (s *pastSource) State() *state.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen.update(s.past.State, s.heard, time.Now())
	return s.past.State
}

func (s *pastSource) unconfirmed(n rota.Name) []netip.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen.unconfirmed(s.past.State, n)
}

func (s *pastSource) Changed() <-chan struct{} { return s.changed.Wait() }

func (s *pastSource) set(change func()) {
	s.mu.Lock()
	change()
	s.mu.Unlock()
	s.changed.Fire()
}

// An endpoint went down while rota was stopped, and somebody removed it from the DNS. After the start rota finds it
// down, but it takes a second, or an hour, to order that. Meanwhile the old state does not bring it back.
func TestSlowLogPublishesNothingUnconfirmed(t *testing.T) {
	for _, takes := range []time.Duration{time.Second, time.Hour} {
		t.Run(takes.String(), func(t *testing.T) {
			zones := filepath.Join(t.TempDir(), "zones.yaml")
			if err := os.WriteFile(zones, []byte("- {Name: example.org, Records: [{Name: www, Type: A, Value: 192.0.2.1, TTL: 30}]}\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				dns, err := mock.New(mock.Options{Zones: zones})
				if err != nil {
					t.Fatal(err)
				}
				holds := func(when, want string) {
					t.Helper()
					got, err := dns.Read(t.Context(), "example.org.", []rota.Key{{Name: webName, Type: rota.TypeA}})
					if err != nil || len(got.Sets) != 1 || fmt.Sprint(got.Sets[0].Data) != want {
						t.Errorf("%s the DNS holds %v, want %s (%v)", when, got.Sets, want, err)
					}
				}
				s := &pastSource{past: newPastState(t, 2)}
				s.past.judge(rota.Up, rota.Up)
				ctx, stop := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				p := publish.New(publish.Options{
					Name: "dns", Backend: dns, Source: s, Owner: func() string { return "test" },
					UnconfirmedEndpoints: s.unconfirmed,
				})
				wg.Go(func() {
					if err := p.Run(ctx, 1); err != nil {
						t.Error(err)
					}
				})
				s.set(func() { s.heard = s.past.reports(rota.Up, rota.Down) })
				time.Sleep(takes)
				holds("before the verdict is ordered", "[192.0.2.1]")
				s.set(func() { s.past.judge(rota.Up, rota.Down) })
				time.Sleep(time.Minute)
				holds("after it was", "[192.0.2.1]")
				s.set(func() {
					s.heard = s.past.reports(rota.Up, rota.Up)
					s.past.judge(rota.Up, rota.Up)
				})
				time.Sleep(time.Minute)
				holds("when it has come back", "[192.0.2.1 192.0.2.2]")
				stop()
				wg.Wait()
			})
		})
	}
}
