// Package process runs commands that the operator has configured: a program with its absolute path and arguments,
// without a shell. Each command has a process group of its own, a time limit, limited output and only the given
// environment.
//
// # Files
//
//   - Running a command: process*.go, pidlimit_linux.go
//   - Its user and rights: user.go, capabilities_linux.go
//   - Processes that it leaves behind: orphans_linux.go
package process

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/util/text"
)

// Command is a program to run.
type Command struct {
	Argv         []string      // absolute path of the program, and its arguments
	Env          []string      // NAME=value; PATH and LANG are added
	User         string        // user to run as, by name or number; empty: the one of this process
	Stdin        []byte        // standard input
	Keep         int           // bytes of stdout to keep, at most MaxKeep; 0: DefaultKeep
	Timeout      time.Duration // for the whole run; 0: DefaultTimeout
	QueueTimeout time.Duration // how long the command may wait until other commands have ended; 0: until ctx ends
}

// Output is the result of a command.
type Output struct {
	Started         bool          // false: it did not run
	Code            int           // exit code; -1: it was ended
	Stdout          []byte        // the first bytes
	Stderr          []byte        // the first DefaultKeep bytes
	Truncated       bool          // there was more output, or another process kept the output open
	Took            time.Duration // from start to end
	HitProcessLimit bool          // while it ran, a process of this container or service could not start because of the limit of processes
}

const (
	// DefaultTimeout is used if a command has no timeout.
	DefaultTimeout = 10 * time.Second
	// MaxTimeout is the highest Command.Timeout.
	MaxTimeout = 10 * time.Minute
	// DefaultKeep is how many bytes of stderr are kept, and of stdout by default.
	DefaultKeep = 64 << 10
	// MaxKeep is the highest Command.Keep.
	MaxKeep = 16 << 20
	// MaxStdin is the maximum length of Command.Stdin.
	MaxStdin = 16 << 20
)

// environment is added to the environment of each command.
var environment = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C"}

// outputWait is how long Run waits for output that another process keeps open, and for the end of a killed process.
const outputWait = time.Second

// Runner runs commands, a limited number at the same time.
type Runner struct {
	slots chan struct{}
	grace time.Duration
}

// New returns a Runner that runs at most parallel commands at the same time. At its time limit a command gets SIGTERM,
// and after grace its whole group is killed. Commands do not inherit descriptors that this process has inherited itself
// (needs Linux 5.11).
func New(parallel int, grace time.Duration) *Runner {
	closeInheritedOnExec()
	return &Runner{slots: make(chan struct{}, parallel), grace: grace}
}

// Run waits until fewer than the allowed number of commands are running, runs the command, and returns when it has
// ended. A command that cannot be killed does not block Run for longer than two seconds after the time limit and the
// grace time. When ctx ends, Run ends the command. An exit code other than 0 is not an error. Run returns an error if
// the command did not start, or if Run ended it: context.DeadlineExceeded at its time limit.
//
// Processes that the command leaves in its group are killed when it ends. A process in another group or session
// continues; ReapOrphans reaps it when it ends.
func (r *Runner) Run(ctx context.Context, c Command) (Output, error) {
	c.Timeout = cmp.Or(c.Timeout, DefaultTimeout)
	if err := c.validate(); err != nil {
		return Output{Code: -1}, err
	}
	if err := ctx.Err(); err != nil {
		return Output{Code: -1}, fmt.Errorf("%s was not started: %w", c.Argv[0], err)
	}
	var waitedTooLong <-chan time.Time
	if c.QueueTimeout > 0 {
		t := time.NewTimer(c.QueueTimeout)
		defer t.Stop()
		waitedTooLong = t.C
	}
	select {
	case r.slots <- struct{}{}:
	case <-waitedTooLong:
		return Output{Code: -1}, fmt.Errorf("%s was not started, %d other commands are running: %w", c.Argv[0], cap(r.slots), context.DeadlineExceeded)
	case <-ctx.Done():
		return Output{Code: -1}, fmt.Errorf("%s was not started, %d other commands are running: %w", c.Argv[0], cap(r.slots), ctx.Err())
	}
	type result struct {
		out Output
		err error
	}
	done := make(chan result, 1)
	ctx, cancel := context.WithTimeoutCause(ctx, c.Timeout, timeoutError(c.Timeout))
	defer cancel()
	go func() {
		defer func() { <-r.slots }()
		onOwnThread(func() {
			out, err := run(ctx, c, r.grace)
			done <- result{out, err}
		})
	}()
	select {
	case x := <-done:
		return x.out, x.err
	case <-ctx.Done():
	}
	last := time.NewTimer(r.grace + 2*outputWait)
	defer last.Stop()
	select {
	case x := <-done:
		return x.out, x.err
	case <-last.C: // a process that cannot be killed, such as one that waits for a broken disk
		return Output{Started: true, Code: -1}, fmt.Errorf("%s was killed and has not ended: %w", c.Argv[0], context.Cause(ctx))
	}
}

// timeoutError is the cause of an exceeded time limit.
type timeoutError time.Duration

func (t timeoutError) Error() string {
	return fmt.Sprintf("it did not end within %v", time.Duration(t))
}

func (t timeoutError) Is(target error) bool { return target == context.DeadlineExceeded }

func (c Command) validate() error {
	if len(c.Argv) == 0 || !filepath.IsAbs(c.Argv[0]) {
		return fmt.Errorf("command %q: name the program by its absolute path", strings.Join(text.HideCommand(c.Argv), " "))
	}
	for _, s := range append(c.Env[:len(c.Env):len(c.Env)], c.Argv...) {
		if strings.ContainsRune(s, 0) {
			return fmt.Errorf("command %s: an argument or variable has a NUL byte", c.Argv[0])
		}
	}
	switch {
	case len(c.Stdin) > MaxStdin:
		return fmt.Errorf("command %s: %d bytes of input, the limit is %d", c.Argv[0], len(c.Stdin), MaxStdin)
	case c.Keep < 0 || c.Keep > MaxKeep:
		return fmt.Errorf("command %s: %d bytes of output to keep, want at most %d", c.Argv[0], c.Keep, MaxKeep)
	case c.Timeout < 0 || c.Timeout > MaxTimeout:
		return fmt.Errorf("command %s: a time limit of %v, want at most %v", c.Argv[0], c.Timeout, MaxTimeout)
	}
	return nil
}

// run runs c until it or ctx ends.
func run(ctx context.Context, c Command, grace time.Duration) (Output, error) {
	out := Output{Code: -1}
	stdout, stderr := limitedBuffer{limit: cmp.Or(c.Keep, DefaultKeep)}, limitedBuffer{limit: DefaultKeep}
	cmd := &exec.Cmd{
		Path: c.Argv[0], Args: c.Argv, Env: append(environment[:len(environment):len(environment)], c.Env...), Dir: "/",
		Stdin: bytes.NewReader(c.Stdin), Stdout: &stdout, Stderr: &stderr, SysProcAttr: attributes(), WaitDelay: min(grace, outputWait),
	}
	as, err := credentialOf(c.User)
	if err == nil && as != nil && !canSwitchUser() {
		err = ErrCannotSwitchUser
	}
	if err != nil {
		return out, fmt.Errorf("cannot start %s as user %s: %w", c.Argv[0], c.User, err)
	}
	begun, refused := time.Now(), refusedForks()
	err = start(cmd, as)
	if as != nil && errors.Is(err, syscall.EPERM) {
		err = fmt.Errorf("%w; the systemd unit forbids to change the user: add SystemCallFilter=@setuid", err)
	}
	if err != nil {
		return out, fmt.Errorf("cannot start %s: %w", c.Argv[0], withAdvice(err))
	}
	group := -cmd.Process.Pid
	exited, signalsSent := make(chan struct{}), make(chan struct{})
	signalled := false
	go func() {
		defer close(signalsSent)
		select {
		case <-exited:
			return
		case <-ctx.Done():
		}
		signalled = true
		syscall.Kill(group, syscall.SIGTERM)
		t := time.NewTimer(grace)
		defer t.Stop()
		select {
		case <-exited:
		case <-t.C:
			syscall.Kill(group, syscall.SIGKILL)
		}
	}()
	err = waitAndCleanUp(cmd, func() {
		close(exited)
		<-signalsSent
		syscall.Kill(group, syscall.SIGKILL)
	})
	out.Started, out.Took, out.HitProcessLimit = true, time.Since(begun), refusedForks() != refused
	out.Stdout, out.Stderr = stdout.kept.Bytes(), stderr.kept.Bytes()
	out.Truncated = stdout.truncated || stderr.truncated || errors.Is(err, exec.ErrWaitDelay)
	if signalled {
		return out, fmt.Errorf("%s was ended: %w", c.Argv[0], context.Cause(ctx))
	}
	if out.Code = cmd.ProcessState.ExitCode(); out.Code < 0 {
		return out, fmt.Errorf("%s: %v", c.Argv[0], cmd.ProcessState) // contains the signal
	}
	return out, nil
}

// withAdvice adds what to do if a program cannot start.
func withAdvice(err error) error {
	switch {
	case errors.Is(err, syscall.ENOENT):
		return fmt.Errorf("%w; check the path, and the interpreter that its first line names", err)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%w; make it executable (chmod +x) for the user that it runs as", err)
	case errors.Is(err, syscall.ENOEXEC):
		return fmt.Errorf("%w; a script begins with a line such as #!/bin/sh", err)
	case errors.Is(err, syscall.EAGAIN):
		return fmt.Errorf("%w; no further process is allowed here: raise the limit (TasksMax= or LimitNPROC= of a systemd unit, --pids-limit of a container)", err)
	case errors.Is(err, syscall.EMFILE):
		return fmt.Errorf("%w; raise LimitNOFILE", err)
	}
	return err
}

// limitedBuffer keeps the first bytes that are written to it, and discards the rest.
type limitedBuffer struct {
	limit     int
	kept      bytes.Buffer
	truncated bool
}

// Write never fails, so a command with much output is not blocked.
func (c *limitedBuffer) Write(p []byte) (int, error) {
	room := c.limit - c.kept.Len()
	c.kept.Write(p[:min(room, len(p))])
	c.truncated = c.truncated || len(p) > room
	return len(p), nil
}
