package cluster

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// An event that an older node does not know is refused with the name of that node, until it is upgraded.
func TestNewEventsWaitForOldNodes(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		var format atomic.Int64 // that c announces
		format.Store(1)
		old := m.nodes["c"].id.Node
		for _, x := range []string{"a", "b", "c"} {
			m.stop(x)
			m.start(x, func(o *Options) {
				o.Network.Clock = func(context.Context, Member) (time.Time, error) { return time.Now(), nil }
				o.Network.Format = func(id string) int {
					if id == old {
						return int(format.Load())
					}
					return rota.NewestFormat
				}
			})
			m.settle()
		}
		if l := m.leader(); l.name == "c" { // it would not know that it is old
			if err := l.Transfer(t.Context(), m.nodes["a"].id.Node); err != nil {
				t.Fatal(err)
			}
		}
		newer := state.Event{Kind: state.EventLift, Author: "ann"}
		time.Sleep(15 * time.Second)
		if _, err := m.leader().Append(t.Context(), newer); !errors.Is(err, ErrOlderNodes) || !strings.Contains(err.Error(), "upgrade c first") {
			t.Fatalf("with an old node: %v", err)
		}
		format.Store(rota.NewestFormat)
		time.Sleep(15 * time.Second)
		mustAppend(t, m.leader(), newer)
		format.Store(1) // it was downgraded
		time.Sleep(15 * time.Second)
		if _, err := m.leader().Append(t.Context(), newer); !errors.Is(err, ErrOlderNodes) {
			t.Fatalf("after a downgrade: %v", err)
		}
	}, "a", "b", "c")
}
