package nameserver

import (
	"cmp"
	"crypto/sha1"
	"crypto/sha256"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

const maxUpdateRecords = 1000 // prerequisites and changes of a message

// updateRecord is a record of an UPDATE message.
type updateRecord struct {
	rota.Key
	rawRecord // with data as in state.UpdatedRecord
}

// readUpdate adds the prerequisites and changes of a message that readQuery has accepted to u, which has the zone. A change with state.TypeANY deletes a name.
func readUpdate(p []byte, h header, u *state.Update) *refusal {
	count := int(h.counts[1]) + int(h.counts[2])
	if count > maxUpdateRecords {
		return refusef(dns.RcodeRefused, "it has %d records: send at most %d in one message", count, maxUpdateRecords)
	}
	off, _ := skipName(p, headerSize, false)
	off += questionSize
	for i := range count {
		r, next, ok := readUpdateRecord(p, off)
		switch {
		case !ok:
		case !r.Name.In(u.Zone):
			return refusef(dns.RcodeNotZone, "%s is not in the zone", r.Name.Short())
		case i < int(h.counts[1]):
			ok = r.addAsPrerequisite(u)
		default:
			ok = r.addAsChange(u)
		}
		if off = next; !ok {
			return refusef(dns.RcodeFormatError, "its record %d is malformed", i+1)
		}
	}
	return nil
}

// addAsPrerequisite reports whether the record is one (RFC 2136 §3.2).
func (r updateRecord) addAsPrerequisite(u *state.Update) bool {
	if r.class != dns.ClassINET {
		u.Prerequisites = append(u.Prerequisites, state.Prerequisite{Key: r.Key, Absent: r.class == dns.ClassNONE})
		return r.ttl == 0 && len(r.data) == 0 && (r.class == dns.ClassANY || r.class == dns.ClassNONE)
	}
	i := slices.IndexFunc(u.Prerequisites, func(p state.Prerequisite) bool { return p.Key == r.Key && p.Data != nil })
	if i < 0 {
		i, u.Prerequisites = len(u.Prerequisites), append(u.Prerequisites, state.Prerequisite{Key: r.Key})
	}
	u.Prerequisites[i].Data = append(u.Prerequisites[i].Data, r.data)
	return r.ttl == 0 && r.hasValidData()
}

// addAsChange reports whether the record is one (RFC 2136 §3.4.1).
func (r updateRecord) addAsChange(u *state.Update) bool {
	c := state.UpdateChange{Key: r.Key, Data: r.data}
	switch {
	case r.class == dns.ClassINET && r.hasValidData():
		if c.Text = r.command("add"); r.ttl <= math.MaxInt32 { // otherwise it means 0 (RFC 2181 §8)
			c.TTL = r.ttl
		}
	case r.ttl != 0:
		return false
	case r.class == dns.ClassNONE && r.hasValidData(), r.class == dns.ClassANY && len(r.data) == 0 && (r.Type == state.TypeANY || ordinaryType(r.rtype)):
		c.Delete, c.Text = true, r.command("delete")
	default:
		return false
	}
	u.Changes = append(u.Changes, c)
	return true
}

func (r updateRecord) command(verb string) string {
	data := ""
	if rr, _, err := dns.UnpackRR(packRecord(r.Key, 0, r.data), 0); err == nil && len(r.data) > 0 {
		data = " " + strings.TrimPrefix(rr.String(), rr.Header().String())
	}
	return text.CleanReason("%s %s %s%s", verb, r.Name.Short(), dns.Type(r.Type), data)
}

func packRecord(k rota.Key, ttl uint32, data []byte) []byte {
	return slices.Concat(wireName(k.Name), uint16s(uint16(k.Type), dns.ClassINET, uint16(ttl>>16), uint16(ttl)), withLength(data))
}

// dataLayouts says for types with names how many octets are before these, how many names follow, and how many octets after them.
var dataLayouts = map[uint16]struct{ before, names, after int }{
	dns.TypeNS: {0, 1, 0}, dns.TypeCNAME: {0, 1, 0}, dns.TypePTR: {0, 1, 0}, dns.TypeMX: {2, 1, 0}, dns.TypeSRV: {6, 1, 0}, dns.TypeSOA: {0, 2, 20},
}

// readUpdateRecord returns a copy of the record at off. The library would accept data that ends early.
func readUpdateRecord(p []byte, off int) (r updateRecord, end int, ok bool) {
	end, r.rawRecord, ok = skipRecord(p, off)
	r.Key, r.data = rota.Key{Name: nameAt(p, off), Type: rota.Type(r.rtype)}, slices.Clone(r.data)
	if !ok || r.Name == "" {
		return r, end, false
	}
	layout, hasNames := dataLayouts[r.rtype]
	if !hasNames || len(r.data) <= layout.before {
		return r, end, !hasNames || len(r.data) == 0
	}
	off, r.data = end-len(r.data)+layout.before, r.data[:layout.before]
	for range layout.names {
		n := nameAt(p, off)
		if off, ok = skipName(p[:end], off, true); !ok || n == "" {
			return r, end, false
		}
		r.data = append(r.data, wireName(n)...)
	}
	r.data = append(r.data, p[off:end]...)
	return r, end, end-off == layout.after
}

// hasValidData checks the state.UpdatableTypes without names. One malformed record would make secondaries refuse all transfers of the zone.
func (r updateRecord) hasValidData() bool {
	d := r.data
	switch r.rtype {
	case dns.TypeA:
		return len(d) == 4
	case dns.TypeAAAA:
		return len(d) == 16
	case dns.TypeTXT:
		for len(d) > 0 && int(d[0])+1 < len(d) {
			d = d[int(d[0])+1:]
		}
		return len(d) > 0 && int(d[0])+1 == len(d)
	case dns.TypeCAA:
		return len(d) > 2 && 2+int(d[1]) <= len(d) && caaTag.Match(d[2:2+int(d[1])])
	case dns.TypeSSHFP:
		return len(d) > 2 && len(d)-2 == cmp.Or(fingerprintSizes[d[1]], len(d)-2)
	case dns.TypeTLSA, dns.TypeDHCID:
		return len(d) > 3
	}
	return len(d) > 0 && ordinaryType(r.rtype)
}

var (
	caaTag           = regexp.MustCompile(`^[a-zA-Z0-9]+$`)       // RFC 8659 §4.1
	fingerprintSizes = map[byte]int{1: sha1.Size, 2: sha256.Size} // RFC 4255, RFC 6594
)
