package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// shell returns a command that runs a script with /bin/sh.
func shell(script string) Command {
	return Command{Argv: []string{"/bin/sh", "-c", script}, Timeout: timeouts.Patient}
}

// runToTimeout runs a command that does not end by itself. The command must print a line when it is ready for the
// timeout.
func runToTimeout(t *testing.T, c Command) (Output, error) {
	t.Helper()
	const grace = 100 * time.Millisecond // these commands do nothing at SIGTERM
	c.Timeout = timeouts.Short
	out, err := New(1, grace).Run(t.Context(), c)
	if len(out.Stdout) == 0 {
		t.Fatalf("the command has printed nothing: %v", err)
	}
	return out, err
}

func TestTimeout(t *testing.T) {
	for name, c := range map[string]struct{ script, stdout string }{
		"hangs":                {"echo begun; exec sleep 1000", "begun\n"},
		"ignores SIGTERM":      {"trap '' TERM; echo deaf; while :; do sleep 0.05; done", "deaf\n"},
		"ends well at SIGTERM": {"trap 'echo tidy; exit 0' TERM; while :; do sleep 0.05 2>&-; done 2>&-", "tidy\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const timeout, grace, margin = timeouts.Short, timeouts.Short, timeouts.Short
			command := shell(c.script)
			command.Timeout = timeout
			out, err := New(1, grace).Run(t.Context(), command)
			ended := errors.Is(err, context.DeadlineExceeded) &&
				strings.Contains(err.Error(), "was ended: it did not end within "+timeout.String())
			complete := string(out.Stdout) == c.stdout && len(out.Stderr) == 0 && !out.Truncated
			inTime := out.Took < timeout+grace+margin
			if !ended || !complete || !inTime || !out.Started || out.Code != -1 {
				t.Errorf("error %v, output %+v\nstdout %q, stderr %q", err, out, out.Stdout, out.Stderr)
			}
		})
	}
}

func TestRun(t *testing.T) {
	plain := filepath.Join(t.TempDir(), "plain")
	if err := os.WriteFile(plain, []byte("#!/bin/sh\nexit 0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	with := func(c Command, stdin []byte, env ...string) Command {
		c.Stdin, c.Env = stdin, env
		return c
	}
	large := bytes.Repeat([]byte("x"), 4<<20)
	for _, c := range []struct {
		name    string
		command Command
		code    int
		stdout  string // exact; "…": any
		stderr  string
		err     string // part of the error; "": none
		idle    bool   // not started
	}{
		{name: "succeeds", command: shell("echo out; echo err >&2"), stdout: "out\n", stderr: "err\n"},
		{name: "exits 1", command: shell("echo no >&2; exit 1"), code: 1, stderr: "no\n"},
		{name: "killed", command: shell("kill -KILL $$"), code: -1, err: "killed"},
		{name: "reads stdin", command: with(shell("cat"), []byte("hello")), stdout: "hello"},
		{name: "reads much", command: with(shell("wc -c"), large), stdout: "4194304\n"},
		{name: "does not read stdin", command: with(shell("echo done"), large), stdout: "done\n"},
		{name: "closes stdin and goes on", command: with(shell("exec <&-; sleep 0.1; echo done"), large), stdout: "done\n"},
		{name: "environment", command: with(Command{Argv: []string{"/usr/bin/env"}}, nil, "ROTA_NAME=a b"), stdout: strings.Join(environment, "\n") + "\nROTA_NAME=a b\n"},
		{name: "directory", command: Command{Argv: []string{"/bin/pwd"}}, stdout: "/\n"},
		{name: "descriptors", command: Command{Argv: []string{"/bin/ls", "/proc/self/fd"}}, stdout: "0\n1\n2\n3\n"}, // the last one is used by ls itself
		{name: "no shell", command: Command{Argv: []string{"/bin/echo", "$(id)", "; exit 3", "*"}}, stdout: "$(id) ; exit 3 *\n"},
		{name: "not executable", command: Command{Argv: []string{plain}}, code: -1, err: "chmod +x", idle: true},
		{name: "not there", command: Command{Argv: []string{"/nowhere/at/all"}}, code: -1, err: "check the path", idle: true},
		{name: "a directory", command: Command{Argv: []string{"/"}}, code: -1, err: "cannot start", idle: true},
		{name: "relative", command: Command{Argv: []string{"sh"}}, code: -1, err: "absolute path", idle: true},
		{name: "nothing", command: Command{}, code: -1, err: "absolute path", idle: true},
		{name: "NUL", command: Command{Argv: []string{"/bin/echo", "a\x00b"}}, code: -1, err: "NUL", idle: true},
		{name: "NUL in a variable", command: with(shell("true"), nil, "A=\x00"), code: -1, err: "NUL", idle: true},
		{name: "too much input", command: with(shell("true"), make([]byte, MaxStdin+1)), code: -1, err: "limit", idle: true},
		{name: "too much output", command: Command{Argv: []string{"/bin/true"}, Keep: MaxKeep + 1}, code: -1, err: "to keep", idle: true},
		{name: "too long", command: Command{Argv: []string{"/bin/true"}, Timeout: time.Hour}, code: -1, err: "at most 10m", idle: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			out, err := New(1, timeouts.Patient).Run(t.Context(), c.command)
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Fatalf("error %v, want %q", err, c.err)
			}
			if errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("error %v", err)
			}
			if out.Code != c.code || string(out.Stdout) != c.stdout || string(out.Stderr) != c.stderr || out.Truncated || out.Started == c.idle {
				t.Errorf("output %+v\nstdout %q, stderr %q", out, out.Stdout, out.Stderr)
			}
		})
	}
}

// alive reports whether a process still runs.
func alive(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return false
	}
	_, after, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(after, "Z") && !strings.HasPrefix(after, "X")
}

func waitForEnd(t *testing.T, pid int) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); alive(pid); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			syscall.Kill(pid, syscall.SIGKILL)
			t.Fatalf("process %d is still there", pid)
		}
	}
}

func pidOf(t *testing.T, out Output) int {
	t.Helper()
	line, _, _ := strings.Cut(string(out.Stdout), "\n")
	n, err := strconv.Atoi(line)
	if err != nil {
		t.Fatalf("no process id in %q: %v", out.Stdout, err)
	}
	return n
}

// Processes in the group of a command end with it, whether it ends by itself or is ended.
func TestChildrenAreEnded(t *testing.T) {
	t.Run("left behind", func(t *testing.T) {
		t.Parallel()
		out, err := New(1, timeouts.Patient).Run(t.Context(), shell("sleep 1000 & echo $!"))
		if err != nil {
			t.Error(err)
		}
		waitForEnd(t, pidOf(t, out))
	})
	t.Run("ended together", func(t *testing.T) {
		t.Parallel()
		out, err := runToTimeout(t, shell(`trap '' TERM; sh -c 'trap "" TERM; sleep 1000; sleep 1000' & echo $!; wait; wait`))
		if err == nil {
			t.Error("the command has ended by itself")
		}
		waitForEnd(t, pidOf(t, out))
	})
}

// A process that has left the group is not ended. It does not delay Run although it keeps the output open.
func TestProcessInOtherSession(t *testing.T) {
	t.Parallel()
	hasLeft := filepath.Join(t.TempDir(), "left")
	if err := syscall.Mkfifo(hasLeft, 0o600); err != nil {
		t.Fatal(err)
	}
	script := fmt.Sprintf("setsid sh -c 'echo $$; : >%[1]s; exec sleep 1000' & cat %[1]s", hasLeft)
	out, err := New(1, timeouts.Patient).Run(t.Context(), shell(script))
	if err != nil || !out.Truncated {
		t.Errorf("%+v, %v", out, err)
	}
	pid := pidOf(t, out)
	syscall.Kill(pid, syscall.SIGKILL)
	waitForEnd(t, pid)
}

func TestLargeOutput(t *testing.T) {
	t.Parallel()
	c := Command{Argv: []string{"/usr/bin/head", "-c", "64M", "/dev/zero"}, Timeout: time.Minute}
	out, err := New(1, time.Second).Run(t.Context(), c)
	if err != nil || len(out.Stdout) != DefaultKeep || !out.Truncated || cap(out.Stdout) > 4*DefaultKeep {
		t.Errorf("kept %d of %d bytes, cut %v: %v", len(out.Stdout), cap(out.Stdout), out.Truncated, err)
	}
}

func TestCancel(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	fifo := filepath.Join(t.TempDir(), "begun")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	go func() {
		os.ReadFile(fifo) // returns when the command has begun
		cancel()
	}()
	out, err := New(1, time.Second).Run(ctx, shell(": >"+fifo+"; exec sleep 1000"))
	if !out.Started || !errors.Is(err, context.Canceled) {
		t.Errorf("%+v, %v", out, err)
	}
	if out, err := New(1, time.Second).Run(ctx, shell("exit 0")); out.Started || !errors.Is(err, context.Canceled) {
		t.Errorf("after the end: %+v, %v", out, err)
	}
}

func TestParallel(t *testing.T) {
	t.Parallel()
	fifo := filepath.Join(t.TempDir(), "go on")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	r := New(1, time.Second)
	first := make(chan error, 1)
	go func() {
		_, err := r.Run(context.Background(), Command{Argv: []string{"/bin/cat", fifo}, Timeout: time.Minute})
		first <- err
	}()
	testhelp.Until(t, "the first command runs", func() bool { return len(r.slots) > 0 })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if out, err := r.Run(ctx, shell("exit 0")); out.Started || err == nil || !strings.Contains(err.Error(), "1 other") {
		t.Errorf("%+v, %v", out, err)
	}
	impatient := shell("exit 0")
	impatient.QueueTimeout = 50 * time.Millisecond
	if out, err := r.Run(t.Context(), impatient); out.Started || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("who waits for so long only: %+v, %v", out, err)
	}
	if err := os.WriteFile(fifo, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := <-first; err != nil {
		t.Error(err)
	}
	if out, err := r.Run(t.Context(), shell("exit 0")); !out.Started || err != nil {
		t.Errorf("with a turn: %+v, %v", out, err)
	}
}
