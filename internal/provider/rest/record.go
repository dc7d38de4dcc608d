package rest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Record is a record as a provider has it.
type Record struct {
	AllowsCNAME bool // the provider takes a CNAME beside it

	Key    rota.Key
	TTL    uint32
	Data   string // in the format of rota.RRset
	ID     string // how the provider identifies the record; depends on the driver
	AnyTTL bool   // the provider chooses the TTL
	Tag    string // further data for the driver
	Locked string // why rota must not change its RRset, see blocksName; empty: it may

	Disabled bool // the provider stores the record, but does not serve it; such a record is also Locked

	Proxied bool // the provider answers for its name with the addresses of its proxy

	Source RoutedSource // nil: if it is Locked, an import cannot replace it

	AliasOf rota.Name // the name in the same zone whose records of this type it answers with; see AliasingDriver
}

// IsAddressOrAlias reports whether a type is A, AAAA or CNAME.
func IsAddressOrAlias(t rota.Type) bool {
	return t == rota.TypeA || t == rota.TypeAAAA || t == rota.TypeCNAME
}

// blocksName reports whether a locked record stops all writes to its name. It does if it has one of rota's keys, or may
// give addresses, as a type of the provider's own can. Others, such as a TXT record, must not stop a failover.
func (e *Record) blocksName(keys []rota.Key) bool {
	return e.Locked != "" && (e.Key.Type == 0 || IsAddressOrAlias(e.Key.Type) || slices.Contains(keys, e.Key))
}

// NewRecord reads a record from the text of an API. If rota cannot read it, Locked is set. If the type exists
// only at this provider, the type in Key is 0. Data of types that rota never writes stays as it is, because some APIs
// shorten it.
func NewRecord(name rota.Name, kind string, ttl uint32, s string) Record {
	t, ok := dns.StringToType[strings.ToUpper(kind)]
	if !ok {
		if n, err := rota.ParseType(kind); err == nil {
			t, ok = uint16(n), true
		}
	}
	e := Record{Key: rota.Key{Name: name, Type: rota.Type(t)}, TTL: ttl, Data: s}
	if !ok {
		e.Locked = fmt.Sprintf("has the type %s, which only this provider has", text.CleanReason("%s", kind))
		return e
	}
	switch e.Key.Type {
	case rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeNS, rota.TypeMX, rota.TypeSRV, rota.Type(dns.TypeDNAME):
	case rota.TypeHTTPS:
		// Providers have forms of their own, such as ipv4hint=auto at PowerDNS. These must not lock the addresses of the name.
		if data, err := Canonical(e.Key.Type, s); err == nil {
			e.Data = data
		}
		return e
	default:
		return e
	}
	data, err := Canonical(e.Key.Type, s)
	if err != nil {
		e.Locked = fmt.Sprintf("cannot be read: %v", err)
		return e
	}
	e.Data = data
	return e
}

// SortedData returns the data of records as in a rota.RRset.
func SortedData(records []Record) []string {
	var out []string
	for _, e := range records {
		out = append(out, e.Data)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// InZone reads a name as providers write it: relative to the zone, empty or @ for the zone itself, or complete with a
// trailing dot.
func InZone(zone rota.Name, text string) (rota.Name, error) {
	switch {
	case text == "" || text == "@":
		return zone, nil
	case strings.HasSuffix(text, "."):
		return ParseName(text)
	case zone == ".":
		return ParseName(text + ".")
	}
	return ParseName(text + "." + zone.String())
}

// CompleteAlias returns the data of a record at a provider that reads the target of a CNAME as a zone file does: without a trailing dot it is relative.
func CompleteAlias(zone rota.Name, kind, data string) string {
	if kind == "CNAME" {
		if n, err := InZone(zone, data); err == nil {
			return n.String()
		}
	}
	return data
}

// Relative returns a name relative to the zone; empty: the zone itself.
func Relative(zone, n rota.Name) string {
	return strings.TrimSuffix(strings.TrimSuffix(n.String(), strings.TrimPrefix(zone.String(), ".")), ".")
}

// Canonical converts the data of a record into the format of rota.RRset. Names in it are complete, also without a
// trailing dot.
func Canonical(t rota.Type, text string) (string, error) {
	switch t {
	case rota.TypeCNAME, rota.TypePTR, rota.Type(dns.TypeNS), rota.Type(dns.TypeDNAME):
		n, err := ParseName(text)
		return n.String(), err
	case rota.TypeTXT:
		if !strings.HasPrefix(strings.TrimSpace(text), `"`) {
			text = provider.QuoteTXT(text)
		}
	}
	rr, err := ParseData(t, text)
	if err != nil {
		return "", err
	}
	if https, ok := rr.(*dns.HTTPS); ok {
		sortHints(https)
	}
	return provider.RData(rr)
}

// ParseData returns a record with this data, which gives access to its fields.
func ParseData(t rota.Type, s string) (dns.RR, error) {
	rr, err := dns.NewRR(". 0 IN " + provider.Mnemonic(t) + " " + s)
	if err != nil || rr == nil {
		return nil, fmt.Errorf("%q is not the data of a %s record", text.CleanReason("%s", s), provider.Mnemonic(t))
	}
	return rr, nil
}

// sortHints sorts the addresses in a record. Their order has no meaning (RFC 9460 §7.3), so a provider may change it.
func sortHints(rr *dns.HTTPS) {
	for _, p := range rr.Value {
		switch p := p.(type) {
		case *dns.SVCBIPv4Hint:
			slices.SortFunc(p.Hint, compareHints)
		case *dns.SVCBIPv6Hint:
			slices.SortFunc(p.Hint, compareHints)
		}
	}
}

func compareHints[Octets ~[]byte](a, b Octets) int {
	x, _ := netip.AddrFromSlice(a)
	y, _ := netip.AddrFromSlice(b)
	return x.Unmap().Compare(y.Unmap())
}
