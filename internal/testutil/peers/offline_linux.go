package peers

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// offlineVariable is set in a process that Offline has moved, and in its children. Until Offline has read the variable,
// its value is the file descriptor of the machine's network.
const offlineVariable = "ROTA_TESTS_OFFLINE"

// offlineAddress is there because rota expects a machine to have an address besides loopback. No test uses it.
var offlineAddress = [4]byte{10, 254, 254, 254}

// machineNetwork is the network that Offline has left. Its File is nil if this process has left none.
var machineNetwork Namespace

// Offline moves the tests of a package, and all programs that they start, into a network that has no route to another
// machine. Otherwise, nodes would ask the machine's resolver, and a broken guard could send a request anywhere.
//
// TestMain calls Offline first, because it starts the program again: the running threads of a process cannot be moved.
// Without root's right to create a network, the tests stay in the machine's network.
func Offline() {
	if value, isMoved := os.LookupEnv(offlineVariable); isMoved {
		if fd, err := strconv.Atoi(value); err == nil {
			syscall.CloseOnExec(fd)
			machineNetwork.File = os.NewFile(uintptr(fd), "the machine's network")
			os.Setenv(offlineVariable, "inherited")
		}
		return
	}
	if err := restartOffline(); err != nil {
		panic(fmt.Errorf("moving the tests into a network of their own: %w", err))
	}
}

// restartOffline returns only if it fails, or with nil if it may not create a network.
func restartOffline() error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	fd, err := unix.Open(thisNetwork, unix.O_RDONLY, 0) // stays open in the new program
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if mayCreate := unix.Unshare(unix.CLONE_NEWNET) == nil; !mayCreate {
		return nil
	}
	if err := startLoopback(); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(self, os.Args, append(os.Environ(), offlineVariable+"="+strconv.Itoa(fd)))
}

// startLoopback starts the loopback interface and adds offlineAddress. The quick tests cannot expect the command ip.
func startLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	for _, step := range []struct {
		label   string
		request uint
		fill    func(*unix.Ifreq) error
	}{
		{"lo", unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error { r.SetUint16(unix.IFF_UP); return nil }},
		{"lo:1", unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(offlineAddress[:]) }},
		{"lo:1", unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr([]byte{255, 255, 255, 255}) }},
	} {
		r, err := unix.NewIfreq(step.label)
		if err != nil {
			return err
		}
		if err := step.fill(r); err != nil {
			return err
		}
		if err := unix.IoctlIfreq(socket, step.request, r); err != nil {
			return err
		}
	}
	return nil
}

// Online runs a command in the machine's network, for example Online(cmd.Output). It is only for commands that build or
// install a program, because these may have to download modules.
func Online(run func() ([]byte, error)) (out []byte, err error) {
	if machineNetwork.File == nil {
		return run()
	}
	machineNetwork.Within(func() { out, err = run() })
	return out, err
}
