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
