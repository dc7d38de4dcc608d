package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
)

// A node that does not count in the cluster, or not yet, sends agents to another one.
func TestWhoRefusesAgents(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.begin(2, func(int) string { return "vantage: {agents: {accept: [far]}}\n" + oneService })
		files := issueCertificate(t, f.members[0], link.Agent, "far", "far")
		gone, stays := f.follower(), f.leader()
		asks := func(m *member) (int, string) {
			return rawCall(t, files, m, http.MethodGet, agent.TargetsPath, nil, nil)
		}
		for _, m := range f.members {
			if code, text := asks(m); code != http.StatusOK {
				t.Errorf("%s answers an agent with %d %s", m.name, code, text)
			}
		}
		if _, err := stays.own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: gone.name}); err != nil {
			t.Fatal(err)
		}
		f.await("the removed node refuses agents", func() bool {
			code, text := asks(gone)
			return code == http.StatusForbidden && strings.Contains(text, "removed from the cluster: use another node")
		})
		f.await("a node that leaves the DNS to another cluster refuses agents", func() bool {
			stays.own.Load().members.Others.NoteOwner(stays.mode.Cluster() + ".r1")
			code, text := asks(stays)
			return code == http.StatusForbidden && strings.Contains(text, "there are two clusters")
		})
	})
}
