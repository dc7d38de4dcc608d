package nameserver

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"reflect"
	"slices"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// Zone is a zone with its static records, which the caller has checked. Names are canonical, and all records of an
// RRset have the same TTL. Nothing may change after it was passed to a Server.
type Zone struct {
	Name    rota.Name
	SOA     dns.SOA  // the served serial is at least this one
	Records []dns.RR // all others, with the NS records of the zone
	Hash    string   // as in rota.StaticZone; empty: unknown
}

func (z Zone) equal(o Zone) bool {
	if z.Hash != "" && o.Hash != "" {
		return z.Hash == o.Hash
	}
	z.Hash = o.Hash
	return reflect.DeepEqual(z, o)
}

// Zones are indexed zones. They never change.
type Zones struct {
	zones map[rota.Name]*zone
}

// zone is one indexed zone with only its static records.
type zone struct {
	name   rota.Name
	soa    dns.SOA
	nodes  map[rota.Name]*node // all existing names, also those that only have names below them (RFC 8020)
	moves  bool                // there are DNAME records
	source Zone
}

// node is one name of a zone.
type node struct {
	sets      []rrset // sorted by type
	delegated bool    // has NS records and is not the apex, so another zone starts here
}

// rrset is an RRset in the form for answers.
type rrset struct {
	rrs    []dns.RR    // all of one owner, type and TTL; never changed
	target rota.Name   // of a CNAME
	hosts  []rota.Name // names whose addresses are added to the additional section
}

func (n *node) set(t uint16) *rrset {
	for i := range n.sets {
		if n.sets[i].rrs[0].Header().Rrtype == t {
			return &n.sets[i]
		}
	}
	return nil
}

// types returns a new list. n may be nil.
func (n *node) types() (all []uint16) {
	for i := 0; n != nil && i < len(n.sets); i++ {
		all = append(all, n.sets[i].rrs[0].Header().Rrtype)
	}
	return all
}

func indexZones(zones []Zone) *Zones {
	out := &Zones{zones: make(map[rota.Name]*zone, len(zones))}
	for _, z := range zones {
		out.zones[z.Name] = indexZone(z)
	}
	for _, child := range out.zones {
		if child.name == "." {
			continue
		}
		if parent := out.find(child.name.Parent()); parent != nil {
			out.delegate(parent, child)
		}
	}
	return out
}

// delegate gives a parent the NS records of a zone and their glue, unless it has its own. Validators and secondaries need them.
func (z *Zones) delegate(parent, child *zone) {
	servers := child.nodes[child.name].set(dns.TypeNS)
	if parent.ensureNode(child.name).delegated || servers == nil {
		return
	}
	parent.addAll(servers.rrs)
	for _, host := range servers.hosts {
		if !host.In(child.name) || z.find(host).nodes[host] == nil {
			continue
		}
		for _, t := range addressTypes {
			if glue := z.find(host).nodes[host].set(uint16(t)); glue != nil && parent.ensureNode(host).set(uint16(t)) == nil {
				parent.addAll(glue.rrs)
			}
		}
	}
}

// Names lists the zones, sorted.
func (z *Zones) Names() []rota.Name { return slices.Sorted(maps.Keys(z.zones)) }

// same reports whether these are the same zones with the same records.
func (z *Zones) same(zones []Zone) bool {
	return len(z.zones) == len(zones) && !slices.ContainsFunc(zones, func(x Zone) bool {
		was := z.zones[x.Name]
		return was == nil || !was.source.equal(x)
	})
}

// find returns the longest zone that has the name n, or nil.
func (z *Zones) find(n rota.Name) *zone {
	for {
		if found := z.zones[n]; found != nil {
			return found
		}
		if n == "." || n == "" {
			return nil
		}
		n = n.Parent()
	}
}

func indexZone(source Zone) *zone {
	z := &zone{name: source.Name, soa: source.SOA, nodes: map[rota.Name]*node{}, source: source}
	z.ensureNode(z.name)
	z.addAll(source.Records)
	return z
}

func (z *zone) addAll(rrs []dns.RR) {
	for _, rr := range rrs {
		h := rr.Header()
		n := z.ensureNode(rota.Name(h.Name))
		z.moves = z.moves || h.Rrtype == dns.TypeDNAME
		n.delegated = n.delegated || h.Rrtype == dns.TypeNS && rota.Name(h.Name) != z.name
		i, found := slices.BinarySearchFunc(n.sets, h.Rrtype, func(s rrset, t uint16) int { return int(s.rrs[0].Header().Rrtype) - int(t) })
		if !found {
			n.sets = slices.Insert(n.sets, i, rrset{})
		}
		n.sets[i].add(rr)
	}
}

// ensureNode returns the node of n, and adds it and those between it and the apex if they are missing.
func (z *zone) ensureNode(n rota.Name) *node {
	for p := n; z.nodes[p] == nil; p = p.Parent() {
		z.nodes[p] = &node{}
		if p == z.name || p == "." {
			break
		}
	}
	return z.nodes[n]
}

// add puts a record into the RRset.
func (s *rrset) add(rr dns.RR) {
	s.rrs = append(s.rrs, rr)
	host := ""
	switch d := rr.(type) {
	case *dns.CNAME:
		s.target = rota.Name(d.Target)
		return
	case *dns.NS:
		host = d.Ns
	case *dns.MX:
		host = d.Mx
	case *dns.SRV:
		host = d.Target
	default:
		return
	}
	if i, found := slices.BinarySearch(s.hosts, rota.Name(host)); !found {
		s.hosts = slices.Insert(s.hosts, i, rota.Name(host))
	}
}

// zone returns the zone of records that begin with its SOA.
func (w wireRecords) zone() (Zone, error) {
	if len(w) > 0 {
		if soa, ok := w[0].(*dns.SOA); ok {
			return Zone{Name: rota.Name(soa.Hdr.Name), SOA: *soa, Records: w[1:]}, nil
		}
	}
	return Zone{}, errors.New("a zone has no SOA record")
}

// wireRecords are stored as in a message, which is read much faster than the text of a zone file.
type wireRecords []dns.RR

func (w wireRecords) MarshalJSON() ([]byte, error) {
	message, err := (&dns.Msg{Answer: w}).Pack() // dns.PackRR would write to records that queries read
	if err != nil {
		return nil, err
	}
	return json.Marshal(message[headerSize:])
}

func (w *wireRecords) UnmarshalJSON(text []byte) error {
	var wire []byte
	if err := json.Unmarshal(text, &wire); err != nil {
		return err
	}
	return w.unpack(wire)
}

// unpack adds records without compression. It keeps the data of most types as octets: the library does not pack all that it has unpacked in the same way,
// such as a backslash in CAA.
func (w *wireRecords) unpack(wire []byte) error {
	for len(wire) > 0 {
		name, at, err := dns.UnpackDomainName(wire, 0)
		if err != nil || len(wire) < at+recordFields {
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
		be := binary.BigEndian
		h := dns.RR_Header{Name: name, Rrtype: be.Uint16(wire[at:]), Class: be.Uint16(wire[at+2:]), Ttl: be.Uint32(wire[at+4:]), Rdlength: be.Uint16(wire[at+8:])}
		end := at + recordFields + int(h.Rdlength)
		if len(wire) < end {
			return io.ErrUnexpectedEOF
		}
		var rr dns.RR
		switch h.Rrtype {
		case dns.TypeA, dns.TypeAAAA, dns.TypeCNAME, dns.TypeDNAME, dns.TypeMX, dns.TypeNS, dns.TypePTR, dns.TypeSOA, dns.TypeSRV:
			if rr, _, err = dns.UnpackRRWithHeader(h, wire[:end], at+recordFields); err != nil {
				return err
			}
		default:
			rr = &dns.RFC3597{Hdr: h, Rdata: hex.EncodeToString(wire[at+recordFields : end])}
		}
		*w, wire = append(*w, withCanonicalNames(rr)), wire[end:]
	}
	return nil
}

// withCanonicalNames rewrites the names by which lookup searches: the library escapes some octets in another way than rota.Name.
func withCanonicalNames(rr dns.RR) dns.RR {
	names := []*string{&rr.Header().Name}
	switch d := rr.(type) {
	case *dns.CNAME:
		names = append(names, &d.Target)
	case *dns.DNAME:
		names = append(names, &d.Target)
	case *dns.PTR:
		names = append(names, &d.Ptr)
	case *dns.NS:
		names = append(names, &d.Ns)
	case *dns.MX:
		names = append(names, &d.Mx)
	case *dns.SRV:
		names = append(names, &d.Target)
	}
	for _, name := range names {
		n, _ := rota.ParseName(*name) // the library has checked it
		*name = string(cmp.Or(n, "."))
	}
	return rr
}
