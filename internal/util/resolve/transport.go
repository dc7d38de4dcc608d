package resolve

import (
	"cmp"
	"io"
	"net/http"
	"sync"
	"time"
)

// Times for connections of HTTP.
const (
	handshakeTimeout = 10 * time.Second
	idleTimeout      = 90 * time.Second
	pingAfter        = 5 * time.Second // without a frame of HTTP/2
	pingTimeout      = 5 * time.Second
)

// Configure lets t connect through h, unless it has its own dialer for TLS, and notice dead connections of HTTP/2. It
// is for libraries that cannot take a Transport.
func (h *Hosts) Configure(t *http.Transport) {
	if t.DialTLSContext == nil {
		t.DialContext = h.DialContext
	}
	t.TLSHandshakeTimeout = cmp.Or(t.TLSHandshakeTimeout, handshakeTimeout)
	t.IdleConnTimeout = cmp.Or(t.IdleConnTimeout, idleTimeout)
	SendPings(t)
}

// SendPings lets t close a connection of HTTP/2 at most ten seconds after it has died.
func SendPings(t *http.Transport) {
	t.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout}
}

// Transport is an http.RoundTripper for networks that fail. After a request without a complete answer, the next one to
// that server gets a new connection, to another address if there is one. Requests that are running continue.
//
// If a line or a NAT fails, all connections die without a message. net/http would try each idle one of HTTP/1, and use
// one of HTTP/2 until the kernel closes it, which takes 15 minutes (golang/go#30702).
type Transport struct {
	Settings *http.Transport // is only copied; do not change it after the first request
	hosts    *Hosts

	mu    sync.Mutex                 // guards pools
	pools map[string]*http.Transport // by the host of the URL
}

// Transport returns a Transport with these settings, after it has passed them to Configure.
func (h *Hosts) Transport(settings *http.Transport) *Transport {
	h.Configure(settings)
	return &Transport{Settings: settings, hosts: h, pools: map[string]*http.Transport{}}
}

// RoundTrip sends a request.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	server := r.URL.Host
	pool := t.pool(server)
	ctx, attempt := t.hosts.Begin(r.Context())
	end := func(failed bool) { t.release(server, pool, failed && attempt.Fail()) }
	answer, err := pool.RoundTrip(r.WithContext(ctx))
	if err != nil {
		end(true)
		return nil, err
	}
	answer.Body = &watchedBody{answer.Body, end}
	return answer, nil
}

func (t *Transport) pool(server string) *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pools[server] == nil {
		t.pools[server] = t.Settings.Clone()
	}
	return t.pools[server]
}

// release is called at the end of a request. A pool that has failed gets no further ones, and closes each connection that becomes idle.
func (t *Transport) release(server string, pool *http.Transport, failed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if failed && t.pools[server] == pool {
		delete(t.pools, server)
	}
	if t.pools[server] != pool {
		go pool.CloseIdleConnections() // TLS may wait seconds to send its last message
	}
}

// CloseIdleConnections closes the connections that have no request.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	pools := t.pools
	t.pools = map[string]*http.Transport{}
	t.mu.Unlock()
	for _, pool := range pools {
		pool.CloseIdleConnections()
	}
}

// watchedBody reports how the reading of an answer ends.
type watchedBody struct {
	io.ReadCloser
	end func(failed bool)
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		b.end(true)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.end(false)
	return b.ReadCloser.Close()
}
