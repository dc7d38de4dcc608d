package state_test

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/util/text"
)

// orderOf returns an order for the main site, a second after the last one.
func (n *localNode) orderOf(author, verb string) state.Event {
	n.now = n.now.Add(time.Second)
	id := rota.EndpointID{Service: localName, Address: netip.MustParseAddr(localMain)}
	e := state.Event{Kind: state.EventKind(verb), ID: n.now.String(), At: n.now, Given: n.now, Actor: author, Author: author}
	switch e.Kind {
	case state.EventFreeze, state.EventThaw:
	case state.EventFailback:
		e.Failback = []rota.Name{localName}
	case state.EventLift:
		e.Lift = []rota.EndpointID{id}
	default:
		e.Kind, e.Overrides = state.EventOverride, []rota.Override{{Endpoint: id, Action: rota.Action(verb), Author: author, Set: n.now, Expires: n.now.Add(24 * time.Hour)}}
	}
	return e
}

// play takes steps at the node ("here") and at the leader ("there"): an order of ann or another author, or "fail" for an outage of the main site that is over.
// With "both", the leader commits an order from the node, which does not get the event.
func (n *localNode) play(steps string) {
	known := n.state
	decide := func(main rota.Status) {
		n.now, n.found[localMain] = n.now.Add(time.Minute), main
		n.next(known)
	}
	for step := range strings.SplitSeq(steps, ", ") {
		var err error
		switch words := append(strings.Fields(step), "ann"); {
		case step == "cut":
			known = n.state
		case step == "restart":
			n.restartProcess()
			clear(n.found)
			decide(rota.Up)
		case step == "here fail":
			decide(rota.Down)
			decide(rota.Up)
		case step == "there fail":
			n.now = n.now.Add(time.Minute)
			n.commit("verdict 192.0.2.1 down", "verdict 192.0.2.1 up")
		case step == "there forget ids":
			for range state.MaxSeen {
				err = errors.Join(err, n.apply(n.orderOf("bob", "lift")))
			}
		case words[0] == "both":
			e := n.orderOf(words[2], words[1])
			err = n.apply(e)
			e.Index = n.state.Index()
			err = errors.Join(err, n.local.Order(known, e))
		case words[0] == "here":
			err = n.local.Order(known, n.orderOf(words[2], words[1]))
		default:
			err = n.apply(n.orderOf(strings.TrimPrefix(words[2], "everyone"), words[1]))
		}
		if err != nil {
			n.t.Fatalf("%s: %v", step, err)
		}
	}
}

// proposeAll ends the trouble, and returns how many orders came too late. The committed answer may change only once.
func (n *localNode) proposeAll() (outdated int) {
	n.in.StalledSince, n.in.Confirmed = time.Time{}, true
	answers := []string{n.committedAnswer()}
	for e, ok := n.local.Proposal(n.state, n.now); ok; e, ok = n.local.Proposal(n.state, n.now) {
		if err := n.apply(throughJSON(n.t, e)); err != nil && !errors.Is(err, state.ErrOutdated) {
			n.t.Fatal(err)
		}
		outdated += len(n.local.Outdated(n.state, e))
		n.local.Forget(e.ID)
		answers = append(answers, n.committedAnswer())
	}
	if len(slices.Compact(slices.Clone(answers))) > 2 {
		n.t.Errorf("clients get these answers, one after the other: %q", answers)
	}
	return outdated
}

func (n *localNode) committedAnswer() string {
	return strings.Join(text.Strings(n.state.Records(localName).Addresses()), " ")
}

func TestLateOrdersAndHolds(t *testing.T) {
	for steps, want := range map[string]struct {
		answer   string
		outdated int
	}{
		"here drain, there drain, there lift":                       {localMain, 1},
		"here drain, there drain bob, there lift everyone":          {localMain, 1},
		"here drain, there drain bob, there lift bob":               {localStandby, 0},
		"here drain, there drain":                                   {localStandby, 0},
		"there drain, there lift, here drain":                       {localStandby, 0},
		"here force-up, restart, there drain":                       {localStandby, 1},
		"there drain, cut, here lift, there drain":                  {localStandby, 1},
		"there drain, cut, there drain, here lift":                  {localMain, 0},
		"here drain, there drain, here lift, there lift":            {localMain, 0},
		"there drain, cut, here maintenance, here lift":             {localMain, 0},
		"here maintenance, here drain, here lift":                   {localStandby, 0},
		"there maintenance, there drain, cut, here lift, here lift": {localMain, 0},

		"there drain, cut, here lift, here drain":                     {localStandby, 0},
		"there drain, cut, here lift, restart, here drain bob":        {localStandby, 0},
		"there drain, cut, here force-up, here maintenance":           {localStandby, 0},
		"there drain, cut, here lift, here drain bob, there lift bob": {localMain, 1},
		"there drain, cut, here lift, here fail":                      {localStandby, 0},
		"there fail, cut, here failback, here drain":                  {localStandby, 0},
		"here drain, here force-up":                                   {localMain, 0},

		"both drain, here lift":                                            {localMain, 0},
		"both drain, restart, there lift, there forget ids":                {localMain, 0},
		"there maintenance, there drain, cut, both lift, there forget ids": {localStandby, 0},
		"there fail, cut, both failback, there fail, there forget ids":     {localStandby, 0},

		"there fail, cut, here failback":                             {localMain, 0},
		"there fail, cut, here failback, there failback":             {localMain, 0},
		"there fail, cut, here failback, there failback, there fail": {localStandby, 1},
		"there fail, cut, there failback, there fail, here failback": {localStandby, 1},
		"there fail, here failback":                                  {localStandby, 0},
		"here fail, here failback, there fail":                       {localStandby, 1},

		"here fail":                                          {localStandby, 0},
		"here fail, restart":                                 {localStandby, 0},
		"here fail, here failback":                           {localMain, 0},
		"here fail, there fail, here failback":               {localMain, 0},
		"here fail, there fail, there failback, restart":     {localMain, 1},
		"there fail, there failback, here fail":              {localStandby, 0},
		"there fail, cut, here failback, here fail, restart": {localStandby, 0},
	} {
		t.Run(steps, func(t *testing.T) {
			n := newLocalNode(t, "manual", failOverAlone)
			n.play(steps)
			n.commit("restart")
			n.answersAfter(time.Second, want.answer) // as soon as it has the events
			outdated := n.proposeAll()
			if got := text.Strings(n.state.Records(localName).Addresses()); outdated != want.outdated || got[0] != want.answer {
				t.Errorf("%v is committed, and %d orders were outdated; want %+v", got, outdated, want)
			}
			n.answersAfter(0, want.answer)
			if n.answersAfter(time.Hour, want.answer); n.local.State() != nil {
				t.Error("the copy stays")
			}
		})
	}
}

func TestCommittedOrderIsProposedOnlyIfItWasLost(t *testing.T) {
	for _, steps := range []string{"both drain", "there lift bob, there lift bob, both drain", "both drain, here lift bob"} {
		n := newLocalNode(t, "", nil)
		old := n.state
		n.play(steps)
		if e, ok := n.local.Proposal(old, n.now); ok {
			t.Errorf("%s: the %s is proposed before the node has the drain", steps, e.Kind)
		}
		n.state = old // as after `rota cluster recover`
		n.play("there lift bob")
		n.answersAfter(0, localStandby)
		if n.proposeAll(); len(n.state.Overrides()) != 1 {
			t.Errorf("%s: the drain is lost", steps)
		}
	}
}

func TestLiftOfNothingChangesNoLocalAnswer(t *testing.T) {
	n := newLocalNode(t, "", nil)
	n.commit("verdict 192.0.2.1 down") // only this node finds it up
	n.answersAfter(time.Hour, localStandby)
	n.play("here lift")
	n.answersAfter(time.Minute, localStandby)
}

func TestLateThawEndsNoLaterFreeze(t *testing.T) {
	n := newLocalNode(t, "", nil)
	thaw := n.orderOf("", "thaw")
	n.play("there freeze")
	if err := n.apply(thaw); !errors.Is(err, state.ErrOutdated) {
		t.Error(err)
	}
}

func TestClockThatIsAheadBlocksNoOrder(t *testing.T) {
	n := newLocalNode(t, "", nil)
	e := n.orderOf("ann", "drain")
	e.Given, e.Overrides[0].Set = n.now.Add(time.Hour), n.now.Add(time.Hour)
	if err := n.apply(e); err != nil {
		t.Fatal(err)
	}
	n.play("there lift")
	n.answersAfter(0, localMain)
}

func TestHoldMadeAloneWaitsForThaw(t *testing.T) {
	n := newLocalNode(t, "manual", failOverAlone)
	n.play("here fail, there freeze")
	n.proposeAll()
	n.answersAfter(time.Hour, localStandby)
	n.play("there thaw")
	n.proposeAll()
	if _, waits := n.state.FailoverOf(localName); !waits {
		t.Error("the leader has no hold")
	}
}

func TestHoldStaysIfOnlyThisNodeLosesTheStandby(t *testing.T) {
	n := newLocalNode(t, "manual", failOverAlone)
	n.play("there fail")
	n.found[localStandby] = rota.Down
	n.answersAfter(time.Minute, localMain)
	n.answersAfter(time.Hour, localMain)
	clear(n.found)
	n.answersAfter(time.Minute, localStandby)
}

func TestHoldMadeAloneCountsForPlacesAndBothFamilies(t *testing.T) {
	n := newLocalNode(t, "", nil)
	n.commit("site fra default", "site lon GB", "service www.example.org 192.0.2.1,site=lon 2001:db8::1,site=lon 192.0.2.2,site=fra nearest manual")
	failOverAlone(&n.spec)
	n.commit("load", "verdict all up")
	n.found[localMain], n.found["2001:db8::1"] = rota.Down, rota.Down
	n.answersAfter(time.Minute, localStandby)
	clear(n.found)
	n.answersAfter(time.Hour, localStandby)
	n.proposeAll()
	n.commit("expect clients lon get 192.0.2.2", "expect clients fra get 192.0.2.2")
}

func TestRoomForLocalOrders(t *testing.T) {
	var pool string
	for i := range leader.MaxLocalOrders + 1 {
		pool += fmt.Sprint(" 198.51.100.", i+1)
	}
	n := newLocalNode(t, pool, nil)
	n.play(strings.Repeat("here drain job, here drain job, here lift job, ", leader.MaxLocalOrders) + "here drain job")
	if waiting := len(n.local.Decisions().Orders); waiting != 2 {
		t.Errorf("%d orders wait", waiting)
	}
	for i, address := range strings.Fields(pool) {
		if err := n.drain(address); (err != nil) != (i == leader.MaxLocalOrders) {
			t.Fatalf("order %d: %v", i+1, err)
		}
	}
	if err := n.drain("198.51.100.1"); err != nil {
		t.Errorf("a renewal at the limit: %v", err)
	}
	n.play("here drain admin")
}

func TestLastOrdersAreLimited(t *testing.T) {
	n := newLocalNode(t, "manual", nil)
	n.play("there fail")
	for i := range 5010 {
		n.play(fmt.Sprint("there lift job", i))
	}
	if f, _ := n.state.FailoverOf(localName); f.Began.IsZero() || len(n.state.Snapshot().LastOrders) != 5001 {
		t.Errorf("%+v, and %d subjects", f, len(n.state.Snapshot().LastOrders))
	}
}

func TestNodeAloneExplainsWhatItFinds(t *testing.T) {
	says := func(n *localNode, want, not string) {
		t.Helper()
		x, _ := explain.Answer(n.local.State(), localName, rota.TypeA)
		if got := x.Summary + x.Endpoints[0].Why; !strings.Contains(got, want) || strings.Contains(got, not) {
			t.Errorf("%q, want %q and not %q", got, want, not)
		}
	}
	n := newLocalNode(t, "hold 10m", nil)
	n.play("there fail")
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, localStandby)
	says(n, "1 of 2 up", "up again")
	clear(n.found)
	n.answersAfter(time.Minute, localStandby)
	says(n, "up again", "1 of 2 up")

	n = newLocalNode(t, "manual", nil)
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, localMain)
	says(n, "finds it down", "2 of 2 up")
}

// Between the failback and the new hold, the other nodes would answer with the main site.
func TestFailbackIsNotProposedAfterTheNextFailover(t *testing.T) {
	for _, steps := range []string{"here failback, here fail", "here failback, restart, here fail", "here failback, here fail, here failback, here fail"} {
		n := newLocalNode(t, "manual", failOverAlone)
		n.play("there fail, cut, " + steps)
		if all := n.local.Decisions().Orders; len(all) != 1 || all[0].Kind != state.EventHold {
			t.Errorf("%s: it proposes %v", steps, all)
		}
	}
}

// The holder of a Lease passes on its failovers after each failed store.
func TestEarlierHoldKeepsAWaitingFailback(t *testing.T) {
	n := newLocalNode(t, "manual", failOverAlone)
	stored := n.state
	n.play("there fail, cut, here failback")
	n.local.Hold("c", n.state.FailoversSince(stored))
	if all := n.local.Decisions().Orders; all[0].Kind != state.EventFailback {
		t.Errorf("it proposes %v", all)
	}
}

func TestFailbackIsProposedBeforeASmallerHold(t *testing.T) {
	n := newLocalNode(t, "192.0.2.3,priority=3 manual", failOverAlone)
	n.commit("verdict 192.0.2.3 up", "verdict 192.0.2.2 down")
	n.play("there fail")
	n.commit("verdict 192.0.2.2 up")
	n.play("here failback, here fail")
	n.proposeAll()
	if got := n.state.Selection(localName).FailedOverTo(); got != 2 {
		t.Errorf("the hold is at priority %d", got)
	}
}

// A drain has moved the clients to the third priority. The hold follows them when the drain of the dead standby ends.
func TestHoldThatMovesNoClientsIsNoNewFailover(t *testing.T) {
	const third = "192.0.2.3"
	for steps, want := range map[string]string{
		"here failback propose":         localMain,
		"here propose failback":         localMain,
		"here restart failback propose": localMain,
		"there failback":                localMain,
		"expires failback":              localMain,
		"here recovers propose":         third,
	} {
		t.Run(steps, func(t *testing.T) {
			n := newLocalNode(t, third+",priority=3 manual", failOverAlone)
			n.commit("verdict all up")
			n.play("there fail")
			n.commit("drain www.example.org/192.0.2.2 1h work", "verdict 192.0.2.2 down")
			n.found[localStandby] = rota.Down
			n.answersAfter(time.Minute, third)
			failback, ready, before := n.orderOf("ann", "failback"), n.orderOf("", "lift"), n.state
			ready.Lift[0].Address = netip.MustParseAddr(localStandby)
			for step := range strings.FieldsSeq(steps) {
				var err error
				switch step {
				case "here":
					err = n.local.Order(n.state, ready)
					n.answersAfter(time.Second, third)
				case "there":
					if err = n.apply(ready); len(n.state.FailoversSince(before)) != 1 {
						t.Error("the holder of a Lease would lose the larger hold")
					}
				case "expires":
					n.tickAfter(time.Hour, third)
				case "restart":
					n.restartProcess()
					n.answersAfter(time.Second, third)
					n.found[localMain] = rota.Up // a failback waits for this probe
				case "recovers":
					n.commit("verdict 192.0.2.2 up")
				case "failback":
					failback.At = n.now
					err = n.apply(failback)
				case "propose":
					n.proposeAll()
				}
				if err != nil {
					t.Fatalf("%s: %v", step, err)
				}
			}
			if got := text.Strings(n.state.Records(localName).Addresses()); !slices.Equal(got, []string{want}) {
				t.Errorf("the leader answers %v", got)
			}
			n.answersAfter(time.Second, want)
		})
	}
}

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

func TestReadyAndDrainStartNoSlowReturn(t *testing.T) {
	n := newLocalNode(t, "", func(s *rota.Spec) { s.Services[0].Policy.SlowStart = time.Minute })
	n.play("there drain")
	n.now = n.now.Add(time.Hour)
	n.play("here lift, here drain")
	if n.proposeAll(); n.committedAnswer() != localStandby {
		t.Errorf("clients get %s", n.committedAnswer())
	}
}
