//go:build linux

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Replicas of the last release are replaced one by one, as in a rollout: each new replica has an empty disk, and gets
// queries as soon as it is ready. No query is lost, no drain is forgotten, and replicas of both releases take orders.
func TestUpgradeUnderALease(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	old := buildReleased(t, lastRelease)
	k := peers.StartKubernetesAPI(t, peers.Place{})
	k.Kubectl("", "apply", "-f", repository+"/deploy/kubernetes/addresses-only.yaml") // for its account
	user := k.User("system:serviceaccount:rota:rota")
	duties, e := startHealthEndpoints(t, 3)
	const steady, drained, ordered = "192.0.2.1", "192.0.2.2", "192.0.2.3"
	all := instances(t, fmt.Sprintf(`
node: {name: "${NAME}", data_dir: "${DATA}"}
api: {listen: ""}
cluster: {election: kubernetes, lease: {namespace: rota}}
dns: {listen: "${HOST}%s", zones: {lb.test: {ns: [ns1.example.org]}}}
services:
  www.lb.test: {endpoints: [%s], check: %s, safety: {min_hold: 0s}}
  fixed.lb.test: {endpoints: [%s, %s]}
  orders.lb.test: {endpoints: [%[4]s, %[6]s]}
`, dnsPort, strings.Join(e, ", "), watchful, steady, drained, ordered), "pod-a", "pod-b", "pod-c")
	for _, i := range all {
		i.command = old
		i.env = append(i.env, "KUBECONFIG="+user)
		i.begin()
	}
	for _, i := range all {
		i.ready()
	}
	leader := leads(t, all...)
	leader.rota("drain", drained, "--reason", "before the upgrade")
	answering(t, "the drain", all, "fixed.lb.test.", steady)
	service := queryReplicas(t, all, "fixed.lb.test.", steady)

	// The leader is second, so that a new standby follows an old leader. If the Lease does not reach a new replica by
	// itself, it is passed on, so that an old standby also follows a new leader.
	standbys := slices.DeleteFunc(slices.Clone(all), func(i *instance) bool { return i == leader })
	replace := func(i *instance, command string) {
		service.remove(i)
		i.down()
		if err := os.RemoveAll(i.data); err != nil {
			t.Fatal(err)
		}
		i.command = command
		i.up()
		service.add(i)
	}
	for step, i := range []*instance{standbys[0], leader, standbys[1]} {
		replace(i, "")
		for step == 1 && leads(t, all...) == standbys[1] {
			replace(standbys[1], old)
		}
		leads(t, all...)
		duties[0].on.Store(false)
		answering(t, "a failover", all, www, e[1:]...)
		duties[0].on.Store(true)
		answering(t, "the return", all, www, e...)
		for _, by := range all {
			eventually(t, by.name+" takes an order", func() bool {
				_, err := by.try("drain", ordered, "--reason", "during the upgrade")
				return err == nil
			})
			answering(t, "the order", all, "orders.lb.test.", steady)
			by.rota("ready", ordered)
			answering(t, "the end of the order", all, "orders.lb.test.", steady, ordered)
		}
	}
}

// replicaService stands for a Service of Kubernetes, which sends queries only to the replicas that are ready.
type replicaService struct {
	mu    sync.Mutex // guards ready, and is held during a query
	ready []*instance
}

// queryReplicas asks the ready replicas until the test ends. A query that is lost or gets another answer fails the test.
func queryReplicas(t *testing.T, all []*instance, name string, want ...string) *replicaService {
	s := &replicaService{ready: slices.Clone(all)}
	var client sync.WaitGroup
	t.Cleanup(client.Wait)
	client.Go(func() {
		queries := 0
		for ; t.Context().Err() == nil && !t.Failed(); queries++ {
			s.mu.Lock()
			i := s.ready[queries%len(s.ready)]
			got, err := ask(i.dns, name, dns.TypeA)
			s.mu.Unlock()
			if t.Context().Err() == nil && !slices.Equal(got, want) {
				t.Errorf("%s answers %v, want %v: %v", i.name, got, want, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		t.Logf("%d queries", queries)
	})
	return s
}

func (s *replicaService) add(i *instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ready = append(s.ready, i)
}

func (s *replicaService) remove(i *instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ready = slices.DeleteFunc(s.ready, func(x *instance) bool { return x == i })
}

// An agent of the last release keeps voting while its nodes are upgraded one by one.
func TestUpgradeBesideAnAgent(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	old := buildReleased(t, lastRelease)
	duties, e := startHealthEndpoints(t, 3)
	all := instances(t, agentsConfig(45*time.Second, "gru", e), "n1", "n2", "n3")
	for n, i := range all {
		i.command = old
		i.env = append(i.env, "SITE="+i.name)
		i.flags = []string{"--bootstrap"}
		if n > 0 {
			i.flags = []string{"--join", strings.Fields(all[0].rota("cluster", "token"))[0]}
		}
		i.up()
	}
	newAgent(t, all[0], "gru", "gru")
	agentVotes := func(status string) {
		t.Helper()
		eventually(t, "the leader has the agent's vote "+status, func() bool {
			verdict, votes := leads(t, all...).votes(e[0])
			return verdict == status && strings.Contains(votes, "gru="+status)
		})
	}
	agentVotes("up")
	for _, i := range slices.Backward(all) {
		i.down()
		i.command = ""
		i.up()
		duties[0].on.Store(false)
		agentVotes("down")
		duties[0].on.Store(true)
		agentVotes("up")
	}
}
