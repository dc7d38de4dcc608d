//go:build !linux

package testhelp

import (
	"os"
	"testing"
)

// MountReadOnly ends the test, because it needs Linux.
func MountReadOnly(t *testing.T, _ string) (unmount func()) {
	Missing(t, "bind mounts need Linux")
	return nil
}

// Terminal ends the test, because it needs Linux.
func Terminal(t *testing.T) (*os.File, func() string) {
	Missing(t, "the tests open terminals only on Linux")
	return nil, nil
}
