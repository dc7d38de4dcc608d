package node

import (
	"context"
	"os"
	"path/filepath"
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
		c.Await("another leads", func() bool { return c.AwaitLeader() != first })
		if cutOff[c.AwaitLeader().Index].Load() {
			t.Error("the next leader does not reach the DNS either")
		}
		if inside(first).own.Load().raft.MayTransfer() {
			t.Error("the node may hand over again at once")
		}
	})
}
