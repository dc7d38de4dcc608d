package probe

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/process"
)

func TestExec(t *testing.T) {
	ended := func(code int, stdout string) Exec {
		return func(context.Context, []string, process.Command) (process.Output, error) {
			return process.Output{Started: true, Code: code, Stdout: []byte(stdout)}, nil
		}
	}
	failed := func(r process.Output, err error) Exec {
		return func(context.Context, []string, process.Command) (process.Output, error) { return r, err }
	}
	timing := rota.Timing{Timeout: 3 * time.Second}
	lenient := rota.Check{OnError: rota.OnErrorUnknown}
	late := fmt.Errorf("/bin/x was ended: %w", context.DeadlineExceeded)
	for _, c := range []struct {
		name  string
		exec  Exec
		check rota.Check
		want  string
	}{
		{"ok", ended(0, "LOAD OK - 0.1 | load1=0.1;5;10\nmore\n"), rota.Check{}, "up ok: exit 0: LOAD OK - 0.1"},
		{"ok and silent", ended(0, ""), rota.Check{}, "up ok: exit 0"},
		{"warning", ended(1, "\n\nLOAD WARNING\r\n"), rota.Check{}, "down exit: exit 1: LOAD WARNING"},
		{"a warning that changes nothing", ended(1, "LOAD WARNING"), lenient, "unknown exporter: exit 1: LOAD WARNING"},
		{"critical", ended(2, "DISK \x1b[31mCRITICAL\xff | /=3%"), rota.Check{}, "down exit: exit 2: DISK ?[31mCRITICAL\ufffd"},
		{"unknown", ended(3, "no such host"), lenient, "unknown exporter: exit 3: no such host"},
		{"unknown is down", ended(3, ""), rota.Check{OnError: rota.OnErrorDown}, "down exit: exit 3"},
		{"only numbers", ended(0, "| a=1"), rota.Check{}, "up ok: exit 0"},
		{"not found by env", ended(127, ""), lenient, "unknown exporter: exit 127"},
		{"not executable", ended(126, "x: not found"), lenient, "unknown exporter: exit 126: x: not found"},
		{"stderr", failed(process.Output{Started: true, Code: 2, Stderr: []byte("Traceback\nline 2\n")}, nil), rota.Check{}, "down exit: exit 2: Traceback"},
		{"killed", failed(process.Output{Started: true, Code: -1}, errors.New("/bin/x: signal: segmentation fault")), lenient, "unknown exporter: command: /bin/x: signal: segmentation fault"},
		{"late", failed(process.Output{Started: true, Code: -1, Stdout: []byte("waiting\n"), Took: 3 * time.Second}, late), rota.Check{Timing: timing}, "down timeout: command: not done within 3s: waiting"},
		{"late because it began late", failed(process.Output{Started: true, Code: -1, Took: 1_234_567_890}, late), rota.Check{Timing: timing}, "unknown resource: command: it had to wait for other commands, and ran for 1.235s of its 3s"},
		{"never began", failed(process.Output{Code: -1}, late), rota.Check{Timing: timing}, "unknown resource: command: not started within 3s: too many others are running"},
		{"refused", failed(process.Output{Code: -1}, errors.New("/bin/x is not run here: name it")), rota.Check{OnError: rota.OnErrorDown}, "unknown permission: command: /bin/x is not run here: name it"},
		{"no room for it", failed(process.Output{Code: -1}, fmt.Errorf("cannot start /bin/x: %w", syscall.EAGAIN)), rota.Check{OnError: rota.OnErrorDown}, "unknown resource: command: cannot start /bin/x: resource temporarily unavailable"},
		{"no room for what it starts", failed(process.Output{Started: true, Code: 2, Stderr: []byte("/opt/x: 3: Cannot fork\n")}, nil), rota.Check{OnError: rota.OnErrorDown}, "unknown resource: command: it could not start a process on this machine: /opt/x: 3: Cannot fork"},
		{"waits for room", failed(process.Output{Started: true, Code: -1, Stderr: []byte("x: fork: retry: Resource temporarily unavailable\n"), Took: 3 * time.Second}, late), rota.Check{Timing: timing}, "unknown resource: command: it could not start a process on this machine: x: fork: retry: Resource temporarily unavailable"},
		{"no room, and the code of a crash", failed(process.Output{Started: true, Code: 1, Stderr: []byte("Traceback\n    self.pid = _fork_exec(\nBlockingIOError: [Errno 11]\n")}, nil), rota.Check{OnError: rota.OnErrorDown}, "unknown resource: command: it could not start a process on this machine: self.pid = _fork_exec("},
		{"no room for something, and silent", failed(process.Output{Started: true, Code: 2, HitProcessLimit: true}, nil), rota.Check{}, "unknown resource: command: this machine reached its limit of processes meanwhile, so the result is not used"},
		{"no room for something else", failed(process.Output{Started: true, HitProcessLimit: true}, nil), rota.Check{}, "up ok: exit 0"},
		{"went on without what it could not start", failed(process.Output{Started: true, Code: 0, Stdout: []byte("fine"), Stderr: []byte("Cannot fork\n")}, nil), rota.Check{}, "up ok: exit 0: fine"},
		{"a server without room", ended(2, "recv: Resource temporarily unavailable"), rota.Check{}, "down exit: exit 2: recv: Resource temporarily unavailable"},
		{"none", nil, rota.Check{}, "unknown permission: command: this process runs no commands"},
		{"relative", ended(0, ""), rota.Check{Command: []string{"./x"}}, "unknown : the check cannot run: command: name the program by its absolute path, or without a slash"},
		{"no program", ended(0, ""), rota.Check{Command: []string{""}}, "unknown : the check cannot run: command: it names no program"},
		{"NUL", ended(0, ""), rota.Check{Command: []string{"/x", "\x00"}}, "unknown : the check cannot run: command: a word has a NUL byte"},
		{"too long", ended(0, ""), rota.Check{Command: []string{"/x", strings.Repeat("y", maxCommand)}}, "unknown : the check cannot run: command: more than 64 words or 8192 bytes"},
		{"too many", ended(0, ""), rota.Check{Command: slices.Repeat([]string{"/x"}, maxWords+1)}, "unknown : the check cannot run: command: more than 64 words or 8192 bytes"},
		{"a bug", func(context.Context, []string, process.Command) (process.Output, error) { panic("oops") }, rota.Check{}, "unknown resource: the probe ended by a bug in rota: oops"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.check.Kind = rota.KindExec
			if c.check.Command == nil {
				c.check.Command = []string{"/bin/x"}
			}
			tr := New(Options{Exec: c.exec}).Once(t.Context(), rota.NewTarget(netip.MustParseAddr("192.0.2.1"), c.check))
			if got := verdict(tr); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
			if own := strings.HasPrefix(c.want, "unknown permission") || strings.HasPrefix(c.want, "unknown resource: command"); tr.onlyThisCheck != own {
				t.Errorf("it is the check's own fault: %v, want %v", tr.onlyThisCheck, own)
			}
		})
	}
}

// A command that had to wait for others still has its whole timeout. An endpoint that hangs is down even if other
// commands hang too.
func TestExecWaitIsNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exec := func(ctx context.Context, _ []string, c process.Command) (process.Output, error) {
			time.Sleep(2 * time.Second) // until a command may start
			began := time.Now()
			ctx, cancel := context.WithTimeout(ctx, c.Timeout)
			defer cancel()
			<-ctx.Done()
			return process.Output{Started: true, Code: -1, Took: time.Since(began)}, fmt.Errorf("ended: %w", ctx.Err())
		}
		check := rota.Check{Kind: rota.KindExec, Command: []string{"/bin/x"}, Timing: rota.Timing{Timeout: 3 * time.Second}}
		tr := New(Options{Exec: exec}).Once(t.Context(), rota.NewTarget(netip.MustParseAddr("192.0.2.1"), check))
		if got := verdict(tr); got != "down timeout: command: not done within 3s" {
			t.Error(got)
		}
	})
}

// A command gets the address in its arguments and its environment, never in the name of the program.
func TestExecCommand(t *testing.T) {
	var got process.Command
	var written []string
	var by time.Time
	exec := func(ctx context.Context, check []string, c process.Command) (process.Output, error) {
		written, got = check, c
		by, _ = ctx.Deadline()
		return process.Output{Started: true}, nil
	}
	check := rota.Check{Kind: rota.KindExec, Command: []string{"/opt/{}/check", "-H", "{}", "--url=http://[{}]/{}"}, Timing: rota.Timing{Timeout: 2500 * time.Millisecond}}
	for addr, family := range map[string]string{"2001:db8::1": "6", "192.0.2.1": "4"} {
		begin := time.Now()
		New(Options{Exec: exec}).Once(t.Context(), rota.NewTarget(netip.MustParseAddr(addr), check))
		if want := []string{"/opt/{}/check", "-H", addr, "--url=http://[" + addr + "]/" + addr}; !slices.Equal(got.Argv, want) {
			t.Errorf("argv %q, want %q", got.Argv, want)
		}
		if want := []string{"ROTA_ADDRESS=" + addr, "ROTA_FAMILY=" + family, "ROTA_TIMEOUT=2.5"}; !slices.Equal(got.Env, want) {
			t.Errorf("environment %q, want %q", got.Env, want)
		}
		if !slices.Equal(written, check.Command) || got.Timeout != check.Timeout || by.Before(begin) {
			t.Errorf("command %+v until %v", got, by)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	p := New(Options{Exec: func(context.Context, []string, process.Command) (process.Output, error) {
		cancel()
		return process.Output{Started: true, Code: -1}, fmt.Errorf("ended: %w", context.Canceled)
	}})
	if tr := p.Once(ctx, rota.NewTarget(netip.MustParseAddr("192.0.2.1"), check)); verdict(tr) != "unknown cancelled: cancelled" {
		t.Error(verdict(tr))
	}
}
