package nodes

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/nagios"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

const (
	sharedName   = "www." + nodetest.Zone
	firstServer  = "192.0.2.11"
	secondServer = "192.0.2.12"

	twoServersAtBIND = `services:
  ` + sharedName + `: {endpoints: [` + firstServer + `, ` + secondServer + `], check: "tcp://{}:80", publish: bind}
`
)

// statements is what a node says about the clients of the service.
type statements struct {
	Clients    []string
	InDNS      []string // the endpoints of which it says "yes"
	Unknown    []string // the endpoints of which it says "unknown"
	Served     status.Served
	Obstacle   string
	Headline   status.Headline
	Nagios     string
	Problems   []string
	Publishers []status.PublisherStatus
	Votes      []string
}

func statementsOf(m *nodetest.Node) (s statements) {
	var services api.List[status.ServiceView]
	var endpoints api.List[status.EndpointView]
	var publishers api.List[status.PublisherStatus]
	var vantages status.VantageList
	var digest status.Digest
	for path, out := range map[string]any{
		"services": &services, "endpoints": &endpoints, "publishers": &publishers, "vantages": &vantages, "digest": &digest,
	} {
		m.Cluster.Must(m.Request("GET "+path, nil, out))
	}
	service := services.Items[0]
	s.Clients, s.Served, s.Obstacle = service.Clients, service.Served, service.Obstacle
	s.Headline, s.Publishers = digest.Headline, publishers.Items
	problems := m.Problems()
	isTroubleOfNode := func(p problem.Problem) bool { return p.Kind == problem.KindNode } // each node lists its own under the service
	_, s.Nagios, _ = nagios.All(services.Items, slices.DeleteFunc(slices.Clone(problems), isTroubleOfNode))
	for _, e := range endpoints.Items {
		switch e.InDNS {
		case status.InDNSYes:
			s.InDNS = append(s.InDNS, e.Endpoint.String())
		case status.InDNSUnknown:
			s.Unknown = append(s.Unknown, e.Endpoint.String())
		}
	}
	for _, p := range problems {
		s.Problems = append(s.Problems, fmt.Sprint(p.Level, " ", p.Kind, " ", p.Subject))
	}
	for _, v := range vantages.Items {
		s.Votes = append(s.Votes, fmt.Sprint(v.Vantage, " ", v.Kind, " ", v.State, ": ", v.Up, " up, ", v.Down, " down"))
	}
	return s
}

func (s statements) String() string {
	text, _ := json.Marshal(s)
	return string(text)
}

// queryBIND returns the addresses that a client gets.
func queryBIND(c *nodetest.Cluster) (addresses []string) {
	reply, err := c.Servers["bind"].Answer(c.T.Context(), new(dns.Msg).SetQuestion(sharedName+".", dns.TypeA))
	c.Must(err)
	for _, rr := range reply.Answer {
		addresses = append(addresses, rr.(*dns.A).A.String())
	}
	slices.Sort(addresses)
	return addresses
}

func refuseUpdates(c *nodetest.Cluster) {
	bind := c.Servers["bind"]
	bind.Set(func() { bind.Refuses[""] = errors.New("REFUSED") })
}

func drainSecond(m *nodetest.Node) (reply api.OverrideReply) {
	request := api.OverrideRequest{Match: secondServer, Action: "drain", Reason: "an update"}
	m.Cluster.Must(m.Request("POST overrides", request, &reply))
	return reply
}

func runningFollower(c *nodetest.Cluster) *nodetest.Node {
	others := c.AwaitLeader().Others()
	return others[slices.IndexFunc(others, (*nodetest.Node).IsRunning)]
}

// withFollower runs a test under raft and under a Lease.
func withFollower(t *testing.T, name string, test func(t *testing.T, c *nodetest.Cluster)) {
	for _, mode := range []nodetest.Mode{nodetest.Raft, nodetest.Lease} {
		t.Run(fmt.Sprint(name, "/", mode), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, dir, twoServersAtBIND, nodetest.InMode(mode, 3))
				time.Sleep(45 * time.Second)
				test(t, c)
			})
		})
	}
}

func TestFollowerSaysWhatTheLeaderSays(t *testing.T) {
	t.Parallel()
	both, onlyFirst := []string{firstServer, secondServer}, []string{firstServer}
	failSecond := func(c *nodetest.Cluster) { c.SetStatus(rota.Down, secondServer) }
	drain := func(c *nodetest.Cluster) { drainSecond(runningFollower(c)) }
	killLeader := func(c *nodetest.Cluster) { c.Leader().Kill() }
	keepOldAnswer := func(c *nodetest.Cluster) {
		bind := c.Servers["bind"]
		bind.Set(func() {
			bind.Outdated[sharedName] = rota.RRset{Name: sharedName + ".", Type: rota.TypeA, TTL: 30, Data: both}
		})
	}
	wait := func(*nodetest.Cluster) { time.Sleep(6 * time.Minute) }
	type steps []func(*nodetest.Cluster)
	for name, x := range map[string]struct {
		steps   steps
		clients []string
	}{
		"at rest":                       {nil, both},
		"in an outage":                  {steps{failSecond}, onlyFirst},
		"in a drain":                    {steps{drain}, onlyFirst},
		"BIND refuses a failover":       {steps{refuseUpdates, failSecond}, both},
		"BIND refuses a drain":          {steps{refuseUpdates, drain}, both},
		"a name server keeps old data":  {steps{keepOldAnswer, failSecond, wait}, both},
		"after the leader's death":      {steps{killLeader}, both},
		"the leader dies with a server": {steps{killLeader, failSecond}, onlyFirst},
	} {
		withFollower(t, name, func(t *testing.T, c *nodetest.Cluster) {
			statementsOf(runningFollower(c)) // this copy must not outlast the steps
			for _, step := range x.steps {
				step(c)
			}
			time.Sleep(75 * time.Second)
			ofFollower, ofLeader := statementsOf(runningFollower(c)), statementsOf(c.Leader())
			if ofFollower.String() != ofLeader.String() {
				t.Errorf("the follower says\n%v\nbut the leader says\n%v", ofFollower, ofLeader)
			}
			if got := queryBIND(c); !slices.Equal(got, x.clients) {
				t.Fatalf("a query gets %v, want %v", got, x.clients)
			}
			if !slices.Equal(ofFollower.Clients, x.clients) || !slices.Equal(ofFollower.InDNS, x.clients) || ofFollower.Unknown != nil {
				t.Errorf("clients get %v, but the follower says\n%v", x.clients, ofFollower)
			}
		})
	}
}

// The follower still takes the other node for its leader, and has a copy from a moment ago.
func TestFollowerOfASilentLeaderSaysWhatItKnows(t *testing.T) {
	t.Parallel()
	withFollower(t, "cut off", func(t *testing.T, c *nodetest.Cluster) {
		follower := runningFollower(c)
		statementsOf(follower)
		c.Leader().CutOff()
		time.Sleep(300 * time.Millisecond)
		asked := time.Now()
		got := statementsOf(follower)
		if took := time.Since(asked); took > 1100*time.Millisecond {
			t.Errorf("all requests together took %v", took)
		}
		if len(got.Unknown) != 2 {
			t.Errorf("the follower claims to know the records: %v", got)
		}
	})
}

// The follower's copy is from the first drain, so it lacks the address that BIND has again.
func TestOldCopyConfirmsNoDrain(t *testing.T) {
	t.Parallel()
	withFollower(t, "refused", func(t *testing.T, c *nodetest.Cluster) {
		follower := runningFollower(c)
		drainSecond(follower)
		time.Sleep(10 * time.Second)
		statementsOf(follower)
		c.Must(c.Leader().Request("DELETE overrides?match="+secondServer, nil, nil))
		c.Await("BIND has both addresses", func() bool { return len(queryBIND(c)) == 2 })
		refuseUpdates(c)
		if reply := drainSecond(follower); reply.IsWritten(0) {
			t.Errorf("the reply confirms the drain: %+v", reply.DNS)
		}
		time.Sleep(5 * time.Second)
		if reply := drainSecond(follower); !strings.Contains(fmt.Sprint(reply.Warnings()), "cannot write to bind") {
			t.Errorf("the second reply does not warn: %+v", reply.DNS)
		}
	})
}

func TestFollowerShowsWhichNodeIsDead(t *testing.T) {
	nodetest.InModes(t, "three", twoServersAtBIND, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		leader := c.Leader()
		follower, dead := leader.Others()[0], leader.Others()[1]
		dead.Kill()
		time.Sleep(30 * time.Second)
		for _, m := range follower.Status().Members {
			if isSilent := m.LastContact > 20*time.Second; m.LastContact < 0 || isSilent != (m.Name == dead.Name) {
				t.Errorf("the last contact with %s was %v ago", m.Name, m.LastContact)
			}
		}
		if page := follower.Page("/cluster"); strings.Count(page, "silent for") != 1 {
			t.Errorf("the page does not show one silent node:\n%s", page)
		}
		leader.Kill()
		time.Sleep(30 * time.Second)
		if page := follower.Page("/cluster"); strings.Count(page, ">silent<") != 2 {
			t.Errorf("without a leader, the page does not show two silent nodes:\n%s", page)
		}
	})
}
