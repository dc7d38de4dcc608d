package cluster

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestQueuedRequestsEndWithRaft(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n, err := Open(Options{Dir: dir, Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		for range 50 { // raft chooses at random between its queue and an error
			if err := n.consensus.await(n.consensus.raft.Load().VerifyLeader()); !errors.Is(err, raft.ErrRaftShutdown) {
				t.Fatal(err)
			}
		}
	})
}
