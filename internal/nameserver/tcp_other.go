//go:build !linux

package nameserver

import (
	"context"
	"net"
)

// accept serves TCP connections until ctx ends, and then waits for their end.
func (s *Server) accept(ctx context.Context, l net.Listener) error {
	return s.acceptEach(ctx, l, nil)
}
