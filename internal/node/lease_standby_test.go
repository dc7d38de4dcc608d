package node

import (
	"errors"
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A replica answers only from a state that it has read completely. Otherwise it would deny names that exist.
func TestFollowerTakesOnlyCompleteStates(t *testing.T) {
	raft, err := cluster.Open(cluster.Options{Dir: t.TempDir(), Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer raft.Close()
	for raft.Status().Leader == "" {
		<-raft.LeaderChanged()
	}
	stored := func(d cluster.Detail) map[string][]byte {
		b, err := pack(func(w io.Writer) error { return raft.WriteState(w, d) })
		if err != nil {
			t.Fatal(err)
		}
		return map[string][]byte{storedState: b}
	}
	unconfigured := stored(cluster.DetailAll)
	spec := rota.Spec{Vantages: []rota.Vantage{{Name: "a", Site: "a"}}, Services: []rota.Service{{
		Name: "www.lb.example.org.", TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety(),
		Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1}},
	}}}
	if _, err := raft.Append(t.Context(), state.Event{Kind: state.EventSpec, Spec: &spec}); err != nil {
		t.Fatal(err)
	}
	marked := func(data map[string][]byte, key string) map[string][]byte {
		data[key] = []byte("yes")
		return data
	}
	const unknown = -1
	var f *follower
	take := func(name string, data map[string][]byte, want int) {
		t.Helper()
		f.take(kube.Stored{Data: data})
		got := unknown
		if lifecycle.IsClosed(f.caughtUp) {
			got = f.current.Load().state.ServiceList().Len()
		}
		if got != want {
			t.Errorf("%s: %d services, want %d", name, got, want)
		}
	}
	f = newFollower(quiet, rota.DefaultLeaseTiming(), nil, nil)
	for _, before := range []int{unknown, 1} {
		f.fail(errors.New("connection refused"))
		take("nothing is stored", nil, before)
		take("damaged", map[string][]byte{storedState: []byte("x")}, before)
		take("before Kubernetes was read", marked(stored(cluster.DetailAll), incomplete), before)
		take("too large", marked(stored(cluster.DetailOrders), onlyOrders), before)
		take("before the first configuration", unconfigured, before)
		take("all", stored(cluster.DetailAll), 1)
	}
	spec.Services = nil
	if _, err := raft.Append(t.Context(), state.Event{Kind: state.EventSpec, Spec: &spec}); err != nil {
		t.Fatal(err)
	}
	take("the last service was removed", stored(cluster.DetailAll), 0)
	f = newFollower(quiet, rota.DefaultLeaseTiming(), nil, nil)
	take("a start without services", stored(cluster.DetailAll), 0)
}

func TestCopyIsOfTheDataThatAReplicaUses(t *testing.T) {
	f := newFollower(quiet, rota.DefaultLeaseTiming(), nil, nil)
	close(f.caughtUp)
	data := func(version string) map[string][]byte { return map[string][]byte{storedState: []byte(version)} }
	for _, step := range []struct {
		name, want string
		do         func()
	}{
		{"a standby reads", "1", func() { f.take(kube.Stored{Data: data("1")}) }},
		{"it claims what its watch lacks", "3", func() { f.pause(data("3")) }},
		{"late event of the last holder", "3", func() { f.take(kube.Stored{Data: data("2")}) }},
		{"it writes and loses the Lease", "4", func() { f.copyLater(data("4")); f.resume() }},
		{"late event of its claim", "4", func() { f.take(kube.Stored{Data: data("3"), Own: true}) }},
		{"the next holder writes", "5", func() { f.take(kube.Stored{Data: data("5")}) }},
	} {
		step.do()
		if got := string(f.toCopy.Load().Data[storedState]); got != step.want {
			t.Errorf("%s: version %s is copied, want %s", step.name, got, step.want)
		}
	}
}

// A holder does not notice that its watch is silent, because it needs no events from it.
func TestCopyOfTheStoredStateNeedsNoWatch(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Leader()
		m.SetAPIServer(kubetest.SilentWatches)
		_, err := m.DrainMainSite("www", false)
		c.Must(err)
		time.Sleep(2 * storedCopyDelay)

		m.SetAPIServer(kubetest.Refused)
		m.Kill()
		m.Start()
		time.Sleep(storedCopyDelay)
		m.WantAnswer("www", nodetest.StandbySite, 0)
	})
}
