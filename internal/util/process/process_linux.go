package process

import (
	"math"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// closeInheritedOnExec marks the descriptors that this process has inherited. Go marks only those that it opens itself.
func closeInheritedOnExec() { unix.CloseRange(3, math.MaxInt32, unix.CLOSE_RANGE_CLOEXEC) }

// attributes puts a command into its own group, and lets the kernel kill it when rota ends.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// waitAndCleanUp waits for the end of a command. It calls cleanUp, which kills the rest of the group, before the
// command is reaped: until then no other group can get the same number.
func waitAndCleanUp(cmd *exec.Cmd, cleanUp func()) error {
	for unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
	cleanUp()
	return cmd.Wait()
}
