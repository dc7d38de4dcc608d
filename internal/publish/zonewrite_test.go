package publish

import (
	"context"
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

// refusesNames is a Backend that refuses the names that begin with an a, except for one.
type refusesNames struct {
	provider.Backend
	allowed atomic.Value
	writes  atomic.Int32
}

func (f *refusesNames) Write(ctx context.Context, b provider.Batch) (int, error) {
	f.writes.Add(1)
	if slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return c.Key().Name[0] == 'a' && f.allowed.Load() != any(c.Key().Name) }) {
		return len(b.Changes), &provider.Reason{Code: provider.CodeRefused}
	}
	return f.Backend.Write(ctx, b)
}

// More refused names than searchLimit delay no other name, cost few messages after the first round, and are all tried again.
func TestManyRefusedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const refused = 3 * searchLimit
		services := []rota.Service{publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")}
		for i := range refused {
			services = append(services, publishtest.Service(fmt.Sprintf("a%03d.example.test", i), "192.0.2.3"))
		}
		f := newFake(t)
		b := &refusesNames{Backend: f}
		w := publishtest.NewSource(t, services...).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
		p := run(t, defaultOptions(w, b), 1)
		time.Sleep(time.Second)
		if got := f.dump(); !strings.Contains(got, "192.0.2.1") {
			t.Fatalf("at first the zone is %s", got)
		}
		b.writes.Store(0)
		time.Sleep(10 * time.Minute)
		if n, reasons := b.writes.Load(), p.Status().Zones[0].Reasons; n > 11*2*searchLimit || slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return r.Name == "" }) {
			t.Errorf("%d writes in ten minutes, and the reasons %v", n, reasons)
		}
		w.Down("192.0.2.1")
		time.Sleep(2 * time.Second)
		if got := f.dump(); got != "[www.example.test 30 A 192.0.2.2]" {
			t.Errorf("after the failover the zone is %s", got)
		}
		last := services[refused].Name
		b.allowed.Store(last)
		time.Sleep(10 * time.Minute)
		if got := f.dump(); !strings.Contains(got, last.Short()) {
			t.Errorf("after %s was allowed the zone is %s", last, got)
		}
	})
}
