package files

import (
	"os"
	"syscall"
)

// UnlockAndClose ends a lock of flock(2). Close alone does not while another goroutine starts a program: until its exec, the child has all open files.
func UnlockAndClose(f *os.File) error {
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
	return f.Close()
}
