package nodes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
)

// withStrictNames adds two strict names. Only ledger fails over without a leader.
const withStrictNames = nodetest.TwoSites + `  vault.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:83", publish: dns,
    policy: {failback: strict}}
  ledger.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:83", publish: dns,
    policy: {failback: strict, without_leader: failover}}
`

const servfail = "SERVFAIL"

// addressOrError returns the address that a node answers for a name of lb.test, or the error code.
func addressOrError(m *nodetest.Node, name string) string {
	m.Cluster.T.Helper()
	in, err := m.Query(new(dns.Msg).SetQuestion(name+".lb.test.", dns.TypeA))
	m.Cluster.Must(err)
	if len(in.Answer) == 0 {
		return dns.RcodeToString[in.Rcode]
	}
	return dns.Field(in.Answer[0], 1)
}

func wantWithheld(m *nodetest.Node, name string, lasting time.Duration) {
	m.Cluster.T.Helper()
	for begun := time.Now(); time.Since(begun) <= lasting; time.Sleep(250 * time.Millisecond) {
		if got := addressOrError(m, name); got != servfail {
			m.Cluster.T.Fatalf("after %v, %s answers %s for %s, want SERVFAIL", time.Since(begun), m.Name, got, name)
		}
	}
}

// wantFirstAddress checks that the first answer other than SERVFAIL comes in time, and has this address.
func wantFirstAddress(m *nodetest.Node, name, want string, limit time.Duration) {
	m.Cluster.T.Helper()
	for begun := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		got := addressOrError(m, name)
		if got == want {
			m.Cluster.T.Logf("%s answers for %s after %v", m.Name, name, time.Since(begun))
			return
		}
		if got != servfail || time.Since(begun) > limit {
			m.Cluster.T.Fatalf("after %v, %s answers %s for %s, want %s", time.Since(begun), m.Name, got, name, want)
		}
	}
}

func failOverVaultHere(m *nodetest.Node) {
	m.Cluster.T.Helper()
	m.Cluster.Must(m.Request("POST failover", api.FailoverRequest{Match: "vault.lb.test", Reason: "a test", Here: true}, nil))
}

func failBackHere(m *nodetest.Node, name string) {
	m.Cluster.T.Helper()
	m.Cluster.Must(m.Request("POST failback", api.FailbackRequest{Services: []string{name + ".lb.test"}, Here: true}, nil))
}

func restartNode(m *nodetest.Node) {
	m.Kill()
	m.Start()
}

// loseMainSite stops all nodes but the last, which then moves both strict names to the standby.
func loseMainSite(c *nodetest.Cluster, last *nodetest.Node) {
	for _, m := range last.Others() {
		m.Kill()
	}
	c.SetStatus(rota.Down, nodetest.MainSite)
	time.Sleep(nodetest.FailoverWithoutLeader)
	failOverVaultHere(last)
	last.WantAnswer("vault", nodetest.StandbySite, 0)
	last.WantAnswer("ledger", nodetest.StandbySite, 0)
	c.SetStatus(rota.Up, nodetest.MainSite)
}

func TestReturningNodeDoesNotGuessAStrictName(t *testing.T) {
	for _, name := range []string{"vault", "ledger"} {
		t.Run(name, func(t *testing.T) {
			nodetest.InModes(t, "two three", withStrictNames, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
				loseMainSite(c, last)
				for _, m := range last.Others() {
					m.Start()
				}
				wantFirstAddress(c.Nodes[0], name, nodetest.StandbySite, 15*time.Second)
				c.Nodes[0].WantAnswer(name, nodetest.StandbySite, nodetest.UntilAgreed)
				c.WantAgreement(name, nodetest.StandbySite)
			})
		})
	}
}

func TestNodeThatReturnsAloneWaitsForAPerson(t *testing.T) {
	nodetest.InModes(t, "two", withStrictNames, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		for _, m := range c.Nodes {
			m.Kill()
		}
		last.Start()
		last.WantAnswer("www", nodetest.MainSite, 0)
		last.WantAnswer("db", nodetest.MainSite, 0)
		if v, err := last.Verify(); !strings.Contains(fmt.Sprint(v.Problems), "has just started") {
			t.Errorf("the verification does not name the wait: %q, %v", v.Problems, err)
		}
		wantWithheld(last, "vault", time.Minute)
		isTold := func(text string) bool {
			return slices.ContainsFunc(last.Problems(), func(p problem.Problem) bool {
				return p.Level == problem.LevelOutage && strings.Contains(p.Text, text)
			})
		}
		if !isTold("SERVFAIL for ledger.lb.test") {
			t.Errorf("the problems are %+v", last.Problems())
		}
		var sent string
		for _, message := range c.Messages() {
			sent += message.Title + "\n" + message.Text
		}
		t.Log(sent)
		for _, want := range []string{"rota failover NAME --here", "Clients cannot resolve ledger.lb.test"} {
			if !strings.Contains(sent, want) {
				t.Errorf("no message has %q", want)
			}
		}

		failBackHere(last, "ledger") // it changes nothing else
		last.WantAnswer("ledger", nodetest.MainSite, 0)
		wantWithheld(last, "vault", 0)
		if !isTold("`rota failover vault.lb.test --here --reason TEXT`") {
			t.Errorf("the problems are %+v", last.Problems())
		}
		failOverVaultHere(last)
		last.WantAnswer("vault", nodetest.StandbySite, 0)
		if isTold(servfail) {
			t.Errorf("the problems are still %+v", last.Problems())
		}
	})
}

func TestOnlyAnUndeliveredFailoverOutlastsARestart(t *testing.T) {
	nodetest.InModes(t, "two", withStrictNames, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		first := c.Nodes[0]
		loseMainSite(c, last)
		restartNode(last)
		last.WantAnswer("vault", nodetest.StandbySite, 0)
		last.WantAnswer("ledger", nodetest.StandbySite, 30*time.Second)

		first.Start()
		time.Sleep(nodetest.UntilAgreed)
		first.Kill()
		restartNode(last)
		wantWithheld(last, "vault", 0)
		wantWithheld(last, "ledger", 30*time.Second)

		failOverVaultHere(last) // it changes nothing else
		last.WantAnswer("vault", nodetest.StandbySite, 0)
		failBackHere(last, "ledger")
		wantFirstAddress(last, "ledger", nodetest.MainSite, 0)
		restartNode(last)
		last.WantAnswer("vault", nodetest.StandbySite, 0)
		wantWithheld(last, "ledger", 30*time.Second)
		if s := serviceAt(last, "ledger"); len(s.Clients) > 0 || s.Label() != "down" {
			t.Errorf("the status says %q, and that clients get %v", s.Label(), s.Clients)
		}
	})
}

// stopFor stops a node in order, and starts it again after some time.
func stopFor(m *nodetest.Node, downtime time.Duration) {
	m.Cluster.T.Helper()
	m.Cluster.Must(m.Terminate())
	time.Sleep(downtime)
	m.Start()
}

func TestShortRestartWithoutLeaderKeepsStrictNames(t *testing.T) {
	nodetest.InModes(t, "two", withStrictNames, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		first := c.Nodes[0]
		last.Kill()
		time.Sleep(nodetest.UntilAlone)
		for _, downtime := range []time.Duration{0, 14 * time.Second} {
			stopFor(first, downtime)
			first.WantAnswer("vault", nodetest.MainSite, 20*time.Second)
			first.WantAnswer("ledger", nodetest.MainSite, 0)
		}

		stopFor(first, 16*time.Second)
		wantWithheld(first, "vault", 0)
		failBackHere(first, "ledger")
		stopFor(first, 0) // passes on only the name that the node answers
		first.WantAnswer("ledger", nodetest.MainSite, 0)
		wantWithheld(first, "vault", 0)

		restartNode(first) // the last stop in order is recent, but it was that of an earlier process
		wantWithheld(first, "ledger", 0)
	})
}

func TestNodeThatStopsWithALeaderPassesOnNoStrictName(t *testing.T) {
	for role, find := range map[string]func(*nodetest.Cluster) *nodetest.Node{
		"leader":   (*nodetest.Cluster).AwaitLeader,
		"follower": (*nodetest.Cluster).AwaitFollower,
	} {
		t.Run(role, func(t *testing.T) {
			nodetest.InModes(t, "two", withStrictNames, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
				stopped := find(c)
				other := stopped.Others()[0]
				c.Must(stopped.Terminate())
				time.Sleep(nodetest.UntilAlone)
				failOverVaultHere(other)
				other.Kill()
				stopped.Start()
				wantWithheld(stopped, "vault", 10*time.Second)
			})
		})
	}
}

func TestFrozenNodeWithholdsOnlyAnOutdatedStrictName(t *testing.T) {
	nodetest.InModes(t, "two", withStrictNames, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		first := c.Nodes[0]
		first.Kill()
		time.Sleep(nodetest.UntilAlone)
		failOverVaultHere(last)
		c.Must(node.WriteFreeze(first.Dir, node.NodeFreeze{Here: true}))
		first.Start()
		wantFirstAddress(first, "ledger", nodetest.MainSite, 15*time.Second)
		wantWithheld(first, "vault", 30*time.Second)
		c.Must(node.RemoveFreeze(first.Dir))
		wantFirstAddress(first, "vault", nodetest.StandbySite, 3*time.Second)
	})
}

func TestRollingRestartWithholdsStrictNamesBriefly(t *testing.T) {
	nodetest.InModes(t, "two three", withStrictNames, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		c.TakeTold()
		for _, down := range []time.Duration{0, 20 * time.Second} {
			for _, m := range c.Nodes {
				c.Must(m.Terminate())
				time.Sleep(down)
				m.Start()
				m.WantAnswer("www", nodetest.MainSite, 0)
				wantFirstAddress(m, "vault", nodetest.MainSite, 12*time.Second)
				c.WantAnswerOfAll("ledger", nodetest.MainSite, time.Second)
			}
		}
		time.Sleep(5 * time.Minute)
		if told := c.TakeTold(); len(told) > 0 {
			t.Errorf("the restarts have caused messages: %q", told)
		}
	})
}

func TestSingleNodeAndReplicasWithholdNoStrictName(t *testing.T) {
	nodetest.InModes(t, "alone lease", withStrictNames, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		for _, m := range c.Nodes {
			m.Kill()
		}
		last.Start()
		last.WantAnswer("vault", nodetest.MainSite, 30*time.Second)
	})
}
