package publish

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// beforeWrite is a Backend that first shows each write with changes to a function, which may refuse the write.
type beforeWrite struct {
	provider.Backend
	look func(provider.Batch) error
}

func (w beforeWrite) Write(ctx context.Context, b provider.Batch) (int, error) {
	if len(b.Changes) > 0 {
		if err := w.look(b); err != nil {
			return len(b.Changes), err
		}
	}
	return w.Backend.Write(ctx, b)
}

// Even many names whose prerequisites always fail do not delay the other names.
func TestManyMismatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var services []rota.Service
		isBad := map[rota.Name]bool{}
		for i := range 300 {
			services = append(services, publishtest.Service(fmt.Sprintf("s%03d.example.test", i), "192.0.2.1"))
			isBad[services[i].Name] = i%10 == 0
		}
		f := newFake(t)
		b := beforeWrite{f, func(b provider.Batch) error {
			if slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return isBad[c.Key().Name] }) {
				return provider.ErrChanged
			}
			return nil
		}}
		p := run(t, defaultOptions(publishtest.NewSource(t, services...).Up("192.0.2.1"), b), 1)
		synctest.Wait()
		for name, bad := range isBad {
			if isWritten := f.data(string(name), rota.TypeA) != nil; isWritten == bad {
				t.Errorf("%s: written: %t", name, isWritten)
			}
		}
		time.Sleep(10 * time.Minute)
		reasons := p.Status().Zones[0].Reasons
		isWrong := func(r *provider.Reason) bool { return !isBad[r.Name] || r.Code != provider.CodeMismatch }
		if len(reasons) != 30 || slices.ContainsFunc(reasons, isWrong) {
			t.Errorf("reasons: %v", reasons)
		}
	})
}

// If somebody really changes an RRset, no name is blamed, and the next write again requires the exact data.
func TestRaceIsNoMismatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "www.example.test."
		f, writes := newFake(t), 0
		b := beforeWrite{f, func(b provider.Batch) error {
			if writes++; writes < maxAttempts {
				f.put(name, rota.TypeAAAA, fmt.Sprintf("2001:db8::a%d", writes))
			}
			if b.MayDiffer != nil && b.MayDiffer(rota.Key{Name: name, Type: rota.TypeAAAA}) {
				t.Errorf("write %d does not compare the data", writes)
			}
			return nil
		}}
		p := run(t, defaultOptions(publishtest.NewSource(t, publishtest.Service(name, "2001:db8::1")).Up("2001:db8::1"), b), 1)
		synctest.Wait()
		if got := f.data(name, rota.TypeAAAA); !slices.Equal(got, []string{"2001:db8::1"}) || reasonCode(p.Publisher) != "" {
			t.Errorf("the name has %q, and the reason %q", got, reasonCode(p.Publisher))
		}
	})
}
