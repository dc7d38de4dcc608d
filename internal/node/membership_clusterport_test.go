package node

import (
	"crypto/ecdsa"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestForwardedEvents(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		time.Sleep(nodetest.SettleTime)
		m, leader := c.AwaitFollower(), c.AwaitLeader()
		e, err := inside(m).own.Load().raft.Append(t.Context(), drainOf(1))
		if err != nil || e.Index == 0 {
			t.Fatal(e.Index, err)
		}
		c.Await("the override is there", func() bool { return m.State().Override(e.Overrides[0].Endpoint) != nil })
		// If an answer was lost, the same event comes again, here also after another event.
		to, _ := inside(m).own.Load().raft.Leader()
		twice := drainOf(2)
		twice.ID = "once"
		first, err := inside(m).own.Load().net.Options().Forward(t.Context(), to, twice)
		if err != nil {
			t.Fatal(err)
		}
		last := leader.State().Index()
		still := func() bool { return leader.State().Index() == last }
		again, err := inside(m).own.Load().net.Options().Forward(t.Context(), to, twice)
		if err != nil || again.Index != first.Index || !still() {
			t.Errorf("counted twice: %d, then %d, %v", first.Index, again.Index, err)
		}
		for _, k := range []state.EventKind{state.EventVerdicts, state.EventTick, state.EventLead, state.EventPublished, state.EventVantages, "nonsense"} {
			if _, err := inside(m).own.Load().net.Options().Forward(t.Context(), to, state.Event{Kind: k, At: time.Now()}); err == nil || errors.Is(err, cluster.ErrNoAnswer) {
				t.Errorf("%s: %v", k, err)
			}
		}
		if !still() {
			t.Errorf("what was refused is event %d", leader.State().Index())
		}
		// A request with unknown keys is refused before anything is ordered.
		err = inside(m).own.Load().net.Call(t.Context(), to.ID, http.MethodPost, nodetest.AppendPath, map[string]any{"kind": "lift", "at": time.Now(), "unless": "monday"}, nil)
		if err == nil || !strings.Contains(err.Error(), "upgrade this node") {
			t.Error(err)
		}
		if _, err := inside(leader).own.Load().net.Options().Forward(t.Context(), cluster.Member{ID: inside(m).mode.Status().NodeID}, drainOf(1)); !errors.Is(err, cluster.ErrNotLeader) {
			t.Errorf("a follower orders: %v", err)
		}
		if _, err := inside(m).own.Load().net.Options().Forward(t.Context(), cluster.Member{ID: "127.0.0.1:1"}, drainOf(1)); !errors.Is(err, cluster.ErrNoAnswer) {
			t.Errorf("nobody answers: %v", err)
		}
	})
}

func TestLargeEventIsForwarded(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		m := c.AwaitFollower()
		var spec rota.Spec
		base := m.State().Spec()
		spec.Quorum, spec.Vantages = base.Quorum, base.Vantages
		for i := range 3 { // 3 MiB: large enough to be compressed
			v := base.Services[0]
			v.Name = rota.MustParseName(fmt.Sprintf("s%02d.example.test", i))
			v.Labels = map[string]string{"note": strings.Repeat("y", 1<<20)}
			spec.Services = append(spec.Services, v)
		}
		if _, err := inside(m).own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventSpec, Spec: &spec}); err != nil {
			t.Fatal(err)
		}
		c.AwaitAll("all have the services", func(m *nodetest.Node) bool { return len(m.State().ServiceList().Services()) == 3 })
	})
}

// externalCluster is a cluster of n0, n1 and n2 whose certificates were not made by rota and have only names.
func externalCluster(t *testing.T) (c *nodetest.Cluster, certificates string) {
	testhelp.Long(t)
	dir := externalCertificates(t, "n0", "n1", "n2")
	c = nodetest.NewInRealTime(t)
	c.TextOf = func(i int) string {
		tls := fmt.Sprintf("{cert: %q, key: %q, ca: %q}", filepath.Join(dir, fmt.Sprintf("n%d.crt", i)), filepath.Join(dir, fmt.Sprintf("n%d.key", i)), filepath.Join(dir, "ca.crt"))
		return nodetest.OneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", tls: %s, join: [\"127.0.0.1:%d\"]}\n", c.Nodes[i].Port, tls, c.Nodes[0].Port)
	}
	for i := range 3 {
		m := c.Add()
		if i == 0 {
			if begun, err := membership.Bootstrap(t.Context(), m.Config(), quiet); err != nil || !begun {
				t.Fatal(begun, err)
			}
		}
		m.Start()
		c.Await(m.Name+" has a vote", func() bool { return inside(m).mode.Status().Voter && len(m.State().ServiceList().Services()) > 0 })
	}
	return c, dir
}

// replaceCertificate gives a node of externalCluster a new key and certificate, and returns the old ones.
func replaceCertificate(t *testing.T, dir, name string) link.CredentialOptions {
	t.Helper()
	old := link.Files{CA: filepath.Join(dir, "ca.crt"), Cert: filepath.Join(dir, "old.crt"), Key: filepath.Join(dir, "old.key")}
	for from, to := range map[string]string{".crt": old.Cert, ".key": old.Key} {
		if err := os.Rename(filepath.Join(dir, name+from), to); err != nil {
			t.Fatal(err)
		}
	}
	pair, err := tls.LoadX509KeyPair(old.CA, filepath.Join(dir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	signCertificate(t, dir, name, pair.Leaf, pair.PrivateKey.(*ecdsa.PrivateKey))
	return link.CredentialOptions{Files: old}
}

// dialPort connects to a node with these credentials.
func dialPort(t *testing.T, o link.CredentialOptions, protocol string, to *nodetest.Node) error {
	t.Helper()
	d := nodetest.DialerAs(to.Cluster, t, o)
	defer func() { _ = d.Run(lifecycle.Ended) }()
	c, err := d.Dial(t.Context(), protocol, inside(to).own.Load().net.Address)
	if err == nil {
		_ = c.Close()
	}
	return err
}

// A removed node, or somebody with its files, can open no raft connection and loses those that it has. No term and no
// state changes.
func TestRemovedNodeCannotSendRaft(t *testing.T) {
	t.Parallel()
	t.Run("certificates of rota", func(t *testing.T) {
		nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
			nodetest.BeginThree(c)
			testRemovedNodeCannotSendRaft(t, c, "")
		})
	})
	t.Run("certificates made elsewhere", func(t *testing.T) {
		testhelp.Full(t)
		t.Parallel()
		c, certificates := externalCluster(t)
		testRemovedNodeCannotSendRaft(t, c, certificates)
	})
}

func testRemovedNodeCannotSendRaft(t *testing.T, cl *nodetest.Cluster, certificates string) {
	gone := cl.AwaitFollower()
	rest := slices.DeleteFunc(slices.Clone(cl.Nodes), func(m *nodetest.Node) bool { return m == gone })
	who, id := inside(gone).own.Load().net.Credentials.Identity(), inside(gone).mode.Status().NodeID
	credentials := link.CredentialOptions{Files: inside(gone).own.Load().net.Files}
	if certificates != "" {
		credentials.External = &link.Mapping{Cluster: who.Cluster}
		cl.Await("everybody knows its key", func() bool {
			return !slices.ContainsFunc(cl.Nodes, func(m *nodetest.Node) bool { return len(m.State().Snapshot().Keys) < 3 })
		})
	}
	caller := nodetest.DialerAs(cl, t, credentials)
	defer func() { _ = caller.Run(lifecycle.Ended) }()
	var connections []net.Conn
	for _, m := range rest {
		c, err := caller.Dial(t.Context(), link.ProtocolRaft, inside(m).own.Load().net.Address)
		if err != nil {
			t.Fatalf("a member is not let in: %v", err)
		}
		connections = append(connections, c)
	}
	if _, err := inside(rest[0]).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: gone.Name}); err != nil {
		t.Fatal(err)
	}
	for i, m := range rest {
		cl.Await("it is known to be removed", func() bool { return m.State().Members().WasRemoved(id) })
		_ = connections[i].SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, connections[i]); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s keeps its connection", m.Name)
		}
	}
	gone.End()
	leader := cl.AwaitLeader()
	before := inside(leader).mode.Status()
	at := inside(leader).own.Load().raft.MembersIndex()
	gone.Start() // with its old files
	for _, m := range rest {
		if err := dialPort(t, credentials, link.ProtocolRaft, m); err == nil || !strings.Contains(err.Error(), "was removed from the cluster") {
			t.Errorf("%s takes its calls: %v", m.Name, err)
		}
	}
	cl.Await("it has asked for votes", func() bool { return strings.Contains(fmt.Sprint(inside(gone).mode.Status().Trouble), "was removed") })
	if after := inside(leader).mode.Status(); after.Term != before.Term || !after.Leading || inside(leader).own.Load().raft.MembersIndex() != at {
		t.Errorf("%+v, before %+v", after, before)
	}
	if certificates == "" {
		return
	}
	// With only its key it is refused too. With a new key it is a new node.
	gone.End()
	if err := os.RemoveAll(gone.Dir); err != nil {
		t.Fatal(err)
	}
	gone.Start()
	cl.Await("it says which files to replace", func() bool {
		return strings.Contains(fmt.Sprint(inside(gone).own.Load().members.Troubles()), who.Name+".crt")
	})
	gone.End()
	anew := replaceCertificate(t, certificates, who.Name)
	anew.External = credentials.External
	if err := os.RemoveAll(gone.Dir); err != nil {
		t.Fatal(err)
	}
	gone.Start()
	cl.Await("it has a vote", func() bool { return inside(gone).mode.Status().Voter })
	if err := dialPort(t, anew, link.ProtocolRaft, cl.AwaitLeader()); err == nil {
		t.Error("who has the old key is taken for the new node")
	}
}
