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
