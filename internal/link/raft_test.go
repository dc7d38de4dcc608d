package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var _ raft.StreamLayer = (*StreamLayer[raft.ServerAddress])(nil)

// logFSM is a state machine that stores the entries.
type logFSM struct {
	mu  sync.Mutex
	all []string
}

func (l *logFSM) Apply(e *raft.Log) any {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, string(e.Data))
	return nil
}

func (l *logFSM) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.all)
}

func (l *logFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("none here") }
func (l *logFSM) Restore(io.ReadCloser) error         { return errors.New("none here") }

// voter is a node that runs raft over its port.
type voter struct {
	*process
	raft      *raft.Raft
	transport raft.Transport
	fsm       *logFSM
}

// realVoters starts three nodes in real time. Their timeouts are so long that a busy machine causes no election, so the
// first election is requested.
func realVoters(t *testing.T, w *testCluster) []*voter {
	c := raft.DefaultConfig()
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = waitLimit, waitLimit, waitLimit
	vs := voters(t, *c, func(name string) *process { return w.node(name) })
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: c.ProtocolVersion}}
	id, address := raft.ServerID(vs[0].id.ID), raft.ServerAddress(vs[0].addr)
	if err := vs[1].transport.TimeoutNow(id, address, request, &raft.TimeoutNowResponse{}); err != nil {
		t.Fatal(err)
	}
	return vs
}

// virtualVoters starts three nodes in virtual time. They have the usual timeouts, so a break of a second changes the term.
func virtualVoters(t *testing.T, w *testCluster, network *sim.Network) []*voter {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // until the ends of connections have arrived
	hosts := map[string]string{"a": "192.0.2.1", "b": "192.0.2.2", "c": "192.0.2.3"}
	return voters(t, *raft.DefaultConfig(), func(name string) *process {
		return w.node(name, func(o *PortOptions) { o.Network, o.Listen = network.Process(hosts[name]), hosts[name]+":3648" })
	})
}

// voters starts three nodes; the first one bootstraps the cluster.
func voters(t *testing.T, c raft.Config, start func(name string) *process) []*voter {
	var out []*voter
	var conf raft.Configuration
	for _, name := range []string{"a", "b", "c"} {
		p := start(name)
		trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: NewStreamLayer[raft.ServerAddress](p.port), MaxPool: 3, Timeout: waitLimit, Logger: hclog.NewNullLogger(),
		})
		c.LocalID = raft.ServerID(p.id.ID)
		c.Logger = hclog.NewNullLogger()
		v := &voter{process: p, transport: trans, fsm: &logFSM{}}
		store := raft.NewInmemStore()
		v.raft = must(raft.NewRaft(&c, v.fsm, store, store, raft.NewInmemSnapshotStore(), trans))(t)
		t.Cleanup(func() {
			if err := v.raft.Shutdown().Error(); err != nil {
				t.Error(err)
			}
			_ = trans.Close()
		})
		conf.Servers = append(conf.Servers, raft.Server{ID: c.LocalID, Address: raft.ServerAddress(p.addr)})
		out = append(out, v)
	}
	if err := out[0].raft.BootstrapCluster(conf).Error(); err != nil {
		t.Fatal(err)
	}
	return out
}

func leader(t *testing.T, vs []*voter) *voter {
	var l *voter
	testhelp.Until(t, "a leader", func() bool {
		for _, v := range vs {
			if v.raft.State() == raft.Leader && v.raft.VerifyLeader().Error() == nil {
				l = v
				return true
			}
		}
		return false
	})
	return l
}

// appendEntry appends an entry on the leader and waits until all nodes have it.
func appendEntry(t *testing.T, vs []*voter, what string) {
	t.Helper()
	testhelp.Until(t, "ordered: "+what, func() bool { return leader(t, vs).raft.Apply([]byte(what), waitLimit).Error() == nil })
	n := leader(t, vs).fsm.Len()
	for _, v := range vs {
		testhelp.Until(t, what+" at "+v.id.Name, func() bool { return v.fsm.Len() >= n })
	}
}

func terms(vs []*voter) (out []uint64) {
	for _, v := range vs {
		out = append(out, v.raft.CurrentTerm())
	}
	return out
}

// L13: three nodes elect a leader and replicate over the port, and a stranger cannot change their term.
func TestRaftOverThePort(t *testing.T) {
	w := newTestCluster(t, "ourcluster")
	banned(w)
	vs := realVoters(t, w)
	appendEntry(t, vs, "one")
	before := fmt.Sprint(terms(vs))
	for _, o := range refusedCallers(w) {
		for _, v := range vs {
			if o.reason == OwnID && v.id.Name != "a" {
				continue // b and c know a, though not from here: that is what the id is for
			}
			if o.try(t, v.addr) {
				t.Errorf("%s was accepted by %s", o.name, v.id.Name)
			}
		}
	}
	appendEntry(t, vs, "two")
	if after := fmt.Sprint(terms(vs)); after != before {
		t.Errorf("terms %s, before the refused connections %s", after, before)
	}
	for _, v := range vs {
		if v.fsm.Len() != 2 {
			t.Errorf("%s holds %d entries", v.id.Name, v.fsm.Len())
		}
	}
}

// L17: the certificate of each node is replaced, then the CA, while the cluster works. The term shows that the leader
// did not change.
func TestRotationAndRolloverKeepQuorum(t *testing.T) {
	synctest.Test(t, testRotationAndRolloverKeepQuorum)
}

func testRotationAndRolloverKeepQuorum(t *testing.T) {
	w, network := newTestCluster(t, "ourcluster"), sim.NewNetwork(1)
	vs := virtualVoters(t, w, network)
	appendEntry(t, vs, "begin")
	first := leader(t, vs)
	term := first.raft.CurrentTerm()
	all := func(step string, f func(*voter) error) {
		t.Helper()
		for _, v := range vs {
			if err := f(v); err != nil {
				t.Fatalf("%s at %s: %v", step, v.id.Name, err)
			}
			for _, o := range vs {
				o.port.Recheck() // existing connections must still be allowed
			}
			appendEntry(t, vs, step+" at "+v.id.Name)
			// New connections must work, too.
			for _, o := range vs {
				if o != v {
					c := must(o.port.Dial(t.Context(), ProtocolPeer, v.id.ID))(t)
					_ = c.Close()
				}
			}
		}
	}
	all("renewed", func(v *voter) error { return v.creds.Renew(context.Background()) })

	old := w.ca
	next := old.successor(t)
	all("both CAs trusted", func(v *voter) error { return v.creds.Trust(next.Bundle()) })
	w.mu.Lock()
	w.ca = next
	w.mu.Unlock()
	all("issued by the new CA", func(v *voter) error { return v.creds.Renew(context.Background()) })
	all("the old CA retired", func(v *voter) error { return v.creds.Trust(Bundle([][]byte{next.Certificate()})) })

	if now := leader(t, vs); now != first || now.raft.CurrentTerm() != term {
		t.Errorf("leader %s in term %d; it was %s in %d", now.id.Name, now.raft.CurrentTerm(), first.id.Name, term)
	}
	// Connections with certificates of the old CA were closed and opened again.
	before := vs[0].port.Stats().Refused[BadCertificate]
	stale := old.signAnything(t, w.identity(Node, "late"), nil)
	raw := must(network.Process("192.0.2.9").DialContext(t.Context(), "tcp", vs[0].addr))(t)
	if _, in, _ := rawCallOver(raw, &tls.Config{Certificates: []tls.Certificate{stale}, NextProtos: []string{ProtocolPeer}}, "ourcluster", nil); in {
		t.Error("a certificate of the removed CA was accepted")
	}
	testhelp.Until(t, "refused for its certificate", func() bool { return vs[0].port.Stats().Refused[BadCertificate] > before })
}

// A removed node receives nothing and cannot disturb the others.
func TestRemovedVoterIsDisconnected(t *testing.T) { synctest.Test(t, testRemovedVoterIsDisconnected) }

func testRemovedVoterIsDisconnected(t *testing.T) {
	w, network := newTestCluster(t, "ourcluster"), sim.NewNetwork(1)
	vs := virtualVoters(t, w, network)
	appendEntry(t, vs, "begin")
	l := leader(t, vs)
	var gone *voter
	var rest []*voter
	for _, v := range vs {
		if v != l && gone == nil {
			gone = v
		} else {
			rest = append(rest, v)
		}
	}
	if err := l.raft.RemoveServer(raft.ServerID(gone.id.ID), 0, waitLimit).Error(); err != nil {
		t.Fatal(err)
	}
	w.mu.Lock()
	for i, m := range w.members {
		if m.ID == gone.id.ID {
			w.members = append(w.members[:i:i], w.members[i+1:]...)
			break
		}
	}
	w.mu.Unlock()
	w.removeMember(gone.id.ID, errors.New("was removed"))
	for _, v := range rest {
		v.port.Recheck()
	}
	term := l.raft.CurrentTerm()
	for _, v := range rest {
		if _, err := gone.port.Dial(t.Context(), ProtocolRaft, v.addr); err == nil {
			t.Errorf("%s still accepts connections of the removed node", v.id.Name)
		}
	}
	appendEntry(t, rest, "without it")
	if now := l.raft.CurrentTerm(); now != term {
		t.Errorf("term %d, was %d", now, term)
	}
}
