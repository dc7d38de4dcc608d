package state_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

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
