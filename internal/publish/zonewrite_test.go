package publish

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
)

// failsOnce is a Backend whose first write with changes fails, as a script does that exits with 1.
type failsOnce struct {
	provider.Backend
	failed bool
}

func (f *failsOnce) Write(ctx context.Context, b provider.Batch) (int, error) {
	if len(b.Changes) == 0 || f.failed {
		return f.Backend.Write(ctx, b)
	}
	f.failed = true
	return len(b.Changes), &provider.Reason{Code: provider.CodeScript, Transient: true, InDoubt: true}
}

// A name does not get the pause of a refused one after a single transient fault.
func TestOneTransientFaultIsNoRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
		run(t, defaultOptions(w, &failsOnce{Backend: f}), 1)
		time.Sleep(3 * time.Second)
		if got := f.dump(); got != "[www.example.test 30 A 192.0.2.1]" {
			t.Errorf("the zone is %s", got)
		}
	})
}
