package process

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// The first process of a container becomes the parent of all orphans. No process of a command may stay in the table of
// processes, whether it is in the command's group or, like those of timeout(1), in its own.
func TestReapOrphans(t *testing.T) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil { // like the first process of a container
		t.Skip(err)
	}
	defer func() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0) }()
	collecting, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() { _ = ReapOrphans(collecting) })
	for name, c := range map[string]struct {
		script string
		hangs  bool
	}{
		"left behind":     {script: "sleep 1000 & echo $!"},
		"ended together":  {script: "sleep 1000 & echo $!; wait", hangs: true},
		"its own group":   {script: "timeout 2 sleep 1000 & echo $!; wait", hangs: true},
		"its own session": {script: "setsid sleep 0.2 >&- 2>&- & echo $!"},
	} {
		var out Output
		if c.hangs {
			out, _ = runToTimeout(t, shell(c.script))
		} else {
			out, _ = New(1, timeouts.Patient).Run(t.Context(), shell(c.script))
		}
		pid := pidOf(t, out)
		testhelp.Until(t, "the process is no longer listed: "+name, func() bool {
			_, err := os.Stat("/proc/" + strconv.Itoa(pid))
			return err != nil
		})
	}
}

// Run returns the exit code of its command, even if many processes are reaped meanwhile.
func TestReapingLeavesCommandsAlone(t *testing.T) {
	r := New(8, 50*time.Millisecond)
	var wg sync.WaitGroup
	defer wg.Wait()
	collecting, stop := context.WithCancel(t.Context())
	defer stop()
	wg.Go(func() {
		for collecting.Err() == nil {
			reapAdopted()
		}
	})
	var running sync.WaitGroup
	for range 8 {
		running.Go(func() {
			for range 25 {
				if out, err := r.Run(t.Context(), shell("exit 7")); err != nil || out.Code != 7 {
					t.Errorf("exit code %d, %v", out.Code, err)
				}
			}
		})
	}
	running.Wait()
}

// A command is never started by the main thread, even if its goroutine runs there.
func TestNotOnTheMainThread(t *testing.T) {
	for range 100 {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				onOwnThread(func() {
					if unix.Gettid() == os.Getpid() {
						t.Error("on the main thread")
					}
				})
			})
		}
		wg.Wait()
	}
}

// withCapabilities runs f on its own thread, as a user other than root, with capabilities like those of
// AmbientCapabilities= in systemd.
func withCapabilities(t *testing.T, caps uint32, f func()) {
	t.Helper()
	testhelp.Root(t, "only root can give capabilities")
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		err := func() error {
			const user = 61234
			if err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0); err != nil {
				return err
			}
			if _, _, e := unix.RawSyscall(unix.SYS_SETRESUID, user, user, user); e != 0 { // of this thread only
				return e
			}
			data := [2]unix.CapUserData{{Effective: caps, Permitted: caps, Inheritable: caps}}
			if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0]); err != nil {
				return err
			}
			for i := range uintptr(32) {
				if caps&(1<<i) != 0 {
					if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, i, 0, 0); err != nil {
						return err
					}
				}
			}
			f()
			return nil
		}()
		done <- err
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A command does not inherit the capabilities of rota, and rota keeps them.
func TestNoCapabilities(t *testing.T) {
	const given = 1<<unix.CAP_NET_RAW | 1<<unix.CAP_NET_BIND_SERVICE
	withCapabilities(t, given, func() {
		out, err := run(t.Context(), Command{Argv: []string{"/bin/grep", "-E", "^Cap(Inh|Prm|Eff|Amb)", "/proc/self/status"}}, time.Second)
		if err != nil {
			t.Error(err)
		}
		const none = "\t0000000000000000\n"
		if got := string(out.Stdout); got != "CapInh:"+none+"CapPrm:"+none+"CapEff:"+none+"CapAmb:"+none {
			t.Errorf("the command has\n%s", got)
		}
		if now, err := capabilities(); err != nil || now[0].Effective != given {
			t.Errorf("this process has %x, %v", now, err)
		}
	})
}

// A command runs with the user id and the groups of another user, and can still be ended.
func TestAnotherUser(t *testing.T) {
	testhelp.Root(t, "only root can run commands as others")
	private := filepath.Join(t.TempDir(), "ca.key")
	if err := os.WriteFile(private, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := New(1, timeouts.Patient)
	for _, name := range []string{"nobody", "65534"} {
		c := shell(`id -u; id -G; echo said >/dev/stderr; cat "$1" || echo "may not"`)
		c.Argv, c.User = append(c.Argv, "sh", private), name
		out, err := r.Run(t.Context(), c)
		if err != nil || string(out.Stdout) != "65534\n65534\nmay not\n" || !strings.HasPrefix(string(out.Stderr), "said\n") {
			t.Errorf("%s: %v\nstdout %q, stderr %q", name, err, out.Stdout, out.Stderr)
		}
	}
	late := Command{Argv: []string{"/bin/sh", "-c", "trap '' TERM; sleep 1000 & echo $!; wait; sleep 1000"}, User: "nobody"}
	out, err := runToTimeout(t, late)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("at its time limit: %v", err)
	}
	waitForEnd(t, pidOf(t, out))
	if out, err := r.Run(t.Context(), Command{Argv: []string{"/bin/true"}, User: "no-such-user"}); out.Started || err == nil || !strings.Contains(err.Error(), "no-such-user") {
		t.Errorf("a user that is not there: %+v, %v", out, err)
	}
	withCapabilities(t, 1<<unix.CAP_SETUID|1<<unix.CAP_SETGID|1<<unix.CAP_KILL, func() {
		if out, err := run(t.Context(), Command{Argv: []string{"/usr/bin/id", "-u"}, User: "nobody"}, time.Second); err != nil || string(out.Stdout) != "65534\n" {
			t.Errorf("with the capabilities for it: %s, %v", out.Stdout, err)
		}
	})
	withCapabilities(t, 1<<unix.CAP_SETUID|1<<unix.CAP_SETGID, func() {
		if out, err := run(t.Context(), Command{Argv: []string{"/bin/true"}, User: "nobody"}, time.Second); out.Started || !errors.Is(err, ErrCannotSwitchUser) {
			t.Errorf("without the right to end it: %+v, %v", out, err)
		}
	})
}

func TestPidsEventsFile(t *testing.T) {
	for own, want := range map[string]string{
		"0::/system.slice/rota.service\n": "/sys/fs/cgroup/system.slice/rota.service/pids.events /sys/fs/cgroup/pids.events",
		"0::/\n":                          "/sys/fs/cgroup/pids.events /sys/fs/cgroup/pids.events",
		"9:name=systemd:/\n8:pids:/docker/1\n4:memory:/x\n": "/sys/fs/cgroup/pids/docker/1/pids.events /sys/fs/cgroup/pids/pids.events",
		"": "",
	} {
		if got := strings.Join(pidsEventsFiles(own), " "); got != want {
			t.Errorf("%q: %s, want %s", own, got, want)
		}
	}
	if n := readCounter("max 12\n", "max"); n != 12 || readCounter("", "max") != 0 {
		t.Errorf("read %d", n)
	}
}
