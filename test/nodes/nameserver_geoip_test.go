package nodes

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
)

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
		path, text := filepath.Join(t.TempDir(), "country.mmdb"), nodetest.PlacedService("ecs: false", "10.0.0.0/8")
		c.Begin(1, func(int) string { return text })
		m := c.AwaitLeader()
		c.Await("both sites are up", func() bool { return m.State().WarmedUp("www.example.test.") && answerForSubnet(m) == "127.0.0.2" })
		reload := func() {
			if err := m.Reload(); err != nil {
				t.Fatal(err)
			}
		}
		const want = "127.0.0.3/16"
		nodetest.WriteGeoIP(t, path, "81.2.0.0/16")
		text = nodetest.PlacedService(fmt.Sprintf("ecs: true, geoip: %q", path), "GB, US-CA")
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
			c.Await("the status says: "+problem, func() bool { return strings.Contains(m.Status().GeoIP.Error, problem) })
		}
		nodetest.WriteGeoIP(t, path, "81.2.0.0/16")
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
