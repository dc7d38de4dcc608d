//go:build linux

package size

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"
)

// siteRefuses measures an outage in which a site refuses all connections, and then waits until the site is back.
func (n *node) siteRefuses() string {
	before := map[int]int{} // drains have removed some addresses
	for _, i := range n.sampledServices() {
		n.await("an answer for "+name(i), time.Millisecond, func() bool {
			before[i] = n.addresses(i)
			return before[i] > 0
		})
	}
	result := n.loseSite(func() { n.hosts.close(ams) })
	n.hosts.open(ams)
	n.waitForVotes("up", 2*n.services)
	if testing.Short() { // the addresses return only after min_hold
		return result
	}
	for i, want := range before {
		n.await("the return of "+name(i), 100*time.Millisecond, func() bool { return n.addresses(i) == want })
	}
	time.Sleep(n.interval) // the work that follows the return must not count for the next outage
	return result
}

// siteAnswers500 measures an outage that only the probes of each single name can find. This outage does not end.
func (n *node) siteAnswers500() string {
	return n.loseSite(func() { n.hosts.amsFails.Store(true) })
}

// sampledServices returns the numbers of about a hundred services. The step is odd, so that they have different hosts.
func (n *node) sampledServices() (numbers []int) {
	for i := 0; i < n.services; i += n.services/100 | 1 {
		numbers = append(numbers, i)
	}
	return numbers
}

// loseSite lets half of the endpoints fail. It waits for all votes, and for the answers of the sampled services.
func (n *node) loseSite(fail func()) string {
	n.forgetPeak()
	begun, before := time.Now(), n.used()
	fail()
	n.waitForVotes("down", n.services)
	for _, i := range n.sampledServices() {
		n.await("only one address of "+name(i), 10*time.Millisecond, func() bool { return n.addresses(i) == 1 })
	}
	return fmt.Sprintf("%s, at most %s", took(time.Since(begun), n.used()-before), n.memory("VmHWM"))
}

// waitForVotes waits until each node has given this vote on so many targets.
func (n *node) waitForVotes(status string, targets int) {
	n.b.Helper()
	n.await(fmt.Sprint(targets, " targets that are ", status), n.interval/30, func() bool {
		var vantages struct{ Items []map[string]any }
		if r, err := n.request("/api/v1/vantages"); err == nil {
			_ = json.NewDecoder(r.Body).Decode(&vantages) // it is asked again
			r.Body.Close()
		}
		return len(slices.DeleteFunc(vantages.Items, func(v map[string]any) bool { return v[status] != float64(targets) })) == n.nodes
	})
}
