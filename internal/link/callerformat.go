package link

import (
	"context"
	"fmt"
)

// formatName is the TLS server name by which a caller says which event format it knows. Older versions ignore that name, and refuse any
// other addition to the handshake.
const formatName = "format-%d.rota.invalid"

// formatIn returns the format in a server name, or 0.
func formatIn(serverName string) (format int) {
	if _, err := fmt.Sscanf(serverName, formatName, &format); err != nil {
		return 0
	}
	return max(format, 0)
}

type formatKey struct{}

// WithCallerFormat returns the context of a request whose caller has announced a format.
func WithCallerFormat(ctx context.Context, format int) context.Context {
	return context.WithValue(ctx, formatKey{}, format)
}

// CallerFormat returns Conn.CallerFormat for a request to PortOptions.Peer.
func CallerFormat(ctx context.Context) int {
	format, _ := ctx.Value(formatKey{}).(int)
	return format
}
