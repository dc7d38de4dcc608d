package publish

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A refresh adds the new records first, and removes old ones when the new ones are visible. A new leader may repeat
// it, which does no harm.
func TestRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2"), publishtest.Service("app.example.test", "192.0.2.1")).Up("192.0.2.1", "192.0.2.2")
		p := run(t, registered(w, f), 1)
		time.Sleep(time.Minute)
		f.put("www.example.test.", rota.TypeA, "203.0.113.1")
		f.put("app.example.test.", rota.TypeA, "203.0.113.1")
		f.set(func() { f.writes = nil })
		w.Order(state.Instruction{Verb: state.VerbRefresh, Names: []rota.Name{"www.example.test."}})
		time.Sleep(time.Second)
		f.set(func() {
			var got []string
			for _, b := range f.writes {
				got = append(got, fmt.Sprint(b.Changes))
			}
			want := []string{
				"[www.example.test A +192.0.2.1 +192.0.2.2]",
				"[app.example.test A -203.0.113.1 +192.0.2.1 www.example.test A -203.0.113.1]",
			}
			if !slices.Equal(got, want) {
				t.Errorf("writes %q, want %q", got, want)
			}
		})
		w.Down("192.0.2.1")
		time.Sleep(2 * time.Second)
		if n := f.written(); n != 3 {
			t.Errorf("%d writes, want the order to count once", n)
		}
		p.stop()
		run(t, registered(w, f), 2)
		time.Sleep(time.Minute)
		if n := f.written(); n != 3 {
			t.Errorf("%d writes, want none by a new leader", n)
		}
	})
}

// After rota apply the zone is read at once, even during a long pause.
func TestApplyLooksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
		f.dark = true
		run(t, defaultOptions(w, f), 1)
		time.Sleep(10 * time.Minute)
		f.set(func() { f.dark, f.reads = false, 0 })
		w.Order(state.Instruction{Verb: state.VerbApply})
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if got := f.data("www.example.test.", rota.TypeA); len(got) != 1 {
			t.Errorf("it has %v after %d reads", got, f.reads)
		}
	})
}
