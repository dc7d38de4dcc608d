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
