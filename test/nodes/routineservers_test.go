package nodes

import (
	"context"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/util/clock"
)

// webServers are the endpoints of TestRoutine. The checks use HTTP, because names with the same TCP check would share
// one target. The servers do not use net/http, which would take most of the test's processor time.
type webServers struct {
	net *sim.Network
	// refuses reports whether a server that runs answers a request with 503. It may be nil.
	refuses func(server string, request []byte) bool

	mu      sync.Mutex      // guards running
	running map[string]bool // by address; other machines refuse connections, unless the network isolates them

	badGateway sync.Map // by address: true while the server answers with status 502
}

// The times after which TCP sends a lost packet again. The second time doubles with each try.
const (
	handshakeRetry = time.Second
	segmentRetry   = 200 * time.Millisecond
)

func (w *webServers) setRunning(address string, running bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[address] = running
}

func (w *webServers) setBadGateway(address string, fails bool) { w.badGateway.Store(address, fails) }

func (w *webServers) isRunning(address string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running[address]
}

// dial is a quickDial.
func (w *webServers) dial(ctx context.Context, from, to string) (net.Conn, error) {
	for w.net.LosesPacket(from, to) || w.net.LosesPacket(to, from) {
		if clock.Pause(ctx, handshakeRetry, nil) != nil {
			return nil, syscall.ETIMEDOUT
		}
	}
	if !w.isRunning(to) {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	go w.answer(ctx, server, from, to)
	return client, nil
}

// answer serves one request.
func (w *webServers) answer(ctx context.Context, conn net.Conn, client, server string) {
	defer conn.Close()
	request := make([]byte, 512)
	if _, err := conn.Read(request); err != nil {
		return
	}
	status := "200 OK"
	if w.refuses != nil && w.refuses(server, request) {
		status = "503 Service Unavailable"
	}
	if w.deliver(ctx, client, server) && w.deliver(ctx, server, client) {
		if fails, _ := w.badGateway.Load(server); fails == true {
			status = "502 Bad Gateway"
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 "+status+"\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
		return
	}
	_, _ = io.Copy(io.Discard, conn) // the probe must see its timeout, and not a closed connection
}

// deliver waits until a segment has arrived, and returns false if ctx ends first.
func (w *webServers) deliver(ctx context.Context, from, to string) bool {
	for wait := segmentRetry; w.net.LosesPacket(from, to); wait *= 2 {
		if clock.Pause(ctx, wait, nil) != nil {
			return false
		}
	}
	return true
}
