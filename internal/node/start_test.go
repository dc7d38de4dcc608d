package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func parsed(t *testing.T, format string, args ...any) *config.Config {
	t.Helper()
	c, err := config.Parse("rota.yaml", fmt.Appendf(nil, format, args...), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A start that cannot bind its sockets fails with one line, and the next start works.
func TestStartThatFails(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	dir := t.TempDir()
	for _, c := range []struct{ name, api, dns, want string }{
		{"name server's port is taken", `""`, taken.Addr().String(), "in use"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := parsed(t, "node: {name: a, data_dir: %q}\napi: {listen: %s}\ndns: {listen: %q, zones: {example.test: {ns: [ns.example.net]}}}\n"+
				"services: {www.example.test: {endpoints: [192.0.2.1]}}\n", dir, c.api, c.dns)
			n, err := New(cfg, slog.New(slog.DiscardHandler))
			if err == nil {
				n.own.Load().raft.Close()
				t.Fatal("it started")
			}
			if text := err.Error(); !strings.Contains(text, c.want) || strings.Contains(text, "\n") {
				t.Errorf("got %q, want one line with %q", text, c.want)
			}
		})
	}
	left := filepath.Join(dir, "restore-123.tmp") // of a process that was killed
	if err := os.WriteFile(left, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := New(serviceOf(t, dir, 1), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatalf("after the failures: %v", err)
	}
	n.own.Load().raft.Close()
	if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("what was being restored is left: %v", err)
	}
}

// A node starts even if the machine lacks some of its addresses, and reports which.
func TestStartWithoutAllAddresses(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	n, err := New(parsed(t, "node: {name: a, data_dir: %q}\napi: {listen: %q}\ndns: {listen: [\"127.0.0.1:0\", \"203.0.113.9:5353\"], zones: {example.test: {ns: [ns.example.net]}}}\n"+
		"services: {www.example.test: {endpoints: [192.0.2.1]}}\n", t.TempDir(), taken.Addr().String()), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer n.close()
	defer n.own.Load().raft.Close()
	got := strings.Join(n.clusterStatus().Trouble, "\n")
	for _, want := range []string{"no address 203.0.113.9", taken.Addr().String() + ": address already in use"} {
		if !strings.Contains(got, want) {
			t.Errorf("the status does not say %q: %s", want, got)
		}
	}
}

// A name that moves from the static records to the services, or back, is answered during the reload, and the serial
// grows.
func TestReloadMovesAName(t *testing.T) {
	dir := t.TempDir()
	const frame = "node: {name: a, data_dir: %q}\napi: {listen: \"\"}\ndns: {listen: \"127.0.0.1:0\", zones: {example.test: {ns: [ns.example.net], records: %q}}}\n" +
		"services: {other.example.test: {endpoints: [192.0.2.9]}%s}\n"
	static := parsed(t, frame, dir, "www 5 IN A 192.0.2.1", "")
	service := parsed(t, frame, dir, "", ", www.example.test: {ttl: 5s, endpoints: [192.0.2.1]}")
	n, err := New(static, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer n.own.Load().raft.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	keepFile(t, n)
	wg.Go(func() { n.own.Load().lead(ctx) })
	testhelp.Until(t, "the node leads", func() bool { return n.ready() == nil })
	wg.Go(func() { n.dns.Run(ctx) })
	var asked atomic.Int64
	wg.Go(func() {
		server := n.dns.Addrs()[0].String()
		serial := uint32(0)
		for ctx.Err() == nil {
			in, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA), server)
			if err == nil {
				if asked.Add(1); in.Rcode != dns.RcodeSuccess || len(in.Answer) != 1 {
					t.Errorf("answered %s with %d records", dns.RcodeToString[in.Rcode], len(in.Answer))
				}
			}
			in, _, err = new(dns.Client).Exchange(new(dns.Msg).SetQuestion("example.test.", dns.TypeSOA), server)
			if err == nil && len(in.Answer) == 1 {
				now := in.Answer[0].(*dns.SOA).Serial
				if serial != 0 && int32(now-serial) < 0 {
					t.Errorf("the serial went from %d to %d", serial, now)
				}
				serial = now
			}
		}
	})
	before := n.State().Serial()
	for i := 0; i < 20 || asked.Load() < 20; i++ {
		next := service
		if i%2 == 1 {
			next = static
		}
		n.Load = func() (*config.Config, error) { return next, nil }
		if err := n.reload(t.Context(), "a test"); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	wg.Wait()
	if after := n.State().Serial(); after-before < 20 {
		t.Errorf("the serial grew by %d in 20 reloads", after-before)
	}
}

// If a configuration cannot be ordered, the old one stays in force, including its zones, and it is tried again.
func TestReloadThatCannotBeOrdered(t *testing.T) {
	dir := t.TempDir()
	const frame = "node: {name: a, data_dir: %q}\napi: {listen: \"\"}\ndns: {listen: \"127.0.0.1:0\", zones: {example.test: {ns: [ns.example.net], records: %q}}}\n" +
		"services: {%s.example.test: {endpoints: [192.0.2.9]}}\n"
	n, err := New(parsed(t, frame, dir, "mail 5 IN A 192.0.2.1", "www"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	awaitLeadership(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.dns.Run(ctx) }()
	if err := n.own.Load().raft.Close(); err != nil {
		t.Fatal(err)
	}
	before := n.current.Load().cfg
	n.Load = func() (*config.Config, error) { return parsed(t, frame, dir, "post 5 IN A 192.0.2.2", "api"), nil }
	err = n.reload(t.Context(), "a test")
	if err == nil || n.current.Load().file.Flaw.Kind != configfile.NotStored {
		t.Errorf("got %v, want an error after which it is tried again", err)
	}
	if n.current.Load().cfg != before {
		t.Error("the new configuration is in force")
	}
	for name, want := range map[string]int{"mail.example.test.": 1, "www.example.test.": 1, "post.example.test.": 0} {
		in, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), n.dns.Addrs()[0].String())
		if err != nil || len(in.Answer) != want {
			t.Errorf("%s: %d records, %v; want %d", name, len(in.Answer), err, want)
		}
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
