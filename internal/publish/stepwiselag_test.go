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

// lateLists is a recordEditor whose lists show each new record after lag.
type lateLists struct {
	lag     time.Duration
	created map[providerRecord]time.Time
}

func (d lateLists) list(context.Context, rota.Name, []rota.Name) (out []providerRecord, _ error) {
	for e, at := range d.created {
		if time.Since(at) >= d.lag {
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
	delete(d.created, e)
	return nil
}

// When many names change to their standby, a write waits for a late list once for the fence and once for all names.
func TestStepwiseNamesWaitTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := lateLists{lag: 3 * time.Second, created: map[providerRecord]time.Time{}}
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
		if took := time.Since(start); err != nil || took > 3*d.lag {
			t.Errorf("the write took %v: %v", took, err)
		}
		if now, _ := d.list(t.Context(), b.Zone, nil); len(now) != len(held) || slices.ContainsFunc(now, func(e providerRecord) bool { return e.Data == addr1 }) {
			t.Errorf("the zone has %v", now)
		}
	})
}
