//go:build linux

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const www = "www.lb.test"

// fast makes verdicts quick. An endpoint that works goes down only if a busy machine delays two probes in a row by a
// second. A longer timeout would need a longer interval.
const fast = "interval: 1s, timeout: 1s, fast_interval: 100ms, fall: 2, rise: 2, ok: 2"

// embedded is the configuration of a node with its own name server and three endpoints.
func embedded(port int, extra string) string {
	return fmt.Sprintf(`
node: {name: e2e, site: here, data_dir: DATA}
api: {listen: ""}
dns:
  listen: "DNS"
  zones: {lb.test: {ns: [ns1.lb.test], soa: {minimum: 1s}, records: "ns1 60 IN A 127.0.0.1"}}
services:
  www.lb.test:
    ttl: 1s
    endpoints: [127.0.0.2, 127.0.0.3, 127.0.0.4]
    check: {type: http, port: %d, path: /health, %s}
    safety: {min_hold: 0s%s}
`, port, fast, extra)
}

var three = []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}

func startThree(t *testing.T, port int) []*peers.Nginx {
	var out []*peers.Nginx
	for _, a := range three {
		out = append(out, peers.StartNginx(t, a, port, `location / { return 200 "on duty"; }`))
	}
	return out
}

// The address of an endpoint is removed when it dies, and returns with it. This is the same if it is killed, hangs or returns errors (as in
// rrdnsd's tests).
func TestEmbeddedFailureLeavesAndReturns(t *testing.T) {
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	servers := startThree(t, port)
	n := newNode(t, embedded(port, ""))
	n.start()
	eventually(t, "all three are answered", answers(n.dns, www, dns.TypeA, three...))
	watch(t, n.dns, www, three...)

	servers[1].Kill()
	eventually(t, "the killed one has left", answers(n.dns, www, dns.TypeA, three[0], three[2]))
	if story := n.rota("explain", www); !strings.Contains(story, "127.0.0.3") || !strings.Contains(story, "refused") {
		t.Errorf("explain does not say that 127.0.0.3 refused:\n%s", story)
	}
	servers[1].Restart()
	eventually(t, "it is back", answers(n.dns, www, dns.TypeA, three...))

	servers[2].Signal(syscall.SIGSTOP)
	eventually(t, "the hung one has left", answers(n.dns, www, dns.TypeA, three[0], three[1]))
	servers[2].Signal(syscall.SIGCONT)
	eventually(t, "it is back", answers(n.dns, www, dns.TypeA, three...))
}

// If all endpoints die, the records stay (as in rrdnsd's tests).
func TestEmbeddedNeverEmpty(t *testing.T) {
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	servers := startThree(t, port)
	n := newNode(t, embedded(port, ""))
	n.start()
	eventually(t, "all three are answered", func() bool { return settled(n) && answers(n.dns, www, dns.TypeA, three...)() })
	w := watch(t, n.dns, www, three...)
	for _, s := range servers {
		s.Kill()
	}
	eventually(t, "the failure is seen as panic", func() bool {
		return strings.Contains(n.rota("explain", www), "PANIC")
	})
	w.clean(t)
}

func settled(n *node) bool {
	var v struct {
		Service struct {
			Status string `json:"status"`
		} `json:"service"`
	}
	return n.get("/api/v1/services/"+www, &v) == nil && v.Service.Status != "warmup"
}

// A node that is killed during a change, and started while one of three endpoints is down, never answers with the dead address.
func TestEmbeddedKillNine(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	servers := startThree(t, port)
	n := newNode(t, embedded(port, ""))
	n.start()
	eventually(t, "all three are answered", func() bool { return settled(n) && answers(n.dns, www, dns.TypeA, three...)() })
	w := watch(t, n.dns, www, three...)
	for round := range 5 {
		servers[1].Kill()
		eventually(t, "the dead one has left", answers(n.dns, www, dns.TypeA, three[0], three[2]))
		w.ban(three[1])
		n.kill() // some milliseconds after the verdict
		n.start()
		time.Sleep(time.Duration(round) * 100 * time.Millisecond) // only to kill it at different moments; the watcher finds wrong answers
		n.kill()
		n.start()
		eventually(t, "the living are answered", answers(n.dns, www, dns.TypeA, three[0], three[2]))
		w.ban("")
		servers[1].Restart()
		eventually(t, "it is back", answers(n.dns, www, dns.TypeA, three...))
	}
}

// An override counts at once, survives a restart, is shown beside the verdict, and ends by `rota ready`.
func TestEmbeddedOverride(t *testing.T) {
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	startThree(t, port)
	n := newNode(t, embedded(port, ""))
	n.start()
	eventually(t, "all three are answered", func() bool { return settled(n) && answers(n.dns, www, dns.TypeA, three...)() })
	watch(t, n.dns, www, three...)

	n.rota("drain", www+"/127.0.0.4", "--for", "1h", "--reason", "rack move")
	eventually(t, "the drained one has left", answers(n.dns, www, dns.TypeA, three[0], three[1]))
	if out := n.rota("get", "endpoints", www); !strings.Contains(out, "DRAIN") {
		t.Errorf("get endpoints does not show the drain:\n%s", out)
	}
	n.stop()
	n.start()
	eventually(t, "it stays out after a restart", answers(n.dns, www, dns.TypeA, three[0], three[1]))
	if out, err := n.try("drain", www, "--reason", "all of it"); err == nil {
		t.Errorf("draining every endpoint was taken without --force:\n%s", out)
	}
	n.rota("ready", www+"/127.0.0.4")
	eventually(t, "it is back", answers(n.dns, www, dns.TypeA, three...))
}

// At a reload, a file with errors changes nothing and is reported; a valid one is applied completely.
func TestEmbeddedReload(t *testing.T) {
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	startThree(t, port)
	n := newNode(t, embedded(port, ""))
	n.start()
	eventually(t, "all three are answered", func() bool { return settled(n) && answers(n.dns, www, dns.TypeA, three...)() })
	watch(t, n.dns, www, three...)

	n.write(strings.Replace(embedded(port, ""), "ttl: 1s", "tll: 1s", 1))
	if out, err := n.try("reload"); err == nil || !strings.Contains(out, "tll") {
		t.Errorf("reload of a broken file: %v\n%s", err, out)
	}
	if got, err := askPatiently(nil, n.dns, www, dns.TypeA); err != nil || len(got) != 3 {
		t.Errorf("after a refused reload: %v, %v", got, err)
	}
	n.write(strings.Replace(embedded(port, ""), "127.0.0.2, ", "", 1))
	n.signal(t, syscall.SIGHUP)
	eventually(t, "the removed endpoint has left", answers(n.dns, www, dns.TypeA, three[1], three[2]))
}

// SIGTERM stops the node with exit code 0.
func TestEmbeddedStop(t *testing.T) {
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	startThree(t, port)
	n := newNode(t, embedded(port, ""))
	n.start()
	if s := n.stop(); !s.Success() {
		t.Errorf("SIGTERM: %v\n%s", s, n.log)
	}
}

// config/min-embedded.yaml works unchanged, on port 53 in its own network namespace.
func TestMinimalEmbedded(t *testing.T) {
	testhelp.Parallel(t)
	file, err := filepath.Abs("../../config/min-embedded.yaml")
	if err != nil {
		t.Fatal(err)
	}
	host := &machine{namespace: newNamespace(t)}
	host.run(t, "", "ip", "link", "set", "lo", "up")
	c, log := exec.Command(binary, "run", "--config", file), &testhelp.Buffer{}
	c.Dir, c.Stdout, c.Stderr = t.TempDir(), log, log
	n := &node{t: t, log: log, process: launch(t, host, c)}
	n.ends()
	eventually(t, "both addresses are answered", func() bool {
		n.alive()
		got, _ := askFrom(host, "127.0.0.1:53", "www.lb.example.org", dns.TypeA)
		return slices.Equal(got, []string{"192.0.2.10", "192.0.2.11"})
	})
	servers := strings.Fields(host.run(t, "", "dig", "+short", "+timeout=60", "@127.0.0.1", "lb.example.org", "NS"))
	if slices.Sort(servers); !slices.Equal(servers, []string{"ns1.example.org.", "ns2.example.org."}) {
		t.Errorf("the name servers are %q", servers)
	}
	if s := n.stop(); !s.Success() {
		t.Errorf("SIGTERM: %v", s)
	}
}

// The demo shows its steps, and ends at Ctrl-C. demo.TestDemoRunsForItsWholeLength lets it end by itself.
func TestDemo(t *testing.T) {
	testhelp.Parallel(t)
	tooShort := begin(t, &testhelp.Buffer{}, nil, "demo", "--for", "1s")
	if code := tooShort.wait(t); code == 0 || !strings.Contains(tooShort.log.String(), "--for 1s is too short") {
		t.Errorf("a demo of one second ended with %d:\n%s", code, tooShort.log)
	}

	demo := begin(t, &testhelp.Buffer{}, []string{"NO_COLOR=1"}, "demo", "--for", "1h")
	defer func() { t.Log(demo.log) }()
	steps := []string{"dig @127.0.0.1", "KILL", "it has left the answer", "refused", "START", "it is back", "127.0.0.3 failed (incident ", "The failure is confirmed"}
	for _, want := range steps {
		eventually(t, "the demo says "+want, func() bool { return strings.Contains(demo.log.String(), want) })
	}
	for line := range strings.Lines(demo.log.String()) {
		if isSocket := strings.Contains(line, "unix://"); len([]rune(line)) > 81 && !isSocket { // TMPDIR may be long
			t.Errorf("this line does not fit 80 columns: %s", line)
		}
	}
	if words := strings.Join(strings.Fields(demo.log.String()), " "); strings.Contains(words, "The duration runs") || strings.Contains(words, "share of clients") {
		t.Error("the incident has the note on how durations are counted")
	}
	demo.signal(t, syscall.SIGINT)
	if code := demo.wait(t); code != 0 {
		t.Errorf("the demo ended with %d at Ctrl-C", code)
	}
}
