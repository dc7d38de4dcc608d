package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/text"
)

// Run runs a command until it ends or its time limit is over. It returns an error if the command was not started or
// was killed, but not for exit codes.
type Run func(context.Context, process.Command) (process.Output, error)

// CommandTimeout is the default time limit.
const CommandTimeout = 10 * time.Second

// FailedCommand returns the reason for a command that failed. It is in doubt if the command was started and should
// change something.
func FailedCommand(c process.Command, out process.Output, err error, changes bool) *Reason {
	r := &Reason{Code: CodeScript, Transient: true, InDoubt: changes && out.Started}
	switch {
	case err != nil && errors.Is(err, context.DeadlineExceeded):
		r.Code, r.Text = CodeUnreachable, text.CleanReason("%v", err)
	case err != nil:
		r.Text = text.CleanReason("%v", err)
	default:
		r.Text = fmt.Sprintf("%s ended with exit code %d", c.Argv[0], out.Code)
	}
	if said := LastError(c, out); said != "" {
		r.Text += " and said: " + text.CleanReason("%s", said)
	}
	r.Advice = "run it by hand as the same user; docs/reference/protocols.md describes how rota calls it"
	return r
}

// LastError returns the last line of a command's standard error, which usually has the cause, without the arguments.
func LastError(c process.Command, out process.Output) string {
	lines := strings.Split(strings.TrimSpace(string(out.Stderr)), "\n")
	return text.HideArgumentsIn(strings.TrimSpace(lines[len(lines)-1]), c.Argv)
}

// CheckCommand checks the configuration of a command and returns its time limit.
func CheckCommand(kind string, argv []string, timeout time.Duration, run Run) (time.Duration, error) {
	switch {
	case len(argv) == 0 || !strings.HasPrefix(argv[0], "/"):
		return 0, fmt.Errorf("%s: command %q: name the program by its absolute path", kind, strings.Join(text.HideCommand(argv), " "))
	case run == nil:
		return 0, fmt.Errorf("%s: there is nothing to run commands with", kind)
	case timeout < 0 || timeout > time.Minute:
		return 0, fmt.Errorf("%s: a time limit of %v, want at most a minute", kind, timeout)
	}
	return cmp.Or(timeout, CommandTimeout), nil
}
