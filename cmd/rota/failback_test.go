package main

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/sockets"
)

const slowlyCheckedDatabases = `dns: {listen: "127.0.0.1:53", zones: {example.test: {ns: [ns.example.net], delegated: false}}}
services:
  db.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:81",
    interval: 1m, slow_interval: 3m, policy: {expect_up: 1, failback: strict}}
  quick.example.test: {endpoints: [192.0.2.3, {address: 192.0.2.4, priority: 2}], check: "tcp://{}:81",
    policy: {expect_up: 1, failback: strict}}
  www.example.test: {endpoints: [192.0.2.5, {address: 192.0.2.6, priority: 2}], check: "tcp://{}:80",
    policy: {failback: manual}}
  "*.example.test": {endpoints: [192.0.2.7, {address: 192.0.2.8, priority: 2}], check: "tcp://{}:81",
    interval: 1m, policy: {expect_up: 1, failback: strict}}
`

// failedOver is a node whose services have all moved to their standbys.
type failedOver struct{ *nodetest.Node }

func (f failedOver) promote(server, former string) {
	f.Cluster.SetStatus(rota.Up, server)
	f.Cluster.SetStatus(rota.Down, former)
}

// failBack runs the command, and returns all its output.
func (f failedOver) failBack(wantCode int, atMost time.Duration, args ...string) string {
	t := f.Cluster.T
	t.Helper()
	var out bytes.Buffer
	a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now}
	a.dialSocket = func(ctx context.Context, path string) (net.Conn, error) {
		return sockets.Dial(ctx, f.Network(), "unix", path)
	}
	began := time.Now()
	code := a.main(t.Context(), append([]string{"failback", "--addr", "unix://" + f.Dir + "/" + api.SocketName}, args...))
	if took := time.Since(began); code != wantCode || took > atMost {
		t.Fatalf("exit code %d after %v, want %d within %v:\n%s", code, took, wantCode, atMost, &out)
	}
	return out.String()
}

func (f failedOver) wantAnswer(label, server string) {
	f.Cluster.T.Helper()
	if answer, err := f.Resolve(label + ".example.test"); strings.Join(answer, " ") != server {
		f.Cluster.T.Errorf("%s has %v (error: %v), want %s", label, answer, err, server)
	}
}

func TestFailbackWaitsAsLongAsTheChecksNeed(t *testing.T) {
	const oneRequest = 21 * time.Second
	for name, test := range map[string]func(t *testing.T, f failedOver){
		"correct, at the slow interval": func(t *testing.T, f failedOver) {
			time.Sleep(15 * time.Minute)
			// One of these moments is directly after a probe.
			for range 3 {
				f.promote("192.0.2.1", "192.0.2.2")
				statustest.Mentions(t, f.failBack(0, 4*time.Minute, "db.example.test"), "fails back now", "!stays at")
				f.wantAnswer("db", "192.0.2.1")
				f.promote("192.0.2.2", "192.0.2.1")
				time.Sleep(16 * time.Minute)
			}
		},
		"wrong, and not kept": func(t *testing.T, f failedOver) {
			said := f.failBack(exitcode.Held, 90*time.Second, "db.example.test")
			statustest.Mentions(t, said, "keeps trying", "192.0.2.1 does not pass its checks")
			f.promote("192.0.2.1", "192.0.2.2")
			time.Sleep(5 * time.Minute)
			f.wantAnswer("db", "192.0.2.2")
		},
		"usual interval": func(t *testing.T, f failedOver) {
			statustest.Mentions(t, f.failBack(exitcode.Held, oneRequest, "quick.example.test"), "!keeps trying")
		},
		"dry run": func(_ *testing.T, f failedOver) {
			f.failBack(exitcode.Held, time.Second, "db.example.test", "--dry-run")
		},
		"override": func(_ *testing.T, f failedOver) {
			f.Cluster.SetOverride(0, rota.ActionMaintenance, "db.example.test", time.Hour, "192.0.2.1")
			f.failBack(exitcode.Held, time.Second, "db.example.test")
		},
		"only the awaited names are repeated": func(t *testing.T, f failedOver) {
			f.Cluster.SetStatus(rota.Up, "192.0.2.5")
			time.Sleep(time.Minute)
			go func() {
				time.Sleep(5 * time.Second)
				f.Cluster.SetStatus(rota.Down, "192.0.2.5") // a newer failover
				time.Sleep(20 * time.Second)
				f.promote("192.0.2.3", "192.0.2.4") // after the wait for this name
			}()
			said := f.failBack(exitcode.Held, 90*time.Second, "*")
			statustest.Mentions(t, said, "www.example.test: fails back now", "quick.example.test: stays", "db.example.test: stays")
			f.Cluster.SetStatus(rota.Up, "192.0.2.5")
			time.Sleep(5 * time.Minute)
			f.wantAnswer("www", "192.0.2.6")
			f.wantAnswer("quick", "192.0.2.4")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				withReplicas := func(c *nodetest.Cluster) { c.SetStatus(rota.Down, "192.0.2.2", "192.0.2.4", "192.0.2.8") }
				c := nodetest.Start(t, dir, slowlyCheckedDatabases, nodetest.InMode(nodetest.Raft, 1), withReplicas)
				time.Sleep(2 * time.Minute)
				c.SetStatus(rota.Down, "192.0.2.1", "192.0.2.3", "192.0.2.5", "192.0.2.7")
				c.SetStatus(rota.Up, "192.0.2.2", "192.0.2.4", "192.0.2.8")
				time.Sleep(3 * time.Minute)
				test(t, failedOver{c.Nodes[0]})
			})
		})
	}
}
