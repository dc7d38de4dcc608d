package publish

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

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
