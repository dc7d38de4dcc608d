package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
)

func TestNodesAndAgentsAreVantages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.beginThree()
		f.awaitAll("all know who votes", func(m *member) bool { return vantagesIn(m.Node) == "berlin@berlin! n0@s0 n1@s1 n2@s2 rome@south!" })
		for _, m := range f.members {
			if membership.IsAcceptedAgent(m.State(), "n1") || !membership.IsAcceptedAgent(m.State(), "berlin") {
				t.Error("an agent with the name of a node has a vote")
			}
		}
		f.await("reports of all nodes are heard by the leader", func() bool { return len(f.leader().own.Load().raft.Reports()) == 3 })
	})
}

func TestAgentReportsItsSite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.beginThree()
		leader := f.leader()
		creds := issueCertificate(t, leader, link.Agent, "berlin", "berlin")
		r := rota.Report{Vantage: "berlin", Incarnation: 7}
		for i, m := range f.members { // where it reports to does not matter
			r.Seq = uint64(i + 1)
			code, text := rawCall(t, creds, m, http.MethodPost, "/v1/report", http.Header{
				"Content-Type": {"application/octet-stream"}, "Rota-Site": {fmt.Sprint("site", i)},
			}, m.own.Load().raft.Table().Pack(&r, reportwire.Compact))
			if code != http.StatusNoContent {
				t.Fatal(code, text)
			}
			f.await("its site counts", func() bool { return strings.HasPrefix(vantagesIn(m.Node), fmt.Sprintf("berlin@site%d! ", i)) })
		}
		if spec := leader.State().Spec(); spec.Vantages[4].Site != "south" || spec.Vantages[4].OwnSite || !spec.Vantages[0].OwnSite {
			t.Errorf("%+v", spec.Vantages)
		}
		f.follower().writeAndReload(withEndpoints(3))
		for _, after := range []string{"an edit", "a change of the leader"} {
			f.expectEndpoints(3)
			if got := vantagesIn(f.leader().Node); got != "berlin@site2! n0@s0 n1@s1 n2@s2 rome@south!" {
				t.Errorf("after %s: %s", after, got)
			}
			f.transferTo(f.follower())
		}
	})
}

func TestAgentLearnsFormatOfReports(t *testing.T) {
	inVirtualAndRealTime(t, func(t *testing.T, f *fleet) {
		f.beginThree()
		creds := issueCertificate(t, f.leader(), link.Agent, "berlin", "berlin")
		for _, m := range f.members {
			f.await("the node knows that all nodes read compact reports", func() bool { return reportwire.FormatFor(m.State()) == reportwire.Compact })
			if code, text := rawCall(t, creds, m, http.MethodGet, "/v1/targets", nil, nil); !strings.Contains(text, `"report_format":2`) {
				t.Errorf("%s: %d %s", m.name, code, text)
			}
		}
	})
}
