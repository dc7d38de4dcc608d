package publish

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// providerRecord is a record as a provider has it.
type providerRecord struct {
	Key    rota.Key
	TTL    uint32
	Data   string // in the format of rota.RRset
	ID     string // how the provider identifies the record; depends on the driver
	AnyTTL bool   // the provider chooses the TTL
	Tag    string // further data for the driver
	Locked string // why rota must not change the name; empty: it may
}

// newProviderRecord reads a record from the text of an API. If rota cannot read it, Locked is set. If the type exists
// only at this provider, the type in Key is 0. Data of types that rota never writes stays as it is, because some APIs
// shorten it.
func newProviderRecord(name rota.Name, kind string, ttl uint32, s string) providerRecord {
	t, ok := dns.StringToType[strings.ToUpper(kind)]
	if !ok {
		if n, err := rota.ParseType(kind); err == nil {
			t, ok = uint16(n), true
		}
	}
	e := providerRecord{Key: rota.Key{Name: name, Type: rota.Type(t)}, TTL: ttl, Data: s}
	if !ok {
		e.Locked = fmt.Sprintf("has the type %s, which only this provider has", text.CleanReason("%s", kind))
		return e
	}
	switch e.Key.Type {
	case rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeNS, rota.TypeMX, rota.TypeSRV, rota.Type(dns.TypeDNAME):
	case rota.TypeHTTPS:
		// Providers have forms of their own, such as ipv4hint=auto at PowerDNS. These must not lock the addresses of the name.
		if data, err := canonical(e.Key.Type, s); err == nil {
			e.Data = data
		}
		return e
	default:
		return e
	}
	data, err := canonical(e.Key.Type, s)
	if err != nil {
		e.Locked = fmt.Sprintf("cannot be read: %v", err)
		return e
	}
	e.Data = data
	return e
}

// sortedData returns the data of records as in a rota.RRset.
func sortedData(records []providerRecord) []string {
	var out []string
	for _, e := range records {
		out = append(out, e.Data)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// mnemonic returns the name of a type, as APIs write it.
func mnemonic(t rota.Type) string { return dns.Type(t).String() }

// inZone reads a name as providers write it: relative to the zone, empty or @ for the zone itself, or complete with a
// trailing dot.
func inZone(zone rota.Name, text string) (rota.Name, error) {
	switch {
	case text == "" || text == "@":
		return zone, nil
	case strings.HasSuffix(text, "."):
		return rota.ParseName(text)
	case zone == ".":
		return rota.ParseName(text + ".")
	}
	return rota.ParseName(text + "." + zone.String())
}

// completeAlias returns the data of a record at a provider that reads the target of a CNAME as a zone file does: without a trailing dot it is relative.
func completeAlias(zone rota.Name, kind, data string) string {
	if kind == "CNAME" {
		if n, err := inZone(zone, data); err == nil {
			return n.String()
		}
	}
	return data
}

// relative returns a name relative to the zone; empty: the zone itself.
func relative(zone, n rota.Name) string {
	return strings.TrimSuffix(strings.TrimSuffix(n.String(), strings.TrimPrefix(zone.String(), ".")), ".")
}

// canonical converts the data of a record into the format of rota.RRset. Names in it are complete, also without a
// trailing dot.
func canonical(t rota.Type, text string) (string, error) {
	switch t {
	case rota.TypeCNAME, rota.TypePTR, rota.Type(dns.TypeNS), rota.Type(dns.TypeDNAME):
		n, err := rota.ParseName(text)
		return n.String(), err
	case rota.TypeTXT:
		if !strings.HasPrefix(strings.TrimSpace(text), `"`) {
			text = quoteTXT(text)
		}
	}
	rr, err := parseData(t, text)
	if err != nil {
		return "", err
	}
	if https, ok := rr.(*dns.HTTPS); ok {
		sortHints(https)
	}
	return rdata(rr)
}

// parseData returns a record with this data, which gives access to its fields.
func parseData(t rota.Type, s string) (dns.RR, error) {
	rr, err := dns.NewRR(". 0 IN " + mnemonic(t) + " " + s)
	if err != nil || rr == nil {
		return nil, fmt.Errorf("%q is not the data of a %s record", text.CleanReason("%s", s), mnemonic(t))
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

// httpsParams returns the parameters of a record, sorted by the numbers of their keys. A value has quotes only if it needs them.
func httpsParams(rr *dns.HTTPS) string {
	var out []string
	for _, p := range slices.SortedFunc(slices.Values(rr.Value), func(a, b dns.SVCBKeyValue) int { return cmp.Compare(a.Key(), b.Key()) }) {
		switch key, value := p.Key().String(), p.String(); {
		case value == "":
			out = append(out, key)
		case strings.ContainsAny(value, `\()`):
			out = append(out, key+`="`+value+`"`)
		default:
			out = append(out, key+"="+value)
		}
	}
	return strings.Join(out, " ")
}

// quoteTXT writes a text as strings of a TXT record with up to 255 octets each (RFC 1035 §5.1).
func quoteTXT(text string) string {
	var out []string
	for len(text) > 255 {
		out = append(out, escapeTXT(text[:255]))
		text = text[255:]
	}
	return strings.Join(append(out, escapeTXT(text)), " ")
}

func escapeTXT(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"' || c == '\\':
			b.WriteByte('\\')
			b.WriteByte(c)
		case c < ' ' || c > '~':
			fmt.Fprintf(&b, "\\%03d", c)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// plainTXT returns the text of a TXT record without quotes and escapes.
func plainTXT(data string) (string, error) {
	texts, err := stringsOfTXT(data)
	return strings.Join(texts, ""), err
}

// stringsOfTXT returns the single strings of a TXT record without quotes and escapes.
func stringsOfTXT(data string) ([]string, error) {
	rr, err := dns.NewRR(". 0 IN TXT " + data)
	if err != nil || rr == nil {
		return nil, fmt.Errorf("%q is not the data of a TXT record", data)
	}
	var out []string
	for _, s := range rr.(*dns.TXT).Txt {
		var b strings.Builder
		for i := 0; i < len(s); i++ {
			if s[i] != '\\' {
				b.WriteByte(s[i])
				continue
			}
			if i+3 < len(s) && s[i+1] >= '0' && s[i+1] <= '9' {
				b.WriteByte((s[i+1]-'0')*100 + (s[i+2]-'0')*10 + (s[i+3] - '0'))
				i += 3
			} else if i+1 < len(s) {
				i++
				b.WriteByte(s[i])
			}
		}
		out = append(out, b.String())
	}
	return out, nil
}
