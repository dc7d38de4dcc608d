package auth

import (
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// peerAddress returns the address at the other end of the connection. It is invalid on the unix socket.
func peerAddress(r *http.Request) netip.Addr {
	a, _ := netip.ParseAddrPort(r.RemoteAddr)
	return a.Addr().Unmap()
}

// From returns the source address of a request. No other host can keep a TCP connection from this address. It is
// invalid if the request came through a proxy.
func From(r *http.Request) netip.Addr {
	if isForwarded(r) {
		return netip.Addr{}
	}
	return peerAddress(r)
}

// isForwarded reports whether a request has one of the headers that proxies add. An empty header counts too, because a
// proxy may pass on the value that its client has chosen.
func isForwarded(r *http.Request) bool {
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "Via"} {
		if len(r.Header.Values(name)) > 0 {
			return true
		}
	}
	return false
}

// sender is who sent a request, as far as it can be told.
type sender struct {
	peer   netip.Addr
	client netip.Addr // as the peer names it in X-Forwarded-For, which proves nothing; otherwise the peer
}

func senderOf(r *http.Request) sender {
	x := sender{peerAddress(r), peerAddress(r)}
	list := strings.Join(r.Header.Values("X-Forwarded-For"), ",")
	last := list[strings.LastIndexByte(list, ',')+1:] // a proxy appends to what its client sent
	if a, err := netip.ParseAddr(strings.TrimSpace(last)); err == nil {
		x.client = a.Unmap().WithZone("") // a zone may be any text
	}
	return x
}

// attrs returns the sender for a line of the log.
func (x sender) attrs() []any {
	if x.client == x.peer {
		return []any{"from", x.peer.String()}
	}
	return []any{"from", x.client.String(), "via", x.peer.String()}
}

// reach says how a request over TCP has reached the server. It decides what a caller without a token may do.
type reach uint8

const (
	reachRemote  reach = iota // at another address than loopback, or through a proxy
	reachLocal                // on loopback, under an address or a name of this machine, and without a sign of a proxy
	reachRebound              // on loopback, straight from a browser that takes rota for another site
)

// reachOf returns the reach of a request. The page of another site can resolve its own name to 127.0.0.1, and read rota's answers as its own
// (DNS rebinding). Its requests have that name in the Host header, with rota's port. Those of a proxy have the proxy's port.
func (g guard) reachOf(r *http.Request) reach {
	own, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok || !own.IP.IsLoopback() {
		return reachRemote
	}
	name, port, err := net.SplitHostPort(r.Host)
	if err != nil {
		name = r.Host
	}
	if _, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil || slices.Contains(g.hosts, strings.ToLower(strings.TrimSuffix(name, "."))) {
		// The client of a proxy chooses the Host header, for example by typing the machine's address.
		_, hasProxyPassword := r.Header["Authorization"] // Basic, because a request with a token does not get here
		if isForwarded(r) || hasProxyPassword {
			return reachRemote
		}
		return reachLocal
	}
	if port == "" {
		port = map[bool]string{true: "80", false: "443"}[r.TLS == nil]
	}
	if strconv.Itoa(own.Port) == port {
		return reachRebound
	}
	return reachRemote
}

// hostNames returns the names that a Host header may have for this machine, besides its addresses.
func hostNames() []string {
	names := []string{"localhost"}
	if h, err := os.Hostname(); err == nil {
		names = append(names, strings.ToLower(strings.TrimSuffix(h, ".")))
	}
	return names
}
