package nodes

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const (
	proxySecret = "proxy-0123456789abcdef"
	proxyUser   = "oncall@example.org"
)

// throughProxy sends a request as a proxy on the node's machine would, and expects a text in the reply.
func throughProxy(m *nodetest.Node, request, body, want string) string {
	c := m.Cluster
	c.T.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(c.T.Context(), method, "http://127.0.0.1:8080"+path, strings.NewReader(body))
	c.Must(err)
	r.Header = http.Header{
		"Rota-Proxy": {proxySecret}, "Remote-User": {proxyUser}, "Remote-Groups": {"staff,sre"},
		"Origin": {"http://127.0.0.1:8080"}, "Content-Type": {"application/x-www-form-urlencoded"},
	}
	if strings.HasPrefix(path, "/api/") {
		r.Header.Set("Content-Type", "application/json")
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: c.Net.Process(m.Host).DialContext}}
	resp, err := client.Do(r)
	c.Must(err)
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	c.Must(err)
	reply := string(raw)
	if !strings.Contains(reply, want) || strings.Contains(reply, proxySecret) {
		c.T.Fatalf("%s at %s: want %q and no secret, got %s: %s", request, m.Name, want, resp.Status, reply)
	}
	return reply
}

// reloadAPI gives all nodes a new value of the key api.
func reloadAPI(c *nodetest.Cluster, value string) {
	c.SetAPI(value)
	for _, m := range c.Nodes {
		m.Process().HangUp()
	}
	time.Sleep(5 * time.Second)
}

func TestProxySignsInAtEveryNode(t *testing.T) {
	testhelp.Long(t)
	const withProxy = "{proxy: {secret: " + proxySecret + ", roles: {sre: operator}}}"
	const drain = `{"match": "www.lb.test/192.0.2.1", "action": "drain", "for": "1h", "reason": "repair", "author": "forged"}`
	for _, mode := range []nodetest.Mode{nodetest.Raft, nodetest.Lease} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			dir, log := t.TempDir(), &testhelp.Buffer{}
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, dir, nodetest.OneStandby, nodetest.InMode(mode, 3), func(c *nodetest.Cluster) {
					c.SetAPI("{}")
					c.Logs = log
				})
				time.Sleep(15 * time.Second)
				leader, second, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
				throughProxy(second, "POST /api/v1/overrides", drain, "this needs a token")

				reloadAPI(c, withProxy)
				c.SetStatus(rota.Down, nodetest.MainSite+":80")
				time.Sleep(time.Minute)
				throughProxy(second, "POST /api/v1/overrides", drain, proxyUser)
				time.Sleep(30 * time.Second)
				throughProxy(third, "GET /api/v1/overrides", "", `"author":"`+proxyUser+`"`)
				throughProxy(third, "GET /api/v1/incidents", "", proxyUser)
				throughProxy(third, "GET /api/v1/config", "", "sre: operator")
				throughProxy(leader, "GET /api/v1/events", "", `"actor":"proxy:`+proxyUser+`"`)

				page := throughProxy(second, "GET /cluster", "", `value="freeze"`)
				form := regexp.MustCompile(`name="form" value="(\w+)"`).FindStringSubmatch(page)[1]
				throughProxy(third, "POST /cluster", "do=freeze&reason=repair&form="+form, `value="thaw"`)
				throughProxy(leader, "GET /api/v1/freeze", "", proxyUser)

				reloadAPI(c, strings.Replace(withProxy, "operator", "viewer", 1))
				throughProxy(second, "POST /api/v1/overrides", drain, "has the role viewer")
				reloadAPI(c, strings.Replace(withProxy, proxySecret, "other-0123456789abcdef", 1))
				for _, m := range c.Nodes {
					throughProxy(m, "GET /api/v1/services", "", "differs from api.proxy.secret")
				}
			})
			if got := log.String(); !strings.Contains(got, "author="+proxyUser) || strings.Contains(got, proxySecret) {
				t.Errorf("the log must name the person, and not the secret:\n%s", got)
			}
		})
	}
}
