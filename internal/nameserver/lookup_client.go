package nameserver

import (
	"encoding/binary"
	"net/netip"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A service is steered if its answer depends on the client: it has a place, or is sticky. The client is the sender of the query, or the subnet that a
// resolver names in it (EDNS Client Subnet, RFC 7871). The scope of an answer tells the resolver for which other clients it may use it.

// clientFinder has what decides who a client is, and where.
type clientFinder struct {
	ecs    bool // see Options.ECS
	places *clients.Map
}

// room returns how many octets each answer leaves free for a subnet, so that all clients get the same number of addresses.
func (f clientFinder) room() int {
	if f.ecs {
		return optionHeader + maxSubnetSize
	}
	return 0
}

// SetECS changes Options.ECS.
func (s *Server) SetECS(on bool) {
	s.rebuild.Lock()
	defer s.rebuild.Unlock()
	if index := s.source.Load().index; index.clients.ecs != on {
		st := s.state()
		zones, ofState := s.zonesIn(st)
		s.build(st, zones, ofState, clientFinder{on, index.clients.places})
	}
}

// SetLocations replaces the database that has the countries of clients; nil: there is none.
func (s *Server) SetLocations(l *clients.Locations) {
	places := s.ClientMap()
	if places.Locations() != l {
		places = clients.NewMap(places.SiteMap(), l) // before the lock, so that no failover waits for it
	}
	s.rebuild.Lock()
	defer s.rebuild.Unlock()
	next := *s.source.Load()
	index := *next.index
	index.clients = clientFinder{index.clients.ecs, places}.withSitesOf(next.state)
	next.index, next.prepared = &index, next.prepared.clone()
	next.prepared.clients = index.clients
	s.source.Store(&next)
}

// ClientMap returns the map by which queries are answered now. It is the same pointer until the sites or the locations change.
func (s *Server) ClientMap() *clients.Map { return s.source.Load().index.clients.places }

// withSitesOf returns a finder whose places are those of a State.
func (f clientFinder) withSitesOf(st *state.State) clientFinder {
	switch sites := st.Catalog().SiteMap(); {
	case f.places == nil:
		f.places = clients.NewMap(sites, nil)
	case f.places.SiteMap() != sites:
		f.places = clients.NewMap(sites, f.places.Locations())
	}
	return f
}

// subnet is the data of the option: family (2 octets), length of the prefix, scope, and the octets of the prefix. It is a copy, because a prepared answer
// overwrites its query. The zero value means that there is none.
type subnet struct {
	data [maxSubnetSize]byte
	size uint8
}

const (
	optionSubnet  = 8
	subnetHeader  = 4
	maxSubnetSize = subnetHeader + 16

	familyIPv4, familyIPv6 = 1, 2
)

// read copies the option of a query. It returns false if that is malformed (RFC 7871 §6), which the library does not check.
func (s *subnet) read(d []byte) bool {
	if len(d) < subnetHeader {
		return false
	}
	family, bits, scope := binary.BigEndian.Uint16(d), int(d[2]), d[3]
	known := family == familyIPv4 && bits <= 32 || family == familyIPv6 && bits <= 128
	if !known || scope != 0 || len(d) != subnetHeader+(bits+7)/8 || bits%8 != 0 && d[len(d)-1]<<(bits%8) != 0 {
		return false
	}
	s.size = uint8(copy(s.data[:], d))
	return true
}

func (s *subnet) bits() int          { return int(s.data[2]) }
func (s *subnet) setScope(scope int) { s.data[3] = byte(scope) }
func (s *subnet) octets() []byte     { return s.data[:s.size] }

func (s *subnet) address() netip.Addr {
	if s.data[1] == familyIPv4 {
		return netip.AddrFrom4([4]byte(s.data[subnetHeader:]))
	}
	return netip.AddrFrom16([16]byte(s.data[subnetHeader:]))
}

// client is who an answer is for. Whatever is asked of it makes its scope as narrow as that needs.
type client struct {
	addr     netip.Addr
	bySubnet bool // otherwise addr is the sender, and the scope stays
	scope    int  // of an answer that depends on the client
}

// newClient returns the client of a query.
func newClient(sender netip.Addr, s *subnet) client {
	if s.bits() == 0 {
		return client{addr: sender}
	}
	addr := s.address()
	if block, private := clients.PrivateBlock(addr); private {
		if _, inside := clients.PrivateBlock(sender); !inside {
			return client{addr: sender, scope: block.Bits()} // the subnet is in somebody else's network (RFC 7871 §10)
		}
	}
	return client{addr: addr, bySubnet: true}
}

// place returns where the client is.
func (c *client) place(places *clients.Map) rota.Place {
	place, scope := places.Find(c.addr)
	c.narrow(scope)
	return place
}

// network returns an address for a sticky answer or for spill, which depend on its network.
func (c *client) network() netip.Addr {
	c.narrow(selection.ClientNetwork(c.addr).Bits())
	return c.addr
}

func (c *client) narrow(scope int) {
	if c.bySubnet {
		c.scope = max(c.scope, scope)
	}
}

// These take nil for a name without a service.
func placed(s *rota.Service) bool  { return s != nil && s.Policy.Place == rota.PlaceNearest }
func sticky(s *rota.Service) bool  { return s != nil && s.Policy.Pick == rota.PickSticky }
func steered(s *rota.Service) bool { return placed(s) || sticky(s) }

// RecordsOfClient returns the records of a service for the client with an address.
func RecordsOfClient(st *state.State, s *rota.Service, places *clients.Map, address netip.Addr) selection.Records {
	return (&client{addr: address}).records(liveNames{state: st}, s, places)
}

// records returns the records of a service for the client.
func (c *client) records(st nameData, s *rota.Service, places *clients.Map) (records selection.Records) {
	if placed(s) {
		place := c.place(places)
		records = st.RecordsFor(s.Name, place)
		if spills := st.SpillsFor(s.Name, place); len(spills) > 0 {
			if i := selection.SpilledClient(s.Name, c.network(), spills); i >= 0 {
				records = spills[i].Records
			}
		}
	} else {
		records = st.Records(s.Name)
	}
	if sticky(s) {
		selection.Stick(s.Name, c.network(), records)
	}
	return records
}
