package state_test

import (
	"errors"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const localThird = "192.0.2.3"

// newDatabaseNode returns a node that has lost its leader. That leader knew the two replicas as down.
func newDatabaseNode(t *testing.T, attributes string, change func(*rota.Spec)) *localNode {
	n := newLocalNode(t, localThird+",priority=3 expect_up 1 "+attributes, change)
	n.commit("verdict "+localStandby+" down", "verdict "+localThird+" down")
	n.found[localStandby], n.found[localThird] = rota.Down, rota.Down
	return n
}

func keepAlone(s *rota.Spec) { s.Services[0].Policy.WithoutLeader = rota.WithoutLeaderKeep }

func TestOrderMovesClientsToAPromotedReplica(t *testing.T) {
	for _, failback := range []string{"", "manual", "strict"} {
		t.Run("failback "+failback, func(t *testing.T) {
			n := newDatabaseNode(t, failback, keepAlone)
			n.found[localMain] = rota.Down
			n.answersAfter(time.Minute, localMain)
			if err := n.drain(localMain); !errors.Is(err, state.ErrHeld) {
				t.Fatalf("a drain before the promotion: %v", err)
			}

			n.found[localStandby] = rota.Up
			n.answersAfter(time.Minute, localMain)
			if err := n.drain(localMain); err != nil {
				t.Fatal(err)
			}
			n.answersAfter(0, localStandby)
			n.restartProcess()
			n.found[localThird] = rota.Down
			n.answersAfter(time.Second, localStandby)

			// The old primary returns while the new one restarts.
			n.found[localMain], n.found[localStandby] = rota.Up, rota.Down
			n.answersAfter(time.Minute, localStandby)
			n.found[localStandby] = rota.Up
			n.answersAfter(time.Minute, localStandby)

			// The next leader gets the order before it has new verdicts.
			n.commit("lead a 2")
			n.in.StalledSince = time.Time{}
			n.proposeAll()
			n.answersAfter(time.Second, localStandby)
		})
	}
}

func TestDrainOfAnIdleEndpointAdmitsNoStandby(t *testing.T) {
	n := newLocalNode(t, localThird+",priority=3", keepAlone)
	n.commit("verdict "+localThird+" up", "verdict "+localMain+" down")
	n.answersAfter(time.Hour, localStandby) // this node finds the main server up
	if err := n.drain(localThird); err != nil {
		t.Fatal(err)
	}
	n.answersAfter(time.Hour, localStandby)
}

// followPromotion lets the main site fail, promotes the standby, and lets the old primary return.
func (n *localNode) followPromotion() {
	n.t.Helper()
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, localMain)
	n.found[localStandby] = rota.Up
	n.answersAfter(time.Minute, localStandby)
	n.found[localMain] = rota.Up
	n.answersAfter(time.Minute, localStandby)
}

func TestNextLeaderKeepsThePromotedPrimary(t *testing.T) {
	elect := func(n *localNode) { n.commit("lead a 2") }
	for name, c := range map[string]struct {
		story func(*localNode) // afterwards, the leader finds the main server and the standby up
		want  string
	}{
		"the node has moved the name": {func(n *localNode) { n.followPromotion(); elect(n) }, localStandby},
		"it has restarted since": {func(n *localNode) {
			n.followPromotion()
			n.restartProcess()
			n.found[localThird] = rota.Down
			n.answersAfter(time.Second, localStandby)
			elect(n)
		}, localStandby},
		"the leader's verdict comes late": {func(n *localNode) {
			n.followPromotion()
			elect(n)
			n.in.StalledSince = time.Time{}
			n.answersAfter(time.Minute, localStandby)
			if _, ok := n.local.Proposal(n.state, n.now); ok {
				n.t.Error("the node reports the promotion while the leader would ignore it")
			}
		}, localStandby},
		"the node has kept the name": {func(n *localNode) {
			n.found[localStandby] = rota.Up
			n.answersAfter(time.Minute, localMain)
			elect(n)
		}, localMain},
		"it has moved the name back": {func(n *localNode) {
			n.followPromotion()
			n.found[localStandby] = rota.Down
			n.answersAfter(time.Hour, localMain)
			n.found[localStandby] = rota.Up
			n.answersAfter(time.Hour, localMain)
			elect(n)
		}, localMain},
		"the leader knew the surplus primary": {func(n *localNode) {
			n.commit("verdict " + localStandby + " up")
			n.found[localMain], n.found[localStandby] = rota.Down, rota.Up
			n.answersAfter(time.Hour, localStandby)
			n.found[localMain] = rota.Up
			elect(n)
		}, localMain},
		"the other nodes had a leader": {(*localNode).followPromotion, localMain},
		"the promoted endpoint has failed since": {func(n *localNode) {
			n.followPromotion()
			elect(n)
			n.commit("verdict "+localStandby+" up", "verdict "+localStandby+" down")
		}, localMain},
	} {
		t.Run(name, func(t *testing.T) {
			n := newDatabaseNode(t, "", nil)
			c.story(n)
			n.commit("verdict " + localStandby + " up")
			n.next(n.state)
			n.proposeAll()
			if got := n.committedAnswer(); got != c.want {
				t.Fatalf("the leader answers %s, want %s", got, c.want)
			}
			n.next(n.state)
			n.answersAfter(time.Hour, c.want)
			n.wantNoCopy()

			// It is no hold: the name follows the next switchover without a failback.
			n.commit("verdict "+localStandby+" down", "verdict "+localMain+" up")
			n.answersAfter(0, localMain)
		})
	}
}

// The other node was cut off with the old primary. It hears of the promotion before its own probes succeed again.
func TestNodeThatKeptTheNameReportsNoPromotion(t *testing.T) {
	n := newDatabaseNode(t, "", nil)
	n.answersAfter(time.Minute, localMain)
	n.commit("verdict "+localMain+" down", "verdict "+localStandby+" up")
	n.answersAfter(time.Minute, localMain)
	n.commit("lead a 2", "verdict "+localMain+" up")
	n.next(n.state)
	if n.proposeAll(); n.committedAnswer() != localStandby {
		t.Errorf("the leader answers %s", n.committedAnswer())
	}
}
