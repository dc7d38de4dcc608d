package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// A leader hands over to a node that reaches more DNS servers. It stays if no other node reaches more.
func TestBetterLeaderTakesOver(t *testing.T) {
	t.Parallel()
	dns := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.test."}}})
	key := filepath.Join(t.TempDir(), "key")
	k := peers.DefaultKey()
	text := fmt.Sprintf("key %q { algorithm %s; secret %q; };\n", k.Name, k.Algorithm, k.Secret)
	if err := os.WriteFile(key, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var cutOff [3]atomic.Bool // from the DNS; the nodes also read their configuration by themselves
	f := newFleet(t, 3, func(i int) string {
		publisher := func(name, at string) string {
			return fmt.Sprintf("%s: {type: rfc2136, servers: [%q], key: rota, zone: example.test}", name, at)
		}
		server := dns.Addr()
		if cutOff[i].Load() {
			server = "127.0.0.1:2"
		}
		return fmt.Sprintf("keys: {rota: {file: %q}}\npublish: {%s, %s}\nservices: {www.example.test: {endpoints: [192.0.2.1], publish: [one]}, w2.example.test: {endpoints: [192.0.2.1], publish: [dead]}}\n",
			key, publisher("one", server), publisher("dead", "127.0.0.1:1"))
	})
	f.await("only one DNS is out of reach", func() bool {
		return slices.Equal(f.leader().own.Load().handover.unreachablePublishers(), []string{"dead"})
	})
	leader := f.leader()
	said, err := f.follower().own.Load().handover.tryDNS(t.Context(), link.Identity{}, struct{}{})
	if err != nil || !slices.Equal(said.Unreachable, []string{"dead"}) {
		t.Errorf("%+v, %v", said, err)
	}
	if ms := leader.own.Load().handover.findBetterLeaders(t.Context(), []string{"dead"}); len(ms) != 0 {
		t.Errorf("%v reach what nobody reaches", ms)
	}
	if ms := leader.own.Load().handover.findBetterLeaders(t.Context(), []string{"dead", "one"}); len(ms) != 2 {
		t.Errorf("%v reach more", ms)
	}
	setCutOff := func(m *member, cut bool) {
		cutOff[m.index].Store(cut)
		if err := m.reload(t.Context(), "a test"); err != nil {
			t.Fatal(err)
		}
	}
	var term uint64
	for try := 1; ; try++ {
		leader = f.leader()
		term = leader.leadingTerm.Load()
		setCutOff(leader, true)
		f.await("another leads", func() bool { return f.leader() != leader })
		if leader.own.Load().handover.betterLeaders.Load() != nil {
			break
		}
		if try == 4 {
			t.Fatal("the leader changed each time without a search for a better one")
		}
		t.Log("another node was elected first, as happens when the machine stands still")
		setCutOff(leader, false)
	}
	next := f.leader()
	if slices.Contains(next.own.Load().handover.unreachablePublishers(), "one") {
		t.Error("the next leader does not reach the DNS either")
	}
	if leader.own.Load().raft.MayTransfer() {
		t.Error("the node may hand over again at once")
	}
	if next.leadingTerm.Load() <= term {
		t.Error("no other term")
	}
}
