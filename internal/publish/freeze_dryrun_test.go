package publish

import (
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
	"github.com/rota-dns/rota/internal/rota/state"
)

// A dry run shows what it would write, and the reasons against it.
func TestDryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		var services []rota.Service
		for i := range 8 {
			services = append(services, publishtest.Service(fmt.Sprintf("s%02d.example.test", i), "192.0.2.1"))
		}
		w := publishtest.NewSource(t, services...).Up("192.0.2.1")
		o := defaultOptions(w, f)
		o.DryRun = true
		p := run(t, o, 1)
		time.Sleep(time.Hour)
		s := p.Status()
		if !s.DryRun || reasonCode(p.Publisher) != provider.CodeDryRun || s.Zones[0].Failures != 0 || s.Zones[0].Drift != 8 || s.Zones[0].Fence != "" {
			t.Errorf("status %+v", s)
		}
		if text := s.Zones[0].Reasons[0].Error(); !strings.Contains(text, "would write s00.example.test A +192.0.2.1, ") || !strings.Contains(text, "and 3 more") {
			t.Error(text)
		}
		plan, err := p.Plan(t.Context())
		if z := plan.Zones[0]; err != nil || len(z.Changes) != 8 || len(z.Reasons) != 1 || z.Reasons[0].Code != provider.CodeDryRun {
			t.Errorf("plan %+v, %v", plan, err)
		}
		f.set(func() {
			f.zone[provider.FenceKey("example.test.")] = provider.Fence{Owner: "other", Epoch: 1}.RRset("example.test.")
		})
		time.Sleep(10 * time.Minute) // it reads the zone each minute, so after exactly one it may not have done so
		if c := reasonCode(p.Publisher); c != provider.CodeConflict {
			t.Errorf("with another owner it says %q", c)
		}
		f.set(func() {
			if len(f.tries) > 0 {
				t.Errorf("%d writes", len(f.tries))
			}
		})
	})
}

// A freeze stops writes between two messages, but not reads. After it the newest records are written.
func TestFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var services []rota.Service
		for i := range 30 {
			services = append(services, publishtest.Service(fmt.Sprintf("s%02d.example.test", i), "192.0.2.1", "192.0.2.2"))
		}
		f := newFake(t)
		f.limit = 10
		w := publishtest.NewSource(t, services...)
		o := defaultOptions(w, f)
		var frozen atomic.Bool
		o.Frozen = func() string {
			if frozen.Load() {
				return "incident 7"
			}
			return ""
		}
		// The second message of the first round finds the freeze.
		f.allowed = func(rota.Change) error { frozen.Store(true); return nil }
		w.Up("192.0.2.1", "192.0.2.2")
		p := run(t, o, 1)
		time.Sleep(time.Minute)
		s := p.Status()
		if len(f.dump()) == 0 || f.written() != 1 || s.Zones[0].Drift != 20 || reasonCode(p.Publisher) != provider.CodeFrozen || s.Frozen != "incident 7" {
			t.Errorf("%d writes, status %+v", f.written(), s)
		}
		if e := w.Recorded(); len(e) != 1 || len(e[0].Changes) != 10 {
			t.Errorf("what was written before the freeze is not recorded: %v", e)
		}
		w.Down("192.0.2.1")
		time.Sleep(time.Minute)
		if s := p.Status(); f.written() != 1 || s.Zones[0].Drift != 30 {
			t.Errorf("%d writes, status %+v", f.written(), s)
		}
		plan, err := p.Plan(t.Context())
		if z := plan.Zones[0]; err != nil || len(z.Changes) == 0 || len(z.Reasons) != 1 || z.Reasons[0].Code != provider.CodeFrozen {
			t.Errorf("plan %+v, %v", plan, err)
		}
		f.set(func() { f.allowed = nil })
		frozen.Store(false)
		w.Apply(state.Event{Kind: state.EventTick})
		time.Sleep(2 * time.Second)
		if got := f.data("s29.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
			t.Errorf("after the freeze it has %v", got)
		}
		if s := p.Status(); len(s.Zones[0].Reasons) > 0 || s.Frozen != "" {
			t.Errorf("status %+v", s)
		}
	})
}
