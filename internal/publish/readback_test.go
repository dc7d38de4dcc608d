package publish

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// lagging is a DNS that shows each write only after some time, but uses the new records for prerequisites at once.
type lagging struct {
	*fake
	lag time.Duration

	mu  sync.Mutex // guards was
	was []version
}

// version is what the DNS held until a time.
type version struct {
	until time.Time
	zone  map[rota.Key]rota.RRset
}

func (l *lagging) Write(ctx context.Context, b provider.Batch) (int, error) {
	var was map[rota.Key]rota.RRset
	l.set(func() { was = maps.Clone(l.zone) })
	n, err := l.fake.Write(ctx, b)
	if err == nil {
		l.mu.Lock()
		l.was = append(l.was, version{time.Now().Add(l.lag), was})
		l.mu.Unlock()
	}
	return n, err
}

func (l *lagging) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.was = slices.DeleteFunc(l.was, func(v version) bool { return !time.Now().Before(v.until) })
	if len(l.was) == 0 {
		return l.fake.Read(ctx, zone, keys)
	}
	out := provider.Reading{}
	for _, k := range keys {
		if s, ok := l.was[0].zone[k]; ok {
			out.Sets = append(out.Sets, s)
		}
	}
	return out, nil
}

// TestLaggingDNS uses a DNS that shows writes late. Up to a limit this is no fault. After that it is reported, and
// the publisher continues.
func TestLaggingDNS(t *testing.T) {
	for _, lag := range []time.Duration{0, 5 * time.Millisecond, 400 * time.Millisecond, 4 * time.Second, 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := &lagging{fake: newFake(t), lag: lag}
			w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
			var said strings.Builder
			o := defaultOptions(w, l)
			o.Log = slog.New(slog.NewTextHandler(&said, nil))
			p := run(t, o, 1)
			patient := fenceWithin + 2*lag // for one write
			time.Sleep(2 * patient)        // the fence is the first
			if got := l.data("www.example.test.", rota.TypeA); len(got) != 2 {
				t.Errorf("a lag of %v: it has %v", lag, got)
			}
			time.Sleep(4 * patient)
			w.Down("192.0.2.1")
			time.Sleep(patient)
			if got := l.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
				t.Errorf("a lag of %v: a removal is not followed: %v", lag, got)
			}
			time.Sleep(4 * patient)
			if r := reasonCode(p.Publisher); r != "" {
				t.Errorf("a lag of %v: %s stays", lag, r)
			}
			if lag > fenceWithin {
				return
			}
			if n := len(w.Recorded()); n != 2 || l.written() != 2 || strings.Contains(said.String(), "WARN") {
				t.Errorf("a lag of %v: %d writes, %d recorded, and the log says\n%s", lag, l.written(), n, said.String())
			}
		})
	}
}

// mixingVersions is a name server that begins to show a failover in the middle of a read. That read has the new fence,
// but the other queries were answered before.
type mixingVersions struct {
	*fake
	lag      time.Duration // the duration of that read
	shown    []string      // the addresses in that read
	loses    bool          // the failover really leaves the name with these addresses
	hasMixed bool
}

func (m *mixingVersions) Write(ctx context.Context, b provider.Batch) (int, error) {
	if m.loses && m.written() == 1 {
		c := b.Changes[0]
		c.New.Data = m.shown
		b.Changes = []rota.Change{c}
	}
	return m.fake.Write(ctx, b)
}

func (m *mixingVersions) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	have, err := m.fake.Read(ctx, zone, keys)
	have.OnlyAsked = true
	if m.written() != 2 || m.hasMixed {
		return have, err
	}
	m.hasMixed = true
	time.Sleep(m.lag)
	have.Sets = slices.DeleteFunc(have.Sets, func(s rota.RRset) bool { return s.Type == rota.TypeA })
	if len(m.shown) > 0 {
		have.Sets = append(have.Sets, rota.RRset{Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: m.shown})
	}
	return have, err
}

// A reading that mixes two versions of the zone proves no fault, but real damage is still repaired without a pause.
func TestWriteAppearsDuringARead(t *testing.T) {
	both := []string{publishtest.IP1, publishtest.IP2}
	for what, c := range map[string]struct {
		server     mixingVersions
		wantWrites int
	}{
		"the name looks empty":           {server: mixingVersions{}, wantWrites: 2},
		"the old records look final":     {server: mixingVersions{lag: 2 * recordWithin, shown: both}, wantWrites: 2},
		"the write has emptied the name": {server: mixingVersions{loses: true}, wantWrites: 3},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &c.server
				server.fake = newFake(t)
				w := publishtest.NewSource(t, publishtest.Service("www.example.test", both...)).Up(both...)
				p := run(t, defaultOptions(w, server), 1)
				time.Sleep(time.Minute)
				w.Down(publishtest.IP1)
				time.Sleep(server.lag)
				synctest.Wait()

				if got := server.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{publishtest.IP2}) {
					t.Errorf("the name has the addresses %v", got)
				}
				if got := server.written(); got != c.wantWrites {
					t.Errorf("%d writes, want %d", got, c.wantWrites)
				}
				zone := p.Status().Zones[0]
				reportsDamage := zone.Damage != nil
				if len(zone.Reasons) > 0 || reportsDamage != server.loses {
					t.Errorf("the zone has the troubles %v and the damage %v", zone.Reasons, zone.Damage)
				}
			})
		})
	}
}

// A name whose query fails once is read again. Otherwise its failover would be missing from the events.
func TestReadBackRepeatsAFailedQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, hasFailed := newFake(t), false
		server := scriptedReads{f, func(_ context.Context, _ rota.Name, r *provider.Reading) {
			if f.written() == 2 && !hasFailed {
				hasFailed = true
				r.Sets = slices.DeleteFunc(r.Sets, func(s rota.RRset) bool { return s.Type == rota.TypeA })
				r.Blocked = map[rota.Name]*provider.Reason{"www.example.test.": {Transient: true, Text: "SERVFAIL"}}
			}
		}}
		both := []string{publishtest.IP1, publishtest.IP2}
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", both...)).Up(both...)
		run(t, defaultOptions(w, server), 1)
		time.Sleep(time.Minute)
		w.Down(publishtest.IP1)
		time.Sleep(time.Minute)
		if n := len(w.Recorded()); n != 2 {
			t.Errorf("%d writes are recorded, want 2", n)
		}
	})
}

// A TTL that the DNS chooses is not written again and again.
func TestAnyTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.anyTTL = 3600
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		p := run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Hour)
		w.Down("192.0.2.1")
		time.Sleep(time.Hour)
		if n := f.written(); n != 2 {
			t.Errorf("%d writes, want 2", n)
		}
		if s := p.Status().Zones[0]; len(s.Reasons) != 0 || s.Records[0].TTL != 3600 {
			t.Errorf("status %+v", s)
		}
	})
}
