package rfc2136

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// retryServersAfter is how long a server that did not answer is not asked again.
const retryServersAfter = 15 * time.Second

// serverAddress adds port 53 if there is no port.
func serverAddress(s string) (string, error) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = strings.Trim(s, "[]"), "53"
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("server %q: port %q is not a number from 1 to 65535", s, port)
	}
	if _, err := netip.ParseAddr(host); err != nil {
		if _, nerr := rota.ParseName(host); nerr != nil || strings.Contains(host, ":") {
			return "", fmt.Errorf("server %q: want an address or a host name, with or without a port", s)
		}
	}
	return net.JoinHostPort(host, port), nil
}

// ask sends a message to the server that answered last, and to the others if it cannot be reached. If a server does
// not know one key, ask uses the other one, because the keys may just be changed.
func (b *Backend) ask(ctx context.Context, servers []*serverConn, m *dns.Msg) (*dns.Msg, *serverConn, error) {
	turn, endTurn, err := b.queues.turnFor(ctx, m)
	if err != nil {
		return nil, nil, err
	}
	defer endTurn()
	first := int(b.current.Load())
	var last error
	for i := range servers {
		at := (first + i) % len(servers)
		answer, err := servers[at].exchange(ctx, m)
		if err == nil {
			turn.noteAnswer()
			if at != first && b.current.CompareAndSwap(int64(first), int64(at)) {
				b.tried.Store(time.Now().UnixNano())
			}
			if at > 0 {
				b.retryEarlierServers(at, m.Question[0].Name)
			}
			return answer, servers[at], nil
		}
		if r := provider.ReasonOf(err); last == nil || r.InDoubt {
			last = err
		}
		if ctx.Err() != nil || !provider.ReasonOf(err).Transient && !b.otherKey(err) {
			break
		}
	}
	if ctx.Err() == nil && provider.ReasonOf(last).Code == provider.CodeUnreachable {
		turn.noteLoss()
	}
	return nil, nil, last
}

// retryEarlierServers checks from time to time whether a server earlier in the list works again. It does so in the
// background.
func (b *Backend) retryEarlierServers(before int, name string) {
	tried := b.tried.Load()
	if time.Since(time.Unix(0, tried)) < retryServersAfter || !b.tried.CompareAndSwap(tried, time.Now().UnixNano()) {
		return
	}
	b.background.Go(func() {
		for at, r := range b.reads[:before] {
			if _, err := r.exchange(context.Background(), query(rota.Name(name), rota.TypeSOA)); err == nil {
				b.current.Store(int64(at))
				return
			}
		}
	})
}

// otherKey reports whether the server may not know the key, and there is another one.
func (b *Backend) otherKey(err error) bool {
	if b.o.OldKey == nil {
		return false
	}
	switch provider.ReasonOf(err).Code {
	case provider.CodeBadKey, provider.CodeBadSig, provider.CodeNotAuth, provider.CodeRefused: // the answer of PowerDNS to each fault of a key
		return true
	}
	return false
}
