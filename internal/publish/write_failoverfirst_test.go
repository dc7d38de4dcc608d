package publish

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

const lastName, mainAddress, otherAddress = "www.example.test.", "192.0.2.1", "192.0.2.2"

// amongNewNames returns a zone in which v has mainAddress, and a source that also wants 60 new names before it.
func amongNewNames(t *testing.T, v rota.Service) (*fake, *publishtest.Source) {
	services := []rota.Service{v}
	for i := range 60 {
		services = append(services, publishtest.Service(fmt.Sprintf("s%02d.example.test", i), "192.0.2.9"))
	}
	f := newFake(t, rota.RRset{Name: lastName, Type: rota.TypeA, TTL: v.TTL, Data: []string{mainAddress}})
	f.caps.Batch, f.caps.Atomic = 1, false
	return f, publishtest.NewestState(t, services...).Up("192.0.2.9")
}

func withStandby() rota.Service {
	v := publishtest.Service(lastName, mainAddress, otherAddress)
	v.Endpoints[1].Priority = 2
	return v
}

func TestFailoverInterruptsARound(t *testing.T) {
	type source = publishtest.Source
	up, down := func(w *source) { w.Up(mainAddress, otherAddress) }, func(w *source) { w.Down(mainAddress) }
	drain := func(w *source) {
		w.Say(rota.EndpointID{Service: lastName, Address: netip.MustParseAddr(mainAddress)}, rota.ActionDrain)
	}
	held, aliases, none := withStandby(), publishtest.Service(lastName), publishtest.Service(lastName, mainAddress)
	publishtest.NoRemovals(&held)
	publishtest.WithAliases(&aliases)
	none.Safety.OnAllDown = rota.OnAllDownNone
	for name, c := range map[string]struct {
		service       rota.Service
		before, event func(*source)
		want          string
	}{
		"an endpoint fails":     {withStandby(), up, down, otherAddress},
		"a person drains it":    {withStandby(), up, drain, otherAddress},
		"the first verdicts":    {withStandby(), func(*source) {}, func(w *source) { w.Down(mainAddress).Up(otherAddress) }, otherAddress},
		"the removal is held":   {held, up, down, otherAddress},
		"a fallback":            {publishtest.WithFallback(publishtest.Service(lastName, mainAddress)), up, down, "sorry.example.net."},
		"another alias":         {aliases, (*source).AliasesUp, func(w *source) { w.Down(publishtest.IPOfX) }, "y.test."},
		"an empty name returns": {none, func(w *source) { w.Up(mainAddress).Down(mainAddress) }, up, mainAddress},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, w := amongNewNames(t, c.service)
				if alias := (rota.RRset{Name: lastName, Type: rota.TypeCNAME, TTL: 30, Data: []string{"x.test."}}); c.service.HasAliases() {
					f.zone = indexOf([]rota.RRset{alias})
				}
				c.before(w)
				run(t, defaultOptions(w, slowBackend{f, time.Second}), 1)
				time.Sleep(5500 * time.Millisecond)
				if strings.Contains(f.dump(), c.want) {
					t.Fatalf("before the event the zone has %s", f.dump())
				}
				c.event(w)
				if time.Sleep(2 * time.Second); !strings.Contains(f.dump(), c.want) {
					t.Errorf("after two writes the zone lacks %s: %s", c.want, f.dump())
				}
				if time.Sleep(time.Minute); strings.Count(f.dump(), "192.0.2.9") != 60 {
					t.Errorf("the other names are incomplete: %s", f.dump())
				}
			})
		})
	}
}

func TestFailedFailoverIsRepeatedWithinARound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := amongNewNames(t, withStandby())
		f.poison = lastName
		run(t, defaultOptions(w.Up(mainAddress, otherAddress).Down(mainAddress), slowBackend{f, time.Second}), 1)
		if time.Sleep(10 * time.Second); f.written() == 0 {
			t.Error("the failing name stops the others")
		}
		f.set(func() { f.poison = "" })
		if time.Sleep(5 * time.Second); !slices.Equal(f.data(lastName, rota.TypeA), []string{otherAddress}) {
			t.Errorf("the zone has %s", f.dump())
		}
		time.Sleep(time.Minute)
	})
}

// onlyFailovers fails for all writes that can wait.
type onlyFailovers struct {
	*fake
	reason provider.Reason
}

func (o onlyFailovers) Write(ctx context.Context, b provider.Batch) (int, error) {
	if provider.UrgencyOf(ctx).Interruption != nil {
		return 0, &o.reason
	}
	return o.fake.Write(ctx, b)
}

func TestFailoverEndsThePauseOfOtherChanges(t *testing.T) {
	for reason, want := range map[provider.Reason]string{
		{Code: provider.CodeUnreachable, Transient: true}:                                     otherAddress,
		{Code: provider.CodeRateLimited, Transient: true, After: time.Minute, Reserved: true}: otherAddress,
		{Code: provider.CodeRateLimited, Transient: true, After: time.Minute}:                 mainAddress,
	} {
		synctest.Test(t, func(t *testing.T) {
			f, w := amongNewNames(t, withStandby())
			o := defaultOptions(w.Up(mainAddress, otherAddress), onlyFailovers{f, reason})
			o.MinBackoff = 30 * time.Second
			run(t, o, 1)
			time.Sleep(5 * time.Second)
			w.Down(mainAddress)
			if time.Sleep(time.Second); !slices.Equal(f.data(lastName, rota.TypeA), []string{want}) {
				t.Errorf("after %+v the zone has %s, want %s", reason, f.dump(), want)
			}
		})
	}
}

// The write that has failed is a failover itself, so the rule for other changes does not apply.
func TestFailoverEndsThePauseAfterATransientFault(t *testing.T) {
	const third = "192.0.2.3"
	down := func(w *publishtest.Source) { w.Down(otherAddress) }
	unreachable := provider.Reason{Code: provider.CodeUnreachable, Transient: true}
	for name, c := range map[string]struct {
		fault provider.Reason
		event func(*publishtest.Source)
		ends  bool
	}{
		"no answer":    {unreachable, down, true},
		"no failover":  {unreachable, func(w *publishtest.Source) { w.Up(mainAddress) }, false},
		"Retry-After":  {provider.Reason{Code: provider.CodeUnreachable, Transient: true, After: time.Minute}, down, false},
		"a rate limit": {provider.Reason{Code: provider.CodeRateLimited, Transient: true}, down, false},
		"a refusal":    {provider.Reason{Code: provider.CodeDenied}, down, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				w := publishtest.NewSource(t, publishtest.Service(lastName, mainAddress, otherAddress, third))
				o := defaultOptions(w.Up(mainAddress, otherAddress, third), f)
				o.MinBackoff = 30 * time.Second
				run(t, o, 1)
				time.Sleep(5 * time.Second)
				f.set(func() { f.patient = &c.fault })
				w.Down(mainAddress)
				time.Sleep(5 * time.Second)
				reads := 0
				f.set(func() { f.patient, reads = nil, f.reads })
				c.event(w)
				time.Sleep(time.Second)
				f.set(func() { reads = f.reads - reads })
				if written := slices.Equal(f.data(lastName, rota.TypeA), []string{third}); written != c.ends || (reads > 0) != c.ends {
					t.Errorf("after %d reads the zone has %s; the pause should end: %t", reads, f.dump(), c.ends)
				}
			})
		})
	}
}

func TestFailoversDoNotHammerAFailingProvider(t *testing.T) {
	const names = 20
	address := func(i int) string { return fmt.Sprint("198.51.100.", 1+i%names) }
	for name, event := range map[string]func(w *publishtest.Source, step int){
		"names fail one after another": func(w *publishtest.Source, step int) { w.Down(address(step)) },
		"servers flap in turn":         func(w *publishtest.Source, step int) { w.Up(address(1 - step%2)).Down(address(step % 2)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var services []rota.Service
				up := []string{otherAddress}
				for i := range names {
					services = append(services, publishtest.Service(fmt.Sprintf("s%d.example.test", i), address(i), otherAddress))
					up = append(up, address(i))
				}
				f, w := newFake(t), publishtest.NewSource(t, services...).Up(up...)
				o := defaultOptions(w, f)
				o.MinBackoff = 30 * time.Second // so each pause lasts 15 to 45 s
				run(t, o, 1)
				time.Sleep(5 * time.Second)
				f.set(func() { f.dark, f.reads = true, 0 })
				// The second burst shows that the rule applies again after a whole pause.
				for burst, want := range []int{2, 1} {
					for step := range names {
						event(w, step)
						time.Sleep(100 * time.Millisecond)
					}
					reads := 0
					if f.set(func() { reads = f.reads }); reads != want {
						t.Fatalf("burst %d causes %d rounds, want %d", burst, reads, want)
					}
					w.Up(up...)
					for before := reads; reads == before; time.Sleep(time.Second) {
						f.set(func() { reads = f.reads })
					}
					f.set(func() { f.reads = 0 })
				}
			})
		})
	}
}

// waitingReads is a Backend that reports the failover signal of each read, and then waits for it for up to 20 seconds.
type waitingReads struct {
	provider.Backend
	hurried *atomic.Bool // of the last read
}

func (w waitingReads) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	select {
	case <-provider.UrgencyOf(ctx).Failover.Done():
		w.hurried.Store(true)
	case <-time.After(20 * time.Second):
		w.hurried.Store(false)
	case <-ctx.Done():
	}
	return w.Backend.Read(ctx, zone, keys)
}

// A failover also hurries the routine read that is ahead of it, but not the routine reads that follow.
func TestFailoverSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "www.example.test."
		f, hurried := newFake(t), new(atomic.Bool)
		w := publishtest.NewSource(t, publishtest.Service(name, "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		o := defaultOptions(w, waitingReads{f, hurried})
		o.ReadEvery = time.Millisecond // so that a read is always waiting
		run(t, o, 1)
		time.Sleep(5*time.Minute + 10*time.Second)
		w.Down("192.0.2.1")
		time.Sleep(time.Second)
		if got := f.data(name, rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
			t.Errorf("after a second, the name has %q", got)
		}
		if time.Sleep(5 * time.Minute); hurried.Load() {
			t.Error("the routine reads still go first")
		}
	})
}
