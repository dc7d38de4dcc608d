package nodes

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestWhoMayUsePathsOfNodes(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, cl *nodetest.Cluster) {
		nodetest.BeginThree(cl)
		time.Sleep(nodetest.SettleTime)
		leader := cl.AwaitLeader()
		agent, stranger := nodetest.IssueCertificate(t, leader, link.Agent, "berlin", "berlin"), nodetest.IssueCertificate(t, leader, link.Node, "stranger", "stranger")
		unknown := nodetest.IssueCertificate(t, leader, link.Agent, "paris", "paris")
		before := leader.Status()
		for _, c := range []struct {
			files        link.Files
			method, path string
			body         string
			want         int
			text         string
		}{
			{agent, "POST", nodetest.AppendPath, "{}", 403, "only nodes"},
			{agent, "POST", nodetest.CommandPath, `{"op":"remove","id":"n1"}`, 403, "only nodes"},
			{agent, "POST", nodetest.JoinPath, `{"id":"berlin","name":"berlin","address":"127.0.0.1:1"}`, 403, "only nodes"},
			{agent, "GET", membership.StatePath + "?after=0", "", 403, "only nodes"},
			{stranger, "GET", membership.StatePath + "?after=0", "", 403, "not a member of the cluster"},
			{agent, "POST", membership.StallPath, `{"stuck": true}`, 403, "only nodes"},
			{agent, "GET", nodetest.NodePath, "", 403, "only nodes"},
			{agent, "GET", membership.DNSReachPath, "", 403, "only nodes"},
			{agent, "POST", membership.DNSReachPath, "", 405, ""},
			{agent, "GET", "/v1/targets", "", 200, "targets"},
			{stranger, "POST", nodetest.AppendPath, `{"kind":"lift"}`, 403, "not a member of the cluster"},
			{stranger, "POST", nodetest.CommandPath, `{"op":"remove","id":"n1"}`, 403, "not a member of the cluster"},
			{stranger, "GET", membership.DNSReachPath, "", 403, "not a member of the cluster"},
			{stranger, "POST", "/v1/report", "x", 403, "not a member of the cluster"},
			{stranger, "POST", nodetest.JoinPath, `{"id":"n9","name":"n9","address":"127.0.0.1:1"}`, 422, "may not add another"},
			{stranger, "POST", nodetest.JoinPath, `{"id":"stranger"}`, 422, "has no id, name or address"},
			{stranger, "POST", nodetest.JoinPath, strings.Repeat(" ", membership.MaxRequest) + "{}", 413, "more than"},
			{stranger, "POST", nodetest.JoinPath, `{"id":"stranger","sudo":true}`, 400, "cannot read the request"},
			{stranger, "POST", nodetest.JoinPath, `{} {}`, 400, "cannot read the request"},
			{stranger, "GET", nodetest.NodePath, "", 200, "digest"},
			{unknown, "GET", "/v1/targets", "", 0, "vantage.agents.accept"},
		} {
			code, text := nodetest.RawCall(t, c.files, leader, c.method, c.path, nil, []byte(c.body))
			if code != c.want || !strings.Contains(text, c.text) {
				t.Errorf("%s %s %.80s: %d %s, want %d %s", c.method, c.path, c.body, code, text, c.want, c.text)
			}
		}
		// A node that is not yet a member cannot send reports of agents.
		code, text := nodetest.RawCall(t, stranger, leader, "POST", "/v1/report", http.Header{"Rota-Vantage": {"berlin"}}, []byte("x"))
		if code != 403 || !strings.Contains(text, "not a member of the cluster") {
			t.Error(code, text)
		}
		if after := leader.Status(); after.Applied != before.Applied {
			t.Errorf("index %d after %d", after.Applied, before.Applied)
		}
	})
}
