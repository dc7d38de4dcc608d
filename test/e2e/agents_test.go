//go:build linux

package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// agentsConfig is a configuration of nodes that accepts rota's agents, with one vote for each site.
func agentsConfig(maxAge time.Duration, accept string, endpoints []string) string {
	return fmt.Sprintf(`
node: {name: "${NAME}", site: "${SITE}", data_dir: "${DATA}"}
api: {listen: ""}
cluster: {election: raft, listen: "${HOST}%s"}
vantage: {of: sites, max_age: %s, agents: {accept: [%s]}}
dns:
  listen: "${HOST}%s"
  zones: {lb.test: {ns: [ns1.lb.test], soa: {minimum: 1s}, records: "ns1 60 IN A 127.0.0.1"}}
services:
  www.lb.test: {ttl: 1s, endpoints: [%s], check: %s, safety: {min_hold: 0s}}
`, clusterPort, maxAge, accept, dnsPort, strings.Join(endpoints, ", "), watchful)
}

// runningAgent is a `rota agent`.
type runningAgent struct {
	*job
	t    *testing.T
	data string
	args []string // the same at every start

	command string // as in node
}

// newAgent makes a token on a node and starts an agent of the same release with it.
func newAgent(t *testing.T, by *instance, name, site string) *runningAgent {
	t.Helper()
	s := &runningAgent{t: t, data: t.TempDir(), command: by.command}
	token, err := by.try("cluster", "token", "--agent", name)
	if err != nil {
		t.Fatal(token)
	}
	file := filepath.Join(s.data, "token")
	if err := os.WriteFile(file, []byte(strings.Fields(token)[0]+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.args = []string{"agent", "--name", name, "--site", site, "--data-dir", filepath.Join(s.data, "data"), "--join", "@" + file}
	s.start(&testhelp.Buffer{})
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of agent %s:\n%s", name, s.log)
		}
	})
	return s
}

func (s *runningAgent) start(log *testhelp.Buffer) {
	s.job = beginProgram(s.t, s.command, log, nil, s.args...)
}

// says waits until the agent has logged this text.
func (s *runningAgent) says(text string) {
	s.t.Helper()
	eventually(s.t, "the agent says "+text, func() bool { return strings.Contains(s.log.String(), text) })
}

// write replaces the configuration file of an instance.
func write(t *testing.T, i *instance, config string) {
	t.Helper()
	if err := os.WriteFile(i.config, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
}

// awaitVerdict waits for a verdict and its votes.
func awaitVerdict(t *testing.T, by *instance, endpoint, want string) {
	t.Helper()
	last := ""
	defer func() {
		if t.Failed() {
			t.Logf("of %s it held %s", endpoint, last)
		}
	}()
	eventually(t, endpoint+" is "+want, func() bool {
		verdict, votes := by.votes(endpoint)
		last = verdict + ": " + votes
		return last == want
	})
}

// acceptsCertificate reports whether a node's port accepts a certificate for a protocol: it answers a zero and the name of the cluster.
func acceptsCertificate(t *testing.T, to *instance, protocol, cluster string, cert tls.Certificate) bool {
	t.Helper()
	c, err := (&tls.Dialer{Config: &tls.Config{
		InsecureSkipVerify: true, NextProtos: []string{protocol}, Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13,
	}}).DialContext(t.Context(), "tcp", to.host+clusterPort)
	if err != nil {
		return false
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write(append([]byte{byte(len(cluster))}, cluster...)); err != nil {
		return false
	}
	var head [3]byte
	_, err = io.ReadFull(c, head[:])
	return err == nil && head[0] == 0
}

// rota's own agents at one node: they join with tokens, have the site that they report, vote by sites, and can do nothing else. After a reload
// without its name, an agent is refused.
func TestAgents(t *testing.T) {
	testhelp.Parallel(t)
	duties, e := startHealthEndpoints(t, 2)
	one := instances(t, agentsConfig(12*time.Second, "ams1, ams2, fra1", e), "home")[0]
	one.env = append(one.env, "SITE=home")
	one.flags = []string{"--bootstrap"}
	one.up()
	ams1, ams2, fra1 := newAgent(t, one, "ams1", "ams"), newAgent(t, one, "ams2", "ams"), newAgent(t, one, "fra1", "fra")
	for name, site := range map[string]string{"ams1": "ams", "ams2": "ams", "fra1": "fra"} {
		eventually(t, name+" votes for "+site, func() bool {
			v := one.vantages()[name]
			return v.State == "voting" && v.Site == site && v.Kind == "agent" && v.Checks == 2
		})
	}
	for _, x := range e {
		awaitVerdict(t, one, x, "up: ams1=up ams2=up fra1=up home=up")
	}
	answering(t, "both", []*instance{one}, www, e...)
	w := watch(t, one.dns, www, e...)

	// An agent that is not accepted gets no token, and cannot use that of another.
	if out, err := one.try("cluster", "token", "--agent", "stranger"); err == nil || !strings.Contains(out, "vantage.agents.accept") {
		t.Errorf("a token for an agent that is not accepted: %v %s", err, out)
	}
	out, err := one.try("cluster", "token", "--agent", "fra1")
	if err != nil {
		t.Fatal(out)
	}
	stranger := begin(t, &testhelp.Buffer{}, []string{"ROTA_JOIN_TOKEN=" + strings.Fields(out)[0]}, "agent", "--name", "stranger", "--data-dir", t.TempDir())
	if code := stranger.wait(t); code == 0 || !strings.Contains(stranger.log.String(), "only agent fra1 may use this join token") {
		t.Errorf("an agent that is not accepted ended with %d:\n%s", code, stranger.log)
	}

	// An agent's certificate is only accepted for reports. That of a node is accepted, so the port works.
	dir := filepath.Join(ams1.data, "data", "link")
	agents := certificate(t, filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key"))
	cluster := one.members().Cluster
	if !acceptsCertificate(t, one, "rota-peer/1", cluster, agents) {
		t.Error("an agent's certificate does not let it speak as an agent")
	}
	mark := one.mark()
	if acceptsCertificate(t, one, "rota-raft/1", cluster, agents) {
		t.Error("an agent's certificate lets it speak raft")
	}
	eventually(t, "the node says whom it refused", func() bool { return one.says(mark, "only a node may use rota-raft/1") })

	// Two agents die. One vote of three is left, which changes nothing.
	fra1.crash()
	ams2.crash()
	eventually(t, "the dead are silent", func() bool {
		v := one.vantages()
		return v["ams2"].State == "stale" && v["fra1"].State == "stale"
	})
	duties[0].on.Store(false)
	awaitVerdict(t, one, duties[0].address, "up: ams1=down ams2=unknown fra1=unknown home=down")
	answering(t, "one site of three decides nothing", []*instance{one}, www, e...)
	// One starts again with the same command line, and its site has a vote again.
	ams2.start(ams2.log)
	ams2.says("the join token is not used")
	awaitVerdict(t, one, duties[0].address, "down: ams1=down ams2=down fra1=unknown home=down")
	answering(t, "two sites of three", []*instance{one}, www, duties[1].address)

	write(t, one, agentsConfig(12*time.Second, "ams1, fra1", e))
	if out, err := one.try("reload"); err != nil {
		t.Fatal(out)
	}
	begun := time.Now()
	ams2.says("agent ams2 is not accepted")
	t.Logf("an agent that was accepted is told %v after the reload that it is no longer", time.Since(begun).Round(time.Millisecond))
	if v, votes := one.vantages(), "down: ams1=down fra1=unknown home=down"; len(v) != 3 || v["ams2"].Vantage != "" {
		t.Errorf("the vantages are %v", v)
	} else {
		awaitVerdict(t, one, duties[0].address, votes)
	}
	w.clean(t)
	ams1.signal(t, syscall.SIGTERM)
	if code := ams1.wait(t); code != 0 {
		t.Errorf("an agent ended with %d on SIGTERM:\n%s", code, ams1.log)
	}
}

// rota's own agents at three nodes: if the node that they report to dies, they use the next one, whichever node leads.
func TestAgentsOfThreeNodes(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	duties, e := startHealthEndpoints(t, 3)
	all := instances(t, agentsConfig(45*time.Second, "agent-ams, agent-fra, agent-gru", e), "n1", "n2", "n3")
	for n, site := range []string{"ams", "fra", "nyc"} {
		all[n].env = append(all[n].env, "SITE="+site)
	}
	all[0].flags = []string{"--bootstrap"}
	all[0].up()
	for _, i := range all[1:] {
		token, err := all[0].try("cluster", "token")
		if err != nil {
			t.Fatal(token)
		}
		i.flags = []string{"--join", strings.Fields(token)[0]}
		i.up()
	}
	eventually(t, "there are three voters", func() bool {
		m := all[0].members().Members
		return len(m) == 3 && m[0].Voter && m[1].Voter && m[2].Voter
	})
	var agents []*runningAgent
	for n, site := range []string{"ams", "fra", "gru"} {
		agents = append(agents, newAgent(t, all[n], "agent-"+site, site)) // each node makes its own tokens
	}
	for _, x := range e {
		eventually(t, "all see "+x, func() bool {
			verdict, votes := leads(t, all...).votes(x)
			return verdict == "up" && votes == "agent-ams=up agent-fra=up agent-gru=up n1=up n2=up n3=up"
		})
	}
	answering(t, "all", all, www, e...)

	// to is the node that an agent reports to, as the leader knows it.
	to := func(leader *instance, name string) string {
		from := leader.vantages()[name].From
		if _, by, ok := strings.Cut(from, " by "); ok {
			return by
		}
		return leader.name
	}
	leader := leads(t, all...)
	var dead *instance
	for _, i := range all {
		if i.name == to(leader, "agent-gru") {
			dead = i
		}
	}
	if dead == nil {
		t.Fatalf("agent-gru reports to nobody that is known: %+v", leader.vantages()["agent-gru"])
	}
	var left []*instance
	for _, i := range all {
		if i != dead {
			left = append(left, i)
			watch(t, i.dns, www, e...)
		}
	}
	dead.job.crash()
	duties[2].on.Store(false)
	answering(t, "the agents and two nodes see one endpoint die", left, www, slices.DeleteFunc(slices.Clone(e), func(x string) bool { return x == duties[2].address })...)
	leader = leads(t, left...)
	for _, name := range []string{"agent-ams", "agent-fra", "agent-gru"} {
		eventually(t, name+" reports to another", func() bool {
			v := leader.vantages()[name]
			return v.State == "voting" && to(leader, name) != dead.name
		})
	}
	dead.up()
	duties[2].on.Store(true)
	answering(t, "all are back", all, www, e...)
	for _, s := range agents {
		s.signal(t, syscall.SIGTERM)
		if code := s.wait(t); code != 0 {
			t.Errorf("an agent ended with %d on SIGTERM:\n%s", code, s.log)
		}
	}
}
