//go:build !linux

package peers

import (
	"errors"
	"syscall"
)

var errNoNamespaces = errors.New("network namespaces need Linux")

func endWithParent(*syscall.SysProcAttr) {}

// OpenNamespace fails on this system.
func OpenNamespace() (Namespace, error) { return Namespace{}, errNoNamespaces }

// Within is never reached on this system, because OpenNamespace fails.
func (Namespace) Within(func()) { panic(errNoNamespaces) }

// Offline does nothing on this system: the tests stay in the machine's network.
func Offline() {}

// Online runs a command that may have to download modules.
func Online(run func() ([]byte, error)) ([]byte, error) { return run() }
