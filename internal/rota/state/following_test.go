package state_test

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
)

func TestOrdersTogetherEndAsOneByOne(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		one := func(of ...string) string { return rapid.SampledFrom(of).Draw(r, "") }
		n := newLocalNode(t, "192.0.2.3,priority=3 "+one("", "manual", "hold 10m"), failOverAlone)
		n.commit("verdict 192.0.2.3 up")
		n.play(one("there fail", "there drain", "there maintenance bob"))
		for range rapid.IntRange(2, 8).Draw(r, "orders") {
			e := n.orderOf(one("ann", "bob"), one("drain", "maintenance", "force-up", "lift", "lift", "failback"))
			switch a := netip.MustParseAddr(one(localMain, localMain, localStandby, "192.0.2.3")); e.Kind {
			case state.EventOverride:
				e.Overrides[0].Endpoint.Address, e.Guarded = a, true
			case state.EventLift:
				e.Lift[0].Address = a
			}
			_ = n.local.Order(n.state, e) // it may take out the last endpoint
		}
		commit := func(together bool) (s *state.State, first []netip.Addr) {
			s, local := n.state, n.local.Clone()
			for e, ok := local.Proposal(s, n.now); ok; e, ok = local.Proposal(s, n.now) {
				if e.Index = s.Index() + 1; !together {
					e.Following = nil
				}
				var err error
				if s, err = s.Apply(throughJSON(t, e)); err != nil {
					r.Errorf("the node has accepted what the leader refuses: %v", err)
				} else if first == nil {
					first = s.Records(localName).Addresses()
				}
				local.Forget(e.ID)
			}
			return s, first
		}
		want, _ := commit(false)
		got, first := commit(true)
		if last := want.Records(localName).Addresses(); first != nil && !reflect.DeepEqual(first, last) {
			r.Errorf("the first event gives %v, want %v", first, last)
		}
		if shown := n.local.State(); shown != nil && !slices.EqualFunc(got.Overrides(), shown.Overrides(), func(a, b rota.Override) bool { return a.SameOrder(b) }) {
			r.Errorf("the leader has %v, but the node has shown %v", got.Overrides(), shown.Overrides())
		}
		if !reflect.DeepEqual(got.Overrides(), want.Overrides()) || got.Selection(localName).FailedOverTo() != want.Selection(localName).FailedOverTo() {
			r.Errorf("the hold or the overrides differ: %v, want %v", got.Overrides(), want.Overrides())
		}
	})
}

// People give orders at the leader and at two nodes that are cut off. A lift waits even if its node knows no override.
func TestOrdersAtThreePlacesEndAsWithoutAPartition(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		one := func(of ...string) string { return rapid.SampledFrom(of).Draw(r, "") }
		n := newLocalNode(t, "192.0.2.3,priority=3", failOverAlone)
		n.commit("verdict 192.0.2.3 up")
		n.play(one("there lift", "there drain", "there drain bob"))
		known, want := n.state, n.state
		cutOff := make([]leader.Local, 2)
		for range rapid.IntRange(2, 8).Draw(r, "orders") {
			e := n.orderOf(one("ann", "ann", "bob"), one("drain", "lift"))
			address := netip.MustParseAddr(one(localMain, localMain, localStandby))
			if e.Kind == state.EventLift {
				e.Lift[0].Address = address
			} else {
				e.Overrides[0].Endpoint.Address = address
			}
			var err error
			if place := rapid.IntRange(0, len(cutOff)).Draw(r, "place"); place < len(cutOff) {
				err = cutOff[place].Order(known, e)
			} else {
				err = n.apply(e)
			}
			if err != nil {
				r.Fatal(err)
			}
			e.Index = want.Index() + 1
			if want, err = want.Apply(e); err != nil {
				r.Fatal(err)
			}
		}
		for _, local := range cutOff {
			for e, ok := local.Proposal(n.state, n.now); ok; e, ok = local.Proposal(n.state, n.now) {
				if err := n.apply(throughJSON(t, e)); err != nil && !errors.Is(err, state.ErrOutdated) {
					r.Fatal(err)
				}
				local.Forget(e.ID)
			}
		}
		sameOrder := func(a, b rota.Override) bool { return a.SameOrder(b) }
		if got := n.state.Overrides(); !slices.EqualFunc(got, want.Overrides(), sameOrder) {
			r.Errorf("the overrides are %v, want %v", got, want.Overrides())
		}
	})
}

// The drain is permitted only after the first order, which the repetition replaces.
func TestDrainOutlastsTheRepetitionOfAnEarlierOrder(t *testing.T) {
	for _, repeated := range []string{"here force-up", "here lift"} {
		for _, then := range []string{"cut", "restart", "there lift bob", "here drain bob, here lift bob"} {
			t.Run(repeated+", "+then, func(t *testing.T) {
				n := newLocalNode(t, "", nil)
				n.play("there drain, cut, " + repeated)
				e := n.orderOf("ann", "drain")
				e.Overrides[0].Endpoint.Address, e.Guarded = netip.MustParseAddr(localStandby), true
				if err := n.local.Order(n.state, e); err != nil {
					t.Fatal(err)
				}
				n.play(repeated + ", " + then)
				if then == "there lift bob" {
					n.next(n.state)
				}
				if len(n.local.State().OverridesOf(e.Overrides[0].Endpoint)) != 1 {
					t.Error("the node has lost the drain")
				}
				if outdated := n.proposeAll(); outdated != 0 || len(n.state.OverridesOf(e.Overrides[0].Endpoint)) != 1 {
					t.Errorf("the leader has %v, and %d orders were outdated", n.state.Overrides(), outdated)
				}
			})
		}
	}
}

func TestDrainDoesNotReturnWhenTheForceUpHasExpired(t *testing.T) {
	n := newLocalNode(t, "", nil)
	n.play("here drain")
	e := n.orderOf("ann", "force-up")
	e.Overrides[0].Expires = n.now.Add(time.Minute)
	if err := n.local.Order(n.state, e); err != nil {
		t.Fatal(err)
	}
	n.now = n.now.Add(time.Hour)
	if n.proposeAll(); n.committedAnswer() != localMain {
		t.Errorf("the leader has %v", n.state.Overrides())
	}
}

// The lift replaces the force-up, but it must not come before the maintenance: that would be outdated then.
func TestOrderDoesNotOvertakeOneForItsEndpoint(t *testing.T) {
	n := newLocalNode(t, "", nil)
	n.play("here force-up, here maintenance, here drain, here lift")
	if outdated := n.proposeAll(); outdated != 0 || n.committedAnswer() != localStandby {
		t.Errorf("the leader has %v, and %d orders were outdated", n.state.Overrides(), outdated)
	}
}

func TestRepeatedOrderDoesNotOvertakeACommittedOne(t *testing.T) {
	n := newLocalNode(t, "", nil)
	old := n.state
	n.play("here force-up, both drain bob, here force-up")
	if e, ok := n.local.Proposal(old, n.now); ok {
		t.Errorf("the %s is proposed before the node has the drain", e.Kind)
	}
}

func TestFollowingOrdersAreLimitedByTheirEndpoints(t *testing.T) {
	n := newLocalNode(t, "", nil)
	var orders []state.Event
	for _, endpoints := range []int{1, 6000, 4000, 1} {
		e := n.orderOf("ann", "lift")
		e.Lift = slices.Repeat(e.Lift, endpoints)
		orders = append(orders, e)
	}
	local := leader.ResumeLocal(leader.LocalDecisions{Orders: orders})
	if e, _ := local.Proposal(n.state, n.now); len(e.Following) != 2 {
		t.Errorf("%d orders follow", len(e.Following))
	}
}

func TestOnlyRelatedOrdersFollow(t *testing.T) {
	n := newLocalNode(t, "", nil)
	for _, name := range []string{"a", "b"} {
		n.commit("service " + name + ".example.org 192.0.2.1 192.0.2.2")
	}
	n.commit("load")
	for i, services := range [][]rota.Name{{"www"}, {"a"}, {"b"}, {"b", "www"}} {
		e := n.orderOf(fmt.Sprint(i), "drain")
		o := e.Overrides[0]
		e.Overrides = nil
		for _, name := range services {
			o.Endpoint.Service = name + ".example.org."
			e.Overrides = append(e.Overrides, o)
		}
		if err := n.local.Order(n.state, e); err != nil {
			t.Fatal(err)
		}
	}
	if e, _ := n.local.Proposal(n.state, n.now); len(e.Following) != 2 || e.Following[0].Author != "2" || e.Following[1].Author != "3" {
		t.Errorf("these follow: %+v", e.Following)
	}
}

func TestMoreOrdersThanCanFollow(t *testing.T) {
	n := newLocalNode(t, "", nil)
	const orders = 3 * state.MaxFollowing
	for i := range orders {
		n.play(fmt.Sprint("here drain job", i))
	}
	if outdated := n.proposeAll(); outdated != 0 || len(n.state.Overrides()) != orders {
		t.Errorf("%d overrides, and %d were outdated", len(n.state.Overrides()), outdated)
	}
}

// The node may lose the leader again before each order has its own event.
func TestFollowingOrderIsNotAppliedAgain(t *testing.T) {
	n := newLocalNode(t, "", nil)
	n.play("there drain bob, cut, here force-up, here lift bob, here drain")
	first, _ := n.local.Proposal(n.state, n.now)
	first.Following[1].Guarded = true
	if err := n.apply(first); err != nil {
		t.Fatal(err)
	}
	n.commit("restart", "drain www.example.org/192.0.2.2 1h work") // now the drain would be refused
	for _, e := range first.Following {
		before := n.state
		if err := n.apply(e); err != nil || !reflect.DeepEqual(before.Overrides(), n.state.Overrides()) {
			t.Errorf("the %s: %v, %v", e.Kind, err, n.state.Overrides())
		}
	}
}

func TestFollowingOrderIsAppliedAgainAsOlderNodesDo(t *testing.T) {
	n := newLocalNode(t, "", nil)
	n.play("here force-up bob, here drain")
	first, _ := n.local.Proposal(n.state, n.now)
	if err := n.apply(first); err != nil {
		t.Fatal(err)
	}
	n.play("there lift everyone")
	n.commit("format 8")
	if err := n.apply(n.state.Revision().ForAllNodes(first.Following[0])); err != nil || len(n.state.Overrides()) != 1 {
		t.Errorf("%v, %v", err, n.state.Overrides())
	}
}

func TestReadyAndDrainStartNoSlowReturn(t *testing.T) {
	n := newLocalNode(t, "", func(s *rota.Spec) { s.Services[0].Policy.SlowStart = time.Minute })
	n.play("there drain")
	n.now = n.now.Add(time.Hour)
	n.play("here lift, here drain")
	if n.proposeAll(); n.committedAnswer() != localStandby {
		t.Errorf("clients get %s", n.committedAnswer())
	}
}
