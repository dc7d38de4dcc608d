package publish

import (
	"context"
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

// byQueries is a DNS in which each type needs a query. Those for the type dropped get no answer.
type byQueries struct {
	*fake
	dropped rota.Type
}

func (b byQueries) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	if slices.ContainsFunc(keys, func(k rota.Key) bool { return k.Type == b.dropped }) {
		<-ctx.Done()
	}
	have, err := b.fake.Read(ctx, zone, keys)
	have.OnlyAsked = true
	return have, err
}

func TestUnmanaged(t *testing.T) {
	v4, v6, both := publishtest.Service(lastName, mainAddress), publishtest.Service(lastName, "2001:db8::1"), publishtest.Service(lastName, mainAddress, "2001:db8::2")
	derived := v4
	publishtest.WithDerived(&derived)
	for _, c := range []struct {
		service  rota.Service
		typ      rota.Type
		data     string
		reported bool
	}{
		{v4, rota.TypeAAAA, "2001:db8::7", true},
		{v6, rota.TypeA, "192.0.2.7", true},
		{both, rota.TypeAAAA, "2001:db8::2", false}, // which has no verdict yet
		{v4, rota.TypeHTTPS, "1 . ipv6hint=2001:db8::7", true},
		{v4, rota.TypeHTTPS, "0 old.example.test.", true},
		{v4, rota.TypeHTTPS, "1 . alpn=h2", false},
		{v4, rota.TypeHTTPS, `1 www.example.test. ipv4hint="auto"`, false},
		{derived, rota.TypeHTTPS, "1 . ipv4hint=192.0.2.7", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.poison = "a.example.test." // so no round succeeds
			w := publishtest.NewestState(t, c.service, publishtest.Service("a.example.test", mainAddress)).Up(mainAddress, "2001:db8::1")
			p := run(t, defaultOptions(w, byQueries{fake: f}), 1)
			time.Sleep(time.Second)
			set := rota.RRset{Name: lastName, Type: c.typ, TTL: 30, Data: []string{c.data}}
			f.set(func() { f.zone[set.Key()] = set })
			time.Sleep(2 * time.Minute)
			notes := p.Status().Zones[0].Notes
			if len(notes) > 0 != c.reported || c.reported && (!strings.Contains(notes[0], c.data) || f.data(lastName, c.typ) == nil) {
				t.Errorf("with %v the notes are %q, and the zone has %s", set, notes, f.dump())
			}
		})
	}
}

func TestQueriesForUnmanagedStopNoFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := amongNewNames(t, withStandby())
		p := run(t, defaultOptions(w.Up(mainAddress, otherAddress), byQueries{f, rota.TypeHTTPS}), 1)
		time.Sleep(time.Second)
		w.Down(mainAddress)
		time.Sleep(unmanagedWithin)
		s := p.Status().Zones[0]
		if !slices.Equal(f.data(lastName, rota.TypeA), []string{otherAddress}) || len(s.Reasons) > 0 || len(s.Notes) != 1 {
			t.Errorf("the name has %q, with the reasons %v and the notes %q", f.data(lastName, rota.TypeA), s.Reasons, s.Notes)
		}
	})
}

// busyOnce is a DNS whose first query for HTTPS records does not get its turn.
type busyOnce struct {
	byQueries
	wasAsked *atomic.Bool
}

func (b busyOnce) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	isHTTPS := func(k rota.Key) bool { return k.Type == rota.TypeHTTPS }
	if slices.ContainsFunc(keys, isHTTPS) && !b.wasAsked.Swap(true) {
		return provider.Reading{}, &provider.Reason{Code: provider.CodeRateLimited, Transient: true}
	}
	return b.byQueries.Read(ctx, zone, keys)
}

func TestBusyServerOnlyDelaysSearchForUnmanaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, rota.RRset{Name: lastName, Type: rota.TypeAAAA, TTL: 30, Data: []string{"2001:db8::7"}})
		w := publishtest.NewestState(t, publishtest.Service(lastName, mainAddress)).Up(mainAddress)
		p := run(t, defaultOptions(w, busyOnce{byQueries{fake: f}, new(atomic.Bool)}), 1)
		time.Sleep(time.Second)
		if notes := p.Status().Zones[0].Notes; len(notes) > 0 {
			t.Errorf("the wait causes the notes %q", notes)
		}
		time.Sleep(70 * time.Second)
		if notes := p.Status().Zones[0].Notes; len(notes) != 1 || !strings.Contains(notes[0], "2001:db8::7") {
			t.Errorf("after the next round, the notes are %q", notes)
		}
	})
}
