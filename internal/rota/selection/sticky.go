package selection

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"math/bits"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
)

// The hashes in this file must never change. Nodes are upgraded one by one, and all of them have to give a client the same endpoint.

// ClientNetwork returns the clients that share a sticky answer with this one and spill together with it: its /24, or with IPv6 its /56.
func ClientNetwork(client netip.Addr) netip.Prefix {
	_, length := clientNetwork(client)
	network, _ := client.Prefix(length)
	return network
}

// clientNetwork returns a number for the network of a client, and the length of its prefix. IPv4 inside IPv6 has the number of IPv4.
func clientNetwork(client netip.Addr) (number uint64, length int) {
	if inside, offset, ok := clients.EmbeddedIPv4(client); ok {
		client, length = inside, offset
	}
	a := client.As16()
	if client.Is4() {
		return uint64(binary.BigEndian.Uint32(a[12:]))&^0xff | 4, length + 24
	}
	return binary.BigEndian.Uint64(a[:])&^0xff | 6, 56
}

// StickyID stands for a service or an endpoint in a Rendezvous. A name server computes it once for many queries.
type StickyID uint64

// StickyIDOf returns the id of the service or the alias with this name.
func StickyIDOf(n rota.Name) StickyID { return stickyID([]byte(n)) }

// StickyID returns the id of the record's endpoint.
func (r RR) StickyID() StickyID {
	if r.Target != "" {
		return StickyIDOf(r.Target)
	}
	a := r.Address.As16()
	return stickyID(a[:])
}

func stickyID(data []byte) StickyID {
	h := fnv.New64a()
	h.Write(data)
	return StickyID(mixBits(h.Sum64()))
}

// Rendezvous finds the endpoint for one client of one service by weighted rendezvous hashing. So when an endpoint goes, only its clients move.
type Rendezvous struct {
	client       uint64 // hash of the service and the network
	hash, weight uint64 // of the best endpoint so far; hash 0: there is none
}

// NewRendezvous returns one without endpoints.
func NewRendezvous(service StickyID, client netip.Addr) Rendezvous {
	network, _ := clientNetwork(client)
	return Rendezvous{client: mixBits(uint64(service) ^ mixBits(network))}
}

// Add adds an endpoint, and reports whether the client prefers it to all that were added before.
func (r *Rendezvous) Add(endpoint StickyID, weight uint64) bool {
	hash, order := max(mixBits(r.client^uint64(endpoint)), 1), 0
	if r.hash != 0 && weight != r.weight { // with equal weights the higher hash never costs more, and logarithms are slow
		order = compareCosts(costOf(hash), weight, costOf(r.hash), r.weight)
	}
	if cmp.Or(order, cmp.Compare(r.hash, hash)) >= 0 {
		return false
	}
	r.hash, r.weight = hash, weight
	return true
}

// Spills reports whether the client is among so many percent of the networks. It then also is for each higher percentage.
func (r *Rendezvous) Spills(percent int) bool {
	position, _ := bits.Mul64(r.client, 100)
	return int(position) < percent
}

// Side returns the client's side of a shift. A client of the target stays there while the percentage grows.
func (r *Rendezvous) Side(percent int) Side {
	position, _ := bits.Mul64(mixBits(r.client), 100) // mixed again, so that it does not depend on Spills
	return int(position) < percent
}

// StickyRR returns the record that a client gets from a service with PickSticky, or the zero value if there are none.
func StickyRR(service rota.Name, client netip.Addr, rrs []RR) (best RR) {
	r := NewRendezvous(StickyIDOf(service), client)
	for _, rr := range PreferredRRs(rrs) {
		if r.Add(rr.StickyID(), rr.Weight) {
			best = rr
		}
	}
	return best
}

// Stick reduces each RRset of a service with PickSticky to the record that a client gets. Its IPv6 address is at the site of its IPv4 address, if that has any,
// because a client uses now one, now the other (RFC 8305).
func Stick(service rota.Name, client netip.Addr, records Records) {
	if percent := records.ShiftPercent(); percent > 0 {
		r := NewRendezvous(StickyIDOf(service), client)
		copy(records, records.OfSide(r.Side(percent)))
	}
	var site uint16
	for i := range records {
		set := &records[i]
		if len(set.RRs) > 1 {
			rrs := PreferredRRs(set.RRs)
			if there := slices.DeleteFunc(slices.Clone(rrs), func(rr RR) bool { return rr.Site != site }); site != 0 && len(there) > 0 {
				rrs = there
			}
			set.RRs = []RR{StickyRR(service, client, rrs)}
		}
		if len(set.Replaced) > 1 {
			set.Replaced = []RR{StickyRR(service, client, set.Replaced)}
		}
		if set.Type == rota.TypeA && len(set.RRs) > 0 {
			site = set.RRs[0].Site
		}
	}
}

// numberSites sets RR.Site.
func numberSites(v *rota.Service, rrs []RR) {
	numbers, of := map[string]uint16{"": 0}, map[netip.Addr]uint16{}
	for i := range v.Endpoints {
		e := &v.Endpoints[i]
		if _, known := numbers[e.Site]; !known {
			numbers[e.Site] = uint16(len(numbers))
		}
		if e.Site != "" {
			of[e.Address] = numbers[e.Site]
		}
	}
	for i := range rrs {
		rrs[i].Site = of[rrs[i].Address]
	}
}

// Spills reports whether a client is among so many percent of the networks that use a service.
func Spills(service rota.Name, client netip.Addr, percent int) bool {
	r := NewRendezvous(StickyIDOf(service), client)
	return r.Spills(percent)
}
