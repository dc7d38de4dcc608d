package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// countedDNS records when it is read and written.
type countedDNS struct {
	provider.Backend
	mu     sync.Mutex // guards the fields below
	reads  map[rota.Name][]time.Time
	writes int
}

func (c *countedDNS) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	c.mu.Lock()
	c.reads[zone] = append(c.reads[zone], time.Now())
	c.mu.Unlock()
	return c.Backend.Read(ctx, zone, keys)
}

func (c *countedDNS) Write(ctx context.Context, b provider.Batch) (int, error) {
	c.mu.Lock()
	c.writes++
	c.mu.Unlock()
	return c.Backend.Write(ctx, b)
}

// begin returns the counts and resets them.
func (c *countedDNS) begin() (reads map[rota.Name][]time.Time, writes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reads, writes = c.reads, c.writes
	c.reads, c.writes = map[rota.Name][]time.Time{}, 0
	return reads, writes
}

// The leader reads a DNS every read_every and not more often, whatever the vantages report. An endpoint that goes down
// is removed at once.
func TestNodeAtRest(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const zones = 10
	for _, vantages := range [][]string{{"a"}, {"a", "b", "c"}} {
		t.Run(strings.Join(vantages, " "), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			file, text := "", "services:\n"
			for i := range zones {
				file += fmt.Sprintf("- {Name: z%d.test, SOA: {MName: ns1, RName: hostmaster, Serial: 1}, Records: []}\n", i)
				text += fmt.Sprintf("  www.z%d.test: {endpoints: [192.0.2.1, 192.0.2.2], check: \"tcp://{}:80\", publish: p}\n", i)
			}
			if err := os.WriteFile(filepath.Join(dir, "zones"), []byte(file), 0o600); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				cfg := parsed(t, "node: {name: a, data_dir: %q}\napi: {listen: \"\"}\npublish: {p: {type: mock, zones: %q, read_every: 5m}}\n%s", filepath.Join(dir, "data"), filepath.Join(dir, "zones"), text)
				n, err := New(cfg, slog.New(slog.DiscardHandler))
				if err != nil {
					t.Fatal(err)
				}
				dns := &countedDNS{reads: map[rota.Name][]time.Time{}}
				now := *n.current.Load()
				built, err := build.After(new(state.State), cfg, func(p config.Publisher, _ provider.ServiceStatuses) (provider.Backend, error) {
					dns.Backend, err = build.BackendOf(p, nil)
					return dns, err
				})
				if err != nil {
					t.Fatal(err)
				}
				now.publishers = n.own.Load().publishing.newPublishers(built)
				n.current.Store(&now)

				ctx, cancel := context.WithCancel(t.Context())
				var parts sync.WaitGroup
				defer func() {
					cancel()
					parts.Wait()
					n.own.Load().raft.Close()
				}()
				parts.Go(func() { _ = n.own.Load().reporting.followState(ctx) })
				parts.Go(func() { _ = n.file.Run(ctx) })
				parts.Go(func() { _ = n.own.Load().lead(ctx) })
				time.Sleep(5 * time.Second)
				var all []rota.Vantage
				for _, v := range vantages {
					all = append(all, rota.Vantage{Name: v, Site: v, Agent: v != "a"})
				}
				if _, err := n.own.Load().raft.Append(ctx, state.Event{Kind: state.EventVantages, Vantages: all}); err != nil {
					t.Fatal(err)
				}
				seen := &sharedResults{n: n, changed: make(chan struct{})}
				for _, v := range vantages {
					parts.Go(func() {
						_ = (&cluster.Outbox{
							Vantage: v, Report: seen.report, ReportChanged: seen.change, Table: n.own.Load().raft.Table, TableChanged: n.mode.Changed,
							Send: func(_ context.Context, b []byte) error { return n.own.Load().reporting.inbox.Receive(v, "", 0, b) },
						}).Run(ctx)
					})
				}
				time.Sleep(5 * time.Minute)
				if got := len(n.State().Spec().Vantages); got != len(vantages) {
					t.Fatalf("%d vantages", got)
				}
				dns.begin()
				time.Sleep(time.Hour)
				reads, writes := dns.begin()
				for zone, at := range reads {
					for i, next := range at[1:] {
						if gap := next.Sub(at[i]); gap < 4*time.Minute+30*time.Second || gap > 5*time.Minute+30*time.Second {
							t.Errorf("%s is read again after %v", zone, gap)
						}
					}
				}
				if len(reads) != zones || writes > 0 {
					t.Errorf("%d zones are read and there are %d writes at rest", len(reads), writes)
				}
				seen.kill("192.0.2.1")
				time.Sleep(5 * time.Second)
				for i := range zones {
					zone := rota.Name(fmt.Sprintf("z%d.test.", i))
					have, err := dns.Backend.Read(ctx, zone, []rota.Key{{Name: "www." + zone, Type: rota.TypeA}})
					if err != nil || len(have.Sets) != 1 || !slices.Equal(have.Sets[0].Data, []string{"192.0.2.2"}) {
						t.Errorf("after the death %s has %v, %v", zone, have.Sets, err)
					}
				}
			})
		})
	}
}

// sharedResults are the results of all vantages: every endpoint is up, except one.
type sharedResults struct {
	n       *Node
	mu      sync.Mutex // guards the fields below
	dead    string
	changed chan struct{}
}

func (x *sharedResults) report() *rota.Report {
	x.mu.Lock()
	defer x.mu.Unlock()
	r := &rota.Report{}
	for _, t := range x.n.State().Targets() {
		o := &rota.Opinion{Target: t.ID, Status: rota.Up}
		if t.Address.String() == x.dead {
			o.Status = rota.Down
		}
		r.Opinions = append(r.Opinions, o)
	}
	return r
}

func (x *sharedResults) change() <-chan struct{} {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.changed
}

func (x *sharedResults) kill(address string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.dead = address
	close(x.changed)
	x.changed = make(chan struct{})
}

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

// A name that a write has damaged is right again, so its zone is in step, and people still learn what happened.
func TestDamageIsShown(t *testing.T) {
	now := time.Now()
	damage := &provider.Reason{Code: provider.CodeDamaged, Name: "www.example.org.", Text: "a write left it empty"}
	z := publishedZone(publish.Status{Leading: true}, publish.ZoneStatus{LastTry: now, Damage: damage, Damaged: now})
	if z.State != "in-step" || z.Damage != damage.Error() || !z.Damaged.Equal(now) || !slices.Contains(z.Notes, z.Damage) {
		t.Errorf("%+v", z)
	}
}

// A node that has led says nothing about the DNS any more: the next leader changes it.
func TestFormerLeaderForgetsTheZone(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, "services: {www.example.test: {endpoints: [192.0.2.1], publish: bind}}")
		c.Advance(time.Minute)
		n := inside(c.Leader())
		records := func() (out []rota.RRset) {
			for _, p := range n.current.publisherStatus() {
				for _, z := range p.Zones {
					out = append(out, z.Records...)
				}
			}
			return out
		}
		if len(records()) == 0 {
			t.Fatal("the leader has read nothing")
		}
		c.Transfer("")
		c.Advance(time.Minute)
		if got := records(); n.Leads() || len(got) > 0 {
			t.Errorf("leads: %v; the DNS has %v", n.Leads(), got)
		}
	})
}

// The witness knows the expected answers also of the changes that it does not follow.
func TestChangesOfManyAnswers(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		const services = 1100 // more than package dnswatch follows
		c.Begin(1, func(int) string {
			text := "services:\n"
			for i := range services {
				text += fmt.Sprintf("  s%04d.example.test: {endpoints: [192.0.2.1]}\n", i)
			}
			return text
		})
		n := inside(c.Nodes[0])
		for _, name := range []rota.Name{"s0000.example.test.", "s1099.example.test."} {
			c.Await(string(name)+" has the expected answer", func() bool {
				all, err := n.dnsWatch.Ask(t.Context(), name, "")
				return err == nil && len(all) == 1 && len(all[0].Want) == 1 && slices.Equal(all[0].Want[0].Data, []string{"192.0.2.1"})
			})
		}
	})
}
