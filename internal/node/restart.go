package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/environment"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// Restart has what a process takes over from the last one, so that no query is lost: the sockets of the name server, and its zones.
type Restart struct {
	sockets *nameserver.Sockets
	interim *nameserver.Interim // answers until the name server runs; nil: queries wait in the sockets
	next    io.Closer           // lets the process continue that replaces this one; nil: none does
}

// NewRestart takes the sockets that systemd has kept.
func NewRestart() *Restart {
	var store lifecycle.SystemdStore
	r := &Restart{sockets: nameserver.NewSockets(store)}
	r.sockets.Inherit(store.Take())
	return r
}

// Replace takes the sockets from the process that runs with the same data directory, if one does, and waits until it has stopped. Before that it checks all
// that can be checked while the other one runs.
func (r *Restart) Replace(ctx context.Context, cfg *config.Config, log *slog.Logger) error {
	if cfg.Cluster.Election == config.Kubernetes {
		return errors.New("--replace does not work with `cluster: {election: kubernetes}`: restart one replica after the other")
	}
	if _, err := build.After(new(state.State), cfg, environment.Real().Backend); err != nil {
		return err
	}
	fds, err := lifecycle.Replace(ctx, cfg.Node.DataDir, func(o lifecycle.Offer) error {
		err := canReplace(ctx, o, cfg)
		if err == nil {
			log.Info("this process replaces the running one", "pid", o.PID)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the running rota was not replaced: %w", err)
	}
	r.sockets.Inherit(fds)
	return ctx.Err()
}

// canReplace returns why a node with this configuration could not start after the running one.
func canReplace(ctx context.Context, running lifecycle.Offer, cfg *config.Config) error {
	switch {
	case running.Systemd:
		return errors.New("systemd would start it again: use `systemctl restart rota`")
	case running.Election != string(cfg.Cluster.Election):
		return errors.New("cluster.election has changed: stop rota, and start it again")
	}
	for _, address := range listenAddresses(cfg) {
		if slices.ContainsFunc(running.Listen, func(own string) bool { return overlap(own, address) }) {
			continue
		}
		err := tryAddress(ctx, address, cfg.DNS != nil && slices.Contains(cfg.DNS.Listen, address))
		if err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) { // a node waits for an address that the machine does not have yet
			return fmt.Errorf("%w: choose another address in the configuration", err)
		}
	}
	return nil
}

// listenAddresses returns the addresses without which a node does not start.
func listenAddresses(cfg *config.Config) []string {
	all := []string{cfg.API.Listen, cfg.Cluster.RaftAdmin}
	if cfg.Cluster.Election == config.Raft {
		all = append(all, cfg.Cluster.Listen)
	}
	if cfg.Healthagent != nil {
		all = append(all, cfg.Healthagent.Listen)
	}
	if cfg.DNS != nil {
		all = append(all, cfg.DNS.Listen...)
		for _, e := range encryptedListeners(cfg.DNS) {
			all = append(all, e.Listen...)
		}
	}
	return slices.DeleteFunc(all, func(address string) bool { return address == "" })
}

// overlap reports whether a socket on one address may keep another one from listening on the other.
func overlap(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	x, _ := netip.ParseAddr(hostA)
	y, _ := netip.ParseAddr(hostB)
	return portA == portB && (!x.IsValid() || !y.IsValid() || x.IsUnspecified() || y.IsUnspecified() || x == y)
}

// tryAddress listens for a moment.
func tryAddress(ctx context.Context, address string, alsoUDP bool) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer l.Close()
	if !alsoUDP {
		return nil
	}
	c, err := new(net.ListenConfig).ListenPacket(ctx, "udp", address)
	if err != nil {
		return err
	}
	return c.Close()
}

// offer returns the part that calls quit when another process wants to replace this one. cfg is that of the start, since addresses do not change later.
func (r *Restart) offer(cfg *config.Config, log *slog.Logger, quit func()) func(context.Context) error {
	l, err := lifecycle.ListenForReplacement(cfg.Node.DataDir)
	o := lifecycle.Offer{
		PID: os.Getpid(), Systemd: lifecycle.UnderSystemd(), Election: string(cfg.Cluster.Election), Listen: listenAddresses(cfg), Sockets: r.sockets.Descriptors(),
	}
	return func(ctx context.Context) error {
		if err != nil {
			log.Warn("`rota run --replace` cannot replace this process", "err", err)
		} else if r.next = lifecycle.AwaitReplacement(ctx, l, o); r.next != nil {
			log.Info("another process replaces this one")
			quit()
		}
		<-ctx.Done()
		return nil
	}
}

// Release frees the addresses of the last process, if no name server will take them over.
func (r *Restart) Release() {
	r.interim.Stop()
	r.sockets.KeepOnly(nil)
}

// Close leaves the sockets to the next process. Call it after the node has stopped.
func (r *Restart) Close() {
	r.interim.Stop()
	r.sockets.Close()
	if r.next != nil {
		r.next.Close()
	}
}

// answersFile is the journal of the name server. The next process answers from it until it has read its configuration and its state, which takes seconds with
// thousands of services.
const answersFile = "answers"

const storeAgainAfter = 5 * time.Second // after an error

// DataDirOf finds the data directory of a configuration without reading all of it. It returns "" if it cannot.
func DataDirOf(configuration string, getenv func(string) (string, bool)) string {
	if info, err := os.Stat(configuration); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return ""
	}
	dir := config.DataDir(configuration, build.WithKinds(config.Options{NoSecrets: true}))
	if dir == "" {
		dir = config.DefaultDataDir(getenv)
	}
	return files.DataDir(dir)
}

// Answer answers as the last process with this data directory did, until the name server of a new Node takes over. The error says why it cannot.
func (r *Restart) Answer(dir string) error {
	if dir == "" {
		return os.ErrNotExist
	}
	text, err := os.ReadFile(filepath.Join(dir, answersFile))
	if err != nil {
		return err
	}
	if err := files.MakeDataDir(dir); err != nil { // it refuses a directory that others may have filled
		return err
	}
	keys, err := zonekeys.Open(dir)
	if err != nil {
		return err
	}
	r.interim, err = nameserver.StartInterim(text, cluster.AppliedIndex(dir), r.sockets, keys.Signer)
	return err
}

// storeZones writes answersFile after each change, and when ctx ends.
func (a *answerer) storeZones(ctx context.Context) {
	journal := nameserver.Journal{Server: a.dns, Path: a.journal}
	for failed := false; ; {
		a.surge.giveWay(ctx)
		last, begun := ctx.Err() != nil, time.Now()
		applied, decided, reloaded := a.events.Changed(), a.decisionsChanged.Wait(), a.current.Load().replaced
		index := a.events.State().Index()
		a.dns.Refresh() // the name server may still answer from an earlier state
		err := journal.Write(index)
		if err != nil && !failed {
			a.log.Warn("the answers cannot be stored, so the next start answers later", "err", err)
		}
		if last {
			return
		}
		rest := time.Since(begun) // so that many changes take at most half a processor
		if failed = err != nil; failed {
			rest = max(20*rest, storeAgainAfter)
		}
		_ = clock.Pause(ctx, rest, nil)
		select {
		case <-applied:
		case <-decided: // also a freeze, or another location database
		case <-reloaded:
		case <-ctx.Done():
		}
	}
}
