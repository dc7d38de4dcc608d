package cluster

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// max_change counts the removals in the history. Moving shares must not push them out, neither in memory nor over snapshots and restarts.
func TestRemovalsOutlastMovingShares(t *testing.T) {
	write := func(typ rota.Type, old, next string) state.Event {
		set := func(data string) rota.RRset { return rota.RRset{Name: "a.test.", Type: typ, Data: []string{data}} }
		return state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: "p", Zone: "test.", Changes: []rota.Change{{Old: set(old), New: set(next)}}}}
	}
	weighted := write(rota.TypeA, "192.0.2.2", "192.0.2.2")
	weighted.Published.Changes[0].Old.Variants = []rota.Variant{{Weight: 1, Data: []string{"192.0.2.2"}}}
	weighted.Published.Changes[0].New.Variants = []rota.Variant{{Weight: 2, Data: []string{"192.0.2.2"}}}
	for name, move := range map[string]state.Event{"load": {Kind: state.EventLoad}, "SRV": write(rota.TypeSRV, "1 9 80 b.test.", "1 8 80 b.test."), "variants": weighted} {
		for _, snapshot := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ",snapshot=", snapshot), func(t *testing.T) {
				dir := t.TempDir()
				synctest.Test(t, func(t *testing.T) {
					var removal uint64
					for start := range 3 {
						n, err := Open(Options{Dir: dir, Node: "a", History: 20})
						if err != nil {
							t.Fatal(err)
						}
						waitForLeader(t, n)
						mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(1, 2+start)})
						if start == 0 {
							mustAppend(t, n, write(rota.TypeA, "192.0.2.1", "192.0.2.2"))
							removal = n.State().Index()
							for i := range 25 {
								if snapshot && i == 24 {
									n.fsm.eventsSinceSnapshot.Store(snapshotEvents)
								}
								mustAppend(t, n, move)
								time.Sleep(30 * time.Second)
							}
						}
						if !slices.ContainsFunc(n.Records(0, 0), func(r Record) bool { return r.Event.Index == removal && r.Event.Published != nil }) {
							t.Errorf("the removal is forgotten after %d restarts", start)
						}
						mustClose(t, n)
					}
				})
			})
		}
	}
}
