package process

import (
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// start starts a command without capabilities, as another user unless as is nil. Call it through onOwnThread: it
// changes the thread, and the command inherits this.
//
// A program inherits ambient capabilities (capabilities(7)), and systemd gives rota its own ones in that way. rota
// keeps its capabilities. A program that runs as root always has those of root.
func start(cmd *exec.Cmd, as *syscall.Credential) error {
	_ = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0) // fails before Linux 4.3, which has no ambient capabilities
	if data, err := capabilities(); err == nil && data[0].Inheritable|data[1].Inheritable != 0 {
		data[0].Inheritable, data[1].Inheritable = 0, 0
		// Older systemd units of rota forbid this call. Then a program still inherits a capability if its file has the
		// same one.
		_ = unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0])
	}
	if as != nil {
		cmd.SysProcAttr.Credential = as
		// Pipes belong to the user who creates them. Scripts can open /dev/stdout and /dev/stderr only if that is their
		// own user.
		gid, _ := unix.SetfsgidRetGid(int(as.Gid))
		uid, _ := unix.SetfsuidRetUid(int(as.Uid))
		defer func() {
			_ = unix.Setfsuid(uid)
			_ = unix.Setfsgid(gid)
		}()
	}
	return cmd.Start()
}

// canSwitchUser reports whether this process may run commands as other users, and end them.
func canSwitchUser() bool {
	data, err := capabilities()
	const needed = 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID | 1<<unix.CAP_KILL
	return err == nil && data[0].Effective&needed == needed
}

// capabilities returns the capabilities of this thread.
func capabilities() (data [2]unix.CapUserData, err error) {
	err = unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0])
	return data, err
}
