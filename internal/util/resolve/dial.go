package resolve

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/util/sockets"
)

// DialContext connects to host:port, at the first of its addresses that accepts the connection. For HTTP, use Transport.
func (h *Hosts) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	addrs, err := h.Addresses(ctx, host)
	if err != nil {
		return nil, err
	}
	conn, at, err := Race(ctx, addrs, AttemptDelay, h.connect(network, port), func(c net.Conn) { c.Close() })
	if err != nil {
		return nil, err
	}
	h.SetPreferred(host, at)
	if a, ok := ctx.Value(attemptKey{}).(*Attempt); ok {
		a.uses(conn) // net/http names a connection only after the handshake of TLS
	}
	return conn, nil
}

// dialTimeout limits one attempt. Otherwise the kernel would try for two minutes, even if the request of an
// http.Transport has ended.
const dialTimeout = 30 * time.Second

func (h *Hosts) connect(network, port string) func(context.Context, netip.Addr) (net.Conn, error) {
	return func(ctx context.Context, a netip.Addr) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return sockets.Dial(ctx, h.Network, network, net.JoinHostPort(a.String(), port))
	}
}

var errNoOther = errors.New("no other address is known")

// DialVerified connects to host:port over TCP and lets verify check that the right peer answers. It tries the known
// addresses at once, also one that the resolver no longer returns, if that answered last. At the same time it looks up
// the name if necessary. It tries new addresses if the known ones fail or need longer than delay. So a resolver that
// does not answer causes no delay if a known address works. Use it only for peers that authenticate themselves, since a
// known address may belong to another machine now.
//
// verify returns the result for a connection. If it returns an error, it must close the connection, and the next
// address is tried. discard is called for each result that came too late.
func DialVerified[T any](
	ctx context.Context, h *Hosts, address string, delay time.Duration, verify func(context.Context, net.Conn) (T, error), discard func(T),
) (out T, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return out, err
	}
	dial := h.connect("tcp", port)
	return dialVerified(ctx, h, host, delay, func(ctx context.Context, a netip.Addr) (out T, err error) {
		conn, err := dial(ctx, a)
		if err != nil {
			return out, err
		}
		return verify(ctx, conn)
	}, discard)
}

// dialVerified is DialVerified with any function to try an address.
func dialVerified[T any](
	ctx context.Context, h *Hosts, host string, delay time.Duration, try func(context.Context, netip.Addr) (T, error), discard func(T),
) (out T, err error) {
	among := func(ctx context.Context, addrs []netip.Addr) (T, error) {
		out, at, err := Race(ctx, addrs, delay, try, discard)
		if err == nil {
			h.SetPreferred(host, at)
		}
		return out, err
	}
	known := h.knownAddresses(host)
	if len(known) == 0 {
		addrs, err := h.Addresses(ctx, host)
		if err != nil {
			return out, err
		}
		return among(ctx, addrs)
	}
	var first error // result of the known addresses
	out, _, err = Race(ctx, []bool{false, true}, delay, func(ctx context.Context, again bool) (out T, err error) {
		if !again {
			out, first = among(ctx, known)
			return out, first
		}
		addrs, err := h.Addresses(ctx, host)
		addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return slices.Contains(known, a) })
		if err != nil || len(addrs) == 0 {
			return out, errNoOther
		}
		return among(ctx, addrs)
	}, discard)
	if errors.Is(err, errNoOther) {
		err = first
	}
	return out, err
}
