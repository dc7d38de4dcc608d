package state_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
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
	n.answersAfter(time.Minute, localStandby+" 2001:db8::1")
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
