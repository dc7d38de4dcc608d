//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The nodes of a cluster are restarted with a new token, one after the other. Only processes can show who hides a value,
// because the nodes of one process would share what they remember.
func TestTokenIsRotatedByRestarts(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const oldToken, newToken = "marigold", "primrose"
	c := newCluster(t, clusterOptions{sites: threeSites, endpoints: 3, check: "http://{}:80/health/${HEALTH_TOKEN}"})
	for _, n := range c.nodes {
		n.env = []string{"HEALTH_TOKEN=" + oldToken}
	}
	c.bootstrap()
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	c.settle()
	c.watch()
	restart := func(n *node, token string) {
		c.byNode[n].excuse(true)
		n.stop()
		n.env = []string{"HEALTH_TOKEN=" + token}
		c.restart(n)
		c.healthy(c.nodes...)
	}
	failOver := func(when string) {
		e := c.endpoints[0]
		e.kill()
		c.until(when, c.without(e))
		e.start()
		c.until(when, c.all)
	}

	restart(c.nodes[0], newToken)
	for _, e := range c.endpoints {
		e.forbidden.Store("/health/" + oldToken)
	}
	failOver("after the first restart")
	restart(c.nodes[1], oldToken) // This node learns only from its stored state that the new token is secret.
	failOver("after a restart with the old token")
	for _, n := range c.nodes {
		wantHidden(t, n, newToken)
	}

	for _, n := range c.nodes[1:] {
		restart(n, newToken)
	}
	failOver("after the rotation")
	c.same()
	for _, n := range c.nodes {
		wantHidden(t, n, newToken)
	}
}

// wantHidden looks for a secret in the log of a node, and in the replies and commands that show checks.
func wantHidden(t *testing.T, n *node, secret string) {
	t.Helper()
	shown := map[string]string{"the log": n.log.String()}
	for _, path := range []string{"checks", "events", "services/" + www, "problems", "incidents", "cluster/verify"} {
		var reply json.RawMessage
		if err := n.get("/api/v1/"+path, &reply); err != nil {
			t.Fatal(err)
		}
		shown[path] = string(reply)
	}
	for _, args := range [][]string{{"status"}, {"explain", www}, {"reload", "--dry-run"}} {
		shown[fmt.Sprint(args)], _ = n.try(args...) // The exit code may report the node's older file.
	}
	if !strings.Contains(shown["checks"], "/health/") {
		t.Errorf("%s lists no check: %s", n.name, shown["checks"])
	}
	for where, text := range shown {
		if i := strings.Index(text, secret); i >= 0 {
			t.Errorf("%s shows the token in %s: …%s", n.name, where, text[max(0, i-200):i+len(secret)])
		}
	}
}
