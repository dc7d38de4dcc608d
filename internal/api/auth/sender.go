package auth

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"net/url"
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
	name, port := hostOf(r)
	address, _ := netip.ParseAddr(name)
	hasOwnPort := port == strconv.Itoa(own.Port)
	if !address.IsValid() && !slices.Contains(g.hosts, name) {
		if hasOwnPort {
			return reachRebound
		}
		return reachRemote
	}
	// A proxy such as HAProxy passes on the address and the port that its visitor has typed. The port alone proves
	// nothing, because a tunnel such as `ssh -L 9000:127.0.0.1:8080` has another port too.
	namesLoopback := address.IsLoopback() || name == "localhost"
	namesAnotherServer := !namesLoopback && !hasOwnPort
	if namesAnotherServer || hasSignOfProxy(r) {
		return reachRemote
	}
	return reachLocal
}

// hasSignOfProxy reports whether the headers or the protocol of a request show that a proxy has sent it.
func hasSignOfProxy(r *http.Request) bool {
	_, hasProxyPassword := r.Header["Authorization"] // Basic, because a request with a token does not get here
	// By default, nginx sends rota's own address as the Host, and before 1.29.7 it speaks HTTP/1.0. Browsers, curl and
	// Prometheus use 1.1 or 2. The requests of a newer nginx cannot be told from theirs.
	hasOldProtocol := !r.ProtoAtLeast(1, 1)
	return isForwarded(r) || hasProxyPassword || hasOldProtocol
}

// hostOf returns the name or address in the Host header, in lower case, and the port, which may be that of the scheme.
func hostOf(r *http.Request) (name, port string) {
	host := url.URL{Host: r.Host}
	name = strings.ToLower(strings.TrimSuffix(host.Hostname(), "."))
	if r.TLS != nil {
		return name, cmp.Or(host.Port(), "443")
	}
	return name, cmp.Or(host.Port(), "80")
}

// hostNames returns the names that a Host header may have for this machine, besides its addresses.
func hostNames() []string {
	names := []string{"localhost"}
	if h, err := os.Hostname(); err == nil {
		names = append(names, strings.ToLower(strings.TrimSuffix(h, ".")))
	}
	return names
}
