// Package rfc2136 publishes records to name servers by dynamic updates (RFC 2136), which it sends itself or passes to
// nsupdate or knsupdate. It reads by signed queries and zone transfers.
//
// # Files
//
//   - The backends: rfc2136.go, nsupdate.go, servers.go, turns.go
//   - Reading: read.go, transfer.go, aliases.go, serial.go
//   - Writing: write.go, aliaswrite.go, swap.go, updateright.go
//   - The connection to one server: serverconn.go, exchange.go, serverclock.go
package rfc2136

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// Kind describes publishers of the type rfc2136.
var Kind = settings.PublisherKind{
	Type: "rfc2136", MaxRecords: bindMaxRecords, AloneReadGap: provider.ServerReadGap,
	URLKeys: []string{"transport", "plain_reads"},
	New:     func() settings.Publisher { return &Options{Transport: TransportAuto} },
}

// bindMaxRecords is the default of max-records-per-type in BIND. BIND refuses an UPDATE that would make an RRset
// larger.
const bindMaxRecords = 100

// Values of Options.Transport.
const (
	TransportAuto = "auto" // UDP, and TCP for large messages
	TransportUDP  = "udp"  // the same
	TransportTCP  = "tcp"
)

// Options configure a Backend.
type Options struct {
	Servers   []string          // host, host:port or [address]:port; the others are used if the first one does not answer
	Zones     []rota.Name       // zones of the servers; for other names the server is asked for the SOA
	Key       *provider.TSIGKey // nil: messages are not signed
	OldKey    *provider.TSIGKey // for servers that do not know Key yet, while keys are changed; nil: none
	Timeout   time.Duration     // of one exchange; 0: 3 seconds
	Transport string
	// PlainReads sends queries without a signature, for a server that forwards updates and lacks the key.
	PlainReads bool
	// NoTransfer prevents zone transfers (AXFR), which are faster for many names.
	NoTransfer bool
}

const primariesDoc = "Primary name servers, tried in order; port 53 unless given."

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.Servers(&o.Servers, "servers", settings.Required, primariesDoc)
	k.Word(&o.Transport, "transport", []string{TransportAuto, TransportUDP, TransportTCP}, "auto (default) or udp: UDP, and TCP for large messages; tcp: only TCP.")
	k.Choice(&o.NoTransfer, "zone_transfer", "off", "auto", "auto (default): many names are read by AXFR where the server allows it; off.")
	k.TSIG(&o.PlainReads)
	k.ZoneOrZones()
}

// Open returns the backend with these options.
func (o *Options) Open(c provider.Common) (provider.Backend, error) { return New(o.with(c)) }

func (o Options) with(c provider.Common) Options {
	o.Zones = c.Zones
	if len(c.Keys) > 0 {
		o.Key = &c.Keys[0]
	}
	if len(c.Keys) > 1 {
		o.OldKey = &c.Keys[1]
	}
	return o
}

// Backend uses dynamic updates (RFC 2136) with TSIG.
type Backend struct {
	o          Options
	writes     []*serverConn
	reads      []*serverConn
	current    atomic.Int64 // index of the server that answered last
	tried      atomic.Int64 // when earlier servers were last tried, in Unix nanoseconds
	background sync.WaitGroup
	queues     *serverQueues // of the first server; they also count the messages to its substitutes
	transfers  transfers
	hasRead    atomic.Bool                  // a Read has succeeded, so the servers accept the key
	readLimit  func(keys int) time.Duration // time limit of one Read

	aliases aliasMemory
}

// New checks the options. It opens no connection.
func New(o Options) (*Backend, error) {
	o.Timeout = cmp.Or(o.Timeout, 3*time.Second)
	if len(o.Servers) == 0 {
		return nil, errors.New("rfc2136: no server is configured")
	}
	keys := []*provider.TSIGKey{o.Key}
	if o.OldKey != nil {
		if o.Key == nil {
			return nil, errors.New("rfc2136: an old key needs a new one: rota never sends unsigned messages because the server does not know a key")
		}
		keys = append(keys, o.OldKey)
	}
	for _, key := range keys {
		if key == nil {
			continue
		}
		if err := key.Validate(); err != nil {
			return nil, fmt.Errorf("rfc2136: %w", err)
		}
	}
	k := &knownServers{}
	b := &Backend{o: o, transfers: transfers{off: o.NoTransfer}, readLimit: readTime}
	for _, s := range o.Servers {
		addr, err := serverAddress(s)
		if err != nil {
			return nil, fmt.Errorf("rfc2136: %w", err)
		}
		for _, key := range keys {
			stream := o.Transport == TransportTCP
			b.writes = append(b.writes, &serverConn{server: addr, key: key, timeout: o.Timeout, stream: stream, known: k})
			read := &serverConn{server: addr, key: key, timeout: o.Timeout, stream: stream, known: k}
			if o.PlainReads {
				read.key = nil
			}
			b.reads = append(b.reads, read)
		}
	}
	b.queues = queuesOf(b.writes[0].server)
	return b, nil
}

// Capabilities has FenceServer, because the server checks the prerequisites of each UPDATE.
func (b *Backend) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceServer, Atomic: true}
}

func query(name rota.Name, t rota.Type) *dns.Msg {
	m := new(dns.Msg)
	m.SetQuestion(name.String(), uint16(t))
	m.RecursionDesired = false
	m.SetEdns0(udpSize, false)
	return m
}

// Zone returns the longest configured zone with the name. If there is none, it asks the server for the SOA.
func (b *Backend) Zone(ctx context.Context, name rota.Name) (rota.Name, error) {
	if z, ok := rota.LongestZone(name, b.o.Zones); ok {
		return z, nil
	}
	none := &provider.Reason{
		Code: provider.CodeNoZone, Name: name, Text: "the server has no zone for it",
		Advice: "configure the zone, or a server that holds it",
	}
	answer, conn, err := b.ask(ctx, b.reads, query(name, rota.TypeSOA))
	if err != nil {
		if r := provider.ReasonOf(err); r.Code == provider.CodeRefused {
			none.Server = r.Server         // Knot does not sign the answer if it has no such zone
			none.Absent = b.hasRead.Load() // PowerDNS answers a wrong key in the same way
			return "", none
		}
		return "", err
	}
	none.Server, none.Absent = conn.server, true
	switch answer.Rcode {
	case dns.RcodeSuccess, dns.RcodeNameError:
	case dns.RcodeRefused, dns.RcodeNotAuth:
		return "", none
	default:
		r := conn.explain(answer, answer.Rcode, 0)
		r.Name = name
		return "", r
	}
	if !answer.Authoritative {
		return "", none
	}
	for _, rr := range slices.Concat(answer.Answer, answer.Ns) {
		if owner, err := rota.ParseName(rr.Header().Name); err == nil && owner == name && name != "." && rr.Header().Rrtype == dns.TypeCNAME {
			return b.Zone(ctx, name.Parent()) // the SOA is that of the target; a name with a CNAME is not an apex (RFC 1034 §3.6.2)
		}
		if soa, ok := rr.(*dns.SOA); ok {
			if zone, err := rota.ParseName(soa.Hdr.Name); err == nil && name.In(zone) {
				return zone, nil
			}
		}
	}
	return "", none
}

// Primaries returns the servers that take the updates.
func (o *Options) Primaries() []string { return o.Servers }
