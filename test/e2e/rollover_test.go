//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const signedParent, signedChild = "example.test.", "lb.example.test."

// Both keys sign until every server of the parent has the new DS. The leader is killed at each step, and Unbound, which trusts only the parent's key, finds
// every answer secure.
func TestRolloverStaysSecure(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	above := peers.Config{Zones: []peers.Zone{{Name: signedParent, Signed: true, Text: "lb NS ns1"}}}
	parent, slowParent := peers.Start(t, peers.Knot, above), peers.Start(t, peers.Knot, above)
	all := startSigners(t, parent.Addr(), slowParent.Addr())
	status := func(texts ...string) {
		t.Helper()
		awaitOutput(t, all[0].node, "dnssec status", texts...)
	}
	ds := func() []string { return []string{strings.Replace(all[0].rota("dnssec", "ds"), " IN ", " 2 IN ", 1)} }

	status("no DS at the parent", "give the parent the record from `rota dnssec ds")
	old := ds()
	parent.Update(signedParent, nil, old)
	slowParent.Update(signedParent, nil, old)
	status(": secure")
	validator := peers.StartValidator(t, peers.Unbound, parent.TrustAnchor(signedParent),
		peers.Stub{Zone: signedChild, Servers: []string{all[0].dns, all[1].dns, all[2].dns}}, peers.Stub{Zone: signedParent, Servers: []string{parent.Addr()}})
	outlastCaches := validateAlways(t, validator)
	killLeader := func() {
		t.Helper()
		leader := leads(t, all...)
		leader.crash()
		leads(t, instancesBut(all, leader)...)
		leader.up()
	}

	absent := instancesBut(all[1:], leads(t, all...))[0] // holds the first step
	absent.crash()
	awaitOutput(t, all[0].node, "dnssec roll "+signedChild, "a new key") // again, if there is an election just now
	status("every node to have key", "not yet at "+absent.name)
	leader := leads(t, instancesBut(all, absent)...)
	leader.crash()
	absent.begin()
	leader.up()
	absent.ready()

	awaitKeys(t, all, 2)
	killLeader()

	status("retiring", "not yet at "+parent.Addr()+", "+slowParent.Addr(), "replace the DS record")
	next := ds()
	parent.Update(signedParent, old, next)
	killLeader()
	outlastCaches()
	status("retiring", "not yet at "+slowParent.Addr())
	awaitKeys(t, all, 2)

	slowParent.Update(signedParent, old, next)
	awaitCommand(t, all[0].node, "dnssec status", func(out string) bool { return !strings.Contains(out, "the parent to have") })
	killLeader()

	awaitKeys(t, all, 1)
	killLeader()
	outlastCaches()
	if log := validator.Log(); strings.Contains(log, "validation failure") { // also of answers that came too late
		t.Errorf("Unbound has refused an answer:\n%s", log)
	}
	if got := ds(); !slices.Equal(got, next) || slices.Equal(got, old) {
		t.Errorf("the DS is %q; it was %q, and the parent has %q", got, old, next)
	}
}

// startSigners starts three nodes that sign signedChild.
func startSigners(t *testing.T, parents ...string) []*instance {
	t.Helper()
	all := instances(t, fmt.Sprintf(`
node: {name: "${NAME}", data_dir: "${DATA}"}
api: {listen: ""}
cluster: {election: raft, listen: "${HOST}%s"}
dns:
  listen: "${HOST}%s"
  zones: {lb.example.test: {ns: [ns1.example.test], ttl: 2s, soa: {minimum: 1s}, dnssec: true, parent_servers: [%s]}}
services:
  www.lb.example.test: {ttl: 1s, endpoints: [127.0.0.1]}
`, clusterPort, dnsPort, strings.Join(parents, ", ")), "a", "b", "c")
	all[0].flags = []string{"--bootstrap"}
	all[0].up()
	for _, i := range all[1:] {
		i.node.env = i.env
		var reply struct{ Token string }
		if err := all[0].do(http.MethodPost, "/api/v1/cluster/tokens", map[string]any{"role": "node"}, &reply); err != nil {
			t.Fatal(err)
		}
		i.rota("cluster", "join", reply.Token, "-c", i.config)
		i.up()
	}
	eventually(t, "all vote", func() bool {
		m := all[0].members().Members
		return len(m) == 3 && m[0].Voter && m[1].Voter && m[2].Voter
	})
	return all
}

func instancesBut(all []*instance, but *instance) []*instance {
	return slices.DeleteFunc(slices.Clone(all), func(i *instance) bool { return i == but })
}

// awaitOutput repeats a command until it prints all texts.
func awaitOutput(t *testing.T, n *node, command string, texts ...string) {
	t.Helper()
	awaitCommand(t, n, command, func(out string) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
	})
}

// awaitCommand repeats a command until ok accepts its output.
func awaitCommand(t *testing.T, n *node, command string, ok func(out string) bool) {
	t.Helper()
	var out string
	defer func() { t.Logf("rota %s:\n%s", command, out) }()
	const pause = 300 * time.Millisecond // each try starts a process
	poll(t, "rota "+command+" prints what is expected", pause, func() bool {
		out, _ = n.try(strings.Fields(command)...)
		return ok(out)
	})
}

func awaitKeys(t *testing.T, all []*instance, want int) {
	t.Helper()
	for _, i := range all {
		eventually(t, fmt.Sprintf("%s has %d DNSKEY records", i.name, want), func() bool {
			answer, err := dns.Exchange(new(dns.Msg).SetQuestion(signedChild, dns.TypeDNSKEY), i.dns)
			return err == nil && len(answer.Answer) == want
		})
	}
}

// validateAlways asks for an address and a missing name until the test ends. The returned function waits for more rounds than any TTL or wait of the test lasts.
func validateAlways(t *testing.T, v peers.Validator) (outlastCaches func()) {
	const pause, longest = 100 * time.Millisecond, 6 * time.Second
	var rounds atomic.Int64
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		for tick := time.Tick(pause); t.Context().Err() == nil; <-tick {
			for _, name := range []string{"www.", "missing."} {
				if _, err := v.Secure(name+signedChild, dns.TypeA); err != nil && t.Context().Err() == nil && !t.Failed() {
					t.Error(err)
				}
			}
			rounds.Add(1)
		}
	})
	return func() {
		end := rounds.Load() + int64(longest/pause)
		eventually(t, "the validator has answered for some time", func() bool { return rounds.Load() > end })
	}
}
