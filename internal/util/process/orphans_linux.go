package process

import (
	"context"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// reapInterval is the minimum time between two searches for ended processes.
const reapInterval = 200 * time.Millisecond

// ReapOrphans reaps processes that commands have left behind, until ctx ends. In a container rota is often the first
// process, and the kernel makes it the parent of all orphans there. An orphan that ended and was not reaped stays in
// the table of processes. When the container's limit is reached, no process can start any more. If there are no
// orphans, ReapOrphans only waits.
func ReapOrphans(ctx context.Context) error {
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, unix.SIGCHLD)
	defer signal.Stop(ended)
	pause := time.NewTimer(0) // for processes that ended before
	defer pause.Stop()
	for {
		select {
		case <-pause.C:
		case <-ctx.Done():
			return nil
		}
		reapAdopted()
		select {
		case <-ended:
		case <-ctx.Done():
			return nil
		}
		pause.Reset(reapInterval)
	}
}

// reapAdopted reaps the orphans that have ended. The kernel makes them children of the main thread, and commands are
// started by other threads (see onOwnThread). So the exit status of a command is not taken away from Run, as wait4(2)
// for any child would do.
func reapAdopted() {
	pid := strconv.Itoa(os.Getpid())
	children, err := os.ReadFile("/proc/self/task/" + pid + "/children")
	if err != nil {
		return // a kernel without CONFIG_PROC_CHILDREN, or no /proc
	}
	for _, child := range strings.Fields(string(children)) {
		if n, err := strconv.Atoi(child); err == nil {
			_, _ = unix.Wait4(n, nil, unix.WNOHANG, nil) // 0 if it still runs
		}
	}
}

// onOwnThread runs f on a thread that runs nothing else meanwhile and is not the main thread. The kernel kills a
// command when the thread that started it ends (Pdeathsig), and children of the main thread are reaped.
func onOwnThread(f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if unix.Gettid() != os.Getpid() {
		f()
		return
	}
	done := make(chan struct{})
	go func() { // gets another thread, since this one is locked
		defer close(done)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		f()
	}()
	<-done
}
