package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// newServingNode makes a node with a name server and a service of this many endpoints. It does not run yet.
func newServingNode(t *testing.T, count int) *Node {
	t.Helper()
	n, err := New(serviceOf(t, t.TempDir(), count), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.own.Load().raft.Close() })
	return n
}

func serviceOf(t *testing.T, dir string, count int) *config.Config {
	t.Helper()
	text := fmt.Sprintf(`node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
services: {www.example.test: {endpoints: [`, dir)
	for i := range count {
		text += fmt.Sprintf("192.0.2.%d,", i+1)
	}
	c, err := config.Parse("rota.yaml", []byte(text+"]}}\n"), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// endpointsOf counts the endpoints in the state.
func endpointsOf(n *Node) int {
	count := 0
	for _, s := range n.State().ServiceList().Services() {
		count += len(s.Endpoints)
	}
	return count
}

// keepFile runs the keeper of the file until the test ends, for a node whose other parts do not run.
func keepFile(t *testing.T, n *Node) {
	var keeper sync.WaitGroup
	keeper.Go(func() {
		if err := n.file.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(keeper.Wait)
}

// awaitLeadership waits until the node leads and its configuration is in force.
func awaitLeadership(t *testing.T, n *Node) {
	t.Helper()
	keepFile(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.own.Load().lead(ctx) }()
	testhelp.Until(t, "the configuration is in force", func() bool { return n.current.Load().file.Standing == configfile.InForce })
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A reload is carried out completely, even if its client disconnects.
func TestReloadWithoutItsClient(t *testing.T) {
	n := newServingNode(t, 2)
	awaitLeadership(t, n)
	next := serviceOf(t, n.current.Load().cfg.Node.DataDir, 3)
	client, disconnect := context.WithCancel(t.Context())
	n.Load = func() (*config.Config, error) {
		disconnect()
		return next, nil
	}
	_ = n.reload(client, "a test") // it may have ended before its client has noticed the disconnection
	testhelp.Until(t, "the configuration in use and the state have the new endpoints", func() bool {
		return len(n.current.config().Services.Services()[0].Endpoints) == 3 && endpointsOf(n) == 3
	})
}

// The configuration, its reader and the state have the same services in memory.
func TestServicesAreInMemoryOnce(t *testing.T) {
	n := newServingNode(t, 2)
	var kept state.ServiceList
	n.Share = func(list state.ServiceList) { kept = list }
	once := func() (shared bool) {
		n.file.Between(func() { shared = kept.Len() == 1 && kept.Same(n.State().Catalog().ConfiguredServices()) })
		return shared && n.current.config().Services.Len() == 1
	}
	keepFile(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.own.Load().lead(ctx) }()
	testhelp.Until(t, "the services are in memory once after the first start", once)
	next := serviceOf(t, n.current.Load().cfg.Node.DataDir, 3)
	n.Load = func() (*config.Config, error) { return next, nil }
	if err := n.reload(ctx, "a test"); err != nil || !once() {
		t.Errorf("the services are in memory twice after a reload (%v)", err)
	}
	if got := len(n.current.Load().cfg.Services.Services()[0].Endpoints); got != 3 {
		t.Errorf("the configuration in force has %d endpoints", got)
	}
	if left := n.current.Load().cfg.Warnings; len(next.Warnings) == 0 || len(left) > 0 {
		t.Errorf("%d of %d warnings are in memory after they were logged", len(left), len(next.Warnings))
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A term that begins during a reload does not undo it.
func TestTermBeginsDuringReload(t *testing.T) {
	n := newServingNode(t, 2)
	awaitLeadership(t, n)
	dir := n.current.config().Node.DataDir
	for count := 3; count < 20; count++ {
		next := serviceOf(t, dir, count)
		n.Load = func() (*config.Config, error) { return next, nil }
		term, end := context.WithCancel(t.Context())
		var begun sync.WaitGroup
		begun.Go(func() { n.file.BeginTerm(term) })
		err := n.reload(t.Context(), "a test")
		begun.Wait()
		end()
		if got := endpointsOf(n); err != nil || got != count {
			t.Fatalf("%d endpoints after the reload (%v), want %d", got, err, count)
		}
	}
}

// A configuration that was refused because of a missing file is read again when the file exists.
func TestReloadWhenMissingFileComes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rota.yaml")
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(path, "keys: {k: {file: k.key}}\n")
	n := newServingNode(t, 2)
	n.Load = func() (*config.Config, error) { return config.Load(path, build.WithKinds(config.Options{})) }
	keepFile(t, n)
	if n.reload(t.Context(), "a test") == nil {
		t.Fatal("it has a key that is not there, and is not refused")
	}
	now := n.current.Load().file
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		changed, done := make(chan struct{}, 100), make(chan error, 1)
		go func() {
			done <- source.Watch(ctx, 5*time.Millisecond, source.Disk{}, now.Sources, func() { changed <- struct{}{} })
		}()
		time.Sleep(100 * time.Millisecond)
		if len(changed) > 0 {
			t.Error("it is read again though nothing changed")
		}
		write(filepath.Join(filepath.Dir(path), "k.key"), "k")
		select {
		case <-changed:
		case <-time.After(10 * time.Second):
			t.Error("nobody notices that the key is there")
		}
		cancel()
		<-done
	})
}

// A refused reload changes nothing, and the status reports it.
func TestReloadRefused(t *testing.T) {
	n := newServingNode(t, 2)
	awaitLeadership(t, n)
	before := n.current.Load()
	dir := before.cfg.Node.DataDir
	moved := serviceOf(t, dir, 3)
	moved.Node.DataDir += "-elsewhere"
	for _, c := range []struct {
		name   string
		load   func() (*config.Config, error)
		want   string
		status string
	}{
		{"no file", nil, "no file to read again", "may not start"},
		{"unreadable", func() (*config.Config, error) { return nil, errors.New("line 3 is no good") }, "line 3", "may not start"},
		{"other data directory", func() (*config.Config, error) { return moved, nil }, "restart rota to apply this", "in force after a restart only"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n.Load = c.load
			err := n.reload(t.Context(), "a test")
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q in it", err, c.want)
			}
			now := n.current.Load()
			if now.cfg != before.cfg || endpointsOf(n) != 2 {
				t.Error("the configuration was replaced")
			}
			if now.file.Successful() {
				t.Error("nobody is told that the newest configuration is not in force")
			}
			if got := strings.Join(n.clusterStatus().Trouble, "; "); !strings.Contains(got, c.status) {
				t.Errorf("the status says %q, want %q in it", got, c.status)
			}
			select {
			case <-now.replaced:
				t.Error("the publishers were told to stop")
			default:
			}
		})
	}
	n.Load = func() (*config.Config, error) { return serviceOf(t, dir, 3), nil }
	if err := n.reload(t.Context(), "a test"); err != nil {
		t.Fatal(err)
	}
	if now := n.current.Load(); !now.file.Successful() || endpointsOf(n) != 3 {
		t.Errorf("after a good reload: %v, %d endpoints", now.file.Flaw, endpointsOf(n))
	}
	select {
	case <-before.replaced:
	default:
		t.Error("the publishers of the old configuration were not told to stop")
	}
}

// At the first start no query gets the answer that a configured name does not exist.
func TestQueriesWaitAtFirstStart(t *testing.T) {
	n := newServingNode(t, 2)
	if n.ready() == nil {
		t.Error("ready without a state")
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.answerer.run(ctx) }()
	answer := make(chan *dns.Msg, 1)
	go func() {
		q := new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA)
		in, _, _ := (&dns.Client{Timeout: 10 * time.Second}).Exchange(q, n.dns.Addrs()[0].String())
		answer <- in
	}()
	select {
	case in := <-answer:
		t.Errorf("answered without a state: %v", in)
	case <-time.After(200 * time.Millisecond):
		awaitLeadership(t, n)
		if in := <-answer; in == nil || len(in.Answer) != 2 {
			t.Errorf("got %v, want both endpoints", in)
		}
	}
	if err := n.ready(); err != nil {
		t.Error(err)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
