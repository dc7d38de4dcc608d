package nameserver

import (
	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/rota"
)

// An answer to a question for A or AAAA counts once for each service in it: for its alias, or for its first address. One that is truncated or above the
// rate limit does not count, because the resolver asks again.

func asksForAddress(qtype uint16) bool { return qtype == dns.TypeA || qtype == dns.TypeAAAA }

// countedEndpoints has the endpoints for which an answer of lookup counts. There are several if the alias of a service leads to another service.
type countedEndpoints struct {
	keys [1 + maxAliases]traffic.Key
	size int
}

func (c *countedEndpoints) all() []traffic.Key { return c.keys[:c.size] }

// noteEndpoint notes the first record of an RRset in the answer, if it is of a service.
func (l *search) noteEndpoint(m match, rrs []dns.RR) {
	s := l.service(m.source)
	if s == nil || !asksForAddress(l.asked.qtype) {
		return
	}
	c := &l.out.counted
	switch rr := rrs[0].(type) {
	case *dns.A:
		c.keys[c.size] = traffic.AddressKey(hashOf(s.Name), rr.A)
	case *dns.AAAA:
		c.keys[c.size] = traffic.AddressKey(hashOf(s.Name), rr.AAAA)
	case *dns.CNAME:
		c.keys[c.size] = traffic.AliasKey(hashOf(s.Name), hashOf(rota.Name(rr.Target)))
	default:
		return
	}
	c.size++
}

// noteEndpoint notes the data of a service's first record in a prepared answer. wordSize octets must follow a name.
func (q *preparedQuery) noteEndpoint(rtype uint16, data []byte) {
	switch {
	case !asksForAddress(q.qtype):
	case rtype == dns.TypeCNAME:
		q.counted = traffic.AliasKey(q.hash, hashName(data[:cap(data)], len(data)))
	default:
		q.counted = traffic.AddressKey(q.hash, data)
	}
}

// countEndpoints counts a reply as it is sent, which may be nil. A key may be 0.
func (s *Server) countEndpoints(b *traffic.Batch, reply []byte, keys ...traffic.Key) {
	for _, k := range keys {
		if k != 0 && len(reply) > 0 && reply[2]&bitTC == 0 {
			s.Traffic.Count(b, k)
		}
	}
}
