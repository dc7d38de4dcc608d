package nameserver

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/util/clientlimit"
)

const (
	dohType    = "application/dns-message"
	dohMost    = 8 << 10 // octets of a query, and of the header of a request
	dohStreams = 100     // requests at the same time in one connection: the least that RFC 9113 §6.5.2 recommends
)

// serveHTTPS answers requests until ctx ends.
func (s *Server) serveHTTPS(ctx context.Context, l tlsListener) error {
	fd, err := descriptorOf(l) // an http.Server closes its listener, and the next server needs this one
	if err != nil {
		return err
	}
	own, err := socketOf(fd, net.FileListener)
	syscall.Close(fd)
	if err != nil {
		return err
	}
	var conns httpsConns
	var answering sync.RWMutex
	defer answering.Lock() // with HTTP/2, handlers may outlive their connection
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if ctx.Err() != nil {
				w.Header().Set("Connection", "close")
			}
			if answering.TryRLock() {
				defer answering.RUnlock()
				s.answerHTTP(w, r, l.Path)
			}
		}),
		ReadTimeout: s.opts.IOTimeout, WriteTimeout: s.opts.IOTimeout + s.opts.IdleTimeout, IdleTimeout: s.opts.IdleTimeout, MaxHeaderBytes: dohMost,
		HTTP2:     &http.HTTP2Config{MaxConcurrentStreams: dohStreams, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerConnection: 64 << 10, WriteByteTimeout: s.opts.IOTimeout},
		ConnState: conns.follow, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	limited := clientlimit.NewListener(own, clientlimit.Limits{All: s.opts.MaxTCP, PerClient: s.opts.MaxClient})
	defer context.AfterFunc(ctx, func() { limited.Close() })()
	err = server.Serve(tls.NewListener(limited, l.tlsConfig(s, "h2", "http/1.1")))
	if conns.finish(); ctx.Err() != nil {
		return nil
	}
	return err
}

// httpsConns are the connections of an http.Server. Its Shutdown would drop the first request of new ones, and its Close would wait five seconds for each client that
// does not read.
type httpsConns struct {
	all  sync.Map // of *tls.Conn
	open sync.WaitGroup
}

func (h *httpsConns) follow(c net.Conn, state http.ConnState) {
	clientlimit.ConnState(c, state)
	switch state {
	case http.StateNew:
		if _, known := h.all.LoadOrStore(c, nil); !known {
			h.open.Add(1)
		}
	case http.StateClosed:
		if _, known := h.all.LoadAndDelete(c); known {
			h.open.Done()
		}
	}
}

// finish waits for the end of the connections, and closes those that are left after lastWriteTime.
func (h *httpsConns) finish() {
	defer time.AfterFunc(lastWriteTime, func() {
		for c := range h.all.Range {
			c.(*tls.Conn).NetConn().Close()
		}
	}).Stop()
	h.open.Wait()
}

func (s *Server) answerHTTP(w http.ResponseWriter, r *http.Request, path string) {
	packet, status := queryOf(r, path)
	if status != http.StatusOK {
		w.Header().Set("Allow", "GET, POST")
		http.Error(w, fmt.Sprintf("send a DNS query of at most %d bytes to %s, as %s (RFC 8484)", dohMost, path, dohType), status)
		return
	}
	send := func(message []byte) bool {
		w.Header().Set("Content-Type", dohType)
		w.Header().Set("Content-Length", strconv.Itoa(len(message)))
		w.Header().Set("Cache-Control", fmt.Sprint("private, max-age=", leastTTL(message))) // private: the answer may depend on the client
		_, err := w.Write(message)
		return err == nil
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // that of a TCP connection
	switch reply, what := s.serve(packet, from, viaHTTPS); {
	case reply != nil:
		var batch traffic.Batch
		s.countEndpoints(&batch, reply, what.counted.all()...)
		s.Traffic.Flush(&batch)
		send(reply)
	case what.slow == nil:
		http.Error(w, "this is not a DNS query", http.StatusBadRequest)
	case what.slow.admit(s, send):
		what.slow.runAdmitted(r.Context(), s, send)
	}
}

// queryOf returns the message of a request, or an HTTP status that says why it has none.
func queryOf(r *http.Request, path string) (packet []byte, status int) {
	var err error
	switch {
	case r.URL.Path != path:
		return nil, http.StatusNotFound
	case r.Method == http.MethodGet:
		packet, err = base64.RawURLEncoding.DecodeString(r.URL.Query().Get("dns"))
	case r.Method != http.MethodPost:
		return nil, http.StatusMethodNotAllowed
	case r.Header.Get("Content-Type") != dohType:
		return nil, http.StatusUnsupportedMediaType
	default:
		packet, err = io.ReadAll(io.LimitReader(r.Body, dohMost+1))
	}
	switch {
	case err != nil:
		return nil, http.StatusBadRequest
	case len(packet) > dohMost:
		return nil, http.StatusRequestEntityTooLarge
	}
	return packet, http.StatusOK
}

// leastTTL returns the least TTL of an answer, or 0 if it has no records.
func leastTTL(reply []byte) uint32 {
	var ttls []uint32
	for off, r, ok := skipRecord(reply, endOfQuestion(reply)); ok; off, r, ok = skipRecord(reply, off) {
		if r.rtype != dns.TypeOPT {
			ttls = append(ttls, r.ttl)
		}
	}
	if ttls == nil {
		return 0
	}
	return slices.Min(ttls)
}
