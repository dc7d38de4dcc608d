package node

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/environment"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
)

// cutOffBackend is a DNS that cannot be read while cutOff returns true.
type cutOffBackend struct {
	provider.Backend
	cutOff func() bool
}

func (b cutOffBackend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	if b.cutOff() {
		return provider.Reading{}, &provider.Reason{Code: provider.CodeUnreachable, Transient: true, Zone: zone, Text: "no answer"}
	}
	return b.Backend.Read(ctx, zone, keys)
}

// A leader hands over to a node that reaches more DNS servers. It stays if no other node reaches more.
func TestBetterLeaderTakesOver(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		zones := filepath.Join(t.TempDir(), "zones")
		if err := os.WriteFile(zones, []byte("- Name: example.test\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		server, err := mock.New(mock.Options{Zones: zones})
		if err != nil {
			t.Fatal(err)
		}
		var cutOff [3]atomic.Bool
		c.Surround = func(m *nodetest.Node, e *environment.Environment) {
			e.Backend = func(p config.Publisher, _ provider.ServiceStatuses) (provider.Backend, error) {
				return cutOffBackend{server, func() bool { return p.Name == "dead" || cutOff[m.Index].Load() }}, nil
			}
		}
		c.Begin(3, func(int) string {
			return `publish: {one: {type: rfc2136, servers: 192.0.2.53, zone: example.test}, dead: {type: rfc2136, servers: 192.0.2.54, zone: example.test}}
services: {www.example.test: {endpoints: [192.0.2.1], publish: one}, w2.example.test: {endpoints: [192.0.2.1], publish: dead}}
`
		})
		first, term := c.AwaitLeader(), c.AwaitLeader().State().Lead().Term
		time.Sleep(dnsLostAfter + 3*askBetterEvery)
		if c.AwaitLeader().State().Lead().Term != term {
			t.Fatal("the leader has changed because of a DNS that no node reaches")
		}
		cutOff[first.Index].Store(true)
		cutOff[c.AwaitFollower().Index].Store(true)
		c.AwaitLeaderThat("another leads", func(leader *nodetest.Node) bool { return leader != first })
		if cutOff[c.AwaitLeader().Index].Load() {
			t.Error("the next leader does not reach the DNS either")
		}
		if inside(first).own.Load().raft.MayTransfer() {
			t.Error("the node may hand over again at once")
		}
	})
}

// The last trials of the followers have succeeded, but their tokens were revoked together with that of the leader.
func TestLeaderAsksAgainBeforeHandover(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		hosted := beginHosted(c, 3)
		first, term := c.AwaitLeader(), c.AwaitLeader().State().Lead().Term
		followers := first.Others()
		for _, m := range followers {
			nodetest.WriteAndReload(m, hostedConfig("hosted", m.Name, ", read_every: 1h"))
		}
		time.Sleep(5 * time.Second)
		hosted.revoked.Store(&[]string{"n0", "n1", "n2"})
		time.Sleep(2 * time.Minute)
		if c.AwaitLeader().State().Lead().Term != term {
			t.Fatal("the lead has moved although no node is better")
		}
		if got := warnsOfPublisher(followers[0], rota.TroubleCannotWrite, "Invalid access token"); got != "n0 n1 n2" {
			t.Errorf("a follower warns of %q", got)
		}
		hosted.revoked.Store(&[]string{first.Name, followers[0].Name})
		c.AwaitLeaderThat("the node with a valid token leads", func(leader *nodetest.Node) bool { return leader == followers[1] })
	})
}

// A token that may only read passes every trial, so each node has to write once. After that the lead stays.
func TestRefusedWriteDoesNotSendTheLeadRound(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		hosted := beginHosted(c, 3)
		term := c.AwaitLeader().State().Lead().Term
		hosted.readOnly.Store(&[]string{"n0", "n1", "n2"})
		if _, err := inside(c.AwaitLeader()).own.Load().raft.Append(t.Context(), drainOf(1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		former := c.AwaitFollower()
		nodetest.WriteAndReload(former, hostedConfig("hosted", former.Name, ", min_gap: 2s")) // the credentials stay
		time.Sleep(4 * time.Minute)
		if moves := c.AwaitLeader().State().Lead().Term - term; moves != 2 {
			t.Fatalf("the lead has moved %d times, want twice", moves)
		}
		if got := warnsOfPublisher(former, rota.TroubleCannotWrite, "This token may not write"); got != "n0 n1 n2" {
			t.Errorf("a follower warns of %q", got)
		}
		nodetest.WriteAndReload(former, hostedConfig("hosted", "renewed", ""))
		c.AwaitLeaderThat("the node with new credentials leads", func(leader *nodetest.Node) bool { return leader == former })
		awaitWarning(c, 10*time.Second, rota.TroubleCannotWrite, "", former.Others()...)

		hosted.readOnly.Store(nil)
		next := c.AwaitFollower()
		if err := inside(former).own.Load().raft.Transfer(t.Context(), inside(next).own.Load().raft.Status().NodeID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if c.AwaitLeader() != next || strings.Contains(warnsOfPublisher(next, rota.TroubleCannotWrite, ""), next.Name) {
			t.Errorf("a write has not ended the refusal: %s leads, and %s has %v", c.AwaitLeader().Name, next.Name, inside(next).Troubles())
		}
	})
}

func TestLeadGoesToNodeWithEditedPublisher(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginHosted(c, 3)
		edited := c.AwaitFollower()
		nodetest.WriteAndReload(edited, hostedConfig("renamed", edited.Name, ""))
		awaitWarning(c, dnsLostAfter+10*time.Second, rota.TroublePublisherMissing, "renamed", edited.Others()...)
		if c.AwaitLeader() != edited {
			t.Errorf("%s leads, although only %s has the publisher", c.AwaitLeader().Name, edited.Name)
		}

		for _, m := range edited.Others() {
			nodetest.WriteAndReload(m, hostedConfig("renamed", m.Name, ""))
		}
		awaitWarning(c, 6*time.Second, rota.TroublePublisherMissing, "")
	})
}
