package witness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/dnsclient"
)

// Exchange sends a query to a server over "udp" or "tcp" and returns the answer that matches. It must return when ctx
// ends.
type Exchange func(ctx context.Context, network string, server netip.AddrPort, m *dns.Msg) (*dns.Msg, error)

// Transport is the protocol of a query.
type Transport string

// Values of Transport.
const (
	UDP Transport = "udp"
	TCP Transport = "tcp"
)

const (
	askTimeout = 3 * time.Second // for one query in all
	tcpAfter   = time.Second     // then TCP is tried as well
)

// question returns a query without recursion, with a random id.
func question(name rota.Name, t uint16) *dns.Msg {
	m := new(dns.Msg)
	m.SetQuestion(name.String(), t)
	m.RecursionDesired = false
	m.SetEdns0(dnsclient.WitnessSize, false)
	return m
}

// overNetwork is the default Exchange.
func overNetwork(ctx context.Context, network string, server netip.AddrPort, m *dns.Msg) (*dns.Msg, error) {
	return dnsclient.Client{}.Exchange(ctx, network, server.String(), m)
}

// errNotAsked means that a query was not sent because too many others came before it.
var errNotAsked = errors.New("not asked in time")

// exchange sends a query within the limits of this witness. It also returns how long the answer took.
func (w *Witness) exchange(ctx context.Context, t Transport, server netip.AddrPort, m *dns.Msg) (answer *dns.Msg, rtt time.Duration, err error) {
	if err := w.limit(server).Wait(ctx); err != nil {
		return nil, 0, fmt.Errorf("%w: %w", errNotAsked, err)
	}
	select {
	case w.slots <- struct{}{}:
		defer func() { <-w.slots }()
	case <-ctx.Done():
		return nil, 0, fmt.Errorf("%w: %w", errNotAsked, ctx.Err())
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	start := time.Now()
	answer, err = w.o.Exchange(ctx, string(t), server, m)
	if err == nil && m.IsEdns0() != nil && answer.IsEdns0() == nil {
		switch answer.Rcode {
		case dns.RcodeFormatError, dns.RcodeNotImplemented, dns.RcodeServerFailure: // perhaps without EDNS (RFC 6891 §7, RFC 2671 §5.3)
			plain := m.Copy()
			plain.Extra = nil
			if again, err := w.o.Exchange(ctx, string(t), server, plain); err == nil {
				answer = again
			}
		}
	}
	if err == nil {
		w.noteAnswer(server.Addr(), time.Now())
	}
	return answer, time.Since(start), err
}

func (w *Witness) limit(server netip.AddrPort) *rate.Limiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.limits[server]
	if l == nil {
		l = rate.NewLimiter(questionsPerSecond, questionsPerSecond)
		w.limits[server] = l
	}
	return l
}

// Trouble says why there is no answer.
type Trouble string

const (
	Silent    Trouble = "silent"    // no answer in time
	Closed    Trouble = "closed"    // the connection was refused or closed
	Malformed Trouble = "malformed" // an answer that the protocol does not allow
	Blind     Trouble = "blind"     // this machine cannot ask; nothing is known about the server
)

// troubleOf classifies the error of an exchange.
func troubleOf(err error) Trouble {
	for _, e := range []error{
		syscall.ENETUNREACH, syscall.EADDRNOTAVAIL, syscall.EAFNOSUPPORT, syscall.EACCES, syscall.EPERM, syscall.EMFILE, syscall.ENFILE,
		syscall.EINVAL, context.Canceled, errNotAsked,
	} {
		if errors.Is(err, e) {
			return Blind
		}
	}
	ne, network := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, context.DeadlineExceeded), network && ne.Timeout(), errors.Is(err, syscall.EHOSTUNREACH):
		return Silent
	case errors.Is(err, dnsclient.ErrMismatch), !network && !errors.Is(err, net.ErrClosed) && isUnpack(err):
		return Malformed
	}
	return Closed
}

func isUnpack(err error) bool {
	_, ok := errors.AsType[*dns.Error](err)
	return ok
}

// Answer is a server's answer for one RRset.
type Answer struct {
	At     time.Time // when it was received
	Data   []string  // sorted, canonical
	TTL    uint32
	Alias  string // the target of a CNAME record instead
	Rcode  int
	Cut    bool   // truncated, so the data is unknown
	Serial uint32 // of the zone, just before this answer
	RTT    time.Duration

	Wildcard *Wildcard // that produced the answer; nil: none found
}

// maxData limits the records read from one RRset.
const maxData = 1024

// readRRset reads the records of a key from an authoritative answer. It ignores other names, so it does not follow
// aliases.
func readRRset(answer *dns.Msg, k rota.Key) Answer {
	out := Answer{Rcode: answer.Rcode, Cut: answer.Truncated}
	for _, rr := range answer.Answer {
		h := rr.Header()
		if owner, err := rota.ParseName(h.Name); err != nil || owner != k.Name || h.Class != dns.ClassINET || len(out.Data) >= maxData {
			continue
		}
		switch {
		case h.Rrtype == uint16(k.Type):
			out.Data = append(out.Data, rdata(rr))
			out.TTL = h.Ttl
		case h.Rrtype == dns.TypeCNAME:
			out.Alias, out.TTL = rdata(rr), h.Ttl
		}
	}
	slices.Sort(out.Data)
	out.Data = slices.Compact(out.Data)
	return out
}

// rdata returns a record's data in the form of rota.RRset. An invalid name is returned unchanged, and matches nothing.
func rdata(rr dns.RR) string {
	switch rr := rr.(type) {
	case *dns.A:
		return address(rr.A.To4()).String()
	case *dns.AAAA:
		return address(rr.AAAA.To16()).String()
	case *dns.CNAME:
		return canonical(rr.Target)
	case *dns.NS:
		return canonical(rr.Ns)
	case *dns.PTR:
		return canonical(rr.Ptr)
	case *dns.SRV:
		return fmt.Sprintf("%d %d %d %s", rr.Priority, rr.Weight, rr.Port, canonical(rr.Target))
	case *dns.HTTPS: // those of rota have no value that needs quotes
		return strings.ReplaceAll(strings.TrimPrefix(rr.String(), rr.Header().String()), `"`, "")
	}
	return strings.TrimPrefix(rr.String(), rr.Header().String())
}

// address returns the address in a record, or the zero Addr.
func address(b []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(b)
	return a
}

func canonical(name string) string {
	n, err := rota.ParseName(name)
	if err != nil {
		return name
	}
	return n.String()
}

// matches reports whether an answer has the expected data. The answer must not be truncated.
func (e *Expect) matches(a Answer) bool {
	if a.Rcode != dns.RcodeSuccess && a.Rcode != dns.RcodeNameError {
		return false
	}
	switch {
	case e.isProxied(a):
		return true
	case len(e.Data) == 0 && len(e.Drop) > 0:
		return !slices.ContainsFunc(e.Drop, func(d string) bool { return slices.Contains(a.Data, d) })
	case e.OrOther && len(e.Data) > 0 && len(a.Data) == 0:
		return a.Rcode == dns.RcodeSuccess && (e.Type == rota.TypeCNAME || slices.Contains(e.Known, a.Alias))
	case e.Some && len(e.Data) > 0:
		return len(a.Data) > 0 && !slices.ContainsFunc(a.Data, func(d string) bool { return !slices.Contains(e.Data, d) })
	}
	return slices.Equal(a.Data, e.Data)
}

// isProxied reports whether an answer comes from the provider's proxy, or from a CNAME that it has replaced by addresses. Then it does not show the records.
func (e *Expect) isProxied(a Answer) bool {
	if !e.hasProxy || a.Rcode != dns.RcodeSuccess {
		return false
	}
	if e.Type == rota.TypeCNAME || len(a.Data) == 0 {
		return e.Type == rota.TypeCNAME && len(a.Data) == 0 // the addresses of the name show whether it was written
	}
	isAddress := e.Type == rota.TypeA || e.Type == rota.TypeAAAA
	isFlattened := e.atApex && len(e.Data) == 0
	isOfOrigin := func(d string) bool {
		return slices.Contains(e.Data, d) || slices.Contains(e.Known, d) || slices.Contains(e.Drop, d)
	}
	return isAddress && (e.proxied || isFlattened) && !slices.ContainsFunc(a.Data, isOfOrigin)
}

// unexpected returns data in an answer that is neither wanted nor known.
func (e *Expect) unexpected(a Answer) []string {
	if len(e.Data) == 0 && len(e.Drop) > 0 {
		return nil // other data of that RRset does not belong to rota
	}
	if e.Type == rota.TypeSRV || e.Type == rota.TypeHTTPS {
		return nil // their data changes with health, so Known cannot have all that rota has published
	}
	var out []string
	for _, d := range a.Data {
		if !slices.Contains(e.Data, d) && !slices.Contains(e.Known, d) && !slices.Contains(e.Drop, d) {
			out = append(out, d)
		}
	}
	return out
}
