package peers

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// endWithParent has the kernel kill a server if the process of its test is killed.
func endWithParent(a *syscall.SysProcAttr) { a.Pdeathsig = syscall.SIGKILL }

// OpenNamespace returns a new namespace, whose file the caller closes.
func OpenNamespace() (Namespace, error) {
	defer stay()()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return Namespace{}, err
	}
	f, err := os.Open(thisNetwork)
	return Namespace{f}, err
}

const thisNetwork = "/proc/thread-self/ns/net"

// stay locks the goroutine to its thread. The returned function returns the thread to its network and unlocks the goroutine.
func stay() func() {
	runtime.LockOSThread()
	back, err := os.Open(thisNetwork)
	if err != nil {
		panic(err)
	}
	return func() {
		if !isIn(back) { // without root, even entering the thread's own network fails
			enter(back)
		}
		back.Close()
		runtime.UnlockOSThread()
	}
}

// isIn reports whether the thread is known to be in a network.
func isIn(network *os.File) bool {
	wanted, errWanted := network.Stat()
	current, errCurrent := os.Stat(thisNetwork)
	return errWanted == nil && errCurrent == nil && os.SameFile(wanted, current)
}

func enter(f *os.File) {
	if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(err) // the thread would continue in the wrong network
	}
}

// Within runs f on a thread in the namespace. Processes and sockets of f stay there; goroutines that it starts do not.
func (n Namespace) Within(f func()) {
	defer stay()()
	enter(n.File)
	f()
}
