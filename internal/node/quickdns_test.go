package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
)

// dnsHost stands for the name servers of all publishers in the faults of the network.
const dnsHost = "dns"

// madeUpServer has the zones of one publisher. The keys of its maps of faults are names of nodes: "" is for all nodes,
// "world" for clients that ask as the witness does.
type madeUpServer struct {
	provider.Backend
	write func(context.Context, *quickNode, provider.Batch) (int, error) // in place of Backend.Write; may be nil

	mu       sync.Mutex            // guards the fields below
	unread   map[string]error      // errors of reads
	refuses  map[string]error      // errors of writes
	outdated map[string]rota.RRset // answers that differ from the zone, by name of the record

	onlyKey    string // the name of the only TSIG key that may write; empty: any key, or none
	knowsOther bool   // other keys may still read
	refusesAll bool   // it answers REFUSED to every request, also to the queries of clients
}

func (s *madeUpServer) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// clearFaults ends all faults.
func (s *madeUpServer) clearFaults() {
	s.set(func() {
		s.unread, s.refuses, s.outdated = map[string]error{}, map[string]error{}, map[string]rota.RRset{}
	})
}

// madeUpBackend connects one node to a server.
type madeUpBackend struct {
	*madeUpServer
	from *quickProcess
	keys []config.Key
}

// checkKey returns the error of a server that does not accept the key of this publisher.
func (w madeUpBackend) checkKey(zone rota.Name, writes bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	accepted := w.onlyKey == "" || len(w.keys) > 0 && w.keys[0].Name.Short() == w.onlyKey
	switch {
	case w.refusesAll:
		return &provider.Reason{Code: provider.CodeRefused, Zone: zone, Text: "the server refuses the request"}
	case accepted:
		return nil
	case !w.knowsOther:
		return &provider.Reason{Code: provider.CodeBadKey, Zone: zone, Text: "the server does not know the key"}
	case writes:
		return &provider.Reason{Code: provider.CodeRefused, Zone: zone, Text: "the server refuses the update"}
	}
	return nil
}

// CheckRight returns the error that a write would have.
func (w madeUpBackend) CheckRight(_ context.Context, zone rota.Name, _ ...rota.Key) error {
	w.mu.Lock()
	err := errors.Join(w.refuses[""], w.refuses[w.from.node.name], w.from.reach(dnsHost))
	w.mu.Unlock()
	if err != nil {
		return &provider.Reason{Code: provider.CodeServfail, Transient: true, Zone: zone, Text: err.Error()}
	}
	return w.checkKey(zone, true)
}

func (w madeUpBackend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	w.mu.Lock()
	err := errors.Join(w.unread[""], w.unread[w.from.node.name], w.from.reach(dnsHost))
	w.mu.Unlock()
	if err != nil {
		return provider.Reading{}, &provider.Reason{Code: provider.CodeServfail, Transient: true, Zone: zone, Text: err.Error()}
	}
	if err := w.checkKey(zone, false); err != nil {
		return provider.Reading{}, err
	}
	return w.Backend.Read(ctx, zone, keys)
}

func (w madeUpBackend) Write(ctx context.Context, b provider.Batch) (int, error) {
	if err := w.CheckRight(ctx, b.Zone, rota.Key{}); err != nil {
		return 0, err
	}
	if w.write != nil {
		return w.write(ctx, w.from.node, b)
	}
	return w.Backend.Write(ctx, b)
}

// exchange answers like the name servers of the publishers, or asks that of the node.
func (m *quickNode) exchange(ctx context.Context, _ string, server netip.AddrPort, q *dns.Msg) (*dns.Msg, error) {
	if server.Addr().IsLoopback() && !q.RecursionDesired { // /etc/resolv.conf may name that address, too
		return m.query(q)
	}
	if m.c.exchange != nil {
		return m.c.exchange(ctx, m, server.Addr(), q)
	}
	s := m.c.servers[map[string]string{"192.0.2.53": "bind", "192.0.2.54": "slow"}[server.Addr().String()]]
	if s == nil {
		return nil, fmt.Errorf("nobody answers at %v", server)
	}
	return s.answer(ctx, q)
}

// answer returns the authoritative answer to a query.
func (s *madeUpServer) answer(ctx context.Context, q *dns.Msg) (*dns.Msg, error) {
	var unseen error
	var refuses bool
	s.set(func() { unseen, refuses = s.unread["world"], s.refusesAll })
	if unseen != nil {
		return nil, unseen
	}
	if refuses {
		return new(dns.Msg).SetRcode(q, dns.RcodeRefused), nil
	}
	a := new(dns.Msg).SetReply(q)
	a.Authoritative = true
	asked := q.Question[0]
	serial := uint32(s.Backend.(*mock.Backend).Counter() + 1)
	soa := &dns.SOA{Hdr: dns.RR_Header{Name: quickZone + ".", Rrtype: dns.TypeSOA, Class: dns.ClassINET, Ttl: 300}, Ns: "ns1." + quickZone + ".", Mbox: "hostmaster." + quickZone + ".", Serial: serial, Minttl: 30}
	name := rota.MustParseName(asked.Name)
	switch {
	case asked.Qtype == dns.TypeSOA && name.Short() == quickZone:
		a.Answer = append(a.Answer, soa)
	default:
		have, err := s.Backend.Read(ctx, quickZone+".", []rota.Key{{Name: name, Type: rota.Type(asked.Qtype)}})
		if err != nil {
			return nil, err
		}
		for _, set := range have.Sets {
			s.set(func() {
				if old, ok := s.outdated[set.Name.Short()]; ok {
					set = old
				}
			})
			for _, data := range set.Data {
				rr, err := dns.NewRR(fmt.Sprintf("%s %d IN %s %s", set.Name, set.TTL, set.Type, data))
				if err != nil {
					return nil, err
				}
				a.Answer = append(a.Answer, rr)
			}
		}
		if len(a.Answer) == 0 {
			a.Ns = []dns.RR{soa}
		}
	}
	return a, nil
}

// changeRecord changes a record at a publisher's name server, as somebody outside rota would.
func (c *quickCluster) changeRecord(publisher string, key rota.Key, data ...string) {
	c.t.Helper()
	c.editRecord(publisher, key, func(set *rota.RRset) { set.Data = data })
}

// editRecord is changeRecord for any edit, such as that of the TTL.
func (c *quickCluster) editRecord(publisher string, key rota.Key, edit func(*rota.RRset)) {
	c.t.Helper()
	back, fence := c.servers[publisher].Backend, provider.FenceKey(quickZone+".")
	have, err := back.Read(c.t.Context(), quickZone+".", []rota.Key{key, fence})
	if err != nil {
		c.t.Fatal(err)
	}
	b := provider.Batch{Zone: quickZone + "."}
	for _, set := range have.Sets {
		change := rota.Change{Old: set, New: set}
		if set.Key() == key {
			edit(&change.New)
		}
		if set.Key() == fence {
			b.Fence = change
		} else {
			b.Changes = append(b.Changes, change)
		}
	}
	if _, err := back.Write(c.t.Context(), b); err != nil {
		c.t.Fatal(err)
	}
}

// lookup finds the addresses of host names, as the resolver of the node does.
func (m *quickNode) lookup(_ context.Context, network, name string) (a discover.Answer, err error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	m.c.asked[m.name]++
	for s := range strings.FieldsSeq(m.c.hosts[name]) {
		if network == "srv" {
			a.SRV = append(a.SRV, discover.SRV{Host: s, Port: 80, Weight: 1})
		} else if x := netip.MustParseAddr(s); x.Is4() == (network == "ip4") {
			a.Addresses = append(a.Addresses, x)
		}
	}
	if a.Addresses == nil && a.SRV == nil {
		return a, errors.New("server misbehaving")
	}
	return a, nil
}
