package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/chance"
	"github.com/rota-dns/rota/internal/util/clock"
)

// quickProcess is one run of a quickNode, with its connections to the simulated world.
type quickProcess struct {
	*sim.Process
	node       *quickNode
	kubernetes *kubetest.Client
	stop       context.CancelFunc
	done       chan error // the result of Node.Run
	hangups    chan os.Signal
	killed     atomic.Bool

	cannotStore bool // see forbidStoring
}

func (p *quickProcess) environment() environment {
	m, e := p.node, simulatedEnvironment(p)
	e.exchange, e.lookup, e.kubernetes = m.exchange, m.lookup, p.kubernetes
	e.jitter = chance.Seed(testhelp.Seed()<<8 | uint64(netip.MustParseAddr(m.host).As16()[15]))
	e.addresses = func(*config.Config) []netip.Addr { return []netip.Addr{netip.MustParseAddr(m.host)} }
	e.disk = func(s cluster.Store) cluster.Store { return smallDisk{s, p} }
	e.sender = func(settings.Receiver, notify.Run) notify.Sender { return p }
	e.backend = func(to config.Publisher, _ provider.ServiceStatuses) (provider.Backend, error) {
		server, _, _ := strings.Cut(to.Name, "-")
		return madeUpBackend{madeUpServer: m.c.servers[server], from: p, keys: to.Keys}, nil
	}
	if !m.c.realTiming {
		e.nodes = func(w *membership.Network) *cluster.Network {
			o := realEnvironment.nodes(w)
			o.Timing = cluster.Timing{Heartbeat: 5 * time.Second, Commit: 5 * time.Second}
			return o
		}
	}
	return e
}

// hangUp sends SIGHUP.
func (p *quickProcess) hangUp() {
	select {
	case p.hangups <- syscall.SIGHUP:
	default: // one is pending
	}
}

// disconnect ends all connections of the process for ever.
func (p *quickProcess) disconnect() {
	p.killed.Store(true)
	p.Kill()
	p.kubernetes.SetConnection(kubetest.Refused)
}

// reach returns an error if a request to a machine would get no answer.
func (p *quickProcess) reach(host string) error {
	if p.killed.Load() || p.node.c.net.Link(p.node.host, host) == sim.Broken {
		return syscall.ETIMEDOUT
	}
	return nil
}

// DialContext connects to another node, or below port 1024 to an endpoint, which sends nothing.
func (p *quickProcess) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil || to.Port() >= 1024 {
		return p.Process.DialContext(ctx, network, address)
	}
	c, host := p.node.c, to.Addr().String()
	if c.endpoints != nil {
		return c.endpoints(ctx, p.node.host, host)
	}
	for c.net.Link(p.node.host, host) == sim.Broken {
		if err := clock.Pause(ctx, time.Second, nil); err != nil { // TCP repeats the handshake
			return nil, syscall.ETIMEDOUT
		}
	}
	c.mu.Lock()
	err = cmp.Or(c.ill[p.node.name+" "+host], c.ill[address], c.ill[host])
	c.mu.Unlock()
	if errors.Is(err, syscall.ETIMEDOUT) {
		<-ctx.Done()
	}
	if err != nil {
		return nil, err
	}
	conn, endpoint := net.Pipe()
	return conn, endpoint.Close()
}

// Send notes what the node tells a receiver.
func (p *quickProcess) Send(ctx context.Context, x notify.Message) (string, error) {
	if p.killed.Load() {
		return "", net.ErrClosed
	}
	c := p.node.c
	if c.receiver != nil {
		if err := c.receiver(ctx, p.node, x); err != nil {
			return "", err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.messages = append(c.messages, x)
	if x.AllClear {
		x.Title += " (all clear)"
	}
	c.told = append(c.told, p.node.name+": "+x.Title)
	return "", nil
}

// Values of quickNode.room.
const (
	diskHangs = -1
	diskFull  = -2 // it also refuses the empty entry of a new leader, and new files in the data directory
)

// smallDisk is a log with the fault in quickNode.room.
type smallDisk struct {
	cluster.Store
	process *quickProcess
}

func (d smallDisk) hang() {
	for d.process.node.room.Load() == diskHangs && !d.process.killed.Load() {
		time.Sleep(time.Second)
	}
}

func (d smallDisk) SetUint64(key []byte, v uint64) error {
	d.hang()
	return d.Store.SetUint64(key, v)
}

func (d smallDisk) StoreLogs(logs []*raft.Log) error {
	d.hang()
	if room := int(d.process.node.room.Load()); room == diskFull || room > 0 && slices.ContainsFunc(logs, func(l *raft.Log) bool { return len(l.Data) >= room }) {
		return syscall.ENOSPC
	}
	return d.Store.StoreLogs(logs)
}
