package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/util/clientlimit"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// maxConns limits the open connections of each listener.
var maxConns = clientlimit.Limits{All: 512, PerClient: 64}

// Limits of each connection.
const (
	headerTimeout = 5 * time.Second
	readTimeout   = 15 * time.Second
	writeTimeout  = 30 * time.Second // for one answer; an event stream extends it with each event
	idleTimeout   = 60 * time.Second
	stopTimeout   = 5 * time.Second
	socketMode    = 0o660
	maxSocketPath = 107 // bytes in sun_path, see unix(7)
)

// Listen opens the unix socket and the TCP address. It replaces a socket that no process listens on; if one does, that
// is an error. After an error nothing is open. If the TCP address is in use by another program, or the machine does not
// have it yet, that is no error as long as there is a socket, since DNS does not depend on it: Run tries the address
// again.
func (s *Server) Listen(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bound {
		return errors.New("api: listens already")
	}
	if err := s.listen(ctx); err != nil {
		for _, l := range s.listeners {
			_ = l.Close()
		}
		s.listeners = nil
		return err
	}
	s.bound = true
	return nil
}

func (s *Server) listen(ctx context.Context) error {
	if s.o.Socket != "" {
		l, err := s.listenLocal(ctx)
		if err != nil {
			return fmt.Errorf("api socket %s: %w", s.o.Socket, err)
		}
		if l != nil {
			s.listeners = append(s.listeners, clientlimit.NewListener(l, maxConns))
		}
	}
	if s.o.Listen == "" {
		return nil
	}
	l, err := s.listenTCP(ctx)
	if err != nil && s.o.Socket != "" && (errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, auth.ErrNoCertificate)) {
		s.missing = err
		s.log.Warn("the API answers on its unix socket only, until that is mended", "socket", s.o.Socket, "err", err)
		return nil
	}
	if err != nil {
		return err
	}
	s.listeners = append(s.listeners, l)
	return nil
}

func (s *Server) listenTCP(ctx context.Context) (net.Listener, error) {
	if _, err := s.Auth.Certificate(); err != nil {
		return nil, err
	}
	l, err := sockets.Listen(ctx, s.o.Network, s.o.Listen)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("api.listen %s: %w: another program, or another rota, uses it: stop that one, or choose another port", s.o.Listen, syscall.EADDRINUSE)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return nil, fmt.Errorf("api.listen %s: %w: this machine has no such address", s.o.Listen, syscall.EADDRNOTAVAIL)
	case errors.Is(err, syscall.EACCES):
		return nil, fmt.Errorf("api.listen %s: not allowed: choose a port of 1024 or above, or give rota CAP_NET_BIND_SERVICE", s.o.Listen)
	case err != nil:
		return nil, fmt.Errorf("api.listen: %w", err)
	}
	return s.Auth.Listener(clientlimit.NewListener(l, maxConns)), nil
}

// listenAgain is the time between two attempts to listen on the TCP address.
const listenAgain = time.Second

// waitForAddress returns a listener as soon as the TCP address is available, or nil when ctx ends.
func (s *Server) waitForAddress(ctx context.Context) net.Listener {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(listenAgain):
		}
		if l, err := s.listenTCP(ctx); err == nil {
			s.mu.Lock()
			s.listeners, s.missing = append(s.listeners, l), nil
			s.mu.Unlock()
			return l
		}
	}
}

// Missing returns why the server does not listen on its TCP address, or nil.
func (s *Server) Missing() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.missing, s.noSocket)
}

// Addr returns the TCP address that the server listens on, or nil.
func (s *Server) Addr() net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		if a, ok := l.Addr().(*net.TCPAddr); ok {
			return a
		}
	}
	return nil
}

// Run serves until ctx ends, then gives current requests up to 5 seconds to finish and returns nil. It calls Listen if
// nobody did. A Server runs once.
func (s *Server) Run(ctx context.Context) error {
	s.mu.Lock()
	bound := s.bound
	s.mu.Unlock()
	if !bound {
		if err := s.Listen(ctx); err != nil {
			return err
		}
	}
	srv := s.httpServer()
	s.mu.Lock()
	s.serving = srv
	listeners, missing := slices.Clone(s.listeners), s.missing != nil
	s.mu.Unlock()
	g, ctx := errgroup.WithContext(ctx)
	serve := func(l net.Listener) error {
		s.log.Info("api listens", "address", l.Addr().String())
		if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("api on %s: %w", l.Addr(), err)
		}
		return nil
	}
	for _, l := range listeners {
		g.Go(func() error { return serve(l) })
	}
	if missing {
		g.Go(func() error {
			if l := s.waitForAddress(ctx); l != nil {
				return serve(l)
			}
			return nil
		})
	}
	g.Go(func() error {
		<-ctx.Done()
		close(s.Streams.closing)
		stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if err := srv.Shutdown(stop); err != nil {
			_ = srv.Close()
		}
		s.Drains.close()
		return nil
	})
	return g.Wait()
}

// Admit replaces the Admission. Event streams and snapshots of callers that lost their token, or some of its rights,
// end at once, and so do idle connections. If the certificate cannot be used, Admit returns an error and keeps the old
// TLS settings; all else is replaced.
func (s *Server) Admit(a auth.Admission) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.Auth.Replace(a)
	if s.serving != nil {
		s.serving.SetKeepAlivesEnabled(false) // closes the idle connections; ConnState closes those that become idle later, except with HTTP/2
		s.serving.SetKeepAlivesEnabled(true)
	}
	return err
}

// Certificate returns the certificate that clients get now, or nil.
func (s *Server) Certificate() *tls.Certificate {
	c, _ := s.Auth.Certificate() // Missing has the error
	return c
}

// httpServer sets the limits of all connections, also for health and metrics. Without them a client could keep a
// connection open for ever.
func (s *Server) httpServer() *http.Server {
	return &http.Server{
		Handler:           s.Handler(),
		ConnContext:       keepPeer,
		ConnState:         s.Auth.ConnState,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeader,
		ErrorLog:       slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
}
