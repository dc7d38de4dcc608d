package nodetest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/sim"
)

// Zone is the zone of all publishers on simulated machines.
const Zone = "example.test"

// DNSHost stands for the name servers of all publishers in the faults of the network.
const DNSHost = "dns"

// DNSServer has the zones of one publisher. The keys of its maps of faults are names of nodes: "" is for all nodes,
// "world" for clients that ask as the witness does.
type DNSServer struct {
	provider.Backend
	OnWrite func(context.Context, *Node, provider.Batch) (int, error) // in place of Backend.Write; may be nil

	mu       sync.Mutex            // guards the fields below; see Set
	Unread   map[string]error      // errors of reads
	Refuses  map[string]error      // errors of writes
	Outdated map[string]rota.RRset // answers that differ from the zone, by name of the record

	OnlyKey    string // the name of the only TSIG key that may write; empty: any key, or none
	KnowsOther bool   // other keys may still read
	RefusesAll bool   // it answers REFUSED to every request, also to the queries of clients
}

// Set calls a function that changes or reads the faults of the server.
func (s *DNSServer) Set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// ClearFaults ends all faults.
func (s *DNSServer) ClearFaults() {
	s.Set(func() {
		s.Unread, s.Refuses, s.Outdated = map[string]error{}, map[string]error{}, map[string]rota.RRset{}
	})
}

// openDNSServers gives each publisher a server with an empty zone.
func (w *Machines) openDNSServers() {
	zones := filepath.Join(w.Dir, "zones")
	text := "- {Name: " + Zone + ", SOA: {MName: ns1, RName: hostmaster, Serial: 1}, Records: []}\n"
	w.c.Must(os.WriteFile(zones, []byte(text), 0o600))
	w.Servers = map[string]*DNSServer{}
	for _, publisher := range []string{"bind", "slow", "trial"} {
		zone, err := mock.New(mock.Options{Zones: zones})
		w.c.Must(err)
		w.Servers[publisher] = &DNSServer{Backend: zone}
		w.Servers[publisher].ClearFaults()
	}
}

// backend connects one node to a server.
type backend struct {
	*DNSServer
	from *Process
	keys []config.Key
}

// reach returns an error if a request to a machine would get no answer.
func (p *Process) reach(host string) error {
	if p.killed.Load() || p.node.Cluster.Net.Link(p.node.Host, host) == sim.Broken {
		return syscall.ETIMEDOUT
	}
	return nil
}

// checkKey returns the error of a server that does not accept the key of this publisher.
func (w backend) checkKey(zone rota.Name, writes bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	accepted := w.OnlyKey == "" || len(w.keys) > 0 && w.keys[0].Name.Short() == w.OnlyKey
	switch {
	case w.RefusesAll:
		return &provider.Reason{Code: provider.CodeRefused, Zone: zone, Text: "the server refuses the request"}
	case accepted:
		return nil
	case !w.KnowsOther:
		return &provider.Reason{Code: provider.CodeBadKey, Zone: zone, Text: "the server does not know the key"}
	case writes:
		return &provider.Reason{Code: provider.CodeRefused, Zone: zone, Text: "the server refuses the update"}
	}
	return nil
}

// CheckRight returns the error that a write would have.
func (w backend) CheckRight(_ context.Context, zone rota.Name, _ ...rota.Key) error {
	w.mu.Lock()
	err := errors.Join(w.Refuses[""], w.Refuses[w.from.node.Name], w.from.reach(DNSHost))
	w.mu.Unlock()
	if err != nil {
		return &provider.Reason{Code: provider.CodeServfail, Transient: true, Zone: zone, Text: err.Error()}
	}
	return w.checkKey(zone, true)
}

func (w backend) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	w.mu.Lock()
	err := errors.Join(w.Unread[""], w.Unread[w.from.node.Name], w.from.reach(DNSHost))
	w.mu.Unlock()
	if err != nil {
		return provider.Reading{}, &provider.Reason{Code: provider.CodeServfail, Transient: true, Zone: zone, Text: err.Error()}
	}
	if err := w.checkKey(zone, false); err != nil {
		return provider.Reading{}, err
	}
	return w.Backend.Read(ctx, zone, keys)
}

func (w backend) Write(ctx context.Context, b provider.Batch) (int, error) {
	if err := w.CheckRight(ctx, b.Zone, rota.Key{}); err != nil {
		return 0, err
	}
	w.mu.Lock()
	onWrite := w.OnWrite
	w.mu.Unlock()
	if onWrite != nil {
		return onWrite(ctx, w.from.node, b)
	}
	return w.Backend.Write(ctx, b)
}

// exchange answers like the name servers of the publishers, or asks that of the node.
func (m *Node) exchange(ctx context.Context, _ string, server netip.AddrPort, q *dns.Msg) (*dns.Msg, error) {
	if server.Addr().IsLoopback() && !q.RecursionDesired { // /etc/resolv.conf may name that address, too
		return m.Query(q)
	}
	if m.Cluster.Exchange != nil {
		return m.Cluster.Exchange(ctx, m, server.Addr(), q)
	}
	s := m.Cluster.Servers[map[string]string{"192.0.2.53": "bind", "192.0.2.54": "slow"}[server.Addr().String()]]
	if s == nil {
		return nil, fmt.Errorf("nobody answers at %v", server)
	}
	return s.Answer(ctx, q)
}

// Answer returns the authoritative answer to a query.
func (s *DNSServer) Answer(ctx context.Context, q *dns.Msg) (*dns.Msg, error) {
	var unseen error
	var refuses bool
	s.Set(func() { unseen, refuses = s.Unread["world"], s.RefusesAll })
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
	soa := &dns.SOA{Hdr: dns.RR_Header{Name: Zone + ".", Rrtype: dns.TypeSOA, Class: dns.ClassINET, Ttl: 300}, Ns: "ns1." + Zone + ".", Mbox: "hostmaster." + Zone + ".", Serial: serial, Minttl: 30}
	name := rota.MustParseName(asked.Name)
	switch {
	case asked.Qtype == dns.TypeSOA && name.Short() == Zone:
		a.Answer = append(a.Answer, soa)
	default:
		have, err := s.Backend.Read(ctx, Zone+".", []rota.Key{{Name: name, Type: rota.Type(asked.Qtype)}})
		if err != nil {
			return nil, err
		}
		for _, set := range have.Sets {
			s.Set(func() {
				if old, ok := s.Outdated[set.Name.Short()]; ok {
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

// ChangeRecord changes a record at a publisher's name server, as somebody outside rota would.
func (c *Cluster) ChangeRecord(publisher string, key rota.Key, data ...string) {
	c.T.Helper()
	c.EditRecord(publisher, key, func(set *rota.RRset) { set.Data = data })
}

// EditRecord is ChangeRecord for any edit, such as that of the TTL.
func (c *Cluster) EditRecord(publisher string, key rota.Key, edit func(*rota.RRset)) {
	c.T.Helper()
	back, fence := c.Servers[publisher].Backend, provider.FenceKey(Zone+".")
	have, err := back.Read(c.T.Context(), Zone+".", []rota.Key{key, fence})
	if err != nil {
		c.T.Fatal(err)
	}
	b := provider.Batch{Zone: Zone + "."}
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
	if _, err := back.Write(c.T.Context(), b); err != nil {
		c.T.Fatal(err)
	}
}
