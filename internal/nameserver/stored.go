package nameserver

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/netip"
	"slices"
	"sync"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// storedName has the results of nameData for a name that exists. Other versions read it: fields may be added, but must keep their meaning.
type storedName struct {
	Serial  uint32         `json:"serial,omitzero"` // at the apex
	Service *storedService `json:"service,omitzero"`
	Claims  []wireRecords  `json:"claims,omitzero"`
	Like    rota.Name      `json:"like,omitzero"` // as in updatedNames

	DerivedFrom rota.Name   `json:"derived_from,omitzero"`
	Address     wireRecords `json:"address,omitzero"`
	SRV         [][]string  `json:"srv,omitzero"` // by place
}

type storedService struct {
	TTL        uint32               `json:"ttl"`
	Policy     rota.Policy          `json:"policy,omitzero"`
	Derived    *rota.DerivedRecords `json:"derived,omitzero"`
	Unresolved bool                 `json:"unresolved,omitzero"`
	Answers    [][]storedRR         `json:"answers"`         // all that differ
	Places     []storedPlace        `json:"places,omitzero"` // nil: there is one answer
}

// storedPlace has indexes of storedService.Answers.
type storedPlace struct {
	Answer int `json:"answer,omitzero"`
	storedSpill
	Further []storedSpill `json:"further,omitzero"`
}

type storedSpill struct {
	SpillTo int `json:"spill_to,omitzero"`
	Percent int `json:"percent,omitzero"`
}

// storedRR is a selection.RR. The keys are short, because most of a journal consists of them.
type storedRR struct {
	Type     uint16     `json:"t"`
	Address  netip.Addr `json:"a,omitzero"`
	Target   rota.Name  `json:"n,omitzero"`
	Weight   uint64     `json:"w,omitzero"`
	Last     bool       `json:"last,omitzero"`
	Replaced bool       `json:"replaced,omitzero"` // see selection.RecordSet
	Site     uint16     `json:"s,omitzero"`
	Shift    uint8      `json:"shift,omitzero"`
}

// maxSteerings limits the memory for services that are steered alike, if few are.
const maxSteerings = 1000

// store returns what has to be stored for a name, or nil if it does not exist. steered keeps what services share that are steered alike.
func (l liveNames) store(n rota.Name, steered map[state.Steering]*storedService) *storedName {
	v, s := l.view(n), l.Service(n)
	if v == nil || !l.exists(v, n, s) {
		return nil
	}
	out := new(storedName)
	if n == v.name {
		out.Serial = l.serialOf(v)
	}
	if out.Like = l.updated.like[n]; serves(s) {
		steering, shares := l.state.Steering(s.Name)
		if out.Service = steered[steering]; out.Service == nil {
			out.Service = l.storeService(s)
		}
		if shares && len(steered) < maxSteerings {
			steered[steering] = out.Service
		}
	}
	if claims := l.claimsAt(n); claims != nil {
		for _, set := range claims.sets {
			out.Claims = append(out.Claims, set.rrs)
		}
	}
	switch d := l.derivedAt(n); {
	case d == nil:
	case d.address != nil:
		out.DerivedFrom, out.Address = d.service, d.address.rrs
	default:
		out.DerivedFrom = d.service
		of, places := l.Service(d.service), rota.Place(1)
		if placed(of) {
			places = l.state.Catalog().SiteMap().Places()
		}
		for p := range places {
			out.SRV = append(out.SRV, l.srvData(of, n, p))
		}
	}
	return out
}

func (l liveNames) storeService(s *rota.Service) *storedService {
	out := &storedService{TTL: s.TTL, Policy: s.Policy, Derived: s.Records, Unresolved: s.Unresolved()}
	if !placed(s) {
		out.add(l.Records(s.Name))
		return out
	}
	for p := range l.state.Catalog().SiteMap().Places() {
		place := storedPlace{Answer: out.add(l.RecordsFor(s.Name, p))}
		for i, to := range l.SpillsFor(s.Name, p) {
			if x := (storedSpill{out.add(to.Records), to.Percent}); i == 0 {
				place.storedSpill = x
			} else {
				place.Further = append(place.Further, x)
			}
		}
		out.Places = append(out.Places, place)
	}
	return out
}

// add returns the index of an answer, and adds it if it is new.
func (s *storedService) add(records selection.Records) int {
	var all []storedRR
	for _, set := range records {
		for i, rr := range slices.Concat(set.RRs, set.Replaced) {
			all = append(all, storedRR{uint16(set.Type), rr.Address, rr.Target, rr.Weight, rr.Last, i >= len(set.RRs), rr.Site, rr.Shift})
		}
	}
	if i := slices.IndexFunc(s.Answers, func(known []storedRR) bool { return slices.Equal(known, all) }); i >= 0 {
		return i
	}
	s.Answers = append(s.Answers, all)
	return len(s.Answers) - 1
}

// records is the reverse of add.
func (s *storedService) records(index int) (out selection.Records) {
	for _, x := range s.Answers[index] {
		if t := rota.Type(x.Type); len(out) == 0 || out[len(out)-1].Type != t {
			out = append(out, selection.RecordSet{Key: rota.Key{Type: t}})
		}
		set, rr := &out[len(out)-1], selection.RR{Address: x.Address, Target: x.Target, Weight: x.Weight, Last: x.Last, Site: x.Site, Shift: x.Shift}
		if x.Replaced {
			set.Replaced = append(set.Replaced, rr)
		} else {
			set.RRs = append(set.RRs, rr)
		}
	}
	return out
}

// storedNames is the nameData of a journal. A name is decoded when it is first asked for, so that a start takes little longer with many names.
type storedNames struct {
	text    map[rota.Name][]byte // JSON
	decoded sync.Map             // *storedName by rota.Name
}

var noName storedName

func (s *storedNames) get(n rota.Name) *storedName {
	text := s.text[n]
	if len(text) == 0 {
		return &noName
	}
	if known, ok := s.decoded.Load(n); ok {
		return known.(*storedName)
	}
	out := new(storedName)
	if err := json.Unmarshal(text, out); err != nil {
		panic(err) // the checksum was right, so this is a bug; Server.serve answers SERVFAIL
	}
	s.decoded.Store(n, out)
	return out
}

// Service returns as much of a service as lookup reads.
func (s *storedNames) Service(n rota.Name) *rota.Service {
	x := s.get(n).Service
	if x == nil {
		return nil
	}
	out := &rota.Service{Name: cmp.Or(s.get(n).Like, n), TTL: x.TTL, Policy: x.Policy, Records: x.Derived, Publish: []string{rota.Embedded}}
	if x.Unresolved {
		out.ByName = make([]rota.Endpoint, 1)
	}
	return out
}

func (s *storedNames) Records(n rota.Name) selection.Records { return s.get(n).Service.records(0) }

func (s *storedNames) RecordsFor(n rota.Name, p rota.Place) selection.Records {
	x := s.get(n).Service
	return x.records(x.Places[p].Answer)
}

func (s *storedNames) SpillsFor(n rota.Name, p rota.Place) (out []selection.Spilled) {
	x := s.get(n).Service
	if place := x.Places[p]; place.Percent > 0 {
		for _, to := range append([]storedSpill{place.storedSpill}, place.Further...) {
			out = append(out, selection.Spilled{Percent: to.Percent, Records: x.records(to.SpillTo)})
		}
	}
	return out
}

func (s *storedNames) exists(v *view, n rota.Name, _ *rota.Service) bool {
	return v.nodes[n] != nil || len(s.text[n]) > 0
}

func (s *storedNames) claimsAt(n rota.Name) *node {
	claims := s.get(n).Claims
	if claims == nil {
		return nil
	}
	out := &node{sets: make([]rrset, len(claims))}
	for i, rrs := range claims {
		for _, rr := range rrs {
			out.sets[i].add(rr)
		}
	}
	return out
}

func (s *storedNames) derivedAt(n rota.Name) *derivedName {
	switch x := s.get(n); {
	case x.DerivedFrom == "":
		return nil
	case x.Address == nil:
		return &derivedName{service: x.DerivedFrom}
	default:
		return &derivedName{x.DerivedFrom, &rrset{rrs: x.Address}}
	}
}

func (s *storedNames) srvData(_ *rota.Service, n rota.Name, p rota.Place) []string {
	return s.get(n).SRV[p]
}

func (s *storedNames) serialOf(v *view) uint32 { return s.get(v.name).Serial }

func (s *storedNames) answersOf(of *rota.Service) (all []selection.Records) {
	x := s.get(of.Name).Service
	for i := range x.Answers {
		all = append(all, x.records(i))
	}
	return all
}

func (s *storedNames) owners() (names []rota.Name) {
	for n, text := range s.text {
		if len(text) > len("{}") {
			names = append(names, n)
		}
	}
	return names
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
