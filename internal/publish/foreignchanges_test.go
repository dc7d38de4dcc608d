package publish

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const (
	firstServer  = "192.0.2.1"
	secondServer = "192.0.2.2"
)

var guardedKey = rota.Key{Name: "www.example.test.", Type: rota.TypeA}

// pricedDNS is a DNS whose reads take time, and a part of a rate limit.
type pricedDNS struct {
	*fake
	cost, takes time.Duration
	pending     bool // it may still undo its writes
}

func (p pricedDNS) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	provider.AddRequestCost(ctx, p.cost)
	time.Sleep(p.takes)
	have, err := p.fake.Read(ctx, zone, keys)
	have.Pending = p.pending
	return have, err
}

// guardedWorld is a publisher of one name with two servers, at a DNS that is read every five minutes.
type guardedWorld struct {
	*running
	source *publishtest.Source
	dns    pricedDNS
}

func newGuardedWorld(t *testing.T, dns pricedDNS, fixedReadEvery bool) guardedWorld {
	dns.fake = newFake(t)
	source := publishtest.NewestState(t, publishtest.Service("www.example.test", firstServer, secondServer))
	source.Up(firstServer, secondServer)
	o := defaultOptions(source, dns)
	o.ReadEvery = provider.APIReadEvery
	o.FixedReadEvery = fixedReadEvery
	w := guardedWorld{running: run(t, o, 1), source: source, dns: dns}
	time.Sleep(time.Minute)
	return w
}

func (w guardedWorld) overwrite(ttl uint32, data ...string) {
	w.dns.set(func() {
		w.dns.zone[guardedKey] = rota.RRset{Name: guardedKey.Name, Type: guardedKey.Type, TTL: ttl, Data: data}
		if len(data) == 0 {
			delete(w.dns.zone, guardedKey)
		}
	})
}

func (w guardedWorld) readsIn(d time.Duration) (n int) {
	w.dns.set(func() { w.dns.reads = 0 })
	time.Sleep(d)
	w.dns.set(func() { n = w.dns.reads })
	return n
}

func (w guardedWorld) foreign() []rota.ForeignChange { return w.Status().Zones[0].Foreign }

func failFirst(s *publishtest.Source) { s.Down(firstServer) }

func drainFirst(s *publishtest.Source) {
	s.Say(rota.EndpointID{Service: guardedKey.Name, Address: netip.MustParseAddr(firstServer)}, rota.ActionDrain)
}

func TestReadsOfGuardedZone(t *testing.T) {
	failAndRecover := func(s *publishtest.Source) {
		s.Down(firstServer)
		time.Sleep(time.Minute)
		s.Up(firstServer)
	}
	makeStandby := func(s *publishtest.Source) {
		s.Edit(func(v *rota.Service) { v.Endpoints[1].Priority = v.Endpoints[0].Priority + 1 })
	}
	makeReplica := func(s *publishtest.Source) {
		s.Edit(func(v *rota.Service) { v.Policy.ExpectUp = 1 })
		s.Down(firstServer)
	}
	for name, c := range map[string]struct {
		happens func(*publishtest.Source)
		dns     pricedDNS
		fixed   bool
		every   time.Duration
	}{
		"at rest":            {happens: func(*publishtest.Source) {}, every: 5 * time.Minute},
		"after a failure":    {happens: failFirst, every: 30 * time.Second},
		"after a drain":      {happens: drainFirst, every: 30 * time.Second},
		"after the recovery": {happens: failAndRecover, every: 5 * time.Minute},
		"with a standby":     {happens: makeStandby, every: 5 * time.Minute},
		"with a replica":     {happens: makeReplica, every: 5 * time.Minute},
		"read_every written": {happens: failFirst, fixed: true, every: 5 * time.Minute},
		"a strict limit":     {happens: failFirst, dns: pricedDNS{cost: 43 * time.Second}, every: 172 * time.Second},
		"a large zone":       {happens: failFirst, dns: pricedDNS{takes: 3 * time.Second}, every: 63 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newGuardedWorld(t, c.dns, c.fixed)
				c.happens(w.source)
				time.Sleep(time.Minute)
				const measured = 50 * time.Minute
				want := int(measured / c.every)
				if got := w.readsIn(measured); got < want*9/10-1 || got > want*11/10+1 {
					t.Errorf("%d reads in %s, want about %d", got, measured, want)
				}
			})
		})
	}
}

func TestForeignChangeIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		happens     func(*publishtest.Source)
		ttl         uint32
		data        []string
		noFence     bool
		onlyTTL     bool
		broughtBack []string
	}{
		"a failed address":          {happens: failFirst, ttl: 30, data: []string{firstServer}, broughtBack: []string{firstServer}},
		"a drained address":         {happens: drainFirst, ttl: 30, data: []string{firstServer, secondServer}, broughtBack: []string{firstServer}},
		"another address":           {ttl: 30, data: []string{"203.0.113.9"}},
		"another TTL":               {ttl: 3600, data: []string{firstServer, secondServer}, onlyTTL: true},
		"a deletion":                {},
		"the fence is deleted, too": {happens: failFirst, ttl: 30, data: []string{firstServer}, noFence: true, broughtBack: []string{firstServer}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newGuardedWorld(t, pricedDNS{}, false)
				if c.happens != nil {
					c.happens(w.source)
				}
				time.Sleep(time.Minute)
				for times := 1; times <= 2; times++ {
					synctest.Wait()
					w.overwrite(c.ttl, c.data...)
					if c.noFence {
						w.dns.set(func() { delete(w.dns.zone, provider.FenceKey("example.test.")) })
					}
					time.Sleep(6 * time.Minute)
					all := w.foreign()
					if len(all) != 1 {
						t.Fatalf("after change %d, the status has %+v", times, all)
					}
					got := all[0]
					sameValue := slices.Equal(got.Data, c.data) && got.OnlyTTL == c.onlyTTL
					if !sameValue || got.Times != times || !slices.Equal(got.BroughtBack, c.broughtBack) {
						t.Errorf("after change %d, the status has %+v", times, got)
					}
				}
				time.Sleep(foreignShownFor)
				if all := w.foreign(); len(all) > 0 {
					t.Errorf("an hour later, the status still has %+v", all)
				}
			})
		})
	}
}

// readOutdatedCopy lets the first read of a failover fail. The second read shows the zone as it was before the last
// write, as a lagging replica of the name server does.
func readOutdatedCopy(w guardedWorld) {
	var outdated, current map[rota.Key]rota.RRset
	w.source.Down(firstServer)
	time.Sleep(time.Minute)
	w.dns.set(func() { outdated = maps.Clone(w.dns.zone) })
	w.source.Up(firstServer)
	time.Sleep(time.Minute)
	w.dns.set(func() {
		current = w.dns.zone
		w.dns.zone = outdated
		w.dns.blind = 1
	})
	w.source.Down(firstServer)
	synctest.Wait()
	for reads := 0; reads == 0; {
		reads = w.readsIn(10 * time.Millisecond)
	}
	w.dns.set(func() { w.dns.zone = current })
	time.Sleep(time.Minute)
}

func TestOwnChangesAreNotForeign(t *testing.T) {
	for name, happens := range map[string]func(guardedWorld){
		"the answer to a write is lost": func(w guardedWorld) { w.dns.set(func() { w.dns.faults = []fault{doneLost} }) },
		"the read after a write fails":  func(w guardedWorld) { w.dns.set(func() { w.dns.faults = []fault{unreadable} }) },
		"a write is ignored":            func(w guardedWorld) { w.dns.set(func() { w.dns.faults = []fault{lying} }) },
		"a person has failed over":      func(w guardedWorld) { w.overwrite(30, secondServer) },
		"a person was ahead of an edit": func(w guardedWorld) {
			w.overwrite(30, firstServer)
			w.source.Edit(func(v *rota.Service) {
				v.Endpoints = v.Endpoints[:1]
				v.TTL = 60
			})
			time.Sleep(time.Minute)
		},
		"a read shows an outdated copy": readOutdatedCopy,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newGuardedWorld(t, pricedDNS{}, false)
				happens(w)
				for range 3 {
					w.source.Down(firstServer)
					time.Sleep(5 * time.Minute)
					w.source.Up(firstServer)
					time.Sleep(5 * time.Minute)
				}
				if all := w.foreign(); len(all) > 0 {
					t.Errorf("the status has %+v", all)
				}
			})
		})
	}
}

// A DNS that does not check the fence itself may still apply a request that has got no answer.
func TestLateRequestIsNotForeign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newGuardedWorld(t, pricedDNS{}, false)
		w.dns.set(func() {
			w.dns.caps.Fence = provider.FenceCompare
			w.dns.faults = []fault{failed}
		})
		w.source.Down(firstServer)
		time.Sleep(20 * time.Second)
		w.overwrite(30, firstServer, secondServer)
		time.Sleep(time.Minute)
		if got := w.dns.data("www.example.test.", rota.TypeA); len(got) != 1 || len(w.foreign()) > 0 {
			t.Errorf("the DNS has %v, and the status has %+v", got, w.foreign())
		}
	})
}

func TestUndoneWriteIsNotForeign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newGuardedWorld(t, pricedDNS{pending: true}, false)
		w.source.Down(firstServer)
		time.Sleep(5 * time.Second)
		w.overwrite(30, firstServer, secondServer)
		time.Sleep(time.Minute)
		if got := w.dns.data("www.example.test.", rota.TypeA); len(got) != 1 || len(w.foreign()) > 0 {
			t.Errorf("the DNS has %v, and the status has %+v", got, w.foreign())
		}
	})
}

func TestFrozenZoneIsNotGuarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := publishtest.NewestState(t, publishtest.Service("www.example.test", firstServer, secondServer))
		source.Up(secondServer).Down(firstServer)
		dns := pricedDNS{fake: newFake(t)}
		o := defaultOptions(source, dns)
		o.ReadEvery = provider.APIReadEvery
		o.Frozen = func() string { return "by a test" }
		w := guardedWorld{running: run(t, o, 1), source: source, dns: dns}
		time.Sleep(time.Minute)
		if n := w.readsIn(50 * time.Minute); n > 12 {
			t.Errorf("%d reads in 50 minutes", n)
		}
	})
}

func TestOtherAnswerWaitsForProvidersPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newGuardedWorld(t, pricedDNS{}, false)
		w.dns.set(func() {
			w.dns.patient = &provider.Reason{Code: provider.CodeRateLimited, Transient: true, After: time.Minute}
		})
		w.source.Down(firstServer)
		time.Sleep(10 * time.Second)
		w.NoteAnswer("example.test.", guardedKey, []string{"203.0.113.9"})
		if n := w.readsIn(30 * time.Second); n > 0 {
			t.Errorf("%d reads during the pause", n)
		}
	})
}

func TestGuardedZonesShareTheLimit(t *testing.T) {
	guarded := new(atomic.Int64)
	zones := make([]*zone, 3)
	for i := range zones {
		zones[i] = &zone{readState: readState{dns: &lastRead{cost: 10 * time.Second}}, guardedZones: guarded}
		zones[i].setGuarded(true)
	}
	zones[2].setGuarded(false)
	if got := zones[0].affordableReadGap(); got != 80*time.Second {
		t.Errorf("each of two guarded zones may be read every %s", got)
	}
}

func TestRepetitionsAreCountedForADay(t *testing.T) {
	first := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for later, want := range map[time.Duration]int{time.Minute: 2, 24 * time.Hour: 2, 48 * time.Hour: 1} {
		all := withForeignChange(nil, rota.ForeignChange{Key: guardedKey, Last: first})
		all = withForeignChange(all, rota.ForeignChange{Key: guardedKey, Last: first.Add(later)})
		if len(all) != 1 || all[0].Times != want {
			t.Errorf("a second change after %s gives %+v", later, all)
		}
	}
}

func TestOtherAnswerCausesRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newGuardedWorld(t, pricedDNS{}, true)
		w.NoteAnswer("example.test.", guardedKey, []string{firstServer, secondServer})
		if n := w.readsIn(10 * time.Second); n > 0 {
			t.Errorf("an answer that the publisher has read itself causes %d reads", n)
		}
		w.overwrite(30, "203.0.113.9")
		w.NoteAnswer("example.test.", guardedKey, []string{"203.0.113.9"})
		time.Sleep(time.Second)
		if got := w.dns.data("www.example.test.", rota.TypeA); len(got) != 2 {
			t.Errorf("a second after another answer, the DNS has %v", got)
		}
	})
}

func TestApplyEndsTheWarningAboutAForeignChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newGuardedWorld(t, pricedDNS{}, false)
		for times := 1; times <= 2; times++ {
			w.overwrite(30, "203.0.113.9")
			time.Sleep(6 * time.Minute)
			if all := w.foreign(); len(all) != 1 || all[0].Times != times {
				t.Fatalf("after change %d, the status has %+v", times, all)
			}
			w.source.Order(state.Instruction{Verb: state.VerbApply})
			time.Sleep(10 * time.Second)
			if all := w.foreign(); len(all) > 0 {
				t.Fatalf("after rota apply, the status has %+v", all)
			}
		}
	})
}
