package main

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// readyInVariable tells a child process the data directory of the node at which it runs `rota ready --wait`.
const readyInVariable = "ROTA_TEST_READY_IN"

// becomeReadyIfChild runs the real main function, because only a process of its own can get signals and broken pipes.
func becomeReadyIfChild() {
	if dir := os.Getenv(readyInVariable); dir != "" {
		os.Args = []string{"rota", "--data-dir", dir, "ready", deployedHost, "--wait"}
		main()
	}
}

// readyProcess returns a child process that runs the same test, which must begin with becomeReadyIfChild.
func (d *deploy) readyProcess(ctx context.Context) *exec.Cmd {
	test, _, _ := strings.Cut(d.Name(), "/")
	child := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+test+"$")
	child.Env = append(os.Environ(), readyInVariable+"="+d.dir)
	child.Stdout, child.Stderr = &d.out, &d.out
	return child
}

func (d *deploy) startProcess(child *exec.Cmd) {
	if err := child.Start(); err != nil {
		d.Fatal(err)
	}
	go func() {
		_ = child.Wait() // the exit code has the result
		d.ended <- child.ProcessState.ExitCode()
	}()
}

func TestSignalEndsTheDrainOfABrokenRelease(t *testing.T) {
	becomeReadyIfChild()
	testhelp.Long(t)
	t.Parallel()
	// Under nohup, the child would inherit that SIGHUP is ignored, unless this process handles the signal.
	_, stop := signal.NotifyContext(t.Context(), syscall.SIGHUP)
	t.Cleanup(stop)

	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		t.Run(sig.String(), func(t *testing.T) {
			d := newDeploy(t, "1s")
			d.stop("www")
			d.stop("api")
			child := d.readyProcess(t.Context())
			d.startProcess(child)
			d.waitsWith("www.example.test/192.0.2.1: not up yet: a check fails")
			d.waitsWith("api.example.test/192.0.2.1: not up yet: a check fails")
			if err := child.Process.Signal(sig); err != nil {
				t.Fatal(err)
			}
			d.endsWith(exitcode.Failed, "interrupted; the override has ended", false)
		})
	}
}

func TestReadyGoesOnWithoutAReader(t *testing.T) {
	becomeReadyIfChild()
	d := newDeploy(t, "1s")
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if err := reader.Close(); err != nil {
		t.Fatal(err)
	}
	child := d.readyProcess(t.Context())
	child.Stdout, child.Stderr = writer, writer
	d.startProcess(child)
	d.endsWith(exitcode.OK, "", false)
}
