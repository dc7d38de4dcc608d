package nodes

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

// statusOnLoopback returns the status of a GET that has no token, and has this Host header.
func statusOnLoopback(m *nodetest.Node, host, path string) int {
	c := m.Cluster
	c.T.Helper()
	r, err := http.NewRequestWithContext(c.T.Context(), http.MethodGet, "http://127.0.0.1:8080"+path, nil)
	c.Must(err)
	r.Host = host
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: c.Net.Process(m.Host).DialContext}}
	resp, err := client.Do(r)
	c.Must(err)
	c.Must(resp.Body.Close())
	return resp.StatusCode
}

// A current nginx sends the same request as a local browser, so by default such a request may read only the metrics.
func TestWhoReadsWithoutAToken(t *testing.T) {
	t.Parallel()
	// The Host headers of a local request, of a proxy that passes on its own name, and of DNS rebinding.
	hosts := [3]string{"127.0.0.1:8080", "rota.example.org", "evil.example:8080"}
	nobody, local, everybody := [3]int{401, 401, 401}, [3]int{200, 401, 421}, [3]int{200, 200, 421}
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, nodetest.OneStandby, nodetest.InMode(nodetest.Raft, 1), func(c *nodetest.Cluster) {
			c.SetAPI("{}")
		})
		time.Sleep(15 * time.Second)
		for _, step := range []struct {
			api            string
			state, metrics [3]int
		}{
			{"{}", nobody, local},
			{"{dashboard: {anonymous: none}}", nobody, nobody},
			{"{dashboard: {anonymous: local}}", local, local},
			{"{dashboard: {anonymous: read}}", everybody, everybody},
			{"{dashboard: {}}", nobody, local},
		} {
			reloadAPI(c, step.api)
			open := [3]int{200, 200, 200}
			for path, want := range map[string][3]int{
				"/": step.state, "/api/v1/services": step.state, "/api/v1/events": step.state,
				"/metrics": step.metrics, "/readyz": open, "/login": open,
			} {
				for i, host := range hosts {
					if got := statusOnLoopback(c.Nodes[0], host, path); got != want[i] {
						t.Errorf("api: %s: GET %s at %s has status %d, want %d", step.api, path, host, got, want[i])
					}
				}
			}
		}
	})
}
