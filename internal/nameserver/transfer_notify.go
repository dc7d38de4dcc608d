package nameserver

import (
	"cmp"
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

const (
	notifyGap  = 200 * time.Millisecond // changes within it share a NOTIFY; it leaves most of a second for the transfer
	firstCheck = 500 * time.Millisecond // after a change, so that it arrives within a second even if one NOTIFY is lost; the pause doubles while the secondary lags
	slowCheck  = 4 * time.Second        // the longest of these pauses
	quietCheck = time.Minute            // without changes
	lagLimit   = 10 * time.Second       // a longer lag is a problem
)

type secondaryID struct {
	Zone rota.Name
	Addr netip.AddrPort
}

// SecondaryStatus is the result of the last check of a secondary.
type SecondaryStatus struct {
	secondaryID
	Asked  time.Time // zero: not yet
	Serial uint32    // 0: it shows none
	Since  time.Time // of its lag; zero: none is known

	// These are set only if the lag is too long.
	Ahead           bool // it has shown the same higher serial twice; one reply may be forged
	Problem, Advice string
}

// offer is the version of a zone that secondaries should have.
type offer struct {
	soa      *dns.SOA // nil if it is withheld
	key      rota.Name
	withheld *refusal
}

// serial returns 0 if the zone is withheld.
func (o *offer) serial() uint32 {
	if o.soa == nil {
		return 0
	}
	return o.soa.Serial
}

// secondary sends NOTIFY (RFC 1996) for one zone to one address, until the SOA record there has the serial.
type secondary struct {
	secondaryID
	exchange func(ctx context.Context, m *dns.Msg, key rota.Name) (*dns.Msg, error) // as notifyClient.exchange
	log      *slog.Logger

	// Set by start.
	stop                   func()
	unannounced, unchecked wakeup
	offered                atomic.Pointer[offer]
	status                 atomic.Pointer[SecondaryStatus]

	// Only for watch.
	awaited uint32 // the serial that was offered when its lag began
	seen    bool   // it has shown a serial before
}

func (s *secondary) start(ctx context.Context, first *offer, running *sync.WaitGroup) {
	ctx, s.stop = context.WithCancel(ctx)
	s.unannounced, s.unchecked = make(wakeup, 1), make(wakeup, 1)
	s.status.Store(&SecondaryStatus{secondaryID: s.secondaryID})
	s.setOffer(first)
	running.Go(func() { s.announce(ctx, running) })
	running.Go(func() { s.watch(ctx) })
}

func (s *secondary) setOffer(next *offer) {
	if was := s.offered.Swap(next); was == nil || was.serial() != next.serial() {
		s.unannounced.signal()
		s.unchecked.signal()
	}
}

// announce sends the first NOTIFY for each change. It waits for no reply, because a lost one would delay the next change.
func (s *secondary) announce(ctx context.Context, running *sync.WaitGroup) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.unannounced:
		}
		if o := s.offered.Load(); o.withheld == nil {
			running.Go(func() { _ = s.notify(ctx, o) }) // watch repeats it
			sleep(ctx, notifyGap, nil)
		}
	}
}

func (s *secondary) notify(ctx context.Context, o *offer) error {
	m := new(dns.Msg).SetNotify(s.Zone.String())
	m.Answer = []dns.RR{o.soa}
	_, err := s.exchange(ctx, m, o.key)
	return err
}

// watch checks the secondary until ctx ends.
func (s *secondary) watch(ctx context.Context) {
	for pause := firstCheck; sleep(ctx, pause, nil); {
		was := s.status.Load()
		now := s.check(ctx, was.Since)
		switch {
		case ctx.Err() != nil:
			return
		case was.Problem == "" && now.Problem != "":
			s.log.Warn("a secondary lags", "zone", s.Zone.Short(), "server", s.Addr.String(), "finding", now.Problem, "advice", now.Advice)
		case was.Problem != "" && now.Problem == "":
			s.log.Info("a secondary no longer lags", "zone", s.Zone.Short(), "server", s.Addr.String())
		}
		s.status.Store(&now)
		if pause = min(2*pause, slowCheck); now.Since.IsZero() {
			pause = firstCheck
			sleep(ctx, quietCheck, s.unchecked)
		}
	}
}

// check asks for the serial, and repeats NOTIFY if it is not the offered one. since is as in the last status.
func (s *secondary) check(ctx context.Context, since time.Time) SecondaryStatus {
	o, out := s.offered.Load(), SecondaryStatus{secondaryID: s.secondaryID, Asked: time.Now()}
	var unseen error
	out.Serial, unseen = s.askSerial(ctx)
	s.seen = s.seen || unseen == nil
	ahead := unseen == nil && isNewer(out.Serial, s.offered.Load().serial())
	has := func(serial uint32) bool {
		return unseen == nil && !ahead && serial != 0 && !isNewer(serial, out.Serial)
	}
	if since.IsZero() || has(s.awaited) { // with many changes it may always lack the last one
		since, s.awaited = out.Asked, o.serial()
	}
	problem := fmt.Sprintf("stays at serial %d while this node has %d", out.Serial, o.serial())
	advice := "see its log for failed transfers"
	switch {
	case o.withheld != nil:
		problem, advice = "gets no transfers from this node", o.withheld.why
	case has(o.serial()):
		return out
	case ahead:
		problem = fmt.Sprintf("has serial %d, so it ignores the lower serial %d of this node", out.Serial, o.serial())
		advice = "if this lasts, check that it has no other primary, and force a transfer there (rndc retransfer, knotc zone-retransfer, nsd-control force_transfer)"
	default:
		if unseen != nil {
			problem = "shows no serial (" + unseen.Error() + ")"
		}
		if err := s.notify(ctx, o); err != nil {
			problem += ", and NOTIFY fails (" + err.Error() + ")"
			advice = "check that UDP reaches it, and that it has this node as a primary with the key " + o.key.Short()
		} else if !s.seen && !errors.Is(unseen, rcodeError(dns.RcodeServerFailure)) {
			return out // an address may take NOTIFY but no queries, which proves nothing
		}
	}
	if out.Since = since; out.Asked.Sub(since) >= lagLimit {
		out.Problem, out.Advice = problem, advice
		out.Ahead = ahead && o.withheld == nil && s.status.Load().Serial == out.Serial
	}
	return out
}

func (s *secondary) askSerial(ctx context.Context) (uint32, error) {
	m := new(dns.Msg).SetQuestion(s.Zone.String(), dns.TypeSOA).SetEdns0(ednsSize, false)
	m.RecursionDesired = false
	reply, err := s.exchange(ctx, m, "")
	if err != nil {
		return 0, err
	}
	for _, rr := range reply.Answer {
		if soa, ok := rr.(*dns.SOA); ok && reply.Authoritative {
			return soa.Serial, nil
		}
	}
	return 0, errors.New("no authoritative SOA record")
}

const (
	exchangeTimeout = 2 * time.Second
	maxExchanges    = 64 // with one address at the same time; each has a socket
)

var errNoReply = errors.New("no reply")

// rcodeError is the rcode of a reply.
type rcodeError int

func (e rcodeError) Error() string {
	return cmp.Or(dns.RcodeToString[int(e)], fmt.Sprint("rcode ", int(e)))
}

// notifyClient sends the requests of all zones to one secondary.
type notifyClient struct {
	server *Server
	to     netip.AddrPort
	slots  chan struct{}
}

// exchange sends a request over UDP, signed unless key is empty. A reply other than NOERROR is an rcodeError. Its signature is not verified: the serial is the proof.
func (c *notifyClient) exchange(ctx context.Context, m *dns.Msg, key rota.Name) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return nil, errNoReply
	}
	m.Compress = true
	request, err := m.Pack()
	if err != nil {
		return nil, err
	}
	conn, err := dialFrom(c.server.Addrs(), c.to)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	_, err = conn.Write(c.server.tsigKeys.Load().signRequest(request, key))
	for in := make([]byte, ednsSize); err == nil; {
		var n int
		var reply dns.Msg
		if n, err = conn.Read(in); err != nil || reply.Unpack(in[:n]) != nil || reply.Id != m.Id || !reply.Response {
			continue
		}
		if reply.Rcode != dns.RcodeSuccess {
			return nil, rcodeError(reply.Rcode)
		}
		return &reply, nil
	}
	if ctx.Err() != nil {
		return nil, errNoReply
	}
	return nil, cause(err)
}

// signRequest appends a TSIG record, if there is a key with this name.
func (k *TSIGKeys) signRequest(request []byte, name rota.Name) []byte {
	key := (*k)[name]
	hash := tsigHashes[key.Algorithm]
	if hash == nil {
		return request
	}
	h, _ := readHeader(request)
	t := tsig{name: name, algorithm: key.Algorithm, signed: time.Now().Unix(), fudge: maxFudge, id: h.id}
	t.mac = macOf(hmac.New(hash, key.Secret), request, t.variables())
	countAdditional(request, 1)
	return append(request, t.record()...)
}

// dialFrom returns a socket with one of the listening addresses, because a secondary ignores all others (RFC 1996 §3.10). It prefers that of the route.
func dialFrom(listening []netip.AddrPort, to netip.AddrPort) (*net.UDPConn, error) {
	listening = slices.DeleteFunc(listening, func(a netip.AddrPort) bool { return a.Addr().Is4() != to.Addr().Is4() })
	remote := net.UDPAddrFromAddrPort(to)
	if conn, err := net.DialUDP("udp", nil, remote); err == nil {
		routed := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		if slices.ContainsFunc(listening, func(a netip.AddrPort) bool { return a.Addr() == routed || a.Addr().IsUnspecified() }) {
			return conn, nil
		}
		conn.Close()
	}
	for _, a := range listening {
		if a.Addr().IsLoopback() && !to.Addr().IsLoopback() {
			continue
		}
		if conn, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a.Addr(), 0)), remote); err == nil {
			return conn, nil
		}
	}
	return nil, errors.New("no address in dns.listen has a route to it")
}
