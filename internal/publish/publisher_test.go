package publish

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A fault is logged when it begins, and not again at each try, even if the text about the wait changes.
func TestOneTroubleIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		var lines strings.Builder
		v := publishtest.Service("www.example.test", "192.0.2.1")
		o := defaultOptions(publishtest.NewSource(t, v).Up("192.0.2.1"), f)
		o.Log = slog.New(slog.NewTextHandler(&lines, nil))
		end := time.Now().Add(20 * time.Minute)
		patient := func() error {
			return &provider.Reason{Code: provider.CodeRateLimited, Transient: true, After: time.Until(end), Text: "429"}
		}
		o.Backend = failingBackend{f, patient}
		p := run(t, o, 1)
		time.Sleep(19 * time.Minute)
		p.stop()
		if n := strings.Count(lines.String(), "429"); n != 1 {
			t.Errorf("logged %d times:\n%s", n, lines.String())
		}
		lines.Reset()
		v.Zone = ""
		o.Source = publishtest.NewSource(t, v).Up("192.0.2.1")
		end = time.Now().Add(20 * time.Minute)
		p = run(t, o, 2)
		time.Sleep(19 * time.Minute)
		p.stop()
		if n := strings.Count(lines.String(), "429"); n != 1 {
			t.Errorf("a zone that is not found is logged %d times:\n%s", n, lines.String())
		}
	})
}

// failingBackend is a DNS that always fails.
type failingBackend struct {
	*fake
	why func() error
}

func (r failingBackend) Zone(context.Context, rota.Name) (rota.Name, error) { return "", r.why() }

func (r failingBackend) Read(context.Context, rota.Name, []rota.Key) (provider.Reading, error) {
	return provider.Reading{}, r.why()
}

// Names that were removed use no memory.
func TestForgetsNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		v := publishtest.Service("www.example.test", "192.0.2.1")
		v.Zone = ""
		w := publishtest.NewSource(t, v).Up("192.0.2.1")
		p := run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Minute)
		for i := range 50 {
			w.ChangeSpec(func(s *rota.Spec) { s.Services[0].Name = rota.MustParseName(fmt.Sprintf("s%d.example.test", i)) })
			f.set(func() { f.poison = rota.Name(fmt.Sprintf("s%d.example.test.", i)) })
			time.Sleep(time.Minute)
		}
		w.ChangeSpec(func(s *rota.Spec) { s.Services[0].Name = v.Name })
		time.Sleep(5 * time.Minute)
		p.stop()
		if n, m := len(p.zoneOf), len(p.zones["example.test."].refused); n != 1 || m != 0 {
			t.Errorf("it knows the zones of %d names and what was refused of %d", n, m)
		}
	})
}

// hangingBackend answers no read until its context ends.
type hangingBackend struct{ provider.Backend }

func (hangingBackend) Read(ctx context.Context, _ rota.Name, _ []rota.Key) (provider.Reading, error) {
	<-ctx.Done()
	return provider.Reading{}, ctx.Err()
}

// stuckSource gives no state after a change, as if a lock were never released.
type stuckSource struct {
	Source
	stuck, release chan struct{}
}

func (s stuckSource) State() *state.State {
	select {
	case <-s.stuck:
		<-s.release
	default:
	}
	return s.Source.State()
}

// A loop that waits for a name server is not stuck, however long that takes. One that waits within its own work is.
func TestLoopSteps(t *testing.T) {
	working := func(p *Publisher) map[string]bool {
		time.Sleep(time.Hour)
		synctest.Wait()
		out := map[string]bool{}
		for _, l := range p.Loops() {
			out[l.Name] = l.Steps%2 == 1
		}
		return out
	}
	const main, zone = "publisher " + publishtest.Publisher, "publisher " + publishtest.Publisher + " example.test"
	synctest.Test(t, func(t *testing.T) {
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
		p := run(t, defaultOptions(w, hangingBackend{newFake(t)}), 3)
		if got := working(p.Publisher); len(got) != 2 || got[main] || got[zone] {
			t.Errorf("while the server does not answer: %v", got)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		s := stuckSource{w, make(chan struct{}), make(chan struct{})}
		o := defaultOptions(w, newFake(t))
		o.Source = s
		p := run(t, o, 3)
		if got := working(p.Publisher); len(got) != 2 || got[main] || got[zone] {
			t.Errorf("while all is well: %v", got)
		}
		close(s.stuck)
		w.Down("192.0.2.1")
		if got := working(p.Publisher); !got[main] {
			t.Errorf("while the state cannot be read: %v", got)
		}
		close(s.release)
	})
}
