// Package sockets lets tests in virtual time replace the network. Their clock stands still while a goroutine waits for a real socket.
package sockets

import (
	"context"
	"net"
	"time"
)

// Network opens the stream sockets of one machine. Wherever it is an option, nil stands for the operating system.
type Network interface {
	Listen(ctx context.Context, network, address string) (Listener, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Listener is a listener whose Accept can be interrupted without closing it.
type Listener interface {
	net.Listener
	SetDeadline(time.Time) error
}

// Listen listens for TCP connections. n may be nil.
func Listen(ctx context.Context, n Network, address string) (net.Listener, error) {
	if n == nil {
		return new(net.ListenConfig).Listen(ctx, "tcp", address)
	}
	return n.Listen(ctx, "tcp", address)
}

// Dial connects to an address. n may be nil.
func Dial(ctx context.Context, n Network, network, address string) (net.Conn, error) {
	if n == nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return n.DialContext(ctx, network, address)
}
