package publish

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// lateLists is a driver that writes record by record, and whose lists show each request after lag. Only one goroutine may use it at a time.
type lateLists struct {
	lag              time.Duration
	created, removed map[providerRecord]time.Time
}

func newLateLists(lag time.Duration) lateLists {
	return lateLists{lag, map[providerRecord]time.Time{}, map[providerRecord]time.Time{}}
}

func (d lateLists) capabilities() Capabilities { return Capabilities{Fence: FenceCompare} }

func (d lateLists) zones(context.Context) ([]rota.Name, error) {
	return []rota.Name{"example.test."}, nil
}

func (d lateLists) commit(ctx context.Context, b Batch, held []providerRecord) error {
	return stepwise(ctx, d, settleFor, b, held)
}

func (d lateLists) list(context.Context, rota.Name, []rota.Name) (out []providerRecord, _ error) {
	for e, at := range d.created {
		if gone, ok := d.removed[e]; time.Since(at) >= d.lag && (!ok || time.Since(gone) < d.lag) {
			out = append(out, e)
		}
	}
	return out, nil
}

func (d lateLists) create(_ context.Context, _ rota.Name, e providerRecord) error {
	d.created[e] = time.Now()
	return nil
}

func (d lateLists) retime(context.Context, rota.Name, providerRecord, uint32) error { return nil }

func (d lateLists) remove(_ context.Context, _ rota.Name, e providerRecord) error {
	d.removed[e] = time.Now()
	return nil
}

// A late list shows the fence of the former leader beside the new one for a while. That is no other writer.
func TestStepwiseNewLeaderWithLateLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newLateLists(2 * time.Second)
		w := newTestState(t, service("www.example.test", addr1, addr2)).up(addr1, addr2)
		o := defaultOptions(w, newAPIBackend(d, settleFor))
		p := run(t, o, 1)
		time.Sleep(time.Minute)
		p.stop()
		w.down(addr1)
		p = run(t, o, 2)
		time.Sleep(time.Minute)
		p.stop()
		now, _ := d.list(t.Context(), "", nil)
		if data := sortedData(now); len(data) != 2 || !slices.Contains(data, addr2) || slices.Contains(data, addr1) {
			t.Errorf("the zone has %q, want one fence and %s", data, addr2)
		}
	})
}

// When many names change to their standby, a write waits for a late list once for all of them.
func TestStepwiseNamesWaitTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newLateLists(3 * time.Second)
		change := func(k rota.Key, from, to string) rota.Change {
			d.created[providerRecord{Key: k, Data: from}] = time.Time{}
			return rota.Change{Old: rota.RRset{Name: k.Name, Type: k.Type, Data: []string{from}}, New: rota.RRset{Name: k.Name, Type: k.Type, Data: []string{to}}}
		}
		b := Batch{Zone: "example.test.", Fence: change(FenceKey("example.test."), `"old"`, `"new"`)}
		for i := range 20 {
			b.Changes = append(b.Changes, change(rota.Key{Name: rota.Name(fmt.Sprintf("w%d.example.test.", i)), Type: rota.TypeA}, addr1, addr2))
		}
		held, _ := d.list(t.Context(), b.Zone, nil)
		start := time.Now()
		err := stepwise(t.Context(), d, settleFor, b, held)
		if took := time.Since(start); err != nil || took > 4*d.lag {
			t.Errorf("the write took %v: %v", took, err)
		}
		if now, _ := d.list(t.Context(), b.Zone, nil); len(now) != len(held) || slices.ContainsFunc(now, func(e providerRecord) bool { return e.Data == addr1 }) {
			t.Errorf("the zone has %v", now)
		}
	})
}

// ignoresCNAMEs says that it has created a CNAME, and has not.
type ignoresCNAMEs struct{ lateLists }

func (d ignoresCNAMEs) commit(ctx context.Context, b Batch, held []providerRecord) error {
	return stepwise(ctx, d, settleFor, b, held)
}

func (d ignoresCNAMEs) create(ctx context.Context, zone rota.Name, e providerRecord) error {
	if e.Key.Type == rota.TypeCNAME {
		return nil
	}
	delete(d.removed, e)
	return d.lateLists.create(ctx, zone, e)
}

// A name gets its address back if the fallback that was to replace it does not appear.
func TestStepwiseRestoresWithoutTheFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := ignoresCNAMEs{newLateLists(0)}
		w := newTestState(t, withFallback(service("www.example.test", addr1))).up(addr1)
		p := run(t, defaultOptions(w, newAPIBackend(d, settleFor)), 1)
		time.Sleep(time.Minute)
		w.down(addr1)
		time.Sleep(3 * time.Second)
		p.stop()
		if now, _ := d.list(t.Context(), "", nil); !slices.Contains(sortedData(now), addr1) {
			t.Errorf("the zone has %q, want %s", sortedData(now), addr1)
		}
	})
}
