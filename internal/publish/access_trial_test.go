package publish

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// rightsServer is a name server that says which records the key may change.
type rightsServer struct {
	*counted
	refuses func(rota.Key) bool // guarded by the fake's mu, as is checked
	checked []rota.Key
}

func (s *rightsServer) CheckRight(_ context.Context, _ rota.Name, keys ...rota.Key) (err error) {
	s.set(func() {
		s.checked = append(s.checked, keys...)
		if s.refuses != nil && slices.ContainsFunc(keys, s.refuses) {
			err = &provider.Reason{Code: provider.CodeRefused, Text: "REFUSED"}
		}
	})
	return err
}

// costlyAPI is a provider that allows 2,000 requests a day.
type costlyAPI struct{ *counted }

func (c costlyAPI) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	provider.AddRequestCost(ctx, 24*time.Hour/2000)
	return c.counted.Read(ctx, zone, keys)
}

// tryFor calls Try as a node does.
func tryFor(t *testing.T, p *Publisher, o TrialOptions, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		if !p.TrialIsDue() {
			continue
		}
		if err := p.Try(t.Context(), o); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTrialChecksRightsOfOneZoneInEachRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &rightsServer{counted: newCounted(t)}
		p := New(defaultOptions(publishtest.NewSource(t, publishtest.InTenZones("2001:db8::1")...), server))
		if r := p.AccessReport(); r.Reaching != NotTried || r.Writing != NotTried {
			t.Errorf("before any trial: %+v", r)
		}
		tryFor(t, p, TrialOptions{Running: true}, 10*time.Minute)
		var want []rota.Key
		for _, v := range publishtest.InTenZones() {
			want = append(want, provider.FenceKey(v.Zone), rota.Key{Name: v.Name, Type: rota.TypeAAAA}, provider.FenceKey(v.Zone))
		}
		if !slices.Equal(server.checked, want) || len(server.reads)+len(server.changes) > 0 {
			t.Errorf("checked %v, read %v, written %v", server.checked, server.reads, server.changes)
		}
		if r := p.AccessReport(); r.Writing != Works {
			t.Errorf("with the right: %+v", r)
		}

		server.refuses = func(k rota.Key) bool { return k.Type == rota.TypeAAAA }
		tryFor(t, p, TrialOptions{}, 10*time.Minute)
		if r := p.AccessReport(); r.Writing != Fails || !r.FailsEverywhere() || !r.Faults[0].Confirmed {
			t.Errorf("with the right for the fence only: %+v", r)
		}
		server.refuses = nil
		tryFor(t, p, TrialOptions{}, time.Minute+time.Second)
		if r := p.AccessReport(); r.Writing != Works {
			t.Errorf("one round after the right has come back: %+v", r)
		}
	})
}

func TestWhatTrialsSend(t *testing.T) {
	for _, c := range []struct {
		name                    string
		script, dryRun, running bool
		reads                   int
		reaching                Outcome
	}{
		{name: "a provider is read", reads: 1, reaching: Works},
		{name: "a running publisher reads anyway", running: true, reaching: NotTried},
		{name: "a script is not run", script: true, reaching: NotTried},
		{name: "a dry run sends no update", dryRun: true, reads: 1, reaching: Works},
	} {
		dns := newCounted(t)
		dns.caps.ReadsByScript = c.script
		o := defaultOptions(publishtest.NewSource(t, publishtest.InTenZones("192.0.2.1")...), dns)
		if c.dryRun {
			o.DryRun = true
			o.Backend = &rightsServer{counted: dns}
		}
		p := New(o)
		if err := p.Try(t.Context(), TrialOptions{Running: c.running}); err != nil {
			t.Fatal(err)
		}
		if r := p.AccessReport(); len(dns.reads) != c.reads || r.Reaching != c.reaching || r.Writing != NotTried {
			t.Errorf("%s: %d zones were read, with the result %+v", c.name, len(dns.reads), r)
		}
	}
}

// Three nodes use at most 5 % of the limit, however short read_every is and however often a leader asks.
func TestTrialsKeepToRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := costlyAPI{newCounted(t)}
		o := defaultOptions(publishtest.NewSource(t, publishtest.Service("app.example.test", "192.0.2.1")), api)
		o.ReadEvery = time.Second
		p := New(o)
		for range 24 * 6 {
			tryFor(t, p, TrialOptions{Sharers: 3}, 10*time.Minute)
			if err := p.Try(t.Context(), TrialOptions{Sharers: 3}); err != nil {
				t.Fatal(err)
			}
		}
		if all := 3 * len(api.reads["example.test."]); all > 100 || all < 70 {
			t.Errorf("%d of the 2,000 requests of a day", all)
		}
	})
}

func TestLostPacketIsNoConfirmedFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dns := newFake(t)
		p := New(defaultOptions(publishtest.NewSource(t, publishtest.Service("app.example.test", "192.0.2.1")), dns))
		dns.dark = true
		tryFor(t, p, TrialOptions{}, transientLasts-time.Second)
		if r := p.AccessReport(); r.Reaching != Fails || r.Faults[0].Confirmed {
			t.Errorf("after one failure: %+v", r)
		}
		tryFor(t, p, TrialOptions{}, 2*time.Second)
		if r := p.AccessReport(); !r.Faults[0].Confirmed {
			t.Errorf("after two failures: %+v", r)
		}
	})
}

// A refused write outlasts trials that cannot see its cause, and ends with trials that can.
func TestWhenRefusedWriteEnds(t *testing.T) {
	for _, trialsSeeIt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			server := &rightsServer{counted: newCounted(t), refuses: func(rota.Key) bool { return trialsSeeIt }}
			server.patient = &provider.Reason{Code: provider.CodeRefused, Text: "REFUSED"}
			w := publishtest.NewSource(t, publishtest.Service("app.example.test", "192.0.2.1")).Up("192.0.2.1")
			p := run(t, defaultOptions(w, server), 1)
			time.Sleep(5 * time.Second)
			p.stop()
			tryFor(t, p.Publisher, TrialOptions{}, 2*time.Minute)
			server.refuses = nil
			tryFor(t, p.Publisher, TrialOptions{}, 2*time.Minute)
			if r := p.AccessReport(); (r.Writing == Works) != trialsSeeIt {
				t.Errorf("trials were refused too: %v; %+v", trialsSeeIt, r)
			}
		})
	}
}

// A former leader has lost all zones. One successful trial ends that, and not only one for each zone.
func TestTrialEndsFaultsOfFormerLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dns := newCounted(t)
		dns.dark = true
		w := publishtest.NewSource(t, publishtest.InTenZones("192.0.2.1")...).Up("192.0.2.1")
		p := run(t, defaultOptions(w, dns), 1)
		time.Sleep(time.Minute)
		p.stop()
		if r := p.AccessReport(); len(r.Faults) != publishtest.InZones {
			t.Fatalf("without an answer: %+v", r)
		}
		dns.dark = false
		tryFor(t, p.Publisher, TrialOptions{}, time.Second)
		if r := p.AccessReport(); len(r.Faults) > 0 {
			t.Errorf("after one trial: %+v", r)
		}
	})
}

// unreadableZone is a DNS that refuses to be read for one zone.
type unreadableZone struct {
	*rightsServer
	zone rota.Name
}

func (u unreadableZone) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	if zone == u.zone {
		return provider.Reading{}, &provider.Reason{Code: provider.CodeRefused, Text: "REFUSED"}
	}
	return u.rightsServer.Read(ctx, zone, keys)
}

// asScript makes a backend look like a script.
type asScript struct{ provider.Backend }

func (s asScript) Capabilities() provider.Capabilities {
	c := s.Backend.Capabilities()
	c.ReadsByScript = true
	return c
}

// If a node did not see the fault that the leader has in the same zone, the lead would go round.
func TestTrialSeesTheZoneThatTheLeaderHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		services := publishtest.InTenZones("2001:db8::1")
		lost, other := []rota.Name{services[5].Zone}, []rota.Name{services[6].Zone}
		dns := unreadableZone{&rightsServer{counted: newCounted(t)}, lost[0]}
		server := New(defaultOptions(publishtest.NewSource(t, services...), dns))
		if err := server.Try(t.Context(), TrialOptions{Zones: lost}); err != nil || len(server.AccessReport().Faults) != 1 {
			t.Errorf("a name server that accepts updates, but no queries: %+v, %v", server.AccessReport(), err)
		}
		script := New(defaultOptions(publishtest.NewSource(t, services...), asScript{dns}))
		if script.ScriptAnswers(t.Context(), lost) || !script.ScriptAnswers(t.Context(), other) {
			t.Error("a script was not asked for the zone that the leader has lost")
		}
	})
}

// A provider may lock an account after many refused logins.
func TestRefusedKeyIsTriedSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &rightsServer{counted: newCounted(t), refuses: func(rota.Key) bool { return true }}
		p := New(defaultOptions(publishtest.NewSource(t, publishtest.InTenZones("2001:db8::1")...), server))
		tryFor(t, p, TrialOptions{}, 50*time.Second)
		if len(server.checked) > 3 {
			t.Errorf("%d refused requests in less than a minute", len(server.checked))
		}
	})
}

func TestAddedZoneIsTriedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		services := publishtest.InTenZones("2001:db8::1")
		added := services[9].Zone
		server := &rightsServer{counted: newCounted(t), refuses: func(k rota.Key) bool { return k.Name.In(added) }}
		access := NewAccess()
		tryWith := func(services []rota.Service) []Fault {
			o := defaultOptions(publishtest.NewSource(t, services...), server)
			o.Access = access
			p := New(o)
			if err := p.Try(t.Context(), TrialOptions{}); err != nil {
				t.Fatal(err)
			}
			return p.AccessReport().Faults
		}
		if faults := tryWith(services[:9]); len(faults) > 0 || len(server.checked) > 3 {
			t.Fatalf("the first round has checked %v, and found %+v", server.checked, faults)
		}
		if faults := tryWith(services); len(faults) != 1 || faults[0].Zone != added {
			t.Errorf("the round after the reload has found %+v", faults)
		}
	})
}

// The next trial of a confirmed refusal is 50 seconds away, which is longer than `rota cluster verify` waits.
func TestRefusalThatARoundHasConfirmedEndsTheFirstTrial(t *testing.T) {
	for _, isConfirmed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			services := publishtest.InTenZones("2001:db8::1")[:1]
			server := &rightsServer{counted: newCounted(t), refuses: func(rota.Key) bool { return true }}
			p := New(defaultOptions(publishtest.NewSource(t, services...), server))
			refusal := &Fault{Reason: &provider.Reason{Code: provider.CodeRefused}, Source: FoundByRound, Confirmed: isConfirmed}
			p.o.Access.change(services[0].Zone, func(z *zoneAccess) { z.round = refusal })
			if err := p.Try(t.Context(), TrialOptions{Running: true}); err != nil {
				t.Fatal(err)
			}
			if p.AwaitsFirstTrial(true) == isConfirmed {
				t.Errorf("the round's refusal is confirmed: %v, and the first trial is awaited: %v", isConfirmed, isConfirmed)
			}
		})
	}
}
