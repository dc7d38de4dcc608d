//go:build !linux

package nameserver

import "syscall"

// allowAbsentAddress does nothing on this system.
func allowAbsentAddress(_, _ string, _ syscall.RawConn) error { return nil }

// acceptWithData does nothing on this system.
func acceptWithData(_, _ string, _ syscall.RawConn) error { return nil }
