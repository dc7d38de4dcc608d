//go:build !linux

package process

import (
	"context"
	"os"
	"os/exec"
	"syscall"
)

// closeInheritedOnExec does nothing on this system.
func closeInheritedOnExec() {}

// attributes puts a command into its own group.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// start starts a command, as another user unless as is nil.
func start(cmd *exec.Cmd, as *syscall.Credential) error {
	cmd.SysProcAttr.Credential = as
	return cmd.Start()
}

// canSwitchUser reports whether this process may run commands as other users, and end them.
func canSwitchUser() bool { return os.Geteuid() == 0 }

// waitAndCleanUp waits for the end of a command and then calls cleanUp, which kills the rest of the group.
func waitAndCleanUp(cmd *exec.Cmd, cleanUp func()) error {
	err := cmd.Wait()
	cleanUp()
	return err
}

// ReapOrphans waits until ctx ends. Orphans can only be found on Linux.
func ReapOrphans(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// onOwnThread runs f.
func onOwnThread(f func()) { f() }

// refusedForks works only on Linux.
func refusedForks() uint64 { return 0 }
