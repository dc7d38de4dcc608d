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

func TestFaultsOfOneWrite(t *testing.T) {
	cases := []struct {
		name   string
		faults []fault
		writes int  // that changed records, besides the first
		soon   bool // at once, not after a pause
	}{
		{"fine", []fault{fine}, 1, true},
		{"failed and not done", []fault{failed}, 1, false},
		{"failed but done", []fault{doneLost}, 1, true},
		{"failed thrice", []fault{failed, failed, failed}, 1, false},
		{"refused, then taken", []fault{refusing, refusing}, 1, true},
		{"refused in the retry, too", []fault{refusing, refusing, refusing, refusing}, 1, false},
		{"agreed and not done", []fault{lying}, 1, false},
		{"done and the read-back fails", []fault{unreadable}, 1, false},
		{"done late", []fault{late}, 1, false},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
				p := run(t, defaultOptions(w, f), 3)
				time.Sleep(2 * time.Second)
				synctest.Wait()
				before := f.written()
				f.set(func() { f.faults = c.faults })
				w.Down("192.0.2.1")
				time.Sleep(100 * time.Millisecond)
				if done := settled(p.Publisher, w.State().At()); done != c.soon {
					t.Errorf("settled at once: %v, want %v", done, c.soon)
				}
				time.Sleep(2 * time.Minute)
				f.release()
				time.Sleep(2 * time.Minute)
				synctest.Wait()
				if got := f.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
					t.Errorf("www is %v", got)
				}
				if n := f.written() - before; n != c.writes {
					t.Errorf("%d writes, want %d", n, c.writes)
				}
				if got := p.Status().Zones[0]; got.Failures != 0 || len(got.Reasons) != 0 || got.Drift != 0 {
					t.Errorf("status %+v", got)
				}
				if n := len(w.Recorded()); n != 2 {
					t.Errorf("%d events, want 2: %v", n, w.Recorded())
				}
			})
		})
	}
}

// lossyBackend loses the answer to one write, and then answers SERVFAIL to the next read.
type lossyBackend struct {
	*fake
	stage int // 1: the next write; 2: the next read
}

func (m *lossyBackend) Write(ctx context.Context, b provider.Batch) (int, error) {
	if m.stage == 1 && len(b.Changes) > 0 {
		m.stage = 2
		return len(b.Changes), publishtest.Silence(true)
	}
	return m.fake.Write(ctx, b)
}

func (m *lossyBackend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	if m.stage == 2 {
		m.stage = 3
		return provider.Reading{}, &provider.Reason{Code: provider.CodeServfail, Transient: true, Text: "SERVFAIL"}
	}
	return m.fake.Read(ctx, zone, keys)
}

// After a lost answer and a failed read, the name is written as soon as the server answers again.
func TestReadFailsAfterLostAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
		m := &lossyBackend{fake: newFake(t), stage: 1}
		p := run(t, defaultOptions(w, m), 1)
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if m.data("www.example.test.", rota.TypeA) == nil {
			t.Errorf("not written yet: %+v", p.Status().Zones[0])
		}
	})
}
