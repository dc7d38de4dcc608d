package nameserver

import (
	"cmp"
	"context"
	"encoding/binary"
	"iter"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Transfers is the part of a Server that keeps secondaries up to date. Neither queries nor Refresh wait for it.
type Transfers struct {
	server  *Server
	rules   atomic.Pointer[map[rota.Name]TransferRule]
	changed wakeup // the rules or the source

	comparing   sync.Mutex   // guards the next two
	last        *source      // nil: no zone is transferred
	differences []difference // of all zones up to last, oldest first; elements never change

	secondaries sync.Map // *secondary by secondaryID; only run changes it

	whole, incremental atomic.Uint64 // see Sent
}

// SetRules replaces the rules, by zone. Their keys come from Server.SetTSIGKeys.
func (t *Transfers) SetRules(rules map[rota.Name]TransferRule) {
	t.rules.Store(&rules)
	t.changed.signal()
}

func (t *Transfers) currentRules() map[rota.Name]TransferRule {
	if t == nil || t.rules.Load() == nil {
		return nil
	}
	return *t.rules.Load()
}

// Sent returns how many replies had a whole zone, and how many had differences.
func (t *Transfers) Sent() (whole, incremental uint64) { return t.whole.Load(), t.incremental.Load() }

// Secondaries returns what is known of all that are notified, sorted by zone and address.
func (t *Transfers) Secondaries() (all []SecondaryStatus) {
	for _, x := range t.secondaries.Range {
		all = append(all, *x.(*secondary).status.Load())
	}
	slices.SortFunc(all, func(a, b SecondaryStatus) int { return cmp.Or(cmp.Compare(a.Zone, b.Zone), a.Addr.Compare(b.Addr)) })
	return all
}

// Secondary returns the status of one secondary, which is zero before its first NOTIFY.
func (t *Transfers) Secondary(zone rota.Name, addr netip.AddrPort) SecondaryStatus {
	if x, ok := t.secondaries.Load(secondaryID{zone, addr}); ok {
		return *x.(*secondary).status.Load()
	}
	return SecondaryStatus{}
}

// run follows the source and the rules until ctx ends. It finds the differences also if no secondary asks this node: the next transfer may come here.
func (t *Transfers) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	clients := map[netip.AddrPort]*notifyClient{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.changed:
		}
		rules := t.currentRules()
		for key, x := range t.secondaries.Range {
			if id := key.(secondaryID); !slices.Contains(rules[id.Zone].Notify, id.Addr) {
				x.(*secondary).stop()
				t.secondaries.Delete(id)
			}
		}
		now, _ := t.catchUp(ctx)
		for zone, rule := range rules {
			z, no := now.version(zone)
			next := &offer{soa: z.soa, key: rule.Key, withheld: no}
			for _, addr := range rule.Notify {
				id := secondaryID{zone, addr}
				if x, ok := t.secondaries.Load(id); ok {
					x.(*secondary).setOffer(next)
					continue
				}
				if clients[addr] == nil {
					clients[addr] = &notifyClient{t.server, addr, make(chan struct{}, maxExchanges)}
				}
				x := &secondary{secondaryID: id, exchange: clients[addr].exchange, log: t.server.log}
				x.start(ctx, next, &running)
				t.secondaries.Store(id, x)
			}
		}
	}
}

// TransferRule says who may transfer a zone. Both the key and the address must fit.
type TransferRule struct {
	Key     rota.Name
	Clients []netip.Prefix
	Notify  []netip.AddrPort
}

// transferSize is how many octets of records a message has, unless one record is larger. Names after that cannot be the target of compression.
const transferSize = 1 << 14

// allows returns why a sender may not transfer a zone, or nil. t may be nil.
func (t *Transfers) allows(zone rota.Name, from sender) *refusal {
	rule, ok := t.currentRules()[zone]
	switch {
	case !ok:
		return refusef(dns.RcodeRefused, "the file of this node has no transfer for this zone")
	case from.sig.keyName() != rule.Key:
		return refusef(dns.RcodeRefused, "it must be signed with the key %s", rule.Key.Short())
	case !slices.ContainsFunc(rule.Clients, func(p netip.Prefix) bool { return p.Contains(from.addr.Unmap().WithZone("")) }):
		return refusef(dns.RcodeRefused, "%s is neither in transfer.notify nor in transfer.allow", from.addr.Unmap())
	}
	return nil
}

// refusesRefresh returns why a secondary gets no SOA record, or nil. The record would tell it that its copy is good for the whole time of expire.
func (t *Transfers) refusesRefresh(c *zoneIndex, st *state.State, zone rota.Name, from sender) *refusal {
	if t.allows(zone, from) != nil {
		return nil
	}
	_, no := (&source{index: c, state: st}).version(zone)
	return no
}

// transferRequest is a query for AXFR (RFC 5936) or IXFR (RFC 1995).
type transferRequest struct {
	reply *dns.Msg // without answers
	from  sender
	size  int // of the largest reply

	// Set by check.
	zone        rota.Name
	incremental bool
	serial      uint32 // that the client of an IXFR has
}

func (r *transferRequest) String() string {
	q := r.reply.Question[0]
	return dns.TypeToString[q.Qtype] + " of " + q.Name
}

// respondTransfer is respondUnsigned for a transfer.
func respondTransfer(c *zoneIndex, packet []byte, r *transferRequest) ([]byte, outcome) {
	if no := r.check(c, packet); no != nil {
		return no.pack(r.reply, r.String())
	}
	busy := func() []byte {
		reply, _ := r.refuse(&refusal{rcode: dns.RcodeServerFailure})
		return reply
	}
	run := func(ctx context.Context, _ *Server, send sendFunc) (what outcome) {
		if no := r.run(ctx, send); no != nil {
			var reply []byte
			reply, what = r.refuse(no)
			send(reply)
		}
		what.view = c.views[r.zone]
		return what
	}
	return nil, outcome{slow: &slowRequest{kind: slowTransfer, busy: busy, run: run}}
}

func (r *transferRequest) refuse(no *refusal) ([]byte, outcome) {
	reply, what := no.pack(r.reply, r.String())
	return r.from.sig.sign(reply), what
}

// check reads a packet that readQuery has accepted.
func (r *transferRequest) check(c *zoneIndex, packet []byte) *refusal {
	r.zone, r.incremental = nameAt(packet, headerSize), r.reply.Question[0].Qtype == dns.TypeIXFR
	if r.from.sig != nil && c.views[r.zone] == nil {
		return refusef(dns.RcodeNotAuth, "this node has no such zone")
	}
	if no := r.from.transfers.allows(r.zone, r.from); no != nil {
		return no
	}
	if via := r.from.via; !via.carriesTransfers() && (via != viaUDP || !r.incremental) {
		return refusef(dns.RcodeRefused, "it needs TCP, or TLS 1.3 with the protocol name (ALPN) dot")
	}
	var ok bool
	if r.serial, ok = clientSerial(packet); r.incremental && !ok {
		return refusef(dns.RcodeFormatError, "the authority section must have the zone's SOA record")
	}
	return nil
}

// clientSerial returns the serial in the authority section of a query that readQuery has accepted (RFC 1995 §3).
func clientSerial(p []byte) (serial uint32, ok bool) {
	const numbers = 5 * 4 // octets at the end of an SOA record
	h, _ := readHeader(p)
	off, _ := skipName(p, headerSize, false)
	off += questionSize
	_, r, _ := skipRecord(p, off)
	end, hasServer := skipName(r.data, 0, true)
	end, hasMailbox := skipName(r.data, end, true)
	if h.counts[2] != 1 || r.rtype != dns.TypeSOA || !hasServer || !hasMailbox || end+numbers != len(r.data) || nameAt(p, off) != nameAt(p, headerSize) {
		return 0, false
	}
	return binary.BigEndian.Uint32(r.data[end:]), true
}

// run sends the replies, all from one source. It holds no lock meanwhile.
func (r *transferRequest) run(ctx context.Context, send sendFunc) *refusal {
	now, differences := r.from.transfers.catchUp(ctx)
	z, no := now.version(r.zone)
	if no != nil {
		return no
	}
	var records []dns.RR
	if r.incremental {
		records = z.since(r.serial, differences)
	}
	// Over UDP the SOA record alone makes the client ask again over TCP (RFC 1995 §2).
	switch udp := r.from.via == viaUDP; {
	case len(records) == 1, udp && (records == nil || sizeOf(records) > transferSize || r.message(records).Len()+r.from.sig.size() > r.size):
		return r.sendOne(ctx, []dns.RR{z.soa}, send)
	case records != nil:
		r.from.transfers.incremental.Add(1)
		return r.sendAll(ctx, slices.Values(records), send)
	}
	r.from.transfers.whole.Add(1)
	return r.sendAll(ctx, z.all, send)
}

// sizeOf returns the octets of records without compression.
func sizeOf(records []dns.RR) int { return (&dns.Msg{Answer: records}).Len() - headerSize }

func (r *transferRequest) sendAll(ctx context.Context, records iter.Seq[dns.RR], send sendFunc) *refusal {
	var part []dns.RR
	size := 0
	for rr := range records {
		n := dns.Len(rr)
		if size+n > transferSize && len(part) > 0 {
			if no := r.sendOne(ctx, part, send); no != nil {
				return no
			}
			part, size = part[:0], 0
		}
		part, size = append(part, rr), size+n
	}
	return r.sendOne(ctx, part, send)
}

func (r *transferRequest) sendOne(ctx context.Context, records []dns.RR, send sendFunc) *refusal {
	packed, err := r.message(records).Pack()
	switch {
	case ctx.Err() != nil:
		return refusef(dns.RcodeServerFailure, "the node stops")
	case err != nil:
		return refusef(dns.RcodeServerFailure, "records from %s on: %v", records[0].Header().Name, err)
	case len(packed)+r.from.sig.size() > r.size:
		return refusef(dns.RcodeServerFailure, "a record of %s is too large for a message", records[0].Header().Name)
	case !send(r.from.sig.sign(packed)):
		return refusef(dns.RcodeServerFailure, "the client has stopped reading")
	}
	return nil
}

func (r *transferRequest) message(records []dns.RR) *dns.Msg {
	m := *r.reply
	m.Authoritative, m.Compress, m.Answer = true, true, records
	return &m
}
