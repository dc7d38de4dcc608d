package publish

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// If the server refuses one name, the others are written with few additional messages.
func TestRefusedName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var services []rota.Service
		for i := range 1000 {
			services = append(services, publishtest.Service(fmt.Sprintf("s%04d.example.test", i), "192.0.2.1"))
		}
		f := newFake(t)
		f.poison = "s0613.example.test."
		p := run(t, defaultOptions(publishtest.NewSource(t, services...).Up("192.0.2.1"), f), 1)
		time.Sleep(time.Second)
		synctest.Wait()
		f.set(func() {
			if len(f.zone) != 1000 || len(f.tries) > 30 {
				t.Errorf("%d records after %d messages, want 999 and the fence", len(f.zone), len(f.tries))
			}
		})
		if r := p.Status().Zones[0].Reasons; len(r) != 1 || r[0].Name != f.poison {
			t.Errorf("reasons %v", r)
		}
		f.set(func() { f.poison = "" })
		time.Sleep(time.Minute)
		if f.data("s0613.example.test.", rota.TypeA) == nil {
			t.Error("the name was not tried again")
		}
	})
}

// failsOnce is a Backend whose first write with changes fails, as a script does that exits with 1.
type failsOnce struct {
	provider.Backend
	failed bool
}

func (f *failsOnce) Write(ctx context.Context, b provider.Batch) (int, error) {
	if len(b.Changes) == 0 || f.failed {
		return f.Backend.Write(ctx, b)
	}
	f.failed = true
	return len(b.Changes), &provider.Reason{Code: provider.CodeScript, Transient: true, InDoubt: true}
}

// A name does not get the pause of a refused one after a single transient fault.
func TestOneTransientFaultIsNoRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
		run(t, defaultOptions(w, &failsOnce{Backend: f}), 1)
		time.Sleep(3 * time.Second)
		if got := f.dump(); got != "[www.example.test 30 A 192.0.2.1]" {
			t.Errorf("the zone is %s", got)
		}
	})
}

// leavesOut is an atomic Backend that leaves one name out of its transaction, as long as it has faults left.
type leavesOut struct {
	provider.Backend
	reason provider.Reason
	faults int
	shared atomic.Int32 // batches in which other names had to wait for the name
}

func (f *leavesOut) Write(ctx context.Context, b provider.Batch) (int, error) {
	refusals := provider.NamesRefused{&f.reason}
	others, refused := b.SplitServices(refusals)
	if len(refused) == 0 || f.faults == 0 {
		return f.Backend.Write(ctx, b)
	}
	f.faults--
	if len(others) > 0 {
		f.shared.Add(1)
	}
	n := len(b.Changes)
	b.Changes = others
	if _, err := f.Backend.Write(ctx, b); err != nil {
		return n, err
	}
	return n, refusals
}

// A name that is left out gets the pause of a refused name only if the server has refused or ignored its change.
func TestUnansweredQuestionIsNoRefusal(t *testing.T) {
	for _, c := range []struct {
		code      provider.Code
		transient bool
		faults    int
		wantPause bool
	}{
		{provider.CodeUnreachable, true, 3, false},
		{provider.CodeOther, false, 1, true},
		{provider.CodeNotApplied, true, 1, false},
		{provider.CodeNotApplied, true, 2, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			const name = "a.example.test."
			f := newFake(t)
			b := &leavesOut{Backend: f, reason: provider.Reason{Code: c.code, Transient: c.transient, Name: name}, faults: c.faults}
			w := publishtest.NewSource(t,
				publishtest.Service(name, "192.0.2.3"), publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2"))
			o := defaultOptions(w.Up("192.0.2.1", "192.0.2.2", "192.0.2.3"), b)
			o.MinBackoff, o.MaxBackoff = DefaultMinBackoff, DefaultMaxBackoff
			run(t, o, 1)
			time.Sleep(100 * time.Millisecond)
			w.Down("192.0.2.1")
			time.Sleep(o.refusalPause() - time.Second)
			if paused := f.data(name, rota.TypeA) == nil; paused != c.wantPause {
				t.Errorf("%+v: the zone is %s", c, f.dump())
			}
			if got := f.data("www.example.test.", rota.TypeA); len(got) != 1 || b.shared.Load() != 1 {
				t.Errorf("%+v: the other name has %v, and has waited in %d batches", c, got, b.shared.Load())
			}
		})
	}
}

// refusesNames is a Backend that refuses the names that begin with an a, except for one.
type refusesNames struct {
	provider.Backend
	allowed atomic.Value
	writes  atomic.Int32
}

func (f *refusesNames) Write(ctx context.Context, b provider.Batch) (int, error) {
	f.writes.Add(1)
	if slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return c.Key().Name[0] == 'a' && f.allowed.Load() != any(c.Key().Name) }) {
		return len(b.Changes), &provider.Reason{Code: provider.CodeRefused}
	}
	return f.Backend.Write(ctx, b)
}

// More refused names than searchLimit delay no other name, cost few messages after the first round, and are all tried again.
func TestManyRefusedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const refused = 3 * searchLimit
		services := []rota.Service{publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")}
		for i := range refused {
			services = append(services, publishtest.Service(fmt.Sprintf("a%03d.example.test", i), "192.0.2.3"))
		}
		f := newFake(t)
		b := &refusesNames{Backend: f}
		w := publishtest.NewSource(t, services...).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
		p := run(t, defaultOptions(w, b), 1)
		time.Sleep(time.Second)
		if got := f.dump(); !strings.Contains(got, "192.0.2.1") {
			t.Fatalf("at first the zone is %s", got)
		}
		b.writes.Store(0)
		time.Sleep(10 * time.Minute)
		if n, reasons := b.writes.Load(), p.Status().Zones[0].Reasons; n > 11*2*searchLimit || slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return r.Name == "" }) {
			t.Errorf("%d writes in ten minutes, and the reasons %v", n, reasons)
		}
		w.Down("192.0.2.1")
		time.Sleep(2 * time.Second)
		if got := f.dump(); got != "[www.example.test 30 A 192.0.2.2]" {
			t.Errorf("after the failover the zone is %s", got)
		}
		last := services[refused].Name
		b.allowed.Store(last)
		time.Sleep(10 * time.Minute)
		if got := f.dump(); !strings.Contains(got, last.Short()) {
			t.Errorf("after %s was allowed the zone is %s", last, got)
		}
	})
}

// failsInDoubt is a Backend that gives some writes the result of an HTTP 5xx. It always accepts a change of the fence alone.
type failsInDoubt struct {
	provider.Backend
	fails  atomic.Pointer[func(provider.Batch) bool]
	writes atomic.Int32
}

func (f *failsInDoubt) Write(ctx context.Context, b provider.Batch) (int, error) {
	f.writes.Add(1)
	if fails := f.fails.Load(); fails != nil && len(b.Changes) > 0 && (*fails)(b) {
		return len(b.Changes), &provider.Reason{Code: provider.CodeServfail, Transient: true, InDoubt: true}
	}
	return f.Backend.Write(ctx, b)
}

const deadAddress = "192.0.2.1"

// failOver publishes the names a000, a001 and so on with the default pauses. Then an address of all fails, and so do some writes.
func failOver(t *testing.T, f *fake, names int, fails func(b provider.Batch, since time.Duration) bool) (*failsInDoubt, *Publisher) {
	var all []rota.Service
	for i := range names {
		all = append(all, publishtest.Service(fmt.Sprintf("a%03d.example.test", i), deadAddress, "192.0.2.2"))
	}
	b, w := &failsInDoubt{Backend: f}, publishtest.NewSource(t, all...).Up(deadAddress, "192.0.2.2")
	o := defaultOptions(w, b)
	o.MinBackoff, o.MaxBackoff = 0, 0
	p := run(t, o, 1)
	time.Sleep(10 * time.Second)
	start := time.Now()
	b.writes.Store(0)
	b.fails.Store(new(func(b provider.Batch) bool { return fails(b, time.Since(start)) }))
	w.Down(deadAddress)
	return b, p.Publisher
}

// untilDeadAt returns the time until only so many names have the dead address.
func untilDeadAt(f *fake, names int) time.Duration {
	start := time.Now()
	for strings.Count(f.dump(), deadAddress) > names && time.Since(start) < time.Hour {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(start)
}

// A fault of the whole provider costs only the pauses between the rounds, and two writes in each round. The bounds allow for the longest
// and the shortest random pauses.
func TestShortFaultInDoubt(t *testing.T) {
	for _, c := range []struct {
		names, failures int
		lasts, within   time.Duration
		writes          int32
	}{
		{names: 2, failures: 2, within: time.Second, writes: 6},
		{names: 200, lasts: 3 * time.Second, within: 9500 * time.Millisecond, writes: 14},
		{names: 200, lasts: time.Minute, within: 106 * time.Second, writes: 26},
		{names: 2, lasts: time.Minute, within: 106 * time.Second, writes: 26},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, left := newFake(t), c.failures
			b, _ := failOver(t, f, c.names, func(_ provider.Batch, since time.Duration) bool { left--; return left >= 0 || since < c.lasts })
			took := untilDeadAt(f, 0)
			if t.Logf("%d names, %d failures, %v: %v and %d writes", c.names, c.failures, c.lasts, took, b.writes.Load()); took > c.within || b.writes.Load() > c.writes {
				t.Errorf("want at most %v and %d writes", c.within, c.writes)
			}
		})
	}
}

// One name that always fails in doubt delays no other, wherever it is. If nearly all fail, the others are still written.
func TestNamesThatFailInDoubt(t *testing.T) {
	testhelp.Long(t)
	for _, c := range []struct {
		names, from, to int // the names from one number to the other fail
		within          time.Duration
	}{
		{2, 0, 0, 0}, {2, 1, 1, 0}, {200, 0, 0, 0}, {200, 76, 76, 0}, {200, 199, 199, 0}, {200, 1, 199, 10 * time.Minute}, {200, 0, 198, 10 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, from, to := newFake(t), rota.Name(fmt.Sprintf("a%03d", c.from)), rota.Name(fmt.Sprintf("a%03d", c.to))
			_, p := failOver(t, f, c.names, func(b provider.Batch, _ time.Duration) bool {
				return slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return from <= c.Key().Name[:4] && c.Key().Name[:4] <= to })
			})
			if took := untilDeadAt(f, c.to-c.from+1); took > c.within+100*time.Millisecond {
				t.Errorf("%+v: the other names took %v", c, took)
			}
			time.Sleep(10 * time.Minute)
			if reasons := p.Status().Zones[0].Reasons; len(reasons) == 0 || slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return r.Name == "" }) {
				t.Errorf("%+v: the reasons are %v", c, reasons)
			}
		})
	}
}

// The write of a000 alone arrives late, just before the next write. If both had the same fence, a001 would count as written.
func TestLateWriteDuringSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		_, p := failOver(t, f, 4, func(b provider.Batch, _ time.Duration) bool {
			f.release()
			fails := b.Changes[0].Key().Name == "a000.example.test."
			if fails && len(b.Changes) == 1 {
				f.set(func() { f.delayed = append(f.delayed, b) })
			}
			return fails
		})
		time.Sleep(10 * time.Second)
		if got := f.data("a001.example.test.", rota.TypeA); slices.Contains(got, deadAddress) {
			t.Errorf("a001 has %v, and the reasons are %v", got, p.Status().Zones[0].Reasons)
		}
	})
}

// withoutHTTPS refuses each write that has the type. Without a code it ignores these records.
type withoutHTTPS struct {
	*fake
	code provider.Code
}

func (f withoutHTTPS) Write(ctx context.Context, b provider.Batch) (int, error) {
	n := len(b.Changes)
	if b.Changes, _ = partition(b.Changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeHTTPS }); len(b.Changes) < n && f.code != "" {
		return n, &provider.Reason{Code: f.code, InDoubt: f.code == provider.CodeServfail, Text: "no"}
	}
	_, err := f.fake.Write(ctx, b)
	return n, err
}

func TestRefusedTypeDoesNotStopFailover(t *testing.T) {
	for _, c := range []struct {
		refusal, reason provider.Code
		types           []rota.Type
	}{
		{provider.CodeRefused, provider.CodeRefused, nil},
		{provider.CodeDenied, provider.CodeDenied, nil},
		{provider.CodeServfail, provider.CodeServfail, nil},
		{"", provider.CodeNotApplied, nil},
		{provider.CodeRefused, "", []rota.Type{rota.TypeA, rota.TypeSRV, rota.TypeTXT}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, w := newFake(t), publishtest.NewestState(t, fleet(2*searchLimit, nil, publishtest.IP1, publishtest.IP2)...).Up(publishtest.IP1, publishtest.IP2)
			f.caps.Types = c.types
			w.Edit(publishtest.WithDerived)
			o := defaultOptions(w, withoutHTTPS{f, c.refusal})
			o.Registry = &Registry{}
			p := run(t, o, 1)
			time.Sleep(5 * time.Second)
			w.Down(publishtest.IP2)
			time.Sleep(2 * time.Second)
			for _, v := range w.Spec.Services {
				if a, srv := f.data(string(v.Name), rota.TypeA), f.data("_sip._tcp."+string(v.Name), rota.TypeSRV); len(a) != 1 || len(srv) != 1 {
					t.Fatalf("%v: %s has %v and %v", c, v.Name, a, srv)
				}
			}
			if got := reasonCode(p.Publisher); got != c.reason {
				t.Errorf("%v: the reason is %q", c, got)
			}
		})
	}
}

// stopsAtType applies the changes of a write one by one, until it refuses one of a type.
type stopsAtType struct {
	*fake
	refused rota.Type
}

func (f stopsAtType) Write(ctx context.Context, b provider.Batch) (int, error) {
	n, i := len(b.Changes), slices.IndexFunc(b.Changes, func(c rota.Change) bool { return c.Key().Type == f.refused })
	if i < 0 {
		return f.fake.Write(ctx, b)
	}
	b.Changes = b.Changes[:i]
	if _, err := f.fake.Write(ctx, b); err != nil {
		return n, err
	}
	return n, &provider.Reason{Code: provider.CodeUnsupported, InDoubt: true, Text: "no"}
}

func TestRefusedTypeWithoutTransactions(t *testing.T) {
	for _, refused := range []rota.Type{rota.TypeHTTPS, rota.TypeSRV} {
		synctest.Test(t, func(t *testing.T) {
			f, w := newFake(t), publishtest.NewestState(t, fleet(80, nil, publishtest.IP1, publishtest.IP2)...).Up(publishtest.IP1, publishtest.IP2)
			f.caps.Atomic, f.caps.Batch, f.caps.Fence = false, 25, provider.FenceCompare
			w.Edit(publishtest.WithDerived)
			p := run(t, defaultOptions(w, stopsAtType{f, refused}), 1)
			time.Sleep(20 * time.Second)
			w.Down(publishtest.IP2)
			time.Sleep(2 * time.Second)
			for _, v := range w.Spec.Services {
				if a, code := f.data(string(v.Name), rota.TypeA), reasonCode(p.Publisher); len(a) != 1 || code != provider.CodeUnsupported {
					t.Fatalf("without %s: %s has %v, and the reason is %q", refused, v.Name, a, code)
				}
			}
		})
	}
}

// A key may lack the right to change AAAA records, which nobody notices while these never change.
func TestRefusedRemovalOfIPv6HoldsNoFailoverBack(t *testing.T) {
	const main, standby, mainIPv6 = "192.0.2.1", "192.0.2.2", "2001:db8::1"
	for _, code := range []provider.Code{provider.CodeRefused, provider.CodeDenied} {
		synctest.Test(t, func(t *testing.T) {
			v := publishtest.Service("www.example.test", main, standby, mainIPv6)
			secondStandsBy(&v)
			w, f := publishtest.NewestState(t, v).Up(main, standby, mainIPv6), newFake(t)
			backend := &refusesIPv6{Backend: f, code: code}
			p := run(t, defaultOptions(w, backend), 1)
			expect := func(after time.Duration, want string) {
				t.Helper()
				time.Sleep(after)
				got := slices.Concat(f.data("www.example.test.", rota.TypeA), f.data("www.example.test.", rota.TypeAAAA))
				if strings.Join(got, " ") != want {
					t.Fatalf("%s: the name has %v, want %s", code, got, want)
				}
			}
			expect(time.Second, main+" "+mainIPv6)

			backend.refuses.Store(true)
			w.Down(main, mainIPv6)
			expect(time.Second, standby+" "+mainIPv6)
			if r := p.Status().Zones[0].Reasons; len(r) != 1 || !strings.Contains(r[0].Text, "AAAA") {
				t.Errorf("%s: reasons %v", code, r)
			}
			w.Up(main)
			expect(time.Second, main+" "+mainIPv6)

			backend.refuses.Store(false)
			expect(2*time.Minute, main)
		})
	}
}

// refusesIPv6 is a Backend that can refuse each write with AAAA records.
type refusesIPv6 struct {
	provider.Backend
	code    provider.Code
	refuses atomic.Bool
}

func (r *refusesIPv6) Write(ctx context.Context, b provider.Batch) (int, error) {
	if r.refuses.Load() && slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeAAAA }) {
		return len(b.Changes), &provider.Reason{Code: r.code, Text: "not allowed"}
	}
	return r.Backend.Write(ctx, b)
}
