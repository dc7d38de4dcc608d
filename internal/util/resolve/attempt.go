package resolve

import (
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"sync/atomic"
)

// Attempt is one request to a server. It knows which address the request has used.
type Attempt struct {
	ctx   context.Context
	hosts *Hosts
	at    atomic.Pointer[netip.Addr] // nil: it has had no connection
}

type attemptKey struct{}

// Begin returns the context for one request, which may be sent with net/http or over a connection from DialContext.
func (h *Hosts) Begin(ctx context.Context) (context.Context, *Attempt) {
	a := &Attempt{ctx: ctx, hosts: h}
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { a.uses(got.Conn) }}
	return httptrace.WithClientTrace(context.WithValue(ctx, attemptKey{}, a), trace), a
}

func (a *Attempt) uses(c net.Conn) {
	if c != nil {
		tcp, _ := c.RemoteAddr().(*net.TCPAddr)
		a.at.Store(new(tcp.AddrPort().Addr().Unmap()))
	}
}

// Fail says that the request got no complete answer. Its address is then tried after all others: a broken server or
// line may still accept connections. Fail reports whether a connection may be the cause. It is not if there was none, or
// if the caller has canceled the request.
func (a *Attempt) Fail() bool {
	at := a.at.Load()
	if at == nil || errors.Is(a.ctx.Err(), context.Canceled) {
		return false
	}
	a.hosts.mu.Lock()
	defer a.hosts.mu.Unlock()
	for _, x := range a.hosts.hosts {
		if slices.Contains(x.addrs, *at) {
			x.forgetFailure(*at)
			x.failed = append(x.failed, *at)
		}
	}
	return true
}

// forgetFailure removes an address from x.failed, and those that the host no longer has.
func (x *host) forgetFailure(at netip.Addr) {
	x.failed = slices.DeleteFunc(x.failed, func(a netip.Addr) bool { return a == at || !slices.Contains(x.addrs, a) })
}
