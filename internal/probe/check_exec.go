package probe

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits of a command: its words, and the bytes of all of them.
const (
	maxWords   = 64
	maxCommand = 8 << 10
)

var execKind = kind{
	CheckKind: rota.CheckKind{Kind: rota.KindExec, NoPort: true, NoURL: true},
	probe:     probeExec, prepare: prepareExec,
}

func prepareExec(plan *compiledCheck) error {
	words, size := plan.check.Command, 0
	for _, w := range words {
		size += len(w)
	}
	switch {
	case len(words) == 0 || words[0] == "":
		return errors.New("command: it names no program")
	case strings.Contains(words[0], "/") && !filepath.IsAbs(words[0]):
		return errors.New("command: name the program by its absolute path, or without a slash")
	case len(words) > maxWords || size > maxCommand:
		return fmt.Errorf("command: more than %d words or %d bytes", maxWords, maxCommand)
	case slices.ContainsFunc(words, func(w string) bool { return strings.ContainsRune(w, 0) }):
		return errors.New("command: a word has a NUL byte")
	}
	return nil
}

// Exit codes that mean the same with any on_error. They are OK and CRITICAL of Nagios plugins.
const (
	execOK       = 0
	execCritical = 2
)

// probeExec runs a command. Only exit code 0 is up. With 2, or if the command exceeds the timeout, the endpoint is
// down: the command was probably waiting for it. For any other end, on_error decides.
func probeExec(_ context.Context, r *run) finding {
	c := &r.plan.check
	if r.p.exec == nil {
		return missingLocally("command: this process runs no commands")
	}
	addr := r.addr.String()
	argv := slices.Clone(c.Command)
	for i := range argv[1:] {
		argv[i+1] = strings.ReplaceAll(argv[i+1], "{}", addr)
	}
	family := "4"
	if r.addr.Is6() {
		family = "6"
	}
	r.trace.Sent = escape([]byte(strings.Join(text.HideCommand(argv), " ")), maxHead)
	done := r.begin("command")
	// The timeout begins when the command starts. A command may first have to wait for others; the second timeout is
	// for that.
	ctx, cancel := context.WithTimeout(r.parent, 2*c.Timeout)
	defer cancel()
	asked := time.Now()
	result, err := r.p.exec(ctx, c.Command, process.Command{
		Argv: argv, Timeout: c.Timeout,
		// There is no variable for the check's name: equal checks with different names share this probe.
		Env: []string{"ROTA_ADDRESS=" + addr, "ROTA_FAMILY=" + family, "ROTA_TIMEOUT=" + strconv.FormatFloat(c.Timeout.Seconds(), 'f', -1, 64)},
	})
	r.waited = max(time.Since(asked)-result.Took, 0)
	r.trace.ReceivedSize = len(result.Stdout) + len(result.Stderr)
	// A program may repeat its arguments. They are hidden before the output is shortened, which could split one.
	for _, output := range []*[]byte{&result.Stdout, &result.Stderr} {
		*output = []byte(r.secrets.redactText(string(*output)))
	}
	r.trace.Received = escape(slices.Concat(result.Stdout, result.Stderr), maxHead)
	switch {
	case !result.Started:
		done("not started")
	case result.Code < 0:
		done("killed")
	default:
		done("exit " + strconv.Itoa(result.Code))
	}
	late := errors.Is(err, context.DeadlineExceeded)
	switch {
	case r.parent.Err() != nil:
		return unknown(rota.ClassCancelled, "cancelled")
	case !result.Started && late:
		return noCapacity("command: not started within %v: too many others are running", c.Timeout)
	case !result.Started && outOfProcesses(err):
		return noCapacity("command: %v", err)
	case !result.Started && err != nil:
		return missingLocally("command: %v", err)
	case result.Code != execOK && forkError(result) != "":
		return noCapacity("command: it could not start a process on this machine: %s", forkError(result))
	case result.Code != execOK && result.HitProcessLimit:
		return noCapacity("command: this machine reached its limit of processes meanwhile, so the result is not used%s", firstLine(result))
	case late && result.Took < c.Timeout*9/10:
		return noCapacity("command: it had to wait for other commands, and ran for %v of its %v", result.Took.Round(time.Millisecond), c.Timeout)
	case late:
		return down(rota.ClassTimeout, "command: not done within %v%s", c.Timeout, firstLine(result))
	case err != nil:
		return r.plan.applyOnError(down(rota.ClassExit, "command: %v", err))
	}
	reason := fmt.Sprintf("exit %d%s", result.Code, firstLine(result))
	switch result.Code {
	case execOK:
		return up("%s", reason)
	case execCritical:
		return down(rota.ClassExit, "%s", reason)
	}
	return r.plan.applyOnError(down(rota.ClassExit, "%s", reason))
}

// outOfProcesses reports whether a command did not start because this machine or a limit allows no more processes.
func outOfProcesses(err error) bool {
	return slices.ContainsFunc([]error{syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE}, func(e error) bool { return errors.Is(err, e) })
}

// forkErrors are messages of shells, languages and tools that cannot start a process or a thread, in the C locale. Some
// of them then exit with 1 or 2, which would mean that the endpoint is down.
var forkErrors = []string{
	"cannot fork", "can't fork", "could not fork", "unable to fork", "fork failed", "fork system call failed", // dash, busybox, perl, ksh, timeout
	"fork: retry", "fork: resource temporarily", "fork: cannot allocate", "cannot make child for", // bash
	"_fork_exec(", "can't start new thread", // python
	"pthread_create failed", "failed to create new os thread", // cgo, go
	"unable to create native thread", "thread failed to start", // java, curl
}

// forkError returns the line of the output that says that the command could not start a process or a thread, or "".
func forkError(result process.Output) string {
	for _, out := range [][]byte{result.Stderr, result.Stdout} {
		for line := range strings.Lines(string(out)) {
			lower := strings.ToLower(line)
			if slices.ContainsFunc(forkErrors, func(r string) bool { return strings.Contains(lower, r) }) ||
				strings.Contains(lower, "fork/exec ") && strings.Contains(lower, "resource temporarily unavailable") {
				return strings.TrimSpace(line)
			}
		}
	}
	return ""
}

// firstLine returns the first line of stdout without the performance data after "|", or that of stderr if stdout is
// empty.
func firstLine(result process.Output) string {
	for _, out := range [][]byte{result.Stdout, result.Stderr} {
		line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
		line, _, _ = strings.Cut(line, "|")
		if line = strings.TrimSpace(line); line != "" {
			return ": " + line
		}
	}
	return ""
}
