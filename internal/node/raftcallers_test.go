package node

import (
	"crypto/ecdsa"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// externalFleet is a cluster of n0, n1 and n2 whose certificates were not made by rota and have only names.
func externalFleet(t *testing.T) (f *fleet, certificates string) {
	testhelp.Long(t)
	dir := externalCertificates(t, "n0", "n1", "n2")
	f = &fleet{t: t, more: func(i int) string {
		tls := fmt.Sprintf("{cert: %q, key: %q, ca: %q}", filepath.Join(dir, fmt.Sprintf("n%d.crt", i)), filepath.Join(dir, fmt.Sprintf("n%d.key", i)), filepath.Join(dir, "ca.crt"))
		return oneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", tls: %s, join: [\"127.0.0.1:%d\"]}\n", f.members[i].port, tls, f.members[0].port)
	}}
	for i := range 3 {
		m := f.add()
		if i == 0 {
			if begun, err := membership.Bootstrap(t.Context(), m.config(), quiet); err != nil || !begun {
				t.Fatal(begun, err)
			}
		}
		m.start()
		f.await(m.name+" has a vote", func() bool { return m.mode.Status().Voter && len(m.State().ServiceList().Services()) > 0 })
	}
	return f, dir
}

// replaceCertificate gives a node of externalFleet a new key and certificate, and returns the old ones.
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
func dialPort(t *testing.T, o link.CredentialOptions, protocol string, to *member) error {
	t.Helper()
	d := to.fleet.dialerAs(t, o)
	defer func() { _ = d.Run(lifecycle.Ended) }()
	c, err := d.Dial(t.Context(), protocol, to.own.Load().net.Address)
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
		inVirtualTime(t, func(t *testing.T, f *fleet) {
			f.beginThree()
			testRemovedNodeCannotSendRaft(t, f, "")
		})
	})
	t.Run("certificates made elsewhere", func(t *testing.T) {
		testhelp.Full(t)
		t.Parallel()
		f, certificates := externalFleet(t)
		testRemovedNodeCannotSendRaft(t, f, certificates)
	})
}

func testRemovedNodeCannotSendRaft(t *testing.T, f *fleet, certificates string) {
	gone := f.follower()
	rest := slices.DeleteFunc(slices.Clone(f.members), func(m *member) bool { return m == gone })
	who, id := gone.own.Load().net.Credentials.Identity(), gone.mode.Status().NodeID
	credentials := link.CredentialOptions{Files: gone.own.Load().net.Files}
	if certificates != "" {
		credentials.External = &link.Mapping{Cluster: who.Cluster}
		f.await("everybody knows its key", func() bool {
			return !slices.ContainsFunc(f.members, func(m *member) bool { return len(m.State().Snapshot().Keys) < 3 })
		})
	}
	caller := f.dialerAs(t, credentials)
	defer func() { _ = caller.Run(lifecycle.Ended) }()
	var connections []net.Conn
	for _, m := range rest {
		c, err := caller.Dial(t.Context(), link.ProtocolRaft, m.own.Load().net.Address)
		if err != nil {
			t.Fatalf("a member is not let in: %v", err)
		}
		connections = append(connections, c)
	}
	if _, err := rest[0].own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpRemove, Node: gone.name}); err != nil {
		t.Fatal(err)
	}
	for i, m := range rest {
		f.await("it is known to be removed", func() bool { return m.State().Members().WasRemoved(id) })
		_ = connections[i].SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, connections[i]); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s keeps its connection", m.name)
		}
	}
	gone.end()
	leader := f.leader()
	before := leader.mode.Status()
	at := leader.own.Load().raft.MembersIndex()
	gone.start() // with its old files
	for _, m := range rest {
		if err := dialPort(t, credentials, link.ProtocolRaft, m); err == nil || !strings.Contains(err.Error(), "was removed from the cluster") {
			t.Errorf("%s takes its calls: %v", m.name, err)
		}
	}
	f.await("it has asked for votes", func() bool { return strings.Contains(fmt.Sprint(gone.mode.Status().Trouble), "was removed") })
	if after := leader.mode.Status(); after.Term != before.Term || !after.Leading || leader.own.Load().raft.MembersIndex() != at {
		t.Errorf("%+v, before %+v", after, before)
	}
	if certificates == "" {
		return
	}
	// With only its key it is refused too. With a new key it is a new node.
	gone.end()
	if err := os.RemoveAll(gone.dir); err != nil {
		t.Fatal(err)
	}
	gone.start()
	f.await("it says which files to replace", func() bool {
		return strings.Contains(fmt.Sprint(gone.own.Load().members.Troubles()), who.Name+".crt")
	})
	gone.end()
	anew := replaceCertificate(t, certificates, who.Name)
	anew.External = credentials.External
	if err := os.RemoveAll(gone.dir); err != nil {
		t.Fatal(err)
	}
	gone.start()
	f.await("it has a vote", func() bool { return gone.mode.Status().Voter })
	if err := dialPort(t, anew, link.ProtocolRaft, f.leader()); err == nil {
		t.Error("who has the old key is taken for the new node")
	}
}

// A node that was offline until all others were replaced trusts a node at an address in cluster.join.
func TestAllOthersWereReplaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.more = func(i int) string {
			if i != 1 || len(f.members) < 3 {
				return oneService
			}
			return oneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", join: [\"127.0.0.1:%d\"]}\n", f.members[1].port, f.members[2].port)
		}
		first, away := f.grow(), f.grow()
		change := func(on *member, op api.ClusterOp, name string) {
			t.Helper()
			f.await(fmt.Sprint(op, " ", name), func() bool { // a new leader does not have answers of all nodes yet
				_, err := on.own.Load().members.Change(t.Context(), api.ClusterChange{Op: op, Node: name})
				return err == nil
			})
		}
		change(first, api.OpDemote, away.name) // so that there is a majority without it
		away.end()
		named, next := f.grow(), f.grow()
		change(named, api.OpTransfer, next.name)
		change(next, api.OpRemove, first.name)
		first.end()
		away.start()
		f.await("it follows who leads", func() bool { return f.leader() == next && len(away.own.Load().raft.Members()) == 3 })
	})
}
