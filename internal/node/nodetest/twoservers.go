package nodetest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TwoServers has node a on the server 192.0.2.1, and node b on 192.0.2.2. Neither has a name server.
const TwoServers = `defaults: {interval: 2s, timeout: 1s, fall: 2, rise: 1}
safety: {min_hold: 10s}
services:
  both.example.test: {endpoints: [192.0.2.1, 192.0.2.2], check: "tcp://{}:80", publish: bind}
  main.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind}
  db.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind, policy: {failback: manual}}
`

// PairIsWell is the result of Pair.DNS while both servers work.
const PairIsWell = "both=12 main=1 db=1"

// PairFailover is the longest time that a failover may take with the checks of TwoServers.
const PairFailover = 13 * time.Second

// Pair is a cluster of TwoServers. It judges each write.
type Pair struct {
	*Cluster
	A, B        *Node
	AloneWrites atomic.Int64
	Unreliable  atomic.Bool // writes take a second, and each third answer is lost
	VaultHeld   atomic.Bool // the service vault.example.test has failed over, and nobody has ordered a failback
	FailsBack   atomic.Bool // a person is doing that

	writes    atomic.Int64
	isStalled func(*Node) bool // nil: no leader counts as stalled
}

// InPair runs a test with two nodes. bind is the value of Machines.BIND. The test fails if a node writes alone while
// a leader has the fence and all disks work.
func InPair(t *testing.T, bind, text string, test func(*Pair)) {
	InPairWithStalls(t, bind, text, nil, test)
}

// InPairWithStalls is InPair for faults under which a node still leads, but cannot commit. Beside a leader for which
// isStalled is true, a node may write alone.
func InPairWithStalls(t *testing.T, bind, text string, isStalled func(*Node) bool, test func(*Pair)) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		p := &Pair{isStalled: isStalled}
		Start(t, dir, text, InMode(Raft, 2), func(c *Cluster) {
			p.Cluster, c.BIND, c.Servers["bind"].OnWrite = c, bind, p.write
		})
		p.A, p.B = p.Nodes[0], p.Nodes[1]
		time.Sleep(10 * time.Second)
		p.Keeps(PairIsWell, 0)
		test(p)
	})
}

func (p *Pair) write(ctx context.Context, from *Node, b provider.Batch) (int, error) {
	fence, _ := provider.ParseFence(b.Fence.New)
	working := fence.Alone != "" && p.hasWorkingLeader()
	if p.Unreliable.Load() {
		time.Sleep(time.Second)
	}
	n, err := p.Servers["bind"].Backend.Write(context.WithoutCancel(ctx), b)
	if err != nil {
		return n, err
	}
	p.T.Logf("%s: %s writes %s, alone: %t", time.Now().Format(time.TimeOnly), from.Name, p.DNS(), fence.Alone != "")
	p.AloneWrites.Add(int64(rota.OneIf(fence.Alone != "")))
	if working {
		p.T.Errorf("%s writes alone beside a working leader", from.Name)
	}
	if slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return len(c.New.Data) == 0 }) {
		p.T.Errorf("%s empties a name: %v", from.Name, b.Changes)
	}
	if vault := p.ServersOf("vault"); strings.Contains(vault, "1") && p.VaultHeld.Load() {
		p.T.Errorf("%s ends a strict hold", from.Name)
	} else if vault == "2" {
		p.VaultHeld.Store(!p.FailsBack.Load())
	}
	if p.writes.Add(1)%3 == 0 && p.Unreliable.Load() {
		return n, &provider.Reason{Code: provider.CodeServfail, Transient: true, InDoubt: true, Text: "no answer"}
	}
	return n, nil
}

// hasWorkingLeader reports whether a leader has the fence, and a majority with working disks.
func (p *Pair) hasWorkingLeader() bool {
	m := p.Leader()
	if m == nil || p.Fence().Alone != "" || slices.ContainsFunc(p.Nodes, func(m *Node) bool { return m.Room.Load() != 0 }) {
		return false
	}
	return m.IsRunning() && (p.isStalled == nil || !p.isStalled(m))
}

// Read returns the records that the DNS has for a key.
func (p *Pair) Read(k rota.Key) rota.RRset {
	have, err := p.Servers["bind"].Backend.Read(context.Background(), Zone+".", []rota.Key{k})
	if err != nil {
		p.T.Error(err)
	}
	return provider.FindRRset(have.Sets, k)
}

// Fence returns the fence of the zone.
func (p *Pair) Fence() provider.Fence {
	f, _ := provider.ParseFence(p.Read(provider.FenceKey(Zone + "."))) // zero if there is none
	return f
}

// ServersOf returns the last digits of the addresses of a service.
func (p *Pair) ServersOf(service string) string {
	return strings.ReplaceAll(strings.Join(p.Read(rota.Key{Name: rota.Name(service + "." + Zone + "."), Type: rota.TypeA}).Data, ""), "192.0.2.", "")
}

// DNS returns ServersOf for each service of TwoServers.
func (p *Pair) DNS() string {
	return fmt.Sprintf("both=%s main=%s db=%s", p.ServersOf("both"), p.ServersOf("main"), p.ServersOf("db"))
}

// Gets checks that the DNS has these records within some time.
func (p *Pair) Gets(want string, within time.Duration) {
	p.T.Helper()
	for begun := time.Now(); p.DNS() != want; time.Sleep(200 * time.Millisecond) {
		if time.Since(begun) > within {
			p.T.Fatalf("after %v the DNS has %s, want %s", within, p.DNS(), want)
		}
	}
}

// Keeps checks that the DNS has these records, and that they do not change for some time.
func (p *Pair) Keeps(want string, lasting time.Duration) {
	p.T.Helper()
	for begun := time.Now(); p.DNS() == want; time.Sleep(200 * time.Millisecond) {
		if time.Since(begun) >= lasting {
			return
		}
	}
	p.T.Fatalf("the DNS has %s, want still %s", p.DNS(), want)
}

// ServerOf returns the address of the application on the server of a node.
func (p *Pair) ServerOf(m *Node) string {
	return fmt.Sprint("192.0.2.", 1+slices.Index(p.Nodes, m))
}

// PowerOff kills a node, and lets connections to its application time out.
func (p *Pair) PowerOff(m *Node) {
	m.Kill()
	p.SetDialError(syscall.ETIMEDOUT, p.ServerOf(m))
}

// CutLine lets no packet pass between the two servers. Clients and the DNS reach both.
func (p *Pair) CutLine() {
	p.Net.Partition([]string{p.A.Host, p.ServerOf(p.A)}, []string{p.B.Host, p.ServerOf(p.B)})
}

// CloseApplication lets only the node on a server reach the application there.
func (p *Pair) CloseApplication(m *Node) {
	p.SetDialError(syscall.ETIMEDOUT, m.Others()[0].Name+" "+p.ServerOf(m))
}

// OpenApplication undoes CloseApplication.
func (p *Pair) OpenApplication(m *Node) {
	p.SetDialError(nil, m.Others()[0].Name+" "+p.ServerOf(m))
}

// DrainHere does `rota drain --here` at a node.
func (p *Pair) DrainHere(m *Node, match string) {
	p.T.Helper()
	p.Must(m.Request("POST overrides", api.OverrideRequest{Match: match, Action: "drain", Reason: "a test", Here: true}, nil))
}

// Says checks that the problems of a node contain each text.
func (p *Pair) Says(m *Node, texts ...string) {
	p.T.Helper()
	for _, text := range texts {
		if all := fmt.Sprintf("%+v", m.Problems()); !strings.Contains(all, text) {
			p.T.Errorf("%s does not say %q: %s", m.Name, text, all)
		}
	}
}

// SaysNot checks that the problems of a node contain none of the texts.
func (p *Pair) SaysNot(m *Node, texts ...string) {
	p.T.Helper()
	for _, text := range texts {
		if all := fmt.Sprintf("%+v", m.Problems()); strings.Contains(all, text) {
			p.T.Errorf("%s says %q: %s", m.Name, text, all)
		}
	}
}
