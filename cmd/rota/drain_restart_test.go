package main

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// deploy is a drained host with the applications www and api. The check of an application passes while its file exists.
type deploy struct {
	*testing.T
	node         *node.Node
	dir, running string
	out          testhelp.Buffer
	ended        chan int // the exit code of `rota ready`
}

const deployedHost = "192.0.2.1"

func newDeploy(t *testing.T, interval string) *deploy {
	testhelp.Long(t)
	t.Parallel()
	d := &deploy{T: t, dir: t.TempDir(), running: t.TempDir(), ended: make(chan int, 1)}
	d.start("www")
	d.start("api")
	d.node = runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example], delegated: false}}}
checks:
  www: {type: exec, command: [ls, "%s/www"], interval: %s}
  api: {type: exec, command: [ls, "%[2]s/api"], interval: %[3]s}
services:
  www.example.test: {endpoints: [{address: 192.0.2.1, check: www}, 192.0.2.2]}
  api.example.test: {endpoints: [{address: 192.0.2.1, check: api}, 192.0.2.2]}
`, d.dir, d.running, interval)
	testhelp.Until(t, "the host works", func() bool { return d.serves("www") && d.serves("api") })
	if code := commanded(t.Context(), d.dir, &d.out, "drain", deployedHost, "--reason", "deploy"); code != 0 {
		t.Fatal(d.out.String())
	}
	return d
}

func (d *deploy) start(application string) {
	if err := os.WriteFile(filepath.Join(d.running, application), nil, 0o600); err != nil {
		d.Fatal(err)
	}
}

func (d *deploy) stop(application string) {
	if err := os.Remove(filepath.Join(d.running, application)); err != nil {
		d.Fatal(err)
	}
}

func (d *deploy) serves(application string) bool {
	selected := d.node.State().Selection(rota.Name(application + ".example.test."))
	if selected == nil {
		return false
	}
	host := selected.Candidate(netip.MustParseAddr(deployedHost))
	return host.Serves() && host.Health == rota.Up
}

func (d *deploy) isDrained() bool { return len(d.node.State().Overrides()) > 0 }

func (d *deploy) ready(ctx context.Context, flags ...string) {
	args := append([]string{"ready", deployedHost, "--wait"}, flags...)
	go func() { d.ended <- commanded(ctx, d.dir, &d.out, args...) }()
}

// waitsWith fails unless the command reports a step while the drain is still in force.
func (d *deploy) waitsWith(step string) {
	d.Helper()
	testhelp.Until(d.T, step, func() bool { return !d.isDrained() || strings.Contains(d.out.String(), step) })
	if !d.isDrained() {
		d.Fatalf("the drain has ended before %q:\n%s", step, d.out.String())
	}
}

func (d *deploy) endsWith(want int, text string, isDrained bool) {
	d.Helper()
	code := <-d.ended
	if code != want || !strings.Contains(d.out.String(), text) || d.isDrained() != isDrained {
		d.Errorf("exit %d, drained: %v; want %d, %v and %q in:\n%s", code, d.isDrained(), want, isDrained, text, d.out.String())
	}
}

func TestReadyKeepsTheDrainWhileApplicationsStart(t *testing.T) {
	d := newDeploy(t, "1s")
	d.stop("www")
	d.stop("api")
	d.ready(t.Context(), "--timeout", "2m")
	d.waitsWith("www.example.test/192.0.2.1: not up yet: a check fails")
	d.waitsWith("api.example.test/192.0.2.1: not up yet: a check fails")
	d.start("www")
	d.start("api")
	d.endsWith(0, "www.example.test/192.0.2.1: READY", false)
}

func TestReadyReturnsTheNameThatWorks(t *testing.T) {
	d := newDeploy(t, "1s")
	d.stop("api")
	d.ready(t.Context())
	testhelp.Until(t, "the application that works has its clients", func() bool { return d.serves("www") })
	if d.serves("api") {
		t.Errorf("the broken application has clients:\n%s", d.out.String())
	}
	d.start("api")
	d.endsWith(0, "api.example.test/192.0.2.1: READY", false)
}

// No regular probe notices the restart or its end.
func TestReadyAsksForProbes(t *testing.T) {
	d := newDeploy(t, "1h")
	d.stop("api")
	d.ready(t.Context(), "--timeout", "1m")
	d.waitsWith("api.example.test/192.0.2.1: not up yet: ")
	d.waitsWith("www.example.test/192.0.2.1: it has passed a new probe")
	d.start("api")
	d.endsWith(0, "api.example.test/192.0.2.1: READY", false)
}

func TestReadyEndsTheDrainAtTheTimeout(t *testing.T) {
	d := newDeploy(t, "1s")
	d.stop("www")
	d.stop("api")
	d.ready(t.Context(), "--timeout", "1s")
	d.endsWith(exitcode.Failed, "not ready within 1s", false)
}
