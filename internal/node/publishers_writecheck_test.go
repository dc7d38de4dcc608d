package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/environment"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// hostedDNS is a provider that all nodes of a cluster share. It knows them by their tokens.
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
func beginHosted(c *nodetest.Cluster, size int) *hostedDNS {
	zones := filepath.Join(c.T.TempDir(), "zones")
	if err := os.WriteFile(zones, []byte("- Name: example.test\n"), 0o600); err != nil {
		c.T.Fatal(err)
	}
	server, err := mock.New(mock.Options{Zones: zones})
	if err != nil {
		c.T.Fatal(err)
	}
	hosted := &hostedDNS{Backend: server}
	c.Surround = func(m *nodetest.Node, e *environment.Environment) {
		e.Backend = func(p config.Publisher, _ provider.ServiceStatuses) (provider.Backend, error) {
			token, _, _ := strings.Cut(p.Settings.(interface{ Primaries() []string }).Primaries()[0], ".")
			return hostedAccount{hosted, m.Index, token}, nil
		}
	}
	c.Begin(size, func(i int) string { return hostedConfig("hosted", fmt.Sprint("n", i), "") })
	time.Sleep(10 * time.Second)
	return hosted
}

// warnsOfPublisher returns the nodes of which this node shows a trouble of a kind that has these words, sorted.
func warnsOfPublisher(m *nodetest.Node, kind rota.TroubleKind, words string) string {
	var nodes []string
	for _, t := range inside(m).clusterStatus().Troubles {
		isOfLeader := kind == rota.TroubleCannotWrite && t.Kind == "leader_cannot_write" // it has a failing zone
		if (t.Kind != kind && !isOfLeader) || !strings.Contains(t.Text(), words) {
			continue
		}
		if t.Node == "" {
			t.Node = m.Name
		}
		nodes = append(nodes, t.Node)
	}
	slices.Sort(nodes)
	return strings.Join(nodes, " ")
}

// awaitWarning waits until all nodes show a trouble for exactly these nodes, and fails if that takes too long.
func awaitWarning(c *nodetest.Cluster, within time.Duration, kind rota.TroubleKind, words string, of ...*nodetest.Node) {
	c.T.Helper()
	var names []string
	for _, m := range of {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	want := strings.Join(names, " ")
	end := time.Now().Add(within)
	for _, m := range c.Nodes {
		for warnsOfPublisher(m, kind, words) != want {
			if time.Now().After(end) {
				c.T.Fatalf("after %v, %s should show %s for %q, but has %v", within, m.Name, kind, want, inside(m).clusterStatus().Troubles)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func TestEveryNodeWarnsOfRevokedToken(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		hosted := beginHosted(c, 3)
		first, follower := c.AwaitLeader(), c.AwaitFollower()
		for i := range hosted.reads {
			hosted.reads[i].Store(0)
		}
		time.Sleep(5 * time.Minute)
		for i := range hosted.reads {
			if n := hosted.reads[i].Load(); n < 4 || n > 6 {
				t.Errorf("n%d has read %d times in five minutes, want once a minute; %s leads", i, n, first.Name)
			}
		}
		hosted.revoked.Store(&[]string{follower.Name})
		awaitWarning(c, 70*time.Second, rota.TroubleCannotWrite, "Invalid access token", follower)
		nodetest.WriteAndReload(follower, hostedConfig("hosted", "renewed", ""))
		awaitWarning(c, 6*time.Second, rota.TroubleCannotWrite, "")
		nodetest.WriteAndReload(follower, hostedConfig("hosted", follower.Name, ""))
		awaitWarning(c, 10*time.Second, rota.TroubleCannotWrite, "Invalid access token", follower)
		if c.AwaitLeader() != first {
			t.Error("a leader that can write has handed over")
		}
	})
}

func TestEveryNodeWarnsOfDifferentPublishers(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginHosted(c, 2)
		odd := c.AwaitFollower()
		leader := c.AwaitLeader()
		for _, x := range []struct {
			key, warning string
			reporter     *nodetest.Node
		}{
			{"dry_run: true", fmt.Sprintf("`dry_run: true` on %s, but not on %s", odd.Name, leader.Name), odd},
			{"without_leader: keep", fmt.Sprintf("`without_leader: failover` on %s, but not on %s", leader.Name, odd.Name), leader},
		} {
			nodetest.WriteAndReload(odd, hostedConfig("hosted", odd.Name, ", "+x.key))
			awaitWarning(c, 10*time.Second, rota.TroublePublisherDiffers, x.warning, x.reporter)
		}
		nodetest.WriteAndReload(leader, hostedConfig("hosted", leader.Name, ", without_leader: keep"))
		awaitWarning(c, 10*time.Second, rota.TroublePublisherDiffers, "")
	})
}

// The key is replaced on BIND and on one follower. All nodes name the other two, and the failover is written in time.
func TestKeyReplacedOnOneNode(t *testing.T) {
	t.Parallel()
	const readEvery, failoverWithin = 5 * time.Second, 19 * time.Second
	bind := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.test."}}})
	c := nodetest.NewInRealTime(t)
	port := c.FreePort()
	dying := c.Listen(fmt.Sprint("127.0.0.1:", port))
	c.Listen(fmt.Sprint("127.0.0.2:", port))
	withKey := func(k peers.Key) string {
		return fmt.Sprintf(`keys: {%s: {algorithm: %s, secret: %q}}
publish: {bind: {type: rfc2136, servers: %q, key: %[1]s, proof: off, read_every: %[5]v}}
services: {www.example.test: {endpoints: [127.0.0.1, 127.0.0.2], check: {type: tcp, port: %d, interval: 2s}, publish: bind}}
`, strings.TrimSuffix(k.Name, "."), strings.TrimSuffix(k.Algorithm, "."), k.Secret, bind.Addr(), readEvery, port)
	}
	key := peers.DefaultKey()
	oldKey := withKey(key)
	c.Begin(3, func(int) string { return oldKey })
	c.Await("both addresses are written", func() bool { return len(bind.Lookup("www.example.test.", dns.TypeA)) == 2 })
	awaitWarning(c, 0, rota.TroubleCannotWrite, "")

	renewed := c.AwaitFollower()
	key.Secret = "c2Vjb25kIHNlY3JldCBvZiB0aGlzIHRlc3QsIDMyIGI="
	bind.SetKeys(key)
	nodetest.WriteAndReload(renewed, withKey(key))
	awaitWarning(c, readEvery+dnsLostAfter+10*time.Second, rota.TroubleCannotWrite, "BADSIG", renewed.Others()...)

	died := time.Now()
	if err := dying.Close(); err != nil {
		t.Fatal(err)
	}
	c.Await("the failover is written", func() bool { return len(bind.Lookup("www.example.test.", dns.TypeA)) == 1 })
	if took := time.Since(died); took > failoverWithin || c.AwaitLeader() != renewed {
		t.Errorf("the failover took %v, and %s leads", took, c.AwaitLeader().Name)
	}
}

func TestTroubleOfAPublisherNamesItsZones(t *testing.T) {
	for _, c := range []struct {
		code  provider.Code
		tried int    // zones
		want  string // an empty list stands for all zones
	}{
		{provider.CodeRefused, 2, "bind [example.net]"},
		{provider.CodeRefused, 1, "bind []"},
		{provider.CodeBadKey, 2, "bind []"},
		{provider.CodeUnreachable, 2, "bind []"},
	} {
		fault := publish.Fault{Zone: "example.net.", Reason: &provider.Reason{Code: c.code}, Source: publish.FoundByTrial, Confirmed: true}
		results := trialResults{Publishers: []publish.AccessReport{{Publisher: "bind", Zones: c.tried, Faults: []publish.Fault{fault}}}}
		concerned := results.troubles("ams", false)[0].Concerns
		if got := fmt.Sprint(concerned.Publisher, " ", rota.ShortNames(concerned.Zones)); got != c.want {
			t.Errorf("%s in one of %d zones: got %q, want %q", c.code, c.tried, got, c.want)
		}
	}
}
