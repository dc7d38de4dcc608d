package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// hostedDNS is a provider that all nodes of a fleet share. It knows them by their tokens.
type hostedDNS struct {
	provider.Backend
	revoked, readOnly atomic.Pointer[[]string] // tokens
	reads             [3]atomic.Int64          // by node
}

// hostedAccount is the connection of one node to a hostedDNS.
type hostedAccount struct {
	*hostedDNS
	node  int
	token string
}

func (a hostedAccount) isAmong(tokens *atomic.Pointer[[]string]) bool {
	list := tokens.Load()
	return list != nil && slices.Contains(*list, a.token)
}

func (a hostedAccount) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	a.reads[a.node].Add(1)
	if a.isAmong(&a.revoked) {
		return provider.Reading{}, &provider.Reason{Code: provider.CodeDenied, Text: "Invalid access token"}
	}
	return a.Backend.Read(ctx, zone, keys)
}

func (a hostedAccount) Write(ctx context.Context, b provider.Batch) (int, error) {
	if a.isAmong(&a.revoked) || a.isAmong(&a.readOnly) {
		return 0, &provider.Reason{Code: provider.CodeDenied, Text: "This token may not write"}
	}
	return a.Backend.Write(ctx, b)
}

// hostedConfig has one service with a publisher. The name of the server stands for the token.
func hostedConfig(publisher, token, more string) string {
	return fmt.Sprintf(`publish: {%s: {type: rfc2136, servers: %s.test, zone: example.test, proof: off%s}}
services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2], publish: %[1]s}}
`, publisher, token, more)
}

// beginHosted begins a cluster in which each node has its own name as token, and waits until all have tried it.
func (f *fleet) beginHosted(size int) *hostedDNS {
	zones := filepath.Join(f.t.TempDir(), "zones")
	if err := os.WriteFile(zones, []byte("- Name: example.test\n"), 0o600); err != nil {
		f.t.Fatal(err)
	}
	server, err := mock.New(mock.Options{Zones: zones})
	if err != nil {
		f.t.Fatal(err)
	}
	hosted := &hostedDNS{Backend: server}
	f.simulate = func(m *member, e *environment) {
		e.backend = func(p config.Publisher, _ provider.ServiceStatuses) (provider.Backend, error) {
			token, _, _ := strings.Cut(p.Settings.(interface{ Primaries() []string }).Primaries()[0], ".")
			return hostedAccount{hosted, m.index, token}, nil
		}
	}
	f.begin(size, func(i int) string { return hostedConfig("hosted", fmt.Sprint("n", i), "") })
	time.Sleep(10 * time.Second)
	return hosted
}

// reloadWith edits the file of one node and reloads it.
func (m *member) reloadWith(text string) {
	m.fleet.t.Helper()
	m.write(text)
	if err := m.reload(m.fleet.t.Context(), "a test"); err != nil {
		m.fleet.t.Fatal(err)
	}
}

// warnsOf returns the nodes of which this node shows a trouble of a kind that has these words, sorted.
func (m *member) warnsOf(kind rota.TroubleKind, words string) string {
	var nodes []string
	for _, t := range m.clusterStatus().Troubles {
		isOfLeader := kind == rota.TroubleCannotWrite && t.Kind == "leader_cannot_write" // it has a failing zone
		if (t.Kind != kind && !isOfLeader) || !strings.Contains(t.Text(), words) {
			continue
		}
		if t.Node == "" {
			t.Node = m.name
		}
		nodes = append(nodes, t.Node)
	}
	slices.Sort(nodes)
	return strings.Join(nodes, " ")
}

// awaitWarning waits until all nodes show a trouble for exactly these nodes, and fails if that takes too long.
func (f *fleet) awaitWarning(within time.Duration, kind rota.TroubleKind, words string, of ...*member) {
	f.t.Helper()
	var names []string
	for _, m := range of {
		names = append(names, m.name)
	}
	slices.Sort(names)
	want := strings.Join(names, " ")
	end := time.Now().Add(within)
	for _, m := range f.members {
		for m.warnsOf(kind, words) != want {
			if time.Now().After(end) {
				f.t.Fatalf("after %v, %s should show %s for %q, but has %v", within, m.name, kind, want, m.clusterStatus().Troubles)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (f *fleet) others(m *member) []*member {
	return slices.DeleteFunc(slices.Clone(f.members), func(x *member) bool { return x == m })
}

func TestEveryNodeWarnsOfRevokedToken(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		hosted := f.beginHosted(3)
		first, follower := f.leader(), f.follower()
		for i := range hosted.reads {
			hosted.reads[i].Store(0)
		}
		time.Sleep(5 * time.Minute)
		for i := range hosted.reads {
			if n := hosted.reads[i].Load(); n < 4 || n > 6 {
				t.Errorf("n%d has read %d times in five minutes, want once a minute; %s leads", i, n, first.name)
			}
		}
		hosted.revoked.Store(&[]string{follower.name})
		f.awaitWarning(70*time.Second, rota.TroubleCannotWrite, "Invalid access token", follower)
		follower.reloadWith(hostedConfig("hosted", "renewed", ""))
		f.awaitWarning(6*time.Second, rota.TroubleCannotWrite, "")
		follower.reloadWith(hostedConfig("hosted", follower.name, ""))
		f.awaitWarning(10*time.Second, rota.TroubleCannotWrite, "Invalid access token", follower)
		if f.leader() != first {
			t.Error("a leader that can write has handed over")
		}
	})
}

// The last trials of the followers have succeeded, but their tokens were revoked together with that of the leader.
func TestLeaderAsksAgainBeforeHandover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		hosted := f.beginHosted(3)
		first, term := f.leader(), f.leader().State().Lead().Term
		followers := f.others(first)
		for _, m := range followers {
			m.reloadWith(hostedConfig("hosted", m.name, ", read_every: 1h"))
		}
		time.Sleep(5 * time.Second)
		hosted.revoked.Store(&[]string{"n0", "n1", "n2"})
		time.Sleep(2 * time.Minute)
		if f.leader().State().Lead().Term != term {
			t.Fatal("the lead has moved although no node is better")
		}
		if got := followers[0].warnsOf(rota.TroubleCannotWrite, "Invalid access token"); got != "n0 n1 n2" {
			t.Errorf("a follower warns of %q", got)
		}
		hosted.revoked.Store(&[]string{first.name, followers[0].name})
		f.await("the node with a valid token leads", func() bool { return f.leader() == followers[1] })
	})
}

// A token that may only read passes every trial, so each node has to write once. After that the lead stays.
func TestRefusedWriteDoesNotSendTheLeadRound(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		hosted := f.beginHosted(3)
		term := f.leader().State().Lead().Term
		hosted.readOnly.Store(&[]string{"n0", "n1", "n2"})
		if _, err := f.leader().own.Load().raft.Append(t.Context(), drainOf(1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		former := f.follower()
		former.reloadWith(hostedConfig("hosted", former.name, ", min_gap: 2s")) // the credentials stay
		time.Sleep(4 * time.Minute)
		if moves := f.leader().State().Lead().Term - term; moves != 2 {
			t.Fatalf("the lead has moved %d times, want twice", moves)
		}
		if got := former.warnsOf(rota.TroubleCannotWrite, "This token may not write"); got != "n0 n1 n2" {
			t.Errorf("a follower warns of %q", got)
		}
		former.reloadWith(hostedConfig("hosted", "renewed", ""))
		f.await("the node with new credentials leads", func() bool { return f.leader() == former })
		f.awaitWarning(10*time.Second, rota.TroubleCannotWrite, "", f.others(former)...)

		hosted.readOnly.Store(nil)
		next := f.follower()
		if err := former.own.Load().raft.Transfer(t.Context(), next.own.Load().raft.Status().NodeID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if f.leader() != next || strings.Contains(next.warnsOf(rota.TroubleCannotWrite, ""), next.name) {
			t.Errorf("a write has not ended the refusal: %s leads, and %s has %v", f.leader().name, next.name, next.Troubles())
		}
	})
}

func TestLeadGoesToNodeWithEditedPublisher(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.beginHosted(3)
		edited := f.follower()
		edited.reloadWith(hostedConfig("renamed", edited.name, ""))
		f.awaitWarning(dnsLostAfter+10*time.Second, rota.TroublePublisherMissing, "renamed", f.others(edited)...)
		if f.leader() != edited {
			t.Errorf("%s leads, although only %s has the publisher", f.leader().name, edited.name)
		}

		// An older leader reads only the list of what is unreachable.
		var reply json.RawMessage
		lacking := f.follower().own.Load().raft.Status().NodeID
		if err := edited.own.Load().net.Call(t.Context(), lacking, http.MethodGet, membership.DNSReachPath, nil, &reply); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(reply), `"unreachable":["renamed"]`) {
			t.Errorf("the reply is %s", reply)
		}

		for _, m := range f.others(edited) {
			m.reloadWith(hostedConfig("renamed", m.name, ""))
		}
		f.awaitWarning(6*time.Second, rota.TroublePublisherMissing, "")
	})
}

func TestEveryNodeWarnsOfDifferentPublishers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.beginHosted(2)
		odd := f.follower()
		for _, key := range []string{"dry_run: true", "without_leader: failover"} {
			odd.reloadWith(hostedConfig("hosted", odd.name, ", "+key))
			f.awaitWarning(10*time.Second, rota.TroublePublisherDiffers, fmt.Sprintf("`%s` on %s, but not on %s", key, odd.name, f.leader().name), odd)
		}
		f.leader().reloadWith(hostedConfig("hosted", f.leader().name, ", without_leader: failover"))
		f.awaitWarning(10*time.Second, rota.TroublePublisherDiffers, "")
	})
}

// The key is replaced on BIND and on one follower. All nodes name the other two, and the failover is written in time.
func TestKeyReplacedOnOneNode(t *testing.T) {
	t.Parallel()
	const readEvery, failoverWithin = 5 * time.Second, 19 * time.Second
	bind := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.test."}}})
	f := &fleet{t: t}
	port := f.freePort()
	dying := f.listen(fmt.Sprint("127.0.0.1:", port))
	f.listen(fmt.Sprint("127.0.0.2:", port))
	withKey := func(k peers.Key) string {
		return fmt.Sprintf(`keys: {%s: {algorithm: %s, secret: %q}}
publish: {bind: {type: rfc2136, servers: %q, key: %[1]s, proof: off, read_every: %[5]v}}
services: {www.example.test: {endpoints: [127.0.0.1, 127.0.0.2], check: {type: tcp, port: %d, interval: 2s}, publish: bind}}
`, strings.TrimSuffix(k.Name, "."), strings.TrimSuffix(k.Algorithm, "."), k.Secret, bind.Addr(), readEvery, port)
	}
	key := peers.DefaultKey()
	oldKey := withKey(key)
	f.begin(3, func(int) string { return oldKey })
	f.await("both addresses are written", func() bool { return len(bind.Lookup("www.example.test.", dns.TypeA)) == 2 })
	f.awaitWarning(0, rota.TroubleCannotWrite, "")

	renewed := f.follower()
	key.Secret = "c2Vjb25kIHNlY3JldCBvZiB0aGlzIHRlc3QsIDMyIGI="
	bind.SetKeys(key)
	renewed.reloadWith(withKey(key))
	f.awaitWarning(readEvery+dnsLostAfter+10*time.Second, rota.TroubleCannotWrite, "BADSIG", f.others(renewed)...)

	died := time.Now()
	if err := dying.Close(); err != nil {
		t.Fatal(err)
	}
	f.await("the failover is written", func() bool { return len(bind.Lookup("www.example.test.", dns.TypeA)) == 1 })
	if took := time.Since(died); took > failoverWithin || f.leader() != renewed {
		t.Errorf("the failover took %v, and %s leads", took, f.leader().name)
	}
}

func TestZonesOfAClusterWithoutItsOwnNameServer(t *testing.T) {
	const text = "services: {www.example.test: {endpoints: [192.0.2.1], publish: bind}}\n"
	inModes(t, "two", text, func(_ *testing.T, c *quickCluster, last *quickNode) {
		c.must(last.request("GET zones", nil, nil))
	})
}
