//go:build linux

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestReplace: `rota run --replace` loses no query, puts an edit into force, and leaves the old process running if the new one could not start.
func TestReplace(t *testing.T) {
	testhelp.Parallel(t)
	config := func(listen, endpoint string) string {
		return fmt.Sprintf(`
node: {data_dir: DATA}
api: {listen: ""}
dns: {listen: [DNS, %q], zones: {example.org: {ns: [ns.example.net], delegated: false, records: "alias CNAME www"}}}
services: {www.example.org: {endpoints: [%s]}}
`, listen, endpoint)
	}
	free := func() string { return fmt.Sprintf("127.0.0.1:%d", peers.FreePort(t)) }
	before, after, taken := free(), free(), free()
	other, err := net.ListenPacket("udp", taken)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	n := newNode(t, config(before, "127.0.0.2"))
	n.launch("--replace") // nothing runs yet
	eventually(t, "rota answers", answers(before, "alias.example.org", dns.TypeA, "127.0.0.2"))
	if info, err := os.Stat(filepath.Join(n.data, "run.sock")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("other users may replace rota: %v, %v", info, err)
	}
	defer askWithoutLoss(t, n.dns, "alias.example.org.")()

	for want, bad := range map[string]string{"rota.yaml:5:": config(after, "{wrong: 1}"), "address already in use": config(taken, "127.0.0.2")} {
		n.write(bad)
		if out, err := n.try("run", "--replace", "--config", n.config); err == nil || !strings.Contains(out+err.Error(), want) {
			t.Errorf("got %v: %s, want %q", err, out, want)
		}
		n.alive()
	}

	for want, more := range map[string]string{"need `cluster:": "", "stop rota, and start it again": fmt.Sprintf("cluster: {election: raft, listen: %q}", free())} {
		n.write(config(before, "127.0.0.2") + more)
		if out, err := n.try("run", "--replace", "--bootstrap", "--config", n.config); err == nil || !strings.Contains(out+err.Error(), want) {
			t.Errorf("got %v: %s, want %q", err, out, want)
		}
		n.alive()
	}

	old := n.process
	defer old.kill()
	n.write(config(after, "127.0.0.3"))
	n.launch("--replace")
	eventually(t, "the edit is in force", answers(after, "alias.example.org", dns.TypeA, "127.0.0.3"))
	if <-old.done; !old.cmd.ProcessState.Success() {
		t.Errorf("the old process: %v", old.cmd.ProcessState)
	}
	if c, err := net.Dial("tcp", before); err == nil {
		c.Close()
		t.Error("the old address is still open")
	}
}

// askWithoutLoss asks for an alias by UDP and TCP until end is called. Each query is sent once, and needs an answer.
func askWithoutLoss(t *testing.T, server, alias string) (end func()) {
	var clients sync.WaitGroup
	var enough atomic.Bool
	for _, network := range []string{"udp", "udp", "tcp"} {
		clients.Go(func() {
			for pace := time.Tick(3 * time.Millisecond); !enough.Load(); <-pace {
				m, _, err := (&dns.Client{Net: network, Timeout: patience}).Exchange(new(dns.Msg).SetQuestion(alias, dns.TypeA), server)
				if err != nil || len(m.Answer) != 2 {
					t.Errorf("a query by %s is lost: %v, %v", network, err, m)
					return
				}
			}
		})
	}
	return func() {
		enough.Store(true)
		clients.Wait()
	}
}
