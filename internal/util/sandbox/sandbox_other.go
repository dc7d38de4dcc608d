//go:build !linux

package sandbox

import "log/slog"

// Enter does nothing: only Linux is supported.
func Enter(_ Needs, log *slog.Logger) *Limits {
	log.Debug("rota keeps all rights of its user: node.sandbox works only on Linux")
	return nil
}
