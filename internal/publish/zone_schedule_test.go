package publish

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/chance"
)

// A thousand changes a minute cause few writes, and the newest records are written at the end.
func TestCoalescing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		run(t, defaultOptions(w, f), 1)
		for i := range 1000 {
			time.Sleep(60 * time.Millisecond)
			if i%2 == 0 {
				w.Down("192.0.2.1")
			} else {
				w.Up("192.0.2.1")
			}
		}
		w.Down("192.0.2.1")
		time.Sleep(2 * time.Second)
		if n := f.written(); n > 63 {
			t.Errorf("%d writes in a minute, want at most one a second", n)
		}
		if got := f.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
			t.Errorf("www is %v", got)
		}
	})
}

// A DNS server that does not answer is asked less and less often, and gets one write at the end.
func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		p := run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Second)
		f.set(func() { f.dark, f.reads = true, 0 })
		before := f.written()
		for range 600 { // ten minutes
			w.Down("192.0.2.1")
			time.Sleep(500 * time.Millisecond)
			w.Up("192.0.2.1")
			time.Sleep(500 * time.Millisecond)
		}
		w.Down("192.0.2.1")
		f.set(func() {
			if f.reads < 12 || f.reads > 60 {
				t.Errorf("%d attempts in ten dark minutes, want about 25", f.reads)
			}
			f.dark = false
		})
		if s := p.Status().Zones[0]; s.Failures < 10 || s.Reasons[0].Code != provider.CodeUnreachable {
			t.Errorf("status %+v", s)
		}
		time.Sleep(46 * time.Second)
		if n := f.written() - before; n != 1 {
			t.Errorf("%d writes once it answers again, want 1", n)
		}
		if got := f.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
			t.Errorf("www is %v", got)
		}
	})
}

// Each zone is read once per ReadEvery. Changes of others are undone, and otherwise nothing is written.
func TestReadEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
		var lines strings.Builder
		o := defaultOptions(w, f)
		o.Log = slog.New(slog.NewTextHandler(&lines, nil))
		p := run(t, o, 1)
		time.Sleep(time.Hour)
		f.set(func() {
			if f.reads < 50 || f.reads > 75 || len(f.tries) != 2 {
				t.Errorf("%d reads and %d writes in an hour, want 60 and 2", f.reads, len(f.tries))
			}
			f.zone[rota.Key{Name: "www.example.test.", Type: rota.TypeA}] = rota.RRset{
				Name: "www.example.test.", Type: rota.TypeA, TTL: 5, Data: []string{"203.0.113.1"},
			}
		})
		time.Sleep(70 * time.Second)
		if got := f.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.1"}) {
			t.Errorf("www is %v", got)
		}
		if s := p.Status().Zones[0]; s.Repairs != 1 {
			t.Errorf("status %+v", s)
		}
		if strings.Count(lines.String(), "somebody else") != 1 {
			t.Errorf("the repair must be logged once:\n%s", lines.String())
		}
	})
}

// If a DNS asks for a pause, rota waits, up to a limit, and then writes the newest records once. A DNS can never
// shorten a pause.
func TestRetryAfter(t *testing.T) {
	for after, want := range map[time.Duration][2]int{
		0: {8, 60}, time.Millisecond: {8, 60}, 90 * time.Second: {4, 8}, 1000 * time.Hour: {2, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
			run(t, defaultOptions(w, f), 1)
			time.Sleep(2 * time.Second)
			tries := 0
			f.set(func() {
				f.patient = &provider.Reason{Code: provider.CodeRateLimited, Transient: true, After: after, Text: "429"}
				tries = len(f.tries)
			})
			for range 300 {
				w.Down("192.0.2.1")
				time.Sleep(time.Second)
				w.Up("192.0.2.1")
				time.Sleep(time.Second)
			}
			w.Down("192.0.2.1")
			f.set(func() {
				f.patient = nil
				if n := len(f.tries) - tries; n < want[0] || n > want[1] {
					t.Errorf("Retry-After %v: %d tries in 10 minutes, want %v", after, n, want)
				}
				tries = len(f.tries)
			})
			time.Sleep(provider.MaxAfter + time.Minute)
			f.set(func() {
				if n := len(f.tries) - tries; n != 1 {
					t.Errorf("Retry-After %v: %d writes once it is allowed again, want 1", after, n)
				}
			})
		})
	}
}

// counted is a DNS with several zones that counts its requests.
type counted struct {
	*fake
	reads   map[rota.Name][]time.Time // by zone; guarded by the fake's mu, as all here
	changes map[rota.Name]int
	finds   int
	urgent  int   // reads that cannot wait
	full    error // what reads that can wait get
}

func newCounted(t testing.TB) *counted {
	return &counted{fake: newFake(t), reads: map[rota.Name][]time.Time{}, changes: map[rota.Name]int{}}
}

func (c *counted) Zone(ctx context.Context, n rota.Name) (rota.Name, error) {
	c.set(func() { c.finds++ })
	return c.fake.Zone(ctx, n)
}

func (c *counted) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	var full error
	c.set(func() {
		c.reads[zone] = append(c.reads[zone], time.Now())
		if !provider.UrgencyOf(ctx).IsRoutine() {
			c.urgent++
		} else {
			full = c.full
		}
	})
	if full != nil {
		return provider.Reading{}, full
	}
	return c.fake.Read(ctx, zone, keys)
}

func (c *counted) Write(ctx context.Context, b provider.Batch) (int, error) {
	c.set(func() { c.changes[b.Zone]++ })
	return c.fake.Write(ctx, b)
}

// count returns the reads and writes of a zone since the last count, and begins anew.
func (c *counted) count(zone rota.Name) (n [2]int) {
	c.set(func() {
		n = [2]int{len(c.reads[zone]), c.changes[zone]}
		delete(c.reads, zone)
		delete(c.changes, zone)
	})
	return n
}

// The DNS is read after changes and once per read_every, however often vantages report.
func TestRequests(t *testing.T) {
	const every = 5 * time.Minute
	for _, nodes := range []int{0, 1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := newCounted(t)
			w := publishtest.NewSource(t, publishtest.InTenZones("192.0.2.1", "192.0.2.2")...).Up("192.0.2.1", "192.0.2.2")
			o := defaultOptions(w, c)
			o.ReadEvery = every
			w.Reported(nodes)
			p := run(t, o, 1)
			each := func(when string, want [2]int) {
				t.Helper()
				for _, v := range w.Spec.Services {
					if got := c.count(v.Zone); got != want {
						t.Errorf("%d nodes, %s: %v reads and writes of %s, want %v", nodes, when, got, v.Zone, want)
					}
				}
			}
			time.Sleep(time.Minute)
			each("the first start", [2]int{3, 2}) // the fence, all, and what was written
			p.stop()
			run(t, o, 2)
			time.Sleep(time.Minute)
			each("a restart", [2]int{2, 1}) // the fence, and all
			c.set(func() { c.urgent = 0 })

			time.Sleep(time.Hour)
			c.set(func() {
				for zone, reads := range c.reads {
					for i, at := range reads[1:] {
						if gap := at.Sub(reads[i]); gap < every*9/10 || gap > every*11/10 {
							t.Errorf("%d nodes: %s is read again after %v, want %v", nodes, zone, gap, every)
						}
					}
				}
				if len(c.reads) != publishtest.InZones || len(c.changes) > 0 || c.urgent > 0 {
					t.Errorf("%d nodes: %d zones are read and %d written at rest, %d times as if it could not wait", nodes, len(c.reads), len(c.changes), c.urgent)
				}
				clear(c.reads)
			})

			w.Down("192.0.2.1")
			time.Sleep(2 * time.Second)
			for _, v := range w.Spec.Services {
				if got := c.data(string(v.Name), rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
					t.Errorf("%d nodes: two seconds after the death %s is %v", nodes, v.Name, got)
				}
			}
			each("a death", [2]int{2, 1})
			w.Up("192.0.2.1")
			time.Sleep(2 * time.Second)
			each("its return", [2]int{2, 1})
		})
	}
}

// What waits for something else than the DNS does not have it asked more often.
func TestRequestsWhileWaiting(t *testing.T) {
	const every = 5 * time.Minute
	never := func(v *rota.Service) { v.Safety.MaxChange = rota.MaxChange{Per: time.Hour} }
	for _, x := range []struct {
		name   string
		change func(*rota.Service)
		set    func(*Options, *counted)
		code   provider.Code
	}{
		{"held by a limit", never, nil, provider.CodeHeld},
		{"frozen", nil, func(o *Options, _ *counted) { o.Frozen = named("a test") }, provider.CodeFrozen},
		{"a dry run", nil, func(o *Options, _ *counted) { o.DryRun = true }, provider.CodeDryRun},
		{"another owner", nil, func(_ *Options, c *counted) {
			c.zone[provider.FenceKey("example.test.")] = provider.Fence{Owner: "other", Epoch: 1}.RRset("example.test.")
		}, provider.CodeConflict},
		{"records of somebody else", nil, func(o *Options, c *counted) {
			o.Registry = &Registry{}
			c.put("www.example.test.", rota.TypeA, "192.0.2.9")
		}, provider.CodeNotOwned},
		{"no zone", func(v *rota.Service) { v.Name, v.Zone = "www.elsewhere.test.", "" }, nil, provider.CodeNoZone},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCounted(t)
				v := publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")
				if x.change != nil {
					x.change(&v)
				}
				w := publishtest.NewSource(t, v).Up("192.0.2.1", "192.0.2.2")
				o := defaultOptions(w, c)
				o.ReadEvery = every
				if x.set != nil {
					x.set(&o, c)
				}
				w.Reported(3)
				p := run(t, o, 1)
				time.Sleep(time.Minute)
				w.Down("192.0.2.1")
				time.Sleep(time.Hour)
				if got := reasonCode(p.Publisher); got != x.code {
					t.Fatalf("it says %q, want %q", got, x.code)
				}
				c.count("example.test.")
				c.set(func() { c.finds = 0 })
				time.Sleep(time.Hour)
				if n := c.count("example.test.")[0] + c.finds; n < 11 || n > 13 {
					t.Errorf("asked %d times in an hour, want 12", n)
				}
			})
		})
	}
}

// A provider that has no room for looks keeps nobody waiting for a change.
func TestRoutineKeepsNobodyWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCounted(t)
		c.full = &provider.Reason{Code: provider.CodeRateLimited, Transient: true, After: provider.MaxAfter, Text: "the rest is kept for changes"}
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		p := run(t, defaultOptions(w, c), 1)
		time.Sleep(time.Hour)
		if got := reasonCode(p.Publisher); got != provider.CodeRateLimited {
			t.Fatalf("it says %q", got)
		}
		w.Down("192.0.2.1")
		time.Sleep(2 * time.Second)
		if got := c.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
			t.Errorf("www is %v", got)
		}
	})
}

func TestOnlyNewRefusalsAreRetriedAtOnce(t *testing.T) {
	zone, name := provider.Reason{Code: provider.CodeDenied}, provider.Reason{Code: provider.CodeRefused, Name: "www.example.test."}
	var r refusalRetry
	for _, step := range []struct {
		what   string
		reason provider.Reason
		again  bool
	}{
		{"the first refusal", zone, true},
		{"another one in the retry", name, false},
		{"the same after a pause", name, false},
		{"another one after a pause", zone, true},
		{"no refusal", provider.Reason{Code: provider.CodeUnreachable}, false},
		{"the DNS asks for a pause", provider.Reason{Code: provider.CodeDenied, After: time.Minute}, false},
	} {
		if again := r.after([]*provider.Reason{&step.reason}); again[&step.reason] != step.again {
			t.Errorf("%s: want %v", step.what, step.again)
		}
	}
}

func TestRefusedNameKeepsTheWords(t *testing.T) {
	r := provider.Reason{Code: provider.CodeRefused, Text: "locked by ticket 7"}
	if rewordAsRefusedName(&r); !strings.HasSuffix(r.Text, ": locked by ticket 7") {
		t.Error(r.Text)
	}
}

// slowBackend is a DNS with slow writes.
type slowBackend struct {
	*fake
	takes time.Duration
}

func (s slowBackend) Write(ctx context.Context, b provider.Batch) (int, error) {
	time.Sleep(s.takes)
	return s.fake.Write(ctx, b)
}

// A slow write of old changes does not delay new ones.
func TestNewestWinsInALongWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var services []rota.Service
		for i := range 200 {
			services = append(services, publishtest.Service(fmt.Sprintf("s%03d.example.test", i), "192.0.2.1", "192.0.2.2"))
		}
		f := newFake(t)
		w := publishtest.NewSource(t, services...).Up("192.0.2.1", "192.0.2.2")
		f.caps.Batch = 1
		p := run(t, defaultOptions(w, slowBackend{f, 5 * time.Second}), 1)
		time.Sleep(time.Hour)
		holding := func(a string) int { return strings.Count(f.dump(), a) }
		if n := holding("192.0.2.1"); n != 200 {
			t.Fatalf("%d names, want 200", n)
		}
		w.Down("192.0.2.1")
		time.Sleep(time.Minute)
		w.Up("192.0.2.1").Down("192.0.2.2")
		time.Sleep(40 * time.Second)
		if n, m := holding("192.0.2.1"), holding("192.0.2.2"); n < 180 || m == 200 {
			t.Errorf("%d names have what lives again and %d what died since", n, m)
		}
		if s := p.Status().Zones[0]; s.LastSuccess.After(time.Now().Add(-time.Minute)) {
			t.Errorf("what is half done is called a success of %v", s.LastSuccess)
		}
		time.Sleep(30 * time.Minute)
		if n, m := holding("192.0.2.1"), holding("192.0.2.2"); n != 200 || m != 0 {
			t.Errorf("in the end %d names have what lives and %d what does not", n, m)
		}
		if s := p.Status().Zones[0]; len(s.Reasons) > 0 || s.Drift > 0 {
			t.Errorf("status %+v", s)
		}
	})
}

func TestSeedDecidesThePauses(t *testing.T) {
	tries := func(seed chance.Seed) (times []time.Time) {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.patient = &provider.Reason{Code: provider.CodeUnreachable, Transient: true}
			o := defaultOptions(publishtest.NewSource(t, withStandby()).Up(mainAddress, otherAddress), f)
			o.Jitter = seed
			run(t, o, 1)
			time.Sleep(2 * time.Minute)
			f.set(func() { times = slices.Clone(f.tries) })
		})
		return times
	}
	for _, c := range []struct {
		one, other chance.Seed
		same       bool
	}{{1, 1, true}, {1, 2, false}, {0, 0, false}} {
		if same := slices.EqualFunc(tries(c.one), tries(c.other), time.Time.Equal); same != c.same {
			t.Errorf("the seeds %d and %d give the same pauses: %t, want %t", c.one, c.other, same, c.same)
		}
	}
}
