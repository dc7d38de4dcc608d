package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// certified is a state that gets an event each hour.
type certified struct {
	*testing.T
	*State
	now time.Time
}

func (c *certified) apply(e Event) {
	c.Helper()
	c.now = c.now.Add(time.Hour)
	e.Index, e.At = c.Index()+1, c.now
	next, err := c.State.Apply(e)
	if err != nil {
		c.Fatal(err)
	}
	again, err := Restore(next.Snapshot())
	if err != nil || fmt.Sprint(again.members.keys, again.members.joins) != fmt.Sprint(next.members.keys, next.members.joins) {
		c.Fatalf("restored %v, %v", again, err)
	}
	c.State = next
}

func newCertified(t *testing.T) *certified {
	c := &certified{T: t, State: &State{}, now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	c.apply(Event{Kind: EventLead, Lead: &Lead{Node: "one", Term: 1, Format: rota.NewestFormat}})
	return c
}

// A removed node is recognized by each of its latest keys.
func TestKeysOfRemovedNodes(t *testing.T) {
	c := newCertified(t)
	c.apply(Event{
		Kind: EventNodes, Nodes: []Node{{ID: "a", Name: "one"}, {ID: "b", Name: "two"}, {ID: "c", Name: "three"}},
		Keys: []NodeKey{{"a", "ka"}, {"x", "kx"}, {"c", "kc"}},
	})
	for i := range MaxKeys + 1 {
		c.apply(Event{Kind: EventNodes, Keys: []NodeKey{{"b", fmt.Sprint("kb", i)}}})
	}
	if c.Members().HasKey(NodeKey{"x", "kx"}) || c.Members().HasKey(NodeKey{"b", "kb0"}) || !c.Members().HasKey(NodeKey{"b", "kb1"}) || !c.Members().HasKey(NodeKey{"a", "ka"}) {
		t.Errorf("keys %v", c.members.keys)
	}
	c.apply(Event{Kind: EventNodes, Nodes: []Node{{ID: "b", Gone: true}, {ID: "c", Gone: true, Unmet: true}}})
	for id, want := range map[string]bool{"b": true, "kb1": true, "kb8": true, "kb0": false, "a": false, "ka": false, "c": false, "kc": false} {
		if c.Members().WasRemoved(id) != want {
			t.Errorf("%s: removed %v", id, !want)
		}
	}
}

// If two nodes have the same key, it stays valid when one of them is removed.
func TestSharedKeyOfRemovedNode(t *testing.T) {
	c := newCertified(t)
	c.apply(Event{Kind: EventNodes, Nodes: []Node{{ID: "a", Name: "one"}, {ID: "b", Name: "two"}}, Keys: []NodeKey{{"a", "shared"}, {"b", "shared"}}})
	c.apply(Event{Kind: EventNodes, Nodes: []Node{{ID: "b", Gone: true}}})
	if !c.Members().WasRemoved("b") || c.Members().WasRemoved("shared") {
		t.Errorf("removed: %+v", c.Members().Removed())
	}
	c.apply(Event{Kind: EventNodes, Nodes: []Node{{ID: "a", Gone: true}}})
	if !c.Members().WasRemoved("shared") {
		t.Error("the key of the last one that had it stays good")
	}
}

// The last join of an agent counts, even if it was sent twice, as long as a certificate of an earlier join may be valid.
func TestJoinsOfAgents(t *testing.T) {
	c := newCertified(t)
	for _, j := range []Join{{Agent: "far", ID: "1"}, {Agent: "near", ID: "2"}, {Agent: "far", ID: "3"}, {Agent: "far", ID: "3"}} {
		c.apply(Event{Kind: EventJoin, Join: &j})
	}
	if j, ok := c.Members().JoinOf("far"); !ok || j.ID != "3" || !j.At.Equal(c.now.Add(-time.Hour)) || len(c.members.joins) != 2 || c.Members().LastJoin() != j {
		t.Errorf("%+v of %+v", j, c.members.joins)
	}
	if _, ok := c.Members().JoinOf("nobody"); ok {
		t.Error("a join of nobody")
	}
	for _, j := range []*Join{nil, {Agent: "far"}, {ID: "4"}} {
		if _, err := c.Apply(Event{Index: c.Index() + 1, At: c.now, Kind: EventJoin, Join: j}); err == nil {
			t.Errorf("%+v was taken", j)
		}
	}
	c.now = c.now.Add(RemovedLife)
	c.apply(Event{Kind: EventTick})
	if len(c.members.joins) != 0 {
		t.Errorf("still %+v", c.members.joins)
	}
}
