package state_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestNodes(t *testing.T) {
	s := &state.State{}
	step := func(want string, e state.Event) {
		t.Helper()
		e.Index, e.Kind = s.Index()+1, state.EventNodes
		next, err := s.Apply(e)
		if (err != nil) != (want == "refused") {
			t.Fatalf("%+v: %v", e, err)
		}
		s = next
		if want != "refused" && fmt.Sprint(s.Members().Nodes()) != want {
			t.Fatalf("nodes %v, want %s", s.Members().Nodes(), want)
		}
	}
	step("[{b two  false false}]", state.Event{Nodes: []state.Node{{ID: "b", Name: "two"}}})
	before := s
	step("[{a one x false false} {b two  false false}]", state.Event{Nodes: []state.Node{{ID: "a", Name: "one", Site: "x"}}})
	step("refused", state.Event{Nodes: []state.Node{{ID: "c", Name: "one"}}})
	step("refused", state.Event{Nodes: []state.Node{{ID: "c"}}})
	step("refused", state.Event{Nodes: []state.Node{{Name: "x"}}})
	step("[{a two x false false} {b one  false false}]", state.Event{Nodes: []state.Node{{ID: "a", Name: "two", Site: "x"}, {ID: "b", Name: "one"}}})
	step("[{a two x false false}]", state.Event{Nodes: []state.Node{{ID: "b", Gone: true}, {ID: "nobody", Gone: true}}})
	if len(before.Members().Nodes()) != 1 || before.Members().Nodes()[0].Name != "two" {
		t.Error("an older state changed")
	}
	again, err := state.Restore(s.Snapshot())
	if err != nil || fmt.Sprint(again.Members().Nodes()) != fmt.Sprint(s.Members().Nodes()) {
		t.Errorf("restored %v, %v", again.Members().Nodes(), err)
	}
}

// A removed node is remembered and cannot return with its id, unless it never answered.
func TestRemovedNodes(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := &state.State{}
	apply := func(nodes ...state.Node) error {
		next, err := s.Apply(state.Event{Index: s.Index() + 1, At: now, Kind: state.EventNodes, Nodes: nodes})
		s = next
		return err
	}
	known := func() string {
		var out []string
		for _, r := range s.Members().Removed() {
			out = append(out, r.ID+"="+r.Name)
		}
		return fmt.Sprint(out)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(apply(state.Node{ID: "a", Name: "one"}, state.Node{ID: "b", Name: "two"}, state.Node{ID: "c", Name: "three"}))
	must(apply(state.Node{ID: "b", Gone: true}, state.Node{ID: "unheard", Gone: true}))
	before := s
	now = now.Add(time.Hour)
	must(apply(state.Node{ID: "b", Gone: true}, state.Node{ID: "c", Gone: true, Unmet: true}))
	if got := known(); got != "[b=two unheard=]" || !s.Members().Removed()[0].At.Equal(now.Add(-time.Hour)) || !s.Members().WasRemoved("b") || s.Members().WasRemoved("a") {
		t.Errorf("removed %s", got)
	}
	for _, id := range []string{"b", "unheard"} {
		if err := apply(state.Node{ID: id, Name: "again"}); !errors.Is(err, state.ErrRemoved) {
			t.Errorf("%s is back: %v", id, err)
		}
	}
	must(apply(state.Node{ID: "c", Name: "three"}))
	must(apply(state.Node{ID: "d", Name: "two"})) // its name is free
	again, err := state.Restore(s.Snapshot())
	if err != nil || !again.Members().WasRemoved("b") {
		t.Errorf("forgotten by a restart: %v", err)
	}
	// They are forgotten when all their certificates have expired; if there are too many, the oldest are forgotten.
	now = now.Add(state.RemovedLife - 30*time.Minute)
	must(apply(state.Node{ID: "d", Gone: true}))
	if got := known(); got != "[d=two]" {
		t.Errorf("after 400 days: %s", got)
	}
	for i := range state.MaxRemoved {
		now = now.Add(time.Second)
		must(apply(state.Node{ID: fmt.Sprint("x", i), Gone: true}))
	}
	if n := len(s.Members().Removed()); n != state.MaxRemoved || s.Members().WasRemoved("d") || !s.Members().WasRemoved("x0") {
		t.Errorf("%d remembered", n)
	}
	if len(before.Members().Removed()) != 2 || before.Members().Removed()[0].ID != "b" {
		t.Error("an older state changed")
	}
}

// The removed nodes of a backup are added to those of the state, except nodes that are members now.
func TestRemovedNodesOfABackup(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := &state.State{}
	for i, e := range []state.Event{
		{Kind: state.EventNodes, Nodes: []state.Node{{ID: "a", Name: "one"}, {ID: "b", Name: "two"}}},
		{Kind: state.EventNodes, Nodes: []state.Node{{ID: "b", Gone: true}}},
		{Kind: state.EventRestore, Spec: &rota.Spec{}, Removed: []state.Removed{{ID: "a", Name: "one", At: now}, {ID: "b", Name: "two", At: now}, {ID: "c", Name: "three", At: now.Add(-time.Hour)}}},
	} {
		e.Index, e.At = uint64(i+1), now
		next, err := s.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		s = next
	}
	if got := fmt.Sprint(s.Members().WasRemoved("a"), s.Members().WasRemoved("b"), s.Members().WasRemoved("c"), " ", len(s.Members().Removed()), " ", s.Members().Removed()[0].ID); got != "false true true 2 c" {
		t.Error(got)
	}
}

// If nodes vote, the voters are always the nodes of the cluster, whatever a configuration or a backup says. Agents stay as configured, except
// one with the name of a node, and no node can take the name of an agent.
func TestNodesVote(t *testing.T) {
	s := &state.State{}
	apply := func(e state.Event) error {
		e.Index = s.Index() + 1
		next, err := s.Apply(e)
		s = next
		return err
	}
	voters := func() string {
		var out []string
		for _, v := range s.Spec().Vantages {
			out = append(out, v.Name+"@"+v.Site)
		}
		return fmt.Sprint(out)
	}
	spec := func(vs ...rota.Vantage) *rota.Spec { return &rota.Spec{Vantages: vs} }
	agent := rota.Vantage{Name: "far", Site: "z", Agent: true}
	for _, step := range []struct {
		e    state.Event
		want string
	}{
		{state.Event{Kind: state.EventSpec, Spec: spec(rota.Vantage{Name: "alone"}, agent)}, "[alone@ far@z]"}, // no nodes are known, so the vantages stay
		{state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "a", Site: "x"}, {ID: "2", Name: "c"}, {ID: "3", Name: "b"}}}, "[a@x b@ c@ far@z]"},
		{state.Event{Kind: state.EventSpec, Spec: spec(rota.Vantage{Name: "b"}, agent)}, "[a@x b@ c@ far@z]"},
		{state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Gone: true}, {ID: "3", Name: "d"}}}, "[c@ d@ far@z]"},
		{state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Gone: true}, {ID: "3", Name: "b"}, {ID: "5", Name: "a", Site: "x"}}}, "[a@x b@ c@ far@z]"},
		{state.Event{Kind: state.EventSpec, Spec: spec(agent)}, "[far@z]"}, // nodes do not vote
		{state.Event{Kind: state.EventRestore, Spec: spec(rota.Vantage{Name: "gone"}, rota.Vantage{Name: "c", Agent: true}, agent)}, "[a@x b@ c@ far@z]"},
	} {
		if err := apply(step.e); err != nil || voters() != step.want {
			t.Fatalf("%s %v: %s, %v; want %s", step.e.Kind, step.e.Spec, voters(), err, step.want)
		}
	}
	if err := apply(state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "4", Name: "far"}}}); err == nil || len(s.Members().Nodes()) != 3 {
		t.Errorf("a node got the name of an agent: %v, %v", s.Members().Nodes(), err)
	}
}
