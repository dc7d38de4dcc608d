package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/mmdb"
)

// placedService has the site lon at 127.0.0.3. keys are more keys of the dns block.
func placedService(keys, lonServes string) string {
	return fmt.Sprintf(`
publish: {}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}, %s}
sites: {fra: {serves: [default]}, lon: {serves: [%s]}}
checks: {c: {type: tcp, port: 9, accept_refused: true}}
services: {www.example.test: {endpoints: [{address: 127.0.0.2, site: fra}, {address: 127.0.0.3, site: lon}], check: c, policy: {place: nearest}}}
`, keys, lonServes)
}

func writeGeoIP(t *testing.T, path, british string) {
	if err := os.WriteFile(path, mmdb.Of(t, map[string]mmdb.Record{british: mmdb.Nested("EU GB")}), 0o600); err != nil {
		t.Fatal(err)
	}
}

// answerForSubnet returns ADDRESS/SCOPE for 81.2.69.0/24.
func answerForSubnet(n *nodetest.Node) string {
	q := new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA).SetEdns0(1232, false)
	q.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 24, Address: []byte{81, 2, 69, 0}}}
	m, err := n.Query(q)
	if err != nil || len(m.Answer) != 1 {
		return fmt.Sprint(m, err)
	}
	text := m.Answer[0].(*dns.A).A.String()
	for _, o := range m.IsEdns0().Option {
		if subnet, ok := o.(*dns.EDNS0_SUBNET); ok {
			text += fmt.Sprint("/", subnet.SourceScope)
		}
	}
	return text
}

func TestAnswersOutlastGeoIPFile(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, c *nodetest.Cluster) {
		path, text := filepath.Join(t.TempDir(), "country.mmdb"), placedService("ecs: false", "10.0.0.0/8")
		c.Begin(1, func(int) string { return text })
		m := c.AwaitLeader()
		c.Await("both sites are up", func() bool { return inside(m).Settled("www.example.test.") && answerForSubnet(m) == "127.0.0.2" })
		reload := func() {
			if err := inside(m).reload(t.Context(), "a test"); err != nil {
				t.Fatal(err)
			}
		}
		const want = "127.0.0.3/16"
		writeGeoIP(t, path, "81.2.0.0/16")
		text = placedService(fmt.Sprintf("ecs: true, geoip: %q", path), "GB, US-CA")
		reload()
		c.Await("the database is in use", func() bool { return answerForSubnet(m) == want })
		if warning, err := direct.CheckGeoIP(m.Config()); err != nil || !strings.Contains(warning, "sites serve US-CA, but") {
			t.Errorf("validate says %q, %v", warning, err)
		}

		var asking sync.WaitGroup
		defer asking.Wait()
		ctx, end := context.WithCancel(t.Context())
		defer end()
		asking.Go(func() {
			for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-tick { // below the rate limit
				if got := answerForSubnet(m); got != want {
					t.Errorf("got %s, want %s", got, want)
					return
				}
			}
		})
		reported := func(err error, problem string) {
			if err != nil {
				t.Fatal(err)
			}
			c.Await("the status says: "+problem, func() bool { return strings.Contains(inside(m).clusterStatus().GeoIP.Error, problem) })
		}
		writeGeoIP(t, path, "81.2.0.0/16")
		reload()
		reported(os.Truncate(path, 200), "incomplete")
		reported(os.Remove(path), "no such file")
		end()
		asking.Wait()

		m.End()
		m.Start()
		if got := answerForSubnet(m); got != want {
			t.Errorf("the first answer after a start without the file is %s", got)
		}
	})
}

func TestVerifyComparesGeoIP(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		paths := []string{filepath.Join(t.TempDir(), "a.mmdb"), filepath.Join(t.TempDir(), "b.mmdb")}
		writeGeoIP(t, paths[0], "81.2.0.0/16")
		c.Begin(2, func(i int) string { return placedService(fmt.Sprintf("geoip: %q", paths[i]), "GB") })
		verifySays := func(text string) func() bool {
			inside(c.Nodes[1]).geoIP.Use(paths[1])
			return func() bool {
				v, _ := inside(c.Nodes[0]).own.Load().members.Verify(t.Context())
				return v.OK == (text == "") && strings.Contains(strings.Join(v.Problems, "\n"), text)
			}
		}
		c.Await("the missing file is reported", verifySays("n1: dns.geoip: open "+paths[1]))
		writeGeoIP(t, paths[1], "81.0.0.0/8")
		c.Await("the difference is reported", verifySays("different GeoIP databases"))
		paths[1] = paths[0]
		c.Await("all is well", verifySays(""))
	})
}
