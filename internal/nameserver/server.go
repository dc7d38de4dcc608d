package nameserver

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// Options configure a Server.
type Options struct {
	Listen      []string            // HOST:PORT; without a host: all addresses; [::]: only IPv6; empty list: DefaultListen
	Encrypted   []Encrypted         // more addresses, with TLS
	Node        string              // as in state.NodeZones
	Zones       []Zone              // of the node's file: see SetZones
	State       func() *state.State // returns the present State; called by Refresh and SetZones
	Log         *slog.Logger        // nil: nothing is logged
	MaxTCP      int                 // maximum number of TCP connections; 0: DefaultMaxTCP
	MaxClient   int                 // the same for one client, which is an IPv4 address or an IPv6 /64, unless it is exempt; 0: DefaultMaxClient
	IdleTimeout time.Duration       // until a TCP connection without a query is closed; 0: DefaultIdleTimeout
	IOTimeout   time.Duration       // for reading a query and for writing an answer; 0: DefaultIOTimeout
	Readers     int                 // goroutines for UDP for each address; 0: the number of processors
	ECS         bool                // the client is the subnet that a resolver names in its query (RFC 7871)
	PrivateKeys PrivateKeys         // of signed zones; nil: there are none
	Guards      Guards
	Doubts      *Doubts             // see SetDoubts
	Interim     *Interim            // answers until Run; nil: nobody does
	Sockets     *Sockets            // nil: the sockets end with the server
	Network     sockets.Network     // for Listen, which then has only TCP; nil: that of the operating system
	Draw        func(uint64) uint64 // random number from 0 to n-1; called by several goroutines; nil: from math/rand/v2

	ownAddresses func() []netip.Prefix // nil: those of this machine
}

// Defaults of Options.
const (
	DefaultListen      = ":53"
	DefaultMaxTCP      = 1000
	DefaultMaxClient   = 50
	DefaultIdleTimeout = 10 * time.Second
	DefaultIOTimeout   = 5 * time.Second
)

// Server answers queries over UDP, TCP, TLS and HTTPS. Call New, then Listen, then Run. The other methods can be called at any
// time after New.
type Server struct {
	// Immutable.
	Transfers *Transfers
	Updates   *Updates
	Traffic   *traffic.Meter
	opts      Options
	state     func() *state.State
	log       *slog.Logger
	cookies   cookieKey

	// Set by Listen, closed at the end of Run.
	listeners

	// Changed only while rebuild is locked, read by each query.
	rebuild sync.Mutex
	source  atomic.Pointer[source]

	file   []Zone  // guarded by rebuild
	doubts *Doubts // guarded by rebuild

	// From signLater to signInBackground.
	signWanted   wakeup
	unprepared   wakeup        // lookup has begun to answer for manyNewNames
	signRequests atomic.Uint64 // 0: all is signed

	// Changed only while guarding is locked, read by each query.
	guarding sync.Mutex
	guards   atomic.Pointer[guards]

	tsigKeys atomic.Pointer[TSIGKeys] // nil in an Interim

	conns     connTable
	slow      [len(slowMost)]atomic.Int32 // requests that run, by slowKind
	streams   sync.Pool                   // of *stream
	counters  *counters
	passing   passingSignatures
	logLimit  *rate.Limiter                    // for messages that clients can cause
	unsentLog [len(sendFailures)]*rate.Limiter // by sendFailure
}

func (o Options) withDefaults() Options {
	if len(o.Listen) == 0 {
		o.Listen = []string{DefaultListen}
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.MaxTCP = cmp.Or(o.MaxTCP, DefaultMaxTCP)
	o.MaxClient = cmp.Or(o.MaxClient, DefaultMaxClient)
	o.IdleTimeout = cmp.Or(o.IdleTimeout, DefaultIdleTimeout)
	o.IOTimeout = cmp.Or(o.IOTimeout, DefaultIOTimeout)
	o.Readers = cmp.Or(o.Readers, processors)
	if o.Draw == nil {
		o.Draw = rand.Uint64N
	}
	if o.ownAddresses == nil {
		o.ownAddresses = ownAddresses
	}
	return o
}

// newServer returns a server without anything to answer from.
func newServer(o Options) *Server {
	s := &Server{opts: o, log: o.Log, logLimit: rate.NewLimiter(rate.Every(10*time.Second), 5), cookies: newCookieKey(), counters: new(counters)}
	s.signWanted, s.unprepared = make(wakeup, 1), make(wakeup, 1)
	s.streams.New = func() any {
		return &stream{worker: worker{server: s, picker: picker{draw: o.Draw}}, in: make([]byte, tcpRoom), out: make([]byte, 0, tcpRoom)}
	}
	for why := range s.unsentLog {
		s.unsentLog[why] = rate.NewLimiter(rate.Every(unsentLogEvery), 1)
	}
	s.guards.Store(&guards{own: o.ownAddresses()})
	s.Transfers = &Transfers{server: s, changed: make(wakeup, 1)}
	s.Updates = newUpdates(s)
	s.Traffic = traffic.New(processors, hashOf)
	s.SetGuards(o.Guards)
	return s
}

// New returns a server that does not listen yet.
func New(o Options) (*Server, error) {
	nothing := &state.State{}
	if o.State == nil {
		return nil, errors.New("dns: no state to answer from")
	}
	o = o.withDefaults()
	state := func() *state.State { return cmp.Or(o.State(), nothing) }
	s := newServer(o)
	s.state, s.file, s.opts.Zones = state, o.Zones, nil
	s.doubts = o.Doubts
	s.SetTSIGKeys(nil)
	if o.Interim != nil {
		s.cookies, s.counters = o.Interim.server.cookies, o.Interim.server.counters
	}
	st := state()
	zones, ofState := s.zonesIn(st)
	s.build(st, zones, ofState, clientFinder{ecs: o.ECS})
	return s, nil
}

// Run serves until ctx ends, and then returns nil. If Listen was not called, Run calls it.
func (s *Server) Run(ctx context.Context) error {
	if len(s.tcp) == 0 {
		if err := s.Listen(); err != nil {
			return err
		}
	}
	s.opts.Interim.Stop()
	defer s.close()
	return s.answer(ctx)
}

// answer answers queries until ctx ends. The sockets stay open.
func (s *Server) answer(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, u := range s.udp {
		g.Go(func() error { return u.serve(ctx, s) })
	}
	for _, l := range s.tcp {
		g.Go(func() error { return s.accept(ctx, l) })
	}
	for _, l := range s.encrypted {
		if l.Path == "" {
			g.Go(func() error { return s.acceptEach(ctx, l.TCPListener, l.tlsConfig(s, alpnDoT)) })
		} else {
			g.Go(func() error { return s.serveHTTPS(ctx, l) })
		}
	}
	g.Go(func() error {
		s.followClock(ctx)
		return nil
	})
	g.Go(func() error {
		s.Transfers.run(ctx)
		return nil
	})
	g.Go(func() error {
		s.signInBackground(ctx)
		return nil
	})
	g.Go(func() error {
		s.followOwnAddresses(ctx)
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		s.setDeadline(time.Unix(1, 0)) // ends all waits for packets and connections
		s.conns.closeAll()
		return nil
	})
	defer s.setDeadline(time.Time{})
	return g.Wait()
}

func (s *Server) setDeadline(t time.Time) {
	for _, u := range s.udp {
		u.setDeadline(t)
	}
	for _, l := range s.streamListeners() {
		_ = l.SetDeadline(t) // fails only if it is closed
	}
}

// close closes the sockets.
func (s *Server) close() {
	for _, u := range s.udp {
		u.close()
	}
	for _, l := range s.streamListeners() {
		l.Close()
	}
}

// processors is how many the process may use.
var processors = runtime.GOMAXPROCS(0)

// busyThreads is how many threads may compute beside those that answer queries.
const busyThreads = 2

// AnswerWhileBusy lets Go use more threads than there are processors. Otherwise, while the program computes on all of them, as for a reload with many services, a query
// waits until Go interrupts a goroutine, which takes 10 to 30 ms. With more threads the kernel decides, and it prefers those that have waited. GOMAXPROCS in the
// environment overrides this. If a container may use only a part of the processors' time, nothing changes: the kernel would stop the whole process each time it used more.
func AnswerWhileBusy(getenv func(string) string) {
	if getenv("GOMAXPROCS") == "" && processors == runtime.NumCPU() {
		runtime.GOMAXPROCS(processors + busyThreads)
	}
}

// wakeup has room for one signal, so that none is lost and no sender waits.
type wakeup chan struct{}

func (w wakeup) signal() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// sleep waits for d or a signal. It returns false if ctx has ended. wake may be nil.
func sleep(ctx context.Context, d time.Duration, wake wakeup) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
