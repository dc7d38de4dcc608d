package witness

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// askRound asks one server once: for the zone, and for pending changes over UDP. Over TCP it asks only for what UDP
// shows, or for everything if UDP does not answer.
func (z *zone) askRound(ctx context.Context, s *serverState, audit bool) {
	begin := time.Now()
	z.mu.Lock()
	discards := z.discards
	z.mu.Unlock()
	z.askOthers(s)
	z.askOver(ctx, UDP, s, audit)
	if audit || len(z.keysToAsk(s, TCP, false)) > 0 || z.hasProblem(s) {
		z.askOver(ctx, TCP, s, audit)
	}
	z.askFence(ctx, s, audit)
	alone := !z.w.answeredSince(s.Addr.Addr(), begin)
	z.checkResolver(ctx)
	if ctx.Err() != nil {
		return
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	s.round++
	if audit && !s.hasNoAnswer() {
		s.readAfter = discards
	}
	s.othersSilent = alone
	z.updateFindings(time.Now())
}

// askOthers asks the other servers too while this one does not answer. If none of them does, this machine may be
// offline.
func (z *zone) askOthers(s *serverState) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if s.replies[UDP].Trouble != Silent {
		return
	}
	for _, o := range z.servers {
		if o.replies[UDP].Trouble != Silent {
			o.askSoon()
		}
	}
}

// hasProblem reports whether the server has a problem. Then both transports are asked, to confirm it.
func (z *zone) hasProblem(s *serverState) bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	for c := range z.problems {
		if c.addr == s.Addr {
			return true
		}
	}
	return s.replies[UDP].hasNoZone()
}

// askOver asks a server over one transport.
func (z *zone) askOver(ctx context.Context, t Transport, s *serverState, audit bool) {
	keys := z.keysToAsk(s, t, audit)
	got := z.askSOA(ctx, t, s.Server)
	if audit && got.Zone {
		z.askApex(ctx, t, s.Server, &got)
	}
	if ctx.Err() != nil {
		return
	}
	z.record(s, t, got, nil)
	if !got.Zone {
		return
	}
	// As long as the first change is missing, the others probably are too, so they are not asked for.
	if len(keys) > 0 && !audit {
		if !z.askRRsets(ctx, t, s, keys[:1], got.Serial) {
			return
		}
		keys = keys[1:]
	}
	z.askRRsets(ctx, t, s, keys, got.Serial)
}

// keysToAsk returns the RRsets to ask a server for: pending changes, beginning with another one in each round. In an
// audit it adds a part of all RRsets, the same for all servers.
func (z *zone) keysToAsk(s *serverState, t Transport, audit bool) []rota.Key {
	z.mu.Lock()
	defer z.mu.Unlock()
	var out []rota.Key
	for _, f := range z.pending {
		_, seen := f.shownAt[path{s.Addr, t}]
		_, shown := f.shownAt[path{s.Addr, UDP}]
		if cut := f.truncated[path{s.Addr, UDP}]; !seen && (t == UDP && !cut || t == TCP && (shown || cut || s.replies[UDP].hasNoZone())) {
			out = append(out, f.Expect.Key)
		}
	}
	for c := range z.problems {
		if c.addr == s.Addr && c.key.Name != "" && !slices.Contains(out, c.key) {
			out = append(out, c.key)
		}
	}
	if n := len(out); n > 1 {
		first := int(s.round % uint64(n))
		out = slices.Concat(out[first:], out[:first])
	}
	out = out[:min(len(out), sampleSize)]
	if audit {
		for _, k := range z.auditKeys() {
			if !slices.Contains(out, k) && len(out) < 2*sampleSize {
				out = append(out, k)
			}
		}
	}
	return out
}

// auditKeys returns the RRsets to audit in this period.
func (z *zone) auditKeys() []rota.Key {
	keys := z.keys
	if z.subject.OnlyServers {
		keys = z.unjudged
	}
	n := len(keys)
	if n <= sampleSize {
		return keys
	}
	first := int(time.Now().UnixNano()/int64(z.subject.Every)*sampleSize%int64(n)+int64(n)) % n
	part := keys[first:min(first+sampleSize, n)]
	return slices.Concat(part, keys[:sampleSize-len(part)])
}

// askSOA asks for the SOA record.
func (z *zone) askSOA(ctx context.Context, t Transport, s Server) Reply {
	answer, rtt, err := z.w.exchange(ctx, t, s.Addr, question(z.id.zone, dns.TypeSOA))
	out := Reply{At: time.Now(), RTT: rtt}
	if err != nil {
		out.Trouble, out.Text = troubleOf(err), text.CleanReason("%v", err)
		return out
	}
	out.Rcode, out.AA, out.Cut = answer.Rcode, answer.Authoritative, answer.Truncated && t == UDP
	if answer.Authoritative {
		z.w.noteAuthority(s.Addr)
	}
	out.Resolver = !answer.Authoritative && answer.RecursionAvailable
	for _, rr := range answer.Answer {
		if soa, ok := rr.(*dns.SOA); ok && canonical(soa.Hdr.Name) == z.id.zone.String() {
			out.Serial, out.Zone = soa.Serial, out.AA && out.Rcode == dns.RcodeSuccess
			out.Denial = min(soa.Hdr.Ttl, soa.Minttl)
			out.SOA, out.Cut = soa, false
		}
	}
	for _, rr := range answer.Ns {
		if soa, ok := rr.(*dns.SOA); ok && out.AA && !out.Zone && canonical(soa.Hdr.Name) != z.id.zone.String() {
			out.OnlyParent = true
		}
	}
	return out
}

// askApex asks for the NS records and, if the parent has DS records, for the keys.
func (z *zone) askApex(ctx context.Context, t Transport, s Server, into *Reply) {
	z.mu.Lock()
	signed := z.delegation.Signed
	z.mu.Unlock()
	if answer, _, err := z.w.exchange(ctx, t, s.Addr, question(z.id.zone, dns.TypeNS)); err == nil && answer.Authoritative && !answer.Truncated {
		into.NS = nsOf(answer, z.id.zone)
	}
	if !signed || t != TCP {
		return
	}
	answer, _, err := z.w.exchange(ctx, t, s.Addr, question(z.id.zone, dns.TypeDNSKEY))
	if err != nil || !answer.Authoritative || answer.Rcode != dns.RcodeSuccess || answer.Truncated {
		return
	}
	into.Asked = true
	for _, rr := range answer.Answer {
		if k, ok := rr.(*dns.DNSKEY); ok && canonical(k.Hdr.Name) == z.id.zone.String() && len(into.Keys) < maxDS {
			into.Keys = append(into.Keys, k)
		}
	}
}

// maxParallel limits the queries that wait for one server.
const maxParallel = 8

// askRRsets asks for RRsets, stores the answers and reports whether all are as expected.
func (z *zone) askRRsets(ctx context.Context, t Transport, s *serverState, keys []rota.Key, serial uint32) bool {
	right := make([]bool, len(keys))
	slots := make(chan struct{}, maxParallel)
	var wg sync.WaitGroup
	for i, k := range keys {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			a, trouble, text := z.askRRset(ctx, t, s.Server, k)
			if ctx.Err() != nil {
				return
			}
			if trouble == Silent && t == UDP {
				// The server has just answered over UDP, so this answer was lost, or a firewall drops large ones. TCP
				// will show it.
				a, trouble = Answer{At: time.Now(), Cut: true}, ""
			}
			if trouble != "" {
				z.record(s, t, Reply{At: time.Now(), Trouble: trouble, Text: text}, nil)
				return
			}
			a.Serial = serial
			right[i] = z.record(s, t, Reply{}, map[rota.Key]*Answer{k: &a})
		})
	}
	wg.Wait()
	return !slices.Contains(right, false)
}

func (z *zone) askRRset(ctx context.Context, t Transport, s Server, k rota.Key) (Answer, Trouble, string) {
	answer, rtt, err := z.w.exchange(ctx, t, s.Addr, question(k.Name, uint16(k.Type)))
	if err != nil {
		return Answer{}, troubleOf(err), text.CleanReason("%v", err)
	}
	a := readRRset(answer, k)
	a.At, a.RTT = time.Now(), rtt
	a.Wildcard = z.wildcard(ctx, t, s, k, a)
	return a, "", ""
}
