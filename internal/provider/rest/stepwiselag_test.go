package rest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// lateLists is a driver that writes record by record, and whose lists show each request after lag. Only one goroutine may use it at a time.
type lateLists struct {
	lag              time.Duration
	created, removed map[Record]time.Time
}

func newLateLists(lag time.Duration) lateLists {
	return lateLists{lag, map[Record]time.Time{}, map[Record]time.Time{}}
}

func (d lateLists) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceCompare}
}

func (d lateLists) Zones(context.Context) ([]rota.Name, error) {
	return []rota.Name{"example.test."}, nil
}

func (d lateLists) Commit(ctx context.Context, b provider.Batch, held []Record) error {
	return Stepwise(ctx, d, DefaultSettle, b, held)
}

func (d lateLists) List(context.Context, rota.Name, []rota.Name) (out []Record, _ error) {
	for e, at := range d.created {
		if gone, ok := d.removed[e]; time.Since(at) >= d.lag && (!ok || time.Since(gone) < d.lag) {
			out = append(out, e)
		}
	}
	return out, nil
}

func (d lateLists) Create(_ context.Context, _ rota.Name, e Record) error {
	d.created[e] = time.Now()
	return nil
}

func (d lateLists) Retime(context.Context, rota.Name, Record, uint32) error { return nil }

func (d lateLists) Remove(_ context.Context, _ rota.Name, e Record) error {
	d.removed[e] = time.Now()
	return nil
}

// A late list shows the fence of the former leader beside the new one for a while. That is no other writer.
func TestStepwiseNewLeaderWithLateLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newLateLists(2 * time.Second)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", providertest.Addr1, providertest.Addr2)).Up(providertest.Addr1, providertest.Addr2)
		o := providertest.DefaultOptions(w, NewBackend(d, DefaultSettle))
		p := providertest.Run(t, o, 1)
		time.Sleep(time.Minute)
		p.Stop()
		w.Down(providertest.Addr1)
		p = providertest.Run(t, o, 2)
		time.Sleep(time.Minute)
		p.Stop()
		now, _ := d.List(t.Context(), "", nil)
		if data := SortedData(now); len(data) != 2 || !slices.Contains(data, providertest.Addr2) || slices.Contains(data, providertest.Addr1) {
			t.Errorf("the zone has %q, want one fence and %s", data, providertest.Addr2)
		}
	})
}

// When many names change to their standby, a write waits for a late list once for all of them.
func TestStepwiseNamesWaitTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newLateLists(3 * time.Second)
		change := func(k rota.Key, from, to string) rota.Change {
			d.created[Record{Key: k, Data: from}] = time.Time{}
			return rota.Change{Old: rota.RRset{Name: k.Name, Type: k.Type, Data: []string{from}}, New: rota.RRset{Name: k.Name, Type: k.Type, Data: []string{to}}}
		}
		b := provider.Batch{Zone: "example.test.", Fence: change(provider.FenceKey("example.test."), `"old"`, `"new"`)}
		for i := range 20 {
			b.Changes = append(b.Changes, change(rota.Key{Name: rota.Name(fmt.Sprintf("w%d.example.test.", i)), Type: rota.TypeA}, providertest.Addr1, providertest.Addr2))
		}
		held, _ := d.List(t.Context(), b.Zone, nil)
		start := time.Now()
		err := Stepwise(t.Context(), d, DefaultSettle, b, held)
		if took := time.Since(start); err != nil || took > 4*d.lag {
			t.Errorf("the write took %v: %v", took, err)
		}
		if now, _ := d.List(t.Context(), b.Zone, nil); len(now) != len(held) || slices.ContainsFunc(now, func(e Record) bool { return e.Data == providertest.Addr1 }) {
			t.Errorf("the zone has %v", now)
		}
	})
}

// ignoresCNAMEs says that it has created a CNAME, and has not.
type ignoresCNAMEs struct{ lateLists }

func (d ignoresCNAMEs) Commit(ctx context.Context, b provider.Batch, held []Record) error {
	return Stepwise(ctx, d, DefaultSettle, b, held)
}

func (d ignoresCNAMEs) Create(ctx context.Context, zone rota.Name, e Record) error {
	if e.Key.Type == rota.TypeCNAME {
		return nil
	}
	delete(d.removed, e)
	return d.lateLists.Create(ctx, zone, e)
}

// A name gets its address back if the fallback that was to replace it does not appear.
func TestStepwiseRestoresWithoutTheFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := ignoresCNAMEs{newLateLists(0)}
		w := publishtest.NewSource(t, publishtest.WithFallback(publishtest.Service("www.example.test", providertest.Addr1))).Up(providertest.Addr1)
		p := providertest.Run(t, providertest.DefaultOptions(w, NewBackend(d, DefaultSettle)), 1)
		time.Sleep(time.Minute)
		w.Down(providertest.Addr1)
		time.Sleep(3 * time.Second)
		p.Stop()
		if now, _ := d.List(t.Context(), "", nil); !slices.Contains(SortedData(now), providertest.Addr1) {
			t.Errorf("the zone has %q, want %s", SortedData(now), providertest.Addr1)
		}
	})
}
