package membership

import (
	"testing"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Agents can join while a node of an older version is in the cluster, although the join cannot be recorded.
func TestAgentJoinsBesideOldNodes(t *testing.T) {
	a := startFirstNode(t)
	lead := a.raft.State().Lead()
	lead.Format = 1
	if _, err := a.raft.AppendLocal(t.Context(), state.Event{Kind: state.EventLead, Lead: &lead}); err != nil {
		t.Fatal(err)
	}
	far := link.Newcomer{Identity: link.Identity{Role: link.Agent, ID: "far", Name: "far", Join: "1"}}
	if err := a.net.recordAgentJoin(t.Context(), far); err != nil {
		t.Errorf("it is kept out: %v", err)
	}
	if _, known := a.raft.State().Members().JoinOf("far"); known && a.raft.State().Format() == 1 {
		t.Error("the state has what an older node would leave out")
	}
}
