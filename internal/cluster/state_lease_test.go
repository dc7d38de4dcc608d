package cluster

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A new data directory continues from the state of another node: with the same cluster, a higher term, and what people ordered.
func TestInherit(t *testing.T) {
	first := mustOpen(t, t.TempDir())
	waitForLeader(t, first)
	configured := spec(3, 2)
	address := configured.Services[1].Endpoints[0].Address.String()
	configured.Maintenance = []rota.Window{{Match: []string{address}, From: time.Now().Add(-time.Hour), For: 24 * time.Hour, Action: rota.ActionDrain}}
	mustAppend(t, first, state.Event{Kind: state.EventSpec, Spec: configured})
	mustAppend(t, first, drainEvent(0, first.State()))
	planned := first.State().PlannedMaintenance(first.Now()).Set
	mustAppend(t, first, state.Event{Kind: state.EventOverride, Author: rota.PlannedAuthor, Overrides: planned})
	mustAppend(t, first, state.Event{Kind: state.EventLift, Author: rota.PlannedAuthor, Lift: []rota.EndpointID{planned[0].Endpoint}}) // by a person
	was := first.State()
	written := map[Detail][]byte{}
	for d := DetailAll; d <= DetailOrders; d++ {
		var b bytes.Buffer
		if err := first.WriteState(&b, d); err != nil {
			t.Fatal(err)
		}
		written[d] = b.Bytes()
	}
	mustClose(t, first)

	dir := t.TempDir()
	for d := DetailAll; d <= DetailOrders; d++ { // each replaces what the directory had
		if err := Inherit(dir, bytes.NewReader(written[d])); err != nil {
			t.Fatalf("%v: %v", d, err)
		}
		next := mustOpen(t, dir)
		waitForLeader(t, next)
		st := next.State()
		if next.Cluster() != first.Cluster() || st.Lead().Term <= was.Lead().Term || st.Index() <= was.Index() {
			t.Errorf("%v: cluster %s, term %d after %d, index %d after %d", d, next.Cluster(), st.Lead().Term, was.Lead().Term, st.Index(), was.Index())
		}
		if diff := cmp.Diff(was.Overrides(), st.Overrides(), cmp.Comparer(func(a, b rota.EndpointID) bool { return a == b })); diff != "" {
			t.Errorf("%v: overrides: %s", d, diff)
		}
		if d < DetailOrders && len(st.ServiceList().Services()) != 3 {
			t.Errorf("%v: %d services", d, len(st.ServiceList().Services()))
		}
		mustAppend(t, next, state.Event{Kind: state.EventSpec, Spec: configured})
		if again := next.State().PlannedMaintenance(next.Now()).Set; len(again) > 0 {
			t.Errorf("%v: planned maintenance that a person has ended begins again: %+v", d, again)
		}
		if got := next.State().Selection("s000000.example.org."); got == nil || len(got.V4.Serving()) != 1 {
			t.Errorf("%v: the drained endpoint is in the answer: %+v", d, got)
		}
		mustClose(t, next)
	}

	// A damaged state does not replace a good one.
	if err := Inherit(dir, strings.NewReader(string(written[DetailAll][:500]))); err == nil {
		t.Error("a state that was cut off is accepted")
	}
	mustClose(t, mustOpen(t, dir))
	if _, _, err := ReadState(bytes.NewReader(written[DetailAll]), state.ServiceList{}); err != nil {
		t.Error(err)
	}
}
