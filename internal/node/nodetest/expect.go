package nodetest

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/nagios"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/status"
)

// FailoverWithoutLeader is the time that docs/reference/decisions.md promises.
const FailoverWithoutLeader = 25 * time.Second

// MaxOutage is the time for a failover in contributing/promises.md. It includes one election.
const MaxOutage = 25 * time.Second

// WantAnswer checks the answer of a node for a service of lb.test, now, and for some time.
func (m *Node) WantAnswer(service, want string, lasting time.Duration) {
	m.Cluster.T.Helper()
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if got, err := m.Resolve(service + ".lb.test"); fmt.Sprint(got) != "["+want+"]" {
			m.Cluster.T.Fatalf("after %v, %s answers %v for %s, want %s; error: %v", time.Since(begun), m.Name, got, service, want, err)
		}
		if time.Since(begun) >= lasting {
			return
		}
	}
}

// WantAnswerOfAll checks the answers of all nodes that run, now and for some time.
func (c *Cluster) WantAnswerOfAll(service, want string, lasting time.Duration) {
	c.T.Helper()
	for end := time.Now().Add(lasting); !time.Now().After(end); time.Sleep(250 * time.Millisecond) {
		for _, m := range c.Nodes {
			if m.IsRunning() {
				m.WantAnswer(service, want, 0)
			}
		}
	}
}

// WantAnswersOfKind checks the four services of a kind on all nodes that run, now and for some time.
func (c *Cluster) WantAnswersOfKind(kind, want string, lasting time.Duration) {
	c.T.Helper()
	for begun := time.Now(); ; time.Sleep(time.Second / 2) {
		for _, m := range c.Nodes {
			for i := 0; i < 4 && m.IsRunning(); i++ {
				m.WantAnswer(fmt.Sprint(kind, i), want, 0)
			}
		}
		if time.Since(begun) >= lasting {
			return
		}
	}
}

// DecisionsFile is where nodes of all versions store what they have decided alone.
const DecisionsFile = "local.json"

// WantAgreement checks that all nodes have an answer in the committed state, and nothing of their own.
func (c *Cluster) WantAgreement(service, want string) {
	c.T.Helper()
	for _, m := range c.Nodes {
		m.WantAnswer(service, want, 0)
		var d leader.LocalDecisions
		if err := lifecycle.ReadJSON(filepath.Join(m.Dir, DecisionsFile), &d); err != nil || len(d.Verdicts)+len(d.Orders) > 0 || !m.Status().AloneSince.IsZero() {
			c.T.Fatalf("%s still decides alone; its file: %+v, %v", m.Name, d, err)
		}
	}
}

// WantRefusal checks that the API refuses a request with this text.
func (m *Node) WantRefusal(operation, body, want string) {
	m.Cluster.T.Helper()
	method, path, _ := strings.Cut(operation, " ")
	if _, err := m.Send(method, "/api/v1/"+path, "application/json", []byte(body)); err == nil || !strings.Contains(err.Error(), want) {
		m.Cluster.T.Errorf("%s at %s: %v, want %s", operation, m.Name, err, want)
	}
}

// WantMetric checks the result of Metric.
func (m *Node) WantMetric(name string, want float64) {
	m.Cluster.T.Helper()
	if got := m.Metric(name); got != want {
		m.Cluster.T.Errorf("%s of %s is %v, want %v", name, m.Name, got, want)
	}
}

// WantNagios checks that the line of `rota status --nagios` matches a pattern.
func (m *Node) WantNagios(pattern string) {
	m.Cluster.T.Helper()
	var services struct{ Items []status.ServiceView }
	m.Cluster.Must(m.Request("GET services", nil, &services))
	if _, line, _ := nagios.All(services.Items, m.Problems()); !regexp.MustCompile(pattern).MatchString(line) {
		m.Cluster.T.Errorf("%s tells Nagios %q, want %s", m.Name, line, pattern)
	}
}
