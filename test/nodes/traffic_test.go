package nodes

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// wantCounted checks the answers for www in the last two minutes, and whose they are.
func wantCounted(m *nodetest.Node, t *testing.T, want string) {
	t.Helper()
	time.Sleep(2 * time.Second)
	var counts api.AnswerCounts
	began := time.Now()
	if err := m.Request("GET answers?name=www.lb.test&for=2m", nil, &counts); err != nil || time.Since(began) > time.Second {
		t.Fatalf("after %v: %v", time.Since(began), err)
	}
	var got []string
	for _, e := range counts.Endpoints {
		sum := uint64(0)
		for _, n := range e.Answers {
			sum += n
		}
		got = append(got, fmt.Sprint(e.Endpoint, "=", sum))
	}
	for _, n := range counts.Nodes {
		got = append(got, map[bool]string{true: "-"}[n.Error != ""]+n.Node)
	}
	if counts.Unasked {
		got = append(got, "unasked")
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s says %s, want %s", m.Name, got, want)
	}
}

// askEach sends one query to the first node, two to the second, and four to the third.
func askEach(c *nodetest.Cluster) {
	for i, m := range c.Nodes {
		for range 1 << i {
			_, err := m.Resolve("www.lb.test")
			c.Must(err)
		}
	}
}

func TestCountedAnswersOfACluster(t *testing.T) {
	testhelp.Long(t)
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, nodetest.OneStandby, nodetest.InMode(nodetest.Raft, 3))
		time.Sleep(15 * time.Second)
		wantCounted(c.Nodes[1], t, "192.0.2.1=0 a b c")
		askEach(c)
		time.Sleep(150 * time.Second) // these queries leave the chart
		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(30 * time.Second) // the queries with which the nodes check the change do not count
		before := c.Nodes[2].Metric("rota_endpoint_answers_total")
		askEach(c)
		wantCounted(c.Nodes[1], t, "192.0.2.1=0 192.0.2.2=7 a b c")
		c.Nodes[2].WantMetric("rota_endpoint_answers_total", before+4)
		c.Nodes[0].CutOff()
		wantCounted(c.Nodes[1], t, "192.0.2.1=0 192.0.2.2=6 -a b c")
		wantCounted(c.Nodes[0], t, "192.0.2.1=0 192.0.2.2=1 a -b -c")
	})
}

func TestCountedAnswersUnderALease(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		askEach(c)
		wantCounted(c.Nodes[0], t, "192.0.2.1=1 a unasked")
		wantCounted(c.Nodes[2], t, "192.0.2.1=5 a c unasked")
		c.Nodes[0].CutOff()
		wantCounted(c.Nodes[2], t, "192.0.2.1=4 -a c unasked")
	})
}
