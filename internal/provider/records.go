package provider

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// FindRRset returns the RRset of a key, without data if there is none.
func FindRRset(sets []rota.RRset, k rota.Key) rota.RRset {
	for _, s := range sets {
		if s.Key() == k {
			s.Data = slices.Clone(s.Data)
			return s
		}
	}
	return rota.RRset{Name: k.Name, Type: k.Type}
}

// Mnemonic returns the name of a type, as APIs write it.
func Mnemonic(t rota.Type) string { return dns.Type(t).String() }

// HTTPSParams returns the parameters of a record, sorted by the numbers of their keys. A value has quotes only if it needs them.
func HTTPSParams(rr *dns.HTTPS) string {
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

// QuoteTXT writes a text as strings of a TXT record with up to 255 octets each (RFC 1035 §5.1).
func QuoteTXT(text string) string {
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

// PlainTXT returns the text of a TXT record without quotes and escapes.
func PlainTXT(data string) (string, error) {
	texts, err := StringsOfTXT(data)
	return strings.Join(texts, ""), err
}

// StringsOfTXT returns the single strings of a TXT record without quotes and escapes.
func StringsOfTXT(data string) ([]string, error) {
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

// RData returns the data of a record in the format of rota.RRset. The hints of an HTTPS record keep their order: for a name server another order is
// another record, so it would not find the sorted one that an UPDATE requires or removes.
func RData(rr dns.RR) (string, error) {
	switch rr := rr.(type) {
	case *dns.A:
		if a, ok := netip.AddrFromSlice(rr.A.To4()); ok {
			return a.String(), nil
		}
		return "", fmt.Errorf("an A record without an address")
	case *dns.AAAA:
		if a, ok := netip.AddrFromSlice(rr.AAAA.To16()); ok {
			return a.String(), nil
		}
		return "", fmt.Errorf("an AAAA record without an address")
	case *dns.CNAME:
		n, err := rota.ParseName(rr.Target)
		return n.String(), err
	case *dns.SRV:
		return fmt.Sprintf("%d %d %d %s", rr.Priority, rr.Weight, rr.Port, dns.CanonicalName(rr.Target)), nil
	case *dns.HTTPS:
		return strings.TrimSuffix(fmt.Sprintf("%d %s %s", rr.Priority, rr.Target, HTTPSParams(rr)), " "), nil
	}
	return strings.TrimPrefix(rr.String(), rr.Header().String()), nil
}

// RRs converts an RRset into records of the DNS library.
func RRs(s rota.RRset) ([]dns.RR, error) {
	out := make([]dns.RR, 0, len(s.Data))
	h := dns.RR_Header{Name: s.Name.String(), Rrtype: uint16(s.Type), Class: dns.ClassINET, Ttl: s.TTL}
	for _, d := range s.Data {
		switch s.Type {
		case rota.TypeA, rota.TypeAAAA:
			a, err := netip.ParseAddr(d)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", s.Key(), err)
			}
			if s.Type == rota.TypeA {
				out = append(out, &dns.A{Hdr: h, A: a.AsSlice()})
			} else {
				out = append(out, &dns.AAAA{Hdr: h, AAAA: a.AsSlice()})
			}
		case rota.TypeCNAME:
			n, err := rota.ParseName(d)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", s.Key(), err)
			}
			out = append(out, &dns.CNAME{Hdr: h, Target: n.String()})
		default:
			rr, err := dns.NewRR(fmt.Sprintf("%s %d IN %s %s", s.Name, s.TTL, s.Type, d))
			if err != nil || rr == nil {
				return nil, fmt.Errorf("%s: %q is not the data of a record: %w", s.Key(), d, err)
			}
			out = append(out, rr)
		}
	}
	return out, nil
}
