package nodetest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// ReadinessText has one service that is ready for a failover.
const ReadinessText = `notify: [{type: command, command: [cat]}]
services:
  www.example.test: {endpoints: [192.0.2.10, {address: 192.0.2.11, priority: 2}], check: {type: tcp, port: 80}, publish: [bind]}
`

// WithReadiness runs a test after the nodes have had the time to judge the next failover.
func WithReadiness(t *testing.T, mode Mode, nodes int, text string, test func(*Cluster)) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := Start(t, dir, text, InMode(mode, nodes))
		time.Sleep(45 * time.Second)
		test(c)
	})
}

// FailoverOf returns the state of www.example.test with the causes and subjects of its failing conditions.
func FailoverOf(m *Node) string {
	m.Cluster.T.Helper()
	var detail status.ServiceDetail
	m.Cluster.Must(m.Request("GET services/www.example.test", nil, &detail))
	out := string(detail.Failover.State)
	for _, f := range detail.Failover.Findings {
		if f.Counts() {
			out += strings.TrimRight(fmt.Sprintf(", %s %s", f.Cause, f.Subject), " ")
		}
	}
	return out
}

// AllJudge checks what each running node says about the only service: on its own, in the report, and in the metrics.
func AllJudge(c *Cluster, want string) {
	c.T.Helper()
	state, _, _ := strings.Cut(want, ",")
	for _, m := range c.Nodes {
		if !m.IsRunning() {
			continue
		}
		var report status.FailoverReport
		c.Must(m.Request("GET readiness", nil, &report))
		if got := FailoverOf(m); got != want || report.Ready != rota.OneIf(state == "ready") {
			c.T.Errorf("%s says %q, want %q; its report is %+v", m.Name, got, want, report)
		}
		HasMetric(m, fmt.Sprintf(`rota_failover_services{state=%q} 1`, state))
	}
}

// HasMetric checks that the metrics of a node contain a line.
func HasMetric(m *Node, line string) {
	m.Cluster.T.Helper()
	all, err := m.Send(http.MethodGet, "/metrics", "text/plain", nil)
	if m.Cluster.Must(err); !strings.Contains(string(all), line) {
		m.Cluster.T.Errorf("the metrics of %s lack %s", m.Name, line)
	}
}

// AllHaveProblems checks the kinds of each node's problems.
func AllHaveProblems(c *Cluster, kinds ...problem.Kind) {
	c.T.Helper()
	for _, m := range c.Nodes {
		problems := m.Problems()
		if !slices.EqualFunc(problems, kinds, func(p problem.Problem, kind problem.Kind) bool { return p.Kind == kind }) {
			c.T.Errorf("%s has the problems %+v, want %v", m.Name, problems, kinds)
		}
	}
}

// WasTold checks the titles of the notifications since the last call.
func WasTold(c *Cluster, want ...string) {
	c.T.Helper()
	if told := c.TakeTold(); !slices.EqualFunc(told, want, strings.Contains) {
		c.T.Errorf("the receiver was told %q, want %q", told, want)
	}
}

// ListsOldTTL reports whether a node lists a former TTL of one hour for a service.
func ListsOldTTL(m *Node, service string) bool {
	m.Cluster.T.Helper()
	var detail status.ServiceDetail
	m.Cluster.Must(m.Request("GET services/"+service, nil, &detail))
	return slices.ContainsFunc(detail.Failover.Findings, func(f readiness.Finding) bool {
		return f.Condition == rota.ConditionTTL && !f.Counts() && strings.Contains(f.Evidence, "3600 seconds until")
	})
}

// ForecastData returns the data of forecast records, separated by spaces.
func ForecastData(records []api.ForecastRecord) string {
	var out []string
	for _, r := range records {
		out = append(out, r.Data)
	}
	return strings.Join(out, " ")
}
