package state_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/util/text"
)

// localNode is the node c of three. Its scenario has the committed state.
type localNode struct {
	*scenario
	local leader.Local
	in    leader.LocalInput
	found map[string]rota.Status // by address; others are up

	withholds bool      // its votes for down
	changed   time.Time // of its opinions
}

const (
	localMain, localStandby = "192.0.2.1", "192.0.2.2"
	localName               = rota.Name("www.example.org.")
)

// newLocalNode returns a node that has just lost its leader. attributes are those of the command `service`.
func newLocalNode(t *testing.T, attributes string, change func(*rota.Spec)) *localNode {
	n := &localNode{scenario: &scenario{t: t, now: statetest.Epoch, state: &state.State{}}, found: map[string]rota.Status{}}
	n.commit(fmt.Sprint("format ", rota.NewestFormat), "vantages a b c", "service www.example.org 192.0.2.1,priority=1 192.0.2.2,priority=2 "+attributes)
	if n.spec.Quorum.Dynamic = true; change != nil {
		change(&n.spec)
	}
	n.commit("load", "verdict 192.0.2.1 up", "verdict 192.0.2.2 up")
	n.in = leader.LocalInput{StalledSince: statetest.Epoch, Report: &rota.Report{}}
	return n
}

func (n *localNode) commit(lines ...string) {
	n.t.Helper()
	for _, line := range lines {
		if err := n.do(line); err != nil {
			n.t.Fatalf("%s: %v", line, err)
		}
	}
}

// next lets the node decide with the last committed state that it has got.
func (n *localNode) next(committed *state.State) {
	report := &rota.Report{Vantage: "c", At: n.now, Abstain: n.in.Report.Abstain}
	for _, t := range committed.Targets() {
		status, ok := n.found[t.Address.String()]
		if !ok {
			status = rota.Up
		}
		report.Opinions = append(report.Opinions, &rota.Opinion{Target: t.ID, Status: status, Since: n.changed})
	}
	for i, o := range report.Opinions {
		if n.withholds && o.Status == rota.Down {
			report.Opinions[i] = o.Withheld()
		}
	}
	n.in.Committed, n.in.Report, n.in.Now, n.in.EventTime = committed, report, n.now, n.now
	n.local.Next(n.in)
	first := n.local.State()
	if n.local.Next(n.in); n.local.State() != first {
		n.t.Fatal("the same input gives a new state, so a node would never rest")
	}
}

// answersAfter lets time pass, and compares the answer of the node.
func (n *localNode) answersAfter(d time.Duration, want string) {
	n.t.Helper()
	n.now = n.now.Add(d)
	before := snapshotBytes(n.t, n.state)
	n.next(n.state)
	s := cmp.Or(n.local.State(), n.state)
	if got := strings.Join(text.Strings(s.Records(localName).Addresses()), " "); got != want {
		n.t.Fatalf("at %v it answers %q, want %q", n.now.Sub(statetest.Epoch), got, want)
	}
	if s.Index() != n.state.Index() || s.Serial() != n.state.Serial() || !slices.Equal(before, snapshotBytes(n.t, s.Committed())) {
		n.t.Fatal("the index, the serial or the committed state has changed")
	}
}

func (n *localNode) drain(address string) error {
	return n.local.Order(n.state, state.Event{Kind: state.EventOverride, ID: address, At: n.now, Author: "ann", Guarded: true, Overrides: []rota.Override{
		{Endpoint: rota.EndpointID{Service: localName, Address: netip.MustParseAddr(address)}, Action: rota.ActionDrain, Author: "ann", Set: n.now, Expires: n.now.Add(time.Hour)},
	}})
}

func (n *localNode) restartProcess() {
	var stored leader.LocalDecisions
	if b, err := json.Marshal(n.local.Decisions()); err != nil || json.Unmarshal(b, &stored) != nil {
		n.t.Fatal("the decisions cannot be stored")
	}
	n.local, n.in.StalledSince, n.found = leader.ResumeLocal(stored), n.now, map[string]rota.Status{localMain: rota.Unknown, localStandby: rota.Unknown}
}

func TestLocalFailover(t *testing.T) {
	key := func(w rota.WithoutLeader) func(*rota.Spec) {
		return func(s *rota.Spec) { s.Services[0].Policy.WithoutLeader = w }
	}
	for name, c := range map[string]struct {
		attributes string
		change     func(*rota.Spec)
		prepare    func(*localNode)
		want       string
	}{
		"by default":                {want: localStandby},
		"one primary":               {attributes: "expect_up 1", want: localStandby},
		"manual failback":           {attributes: "manual", want: localMain},
		"manual failback, with key": {attributes: "manual", change: key(rota.WithoutLeaderFailover), want: localStandby},
		"keep":                      {change: key(rota.WithoutLeaderKeep), want: localMain},
		"a written quorum":          {change: func(s *rota.Spec) { s.Quorum = rota.Quorum{Need: "majority"} }, want: localMain},
		"a written quorum of one":   {change: func(s *rota.Spec) { s.Quorum = rota.Quorum{Need: "any"} }, want: localStandby},
		"a freeze":                  {prepare: func(n *localNode) { n.commit("freeze work") }, want: localMain},
		"the node abstains":         {prepare: func(n *localNode) { n.in.Report.Abstain = "cut off" }, want: localMain},
		"nothing is up":             {attributes: "on_all_down none", prepare: func(n *localNode) { n.found[localStandby] = rota.Down }, want: localMain},
		"an override has expired":   {prepare: func(n *localNode) { n.commit("force-up www.example.org/192.0.2.1 1s work") }, want: localMain},
	} {
		t.Run(name, func(t *testing.T) {
			n := newLocalNode(t, c.attributes, c.change)
			if n.found[localMain] = rota.Down; c.prepare != nil {
				c.prepare(n)
			}
			n.answersAfter(leader.LocalAfter-1, localMain)
			n.answersAfter(1, c.want)
			n.answersAfter(time.Hour, c.want)
			s := n.local.State()
			if got, _ := s.CountEndpoints(s.Service(localName), n.now); c.prepare == nil && n.spec.Quorum.Dynamic && got.Down != 1 {
				t.Errorf("it counts %+v", got)
			}
			n.restartProcess()
			n.answersAfter(0, c.want)
		})
	}
}

func TestLocalNeitherEmptiesANameNorFailsBack(t *testing.T) {
	n := newLocalNode(t, "2001:db8::1 on_all_down none", nil)
	n.found["2001:db8::1"] = rota.Down
	n.commit("verdict 2001:db8::1 up", "verdict 2001:db8::1 down", "verdict 192.0.2.1 down")
	n.answersAfter(time.Minute, localStandby)
	n.found[localStandby] = rota.Down
	n.answersAfter(time.Minute, localMain)
	n.found[localMain] = rota.Down
	n.answersAfter(time.Hour, localMain)
}

func TestLocalEndsWhenTheLeaderHasConfirmed(t *testing.T) {
	for _, confirmedAtOnce := range []bool{true, false} {
		n := newLocalNode(t, "", nil)
		n.found[localMain] = rota.Down
		n.answersAfter(time.Minute, localStandby)
		n.commit("lead a 2")
		n.in.StalledSince, n.in.Confirmed = time.Time{}, confirmedAtOnce
		n.answersAfter(0, localStandby)
		n.answersAfter(15*time.Second, localStandby)
		if !confirmedAtOnce {
			n.answersAfter(time.Hour, localStandby)
		}
		n.in.Confirmed = true
		n.answersAfter(30*time.Second, localMain)
	}
}

func TestLocalOrders(t *testing.T) {
	for _, refused := range []bool{false, true} {
		n := newLocalNode(t, "manual", nil)
		if err := n.drain(localMain); err != nil {
			t.Fatal(err)
		}
		if err := n.drain(localStandby); !errors.Is(err, state.ErrHeld) {
			t.Fatalf("draining the last address: %v", err)
		}
		n.answersAfter(0, localStandby)
		n.restartProcess()
		n.in.StalledSince, n.in.Confirmed = time.Time{}, true
		n.answersAfter(0, localStandby)
		n.commit("verdict 192.0.2.2 down") // the leader was cut off
		if e, _ := n.local.Proposal(n.state, n.now.Add(time.Hour)); len(e.Overrides) > 0 {
			t.Error("an expired override is proposed")
		}
		e, _ := n.local.Proposal(n.state, n.now)
		want := localStandby
		if refused {
			n.local.Forget(e.ID)
			want = localMain
		} else if err := n.apply(e); err != nil {
			t.Fatal(err)
		}
		n.commit("verdict 192.0.2.2 up")
		if n.answersAfter(time.Second, want); n.local.State() != nil {
			t.Error("the copy stays")
		}
	}
}

func TestLocalOverridesDoNotExpire(t *testing.T) {
	n := newLocalNode(t, "192.0.2.3,priority=1", nil)
	n.commit("verdict 192.0.2.3 up", "maintenance www.example.org/192.0.2.3 1m work")
	n.found[localMain] = rota.Down
	n.answersAfter(time.Hour, localStandby)
}

func TestLocalDrainCountsWhenAnotherEndpointReturns(t *testing.T) {
	n := newLocalNode(t, "", nil)
	n.commit("drain www.example.org/192.0.2.2 1h work", "verdict 192.0.2.1 down")
	n.answersAfter(0, localStandby)
	n.answersAfter(time.Minute, localMain)
}

func TestFreezeKeepsLocalAnswers(t *testing.T) {
	n := newLocalNode(t, "", nil)
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, localStandby)
	n.commit("freeze work", "verdict 192.0.2.1 down")
	n.in.StalledSince, n.in.Confirmed = time.Time{}, true
	n.answersAfter(0, localStandby)
	n.commit("tick")
	n.answersAfter(time.Hour, localStandby)
	n.commit("thaw")
	if n.answersAfter(0, localStandby); n.local.State() != nil {
		t.Error("the copy stays")
	}
}

func TestOrdersAtTwoNodesEmptyNoName(t *testing.T) {
	n := newLocalNode(t, "on_all_down none", nil)
	if err := n.drain(localMain); err != nil {
		t.Fatal(err)
	}
	n.commit("drain www.example.org/192.0.2.2 1h by the other node")
	if e, _ := n.local.Proposal(n.state, n.now); !errors.Is(n.apply(e), state.ErrHeld) {
		t.Error("the second drain is not refused")
	}
	n.answersAfter(0, localMain)
}

func TestLiftAtTwoNodesCountsOnce(t *testing.T) {
	n, id := newLocalNode(t, "", nil), rota.EndpointID{Service: localName, Address: netip.MustParseAddr(localMain)}
	var errs []error
	for _, a := range []rota.Action{rota.ActionMaintenance, rota.ActionDrain} {
		o := rota.Override{Endpoint: id, Action: a, Author: "ann", Set: n.now, Expires: n.now.Add(time.Hour)}
		errs = append(errs, n.apply(state.Event{Kind: state.EventOverride, Author: "ann", Overrides: []rota.Override{o}}))
	}
	errs = append(errs, n.local.Order(n.state, state.Event{Kind: state.EventLift, ID: "here", At: n.now, Author: "ann", Lift: []rota.EndpointID{id}}))
	e, _ := n.local.Proposal(n.state, n.now)
	for _, e.ID = range []string{"here", "there"} {
		errs = append(errs, n.apply(e))
	}
	if left := n.state.OverridesOf(id); errors.Join(errs...) != nil || len(left) != 1 || left[0].Action != rota.ActionMaintenance {
		t.Errorf("%v is left: %v", left, errs)
	}
}

func failOverAlone(s *rota.Spec) { s.Services[0].Policy.WithoutLeader = rota.WithoutLeaderFailover }

// The third priority has the hold and fails, so the second one serves. Then the first one returns.
func TestClientsStayAtTheirHeldPriority(t *testing.T) {
	for _, alone := range []bool{false, true} {
		t.Run(fmt.Sprint("alone ", alone), func(t *testing.T) {
			n := newLocalNode(t, "192.0.2.3,priority=3 manual", failOverAlone)
			n.commit("verdict 192.0.2.3 up", "verdict 192.0.2.1 down", "verdict 192.0.2.2 down", "verdict 192.0.2.2 up")
			n.found[localMain] = rota.Down
			n.answersAfter(time.Minute, "192.0.2.3")
			find := func(address string, status rota.Status) {
				if n.found[address] = status; !alone {
					n.commit(fmt.Sprint("verdict ", address, " ", status))
				}
				n.answersAfter(0, localStandby)
			}
			find("192.0.2.3", rota.Down)
			find(localMain, rota.Up)
		})
	}
}

// The third priority has the hold and fails, while both others are up.
func TestClientsGoToTheOldMainLast(t *testing.T) {
	for name, steps := range map[string][]string{
		"the second has failed":  {"verdict 192.0.2.1 down", "verdict 192.0.2.2 down", "verdict 192.0.2.2 up"},
		"the second was drained": {"drain www.example.org/192.0.2.2 1h work", "verdict 192.0.2.1 down", "lift www.example.org/192.0.2.2"},
	} {
		for _, alone := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", alone ", alone), func(t *testing.T) {
				n := newLocalNode(t, "192.0.2.3,priority=3 manual", failOverAlone)
				n.commit(slices.Concat([]string{"verdict 192.0.2.3 up"}, steps, []string{"verdict 192.0.2.1 up"})...)
				n.answersAfter(time.Minute, "192.0.2.3")
				if n.found["192.0.2.3"] = rota.Down; !alone {
					n.commit("verdict 192.0.2.3 down")
				}
				n.answersAfter(0, localStandby)
				n.answersAfter(time.Hour, localStandby)
			})
		}
	}
}
