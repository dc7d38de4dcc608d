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
	n.begin()
	n.commit("vantages a b c", "service www.example.org 192.0.2.1,priority=1 192.0.2.2,priority=2 "+attributes)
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

// The main site has failed during the trouble, and what arrives after it would bring the clients back there.
func TestAnswerWaitsForANewProbe(t *testing.T) {
	commit := func(lines ...string) func(*localNode) { return func(n *localNode) { n.commit(lines...) } }
	play := func(steps string) func(*localNode) { return func(n *localNode) { n.play(steps) } }
	mainDown, bothDown := map[string]rota.Status{localMain: rota.Down}, map[string]rota.Status{localMain: rota.Down, localStandby: rota.Down}
	for name, x := range map[string]struct {
		attributes    string
		before, after func(*localNode)
	}{
		"a verdict":           {"", commit("verdict 192.0.2.1 down"), commit("verdict 192.0.2.1 up")},
		"the end of min_hold": {"", commit("verdict 192.0.2.1 down", "verdict 192.0.2.1 up"), commit()},
		"a failback":          {"manual", play("there fail"), play("there failback")},
		"the end of a drain":  {"", play("there drain"), play("there lift")},
		"a snapshot":          {"", commit("verdict 192.0.2.1 down"), commit("verdict 192.0.2.1 up", "restart")},
	} {
		for result, then := range map[string]struct {
			found             map[string]rota.Status
			withholds, stalls bool
			after             time.Duration
			want              string
		}{
			"the probe passes":              {want: localMain},
			"the probe fails":               {found: mainDown, after: 10 * time.Second, want: localStandby},
			"the probe and the line fail":   {found: mainDown, stalls: true, after: time.Hour, want: localStandby},
			"only this node finds it down":  {found: mainDown, after: time.Minute, want: localMain},
			"no probe ends":                 {found: mainDown, withholds: true, after: 15 * time.Second, want: localMain},
			"the standby has failed, too":   {found: bothDown, withholds: true, want: localMain},
			"the standby fails a new probe": {found: bothDown, want: localMain},
		} {
			for _, withoutLeader := range []rota.WithoutLeader{rota.WithoutLeaderFailover, rota.WithoutLeaderKeep} {
				if x.attributes == "manual" && withoutLeader == rota.WithoutLeaderFailover && result == "only this node finds it down" {
					continue // the node fails over alone, and that waits for a person
				}
				t.Run(fmt.Sprint(name, "/", result, "/", withoutLeader), func(t *testing.T) {
					n := newLocalNode(t, x.attributes, func(s *rota.Spec) {
						s.Services[0].Policy.WithoutLeader, s.Services[0].Safety.MinHold = withoutLeader, 30*time.Second
					})
					x.before(n)
					n.returnWithMainDown(localStandby)
					x.after(n)
					for range 2 {
						if err := n.apply(state.Event{Kind: state.EventTick, At: n.now}); err != nil || n.state.Records(localName).Addresses()[0].String() != localMain {
							t.Fatalf("the leader has not returned to the main site; error: %v", err)
						}
						n.answersAfter(time.Second, localStandby)
					}
					if n.withholds, n.found = then.withholds, then.found; then.stalls {
						n.in.StalledSince = n.now
					}
					n.in.Confirmed = true
					n.answersAfter(then.after, then.want)
				})
			}
		}
	}
}

// returnWithMainDown ends a stall. The prober learns of that a moment later.
func (n *localNode) returnWithMainDown(want string) {
	n.t.Helper()
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, want)
	n.in.StalledSince = time.Time{}
	n.answersAfter(0, want)
	n.withholds = true
	n.answersAfter(0, want)
}

func TestDeadIPv6LeavesWithoutALeader(t *testing.T) {
	const v6 = "2001:db8::1"
	n := newLocalNode(t, v6, nil)
	n.commit("verdict all up")
	n.found[v6] = rota.Down
	n.answersAfter(time.Minute, localMain)
	n.found[localMain], n.found[localStandby] = rota.Down, rota.Down // The node has lost its whole line.
	n.answersAfter(time.Minute, localMain+" "+v6)
	clear(n.found)
	n.answersAfter(time.Minute, localMain+" "+v6)
}

func TestWhatEndsAKeptAnswer(t *testing.T) {
	const third, v6 = "192.0.2.3", "2001:db8::1"
	for name, x := range map[string]struct{ attributes, before, line, want string }{
		"force up":                     {"", localStandby, "force-up www.example.org/192.0.2.1 1h work", localMain},
		"a drain of the only good one": {"", localStandby, "drain www.example.org/192.0.2.2 1h work", localStandby},
		"a drain beside a good one":    {"192.0.2.3,priority=1 192.0.2.4,priority=1", third + " 192.0.2.4", "drain www.example.org/192.0.2.4 1h work", localMain + " " + third},
		"IPv6 fails everywhere":        {v6 + " on_all_down keep", localStandby + " " + v6, "verdict 2001:db8::1 down", localStandby + " " + v6},
		"an edit":                      {"", localStandby, "load", localMain},
	} {
		t.Run(name, func(t *testing.T) {
			n := newLocalNode(t, x.attributes, nil)
			for _, e := range n.spec.Services[0].Endpoints[2:] {
				n.commit(fmt.Sprint("verdict ", e.Address, " up"))
			}
			n.commit("verdict 192.0.2.1 down")
			n.found[v6] = rota.Down
			n.returnWithMainDown(x.before)
			n.commit("verdict 192.0.2.1 up")
			n.answersAfter(0, x.before)
			n.spec.Services[0].TTL *= 2 // for load
			n.commit(x.line)
			n.answersAfter(0, x.want)
		})
	}
}

func TestKeptAnswerIsJudgedByFamily(t *testing.T) {
	const v6 = "2001:db8::1"
	n := newLocalNode(t, v6, nil)
	n.commit("verdict "+v6+" up", "verdict 192.0.2.1 down")
	n.returnWithMainDown(localStandby + " " + v6)
	n.commit("verdict 192.0.2.1 up", "drain www.example.org/192.0.2.2 1h work")
	n.answersAfter(0, localStandby+" "+v6)
}

func TestFamilyWithoutStandbyEndsNoKeptAnswer(t *testing.T) {
	n := newLocalNode(t, "2001:db8::1,priority=1 manual", nil)
	n.commit("verdict 2001:db8::1 up", "verdict 192.0.2.1 down", "verdict 2001:db8::1 down", "verdict 192.0.2.1 up", "verdict 2001:db8::1 up")
	n.returnWithMainDown(localStandby)
	n.play("there failback")
	n.answersAfter(0, localStandby)
}

func TestDeadAnswerIsNotKept(t *testing.T) {
	n := newLocalNode(t, "192.0.2.3,priority=1 192.0.2.4,priority=1", func(s *rota.Spec) {
		s.Services[0].Policy.WithoutLeader, s.Services[0].Safety.FailOpenBelow = rota.WithoutLeaderKeep, 0
	})
	n.commit("verdict 192.0.2.3 up", "verdict 192.0.2.4 down", "verdict 192.0.2.1 down", "verdict 192.0.2.2 down")
	n.found["192.0.2.3"] = rota.Down
	n.returnWithMainDown("192.0.2.3")
	n.commit("verdict 192.0.2.1 up", "verdict 192.0.2.4 up")
	n.answersAfter(0, "192.0.2.1 192.0.2.3 192.0.2.4")
}

// The main site is out of the committed answer for another reason, so the node has not stored its failure.
func TestOrderAfterARestartWaitsForTheFirstProbe(t *testing.T) {
	for _, x := range []struct{ attributes, before, order string }{
		{"manual", "there fail", "here failback"},
		{"manual", "there fail", "there failback"},
		{"", "there drain", "here lift"},
		{"", "there drain", "there lift"},
	} {
		for found, want := range map[rota.Status]string{rota.Up: localMain, rota.Down: localStandby, rota.Unknown: localMain} {
			t.Run(fmt.Sprint(x.order, "/", found), func(t *testing.T) {
				n := newLocalNode(t, x.attributes, failOverAlone)
				n.play(x.before)
				n.restartProcess()
				n.answersAfter(leader.LocalAfter, localStandby)
				n.play(x.order)
				n.answersAfter(0, localStandby)
				if n.found[localMain] = found; found != rota.Unknown {
					n.answersAfter(0, want)
				}
				n.answersAfter(15*time.Second, want)
			})
		}
	}
}

func TestFailoverAfterARestartWaitsForNoProbe(t *testing.T) {
	for _, line := range []string{"verdict 192.0.2.1 down", "drain www.example.org/192.0.2.1 1h work"} {
		n := newLocalNode(t, "", nil)
		n.commit("drain www.example.org/192.0.2.2 1s work")
		n.restartProcess()
		n.answersAfter(leader.LocalAfter, localMain)
		n.commit(line)
		n.answersAfter(0, localStandby)
	}
}

func TestOwnFailoverAfterARestartWaitsForTheFirstProbe(t *testing.T) {
	const third = "192.0.2.3"
	for _, attributes := range []string{"", " manual"} {
		for found, want := range map[rota.Status]string{rota.Up: localStandby, rota.Down: third, rota.Unknown: localStandby} {
			t.Run(fmt.Sprint(found, attributes), func(t *testing.T) {
				n := newLocalNode(t, third+",priority=3"+attributes, failOverAlone)
				n.commit("verdict " + third + " up")
				n.restartProcess()
				n.found[localMain] = rota.Down
				if n.answersAfter(leader.LocalAfter, localMain); !n.local.State().AwaitsFirstProbe(localName) {
					t.Error("people are not told why it waits")
				}
				if n.found[localStandby] = found; found != rota.Unknown {
					n.answersAfter(0, want)
				}
				n.answersAfter(15*time.Second, want)
			})
		}
	}
}

func TestRecoveryEndsNoWaitForTheFirstProbe(t *testing.T) {
	n := newLocalNode(t, "", func(s *rota.Spec) { s.Services[0].Safety.MinHold = time.Minute })
	n.restartProcess()
	n.found[localMain] = rota.Down
	n.answersAfter(leader.LocalAfter, localMain)
	n.found[localMain] = rota.Up
	n.answersAfter(time.Second, localMain)
}

// returnedEarly returns a node that has just stopped deciding alone. The main site is back in its answer, and the leader holds it for 4 more minutes.
func returnedEarly(t *testing.T, slowStart time.Duration, answer string) *localNode {
	n := newLocalNode(t, "", func(s *rota.Spec) {
		s.Services[0].Safety.MinHold, s.Services[0].Policy.SlowStart = 5*time.Minute, slowStart
	})
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, localStandby)
	n.answersAfter(5*time.Minute, localStandby)
	n.commit("verdict 192.0.2.1 down", "verdict 192.0.2.1 up")
	n.found[localMain], n.in.StalledSince = rota.Up, time.Time{}
	n.answersAfter(0, answer)
	if n.answersAfter(time.Minute, answer); n.local.State().DecidesAlone() {
		t.Fatal("it still decides alone")
	}
	return n
}

// tickAfter lets time pass at the leader, too.
func (n *localNode) tickAfter(d time.Duration, want string) {
	n.t.Helper()
	n.answersAfter(d, want)
	if err := n.apply(state.Event{Kind: state.EventTick, At: n.now}); err != nil {
		n.t.Fatal(err)
	}
	n.answersAfter(0, want)
}

func (n *localNode) wantNoCopy() {
	n.t.Helper()
	if n.local.State() != nil {
		n.t.Error("it still has a copy")
	}
}

func TestLeadersHoldMovesNoClientsAgain(t *testing.T) {
	leavesBy := func(line string) func(*localNode) {
		return func(n *localNode) { n.commit(line); n.answersAfter(0, localStandby) }
	}
	for name, then := range map[string]func(*localNode){
		"the hold ends":     func(n *localNode) { n.tickAfter(3*time.Minute, localMain); n.tickAfter(time.Minute, localMain) },
		"it fails again":    leavesBy("verdict 192.0.2.1 down"),
		"a drain":           leavesBy("drain www.example.org/192.0.2.1 1h work"),
		"the standby fails": func(n *localNode) { n.commit("verdict 192.0.2.2 down"); n.answersAfter(0, localMain) },
		"only this node finds it down": func(n *localNode) {
			n.found[localMain] = rota.Down
			n.tickAfter(time.Hour, localMain)
		},
		"a freeze": func(n *localNode) {
			n.commit("freeze work")
			n.tickAfter(time.Hour, localMain)
			n.commit("thaw")
			n.answersAfter(0, localMain)
		},
		"another stall": func(n *localNode) {
			n.in.StalledSince = n.now
			n.answersAfter(time.Second, localMain)
			n.answersAfter(leader.LocalAfter, localMain)
			n.in.StalledSince = time.Time{}
			n.answersAfter(0, localMain)
			n.tickAfter(time.Hour, localMain)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := returnedEarly(t, 0, localMain)
			then(n)
			n.wantNoCopy()
		})
	}
}

func TestLeadersSlowStartMovesNoClientsAgain(t *testing.T) {
	n := returnedEarly(t, 2*time.Minute, localMain+" "+localStandby)
	for range 6 {
		n.tickAfter(time.Minute, localMain)
	}
	n.wantNoCopy()
}

func TestEarlyReturnInOnePlace(t *testing.T) {
	const both = localMain + " " + localStandby
	n := newLocalNode(t, "", nil)
	n.commit("site fra default", "site lon GB", "service www.example.org 192.0.2.1,site=lon 192.0.2.2,site=fra nearest")
	n.spec.Services[0].Safety.MinHold = 5 * time.Minute
	n.commit("load", "verdict all up")
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, localStandby)
	clear(n.found)
	n.answersAfter(5*time.Minute, both)
	n.commit("verdict 192.0.2.1 down", "verdict 192.0.2.1 up", "expect clients lon get 192.0.2.2")
	n.in.StalledSince = time.Time{}
	for range 5 {
		n.tickAfter(time.Minute, both)
	}
	n.wantNoCopy()
}

func TestEarlyReturnKeepsNoOtherDecision(t *testing.T) {
	const second, rest = " 192.0.2.3", " 192.0.2.4 192.0.2.5"
	n := newLocalNode(t, "192.0.2.3,priority=1 192.0.2.4,priority=1 192.0.2.5,priority=1", func(s *rota.Spec) { s.Services[0].Safety.MinHold = 5 * time.Minute })
	n.commit("verdict 192.0.2.3 up", "verdict 192.0.2.4 up", "verdict 192.0.2.5 up")
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, second[1:]+rest)
	n.found = map[string]rota.Status{second[1:]: rota.Down}
	n.answersAfter(5*time.Minute, localMain+rest)
	n.commit("verdict 192.0.2.1 down", "verdict 192.0.2.1 up")
	n.in.StalledSince, n.in.Confirmed = time.Time{}, true
	n.answersAfter(0, localMain+rest)
	n.answersAfter(time.Minute, localMain+second+rest)
	n.commit("verdict 192.0.2.3 down", "freeze work")
	n.answersAfter(0, localMain+rest)
}

func TestEarlyReturnObeysOnAllDown(t *testing.T) {
	const v6 = " 2001:db8::1"
	n := newLocalNode(t, v6+" on_all_down none", func(s *rota.Spec) { s.Services[0].Safety.MinHold = 5 * time.Minute })
	n.commit("verdict all up")
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, localStandby+v6)
	clear(n.found)
	n.answersAfter(5*time.Minute, localMain+v6)
	n.commit("verdict 192.0.2.1 down", "verdict 192.0.2.1 up")
	n.in.StalledSince = time.Time{}
	n.answersAfter(0, localMain+v6)
	n.answersAfter(time.Minute, localMain+v6)
	n.commit("verdict" + v6 + " down")
	n.answersAfter(0, localMain)
}

func TestLocalWakesWhenItMustDecide(t *testing.T) {
	for _, n := range []*localNode{newLocalNode(t, "", nil), returnedEarly(t, 0, localMain)} {
		n.in.StalledSince = n.now
		n.next(n.state)
		if wake := n.local.Next(n.in); wake.Sub(n.now) != leader.LocalAfter {
			t.Errorf("at %v it wants to wake at %v", n.now, wake)
		}
	}
}

// The other vantages have not probed since the change, so the leader confirms its old verdict.
func TestLocalDoesNotEndDirectlyAfterAChange(t *testing.T) {
	for found, x := range map[rota.Status]struct{ verdict, old, want string }{
		rota.Up:   {"verdict 192.0.2.1 down", localStandby, localMain},
		rota.Down: {"verdict 192.0.2.1 up", localMain, localStandby},
	} {
		t.Run(found.String(), func(t *testing.T) {
			n := newLocalNode(t, "", nil)
			n.found[localMain] = rota.Down
			n.answersAfter(time.Minute, localStandby)
			if n.commit(x.verdict); found == rota.Down {
				n.found[localMain] = rota.Up
			}
			n.in.StalledSince, n.in.Confirmed = time.Time{}, true
			n.answersAfter(time.Minute, x.old)
			round := n.local.State().TimeToProbeAgain()
			n.found[localMain], n.changed = found, n.now.Add(round-time.Second)
			n.answersAfter(round, x.want)
			n.answersAfter(round-2*time.Second, x.want)
			n.changed = n.now // it flaps
			n.answersAfter(2*time.Second, x.old)
			n.wantNoCopy()
		})
	}
}
