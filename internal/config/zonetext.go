package config

import (
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// zoneEntry is one entry of a zone file (RFC 1035 §5.1): a record or a directive, over one line or, in parentheses, several.
type zoneEntry struct {
	line int // from 1
	text string
	open bool // a parenthesis or quote is not closed
}

// zoneEntries cuts the text of a zone into entries.
func zoneEntries(text string) []zoneEntry {
	var out []zoneEntry
	line, start, from, depth := 1, 1, 0, 0
	quote, comment, blank := false, false, true
	end := func(i int) {
		if !blank {
			out = append(out, zoneEntry{start, text[from:i], depth > 0 || quote})
		}
		from, blank, start, depth, quote, comment = min(i+1, len(text)), true, line+1, 0, false, false
	}
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\n':
			comment = false
			if depth <= 0 && !quote {
				end(i)
			}
			line++
		case comment:
		case c == '\\':
			blank = false
			i++
			if i < len(text) && text[i] == '\n' {
				i--
			}
		case c == '"':
			quote, blank = !quote, false
		case quote:
		case c == ';':
			comment = true
		case c == '(':
			depth++
			blank = false
		case c == ')':
			depth--
			blank = false
		case c != ' ' && c != '\t' && c != '\r':
			blank = false
		}
	}
	line--
	end(len(text))
	return out
}

// parserPosition is what the zone parser appends to its errors; it counts lines that it was not given here.
var parserPosition = regexp.MustCompile(` at line: \d+:\d+$`)

// addZoneRecord takes one record into a zone or refuses it.
func addZoneRecord(r *syntax.Report, z *zone, rr dns.RR, at syntax.Place) {
	h := rr.Header()
	name, err := parseName(h.Name)
	switch {
	case err != nil:
		r.Fail(at, "", "zone %s: %v", z.Name.Short(), err)
		return
	case !name.In(z.Name):
		r.Fail(at, "", "zone %s: %s is outside the zone", z.Name.Short(), name.Short())
		return
	case h.Class != dns.ClassINET:
		r.Fail(at, "", "zone %s: class %s is not served", z.Name.Short(), dns.ClassToString[h.Class])
		return
	case h.Ttl > maxTTL:
		r.Fail(at, "", "zone %s: TTL %d is out of range: a TTL is 0 to %d seconds", z.Name.Short(), h.Ttl, uint32(maxTTL))
		return
	}
	switch {
	case z.refusesType(r, at, h.Rrtype):
		return
	case h.Rrtype == dns.TypeSOA && name != z.Name:
		r.Fail(at, "", "zone %s: an SOA of another name, %s", z.Name.Short(), name.Short())
		return
	}
	if t := h.Rrtype; t == 0 || t == dns.TypeOPT || t >= 128 && t < 256 { // RFC 6895 §3.1
		r.Fail(at, "", "zone %s: %s is no type of a record in a zone", z.Name.Short(), dns.Type(t))
		return
	}
	h.Name = string(name)
	if h.Rrtype != dns.TypeSOA {
		for _, n := range namesIn(rr) {
			warnOfTarget(r, at, fmt.Sprintf("zone %s: %s", z.Name.Short(), dns.TypeToString[h.Rrtype]), rota.Name(dns.CanonicalName(*n)), z.Name)
		}
	}
	z.records = append(z.records, record{rr: rr, at: at})
}

// namesIn returns the places of the names in a record's data, of every type that has any.
func namesIn(rr dns.RR) []*string {
	v := reflect.ValueOf(rr).Elem()
	if own := v.FieldByName("SVCB"); own.IsValid() { // of HTTPS
		v = own
	}
	var out []*string
	for i := range v.NumField() {
		if tag := v.Type().Field(i).Tag.Get("dns"); tag != "domain-name" && tag != "cdomain-name" {
			continue
		}
		switch p := v.Field(i).Addr().Interface().(type) {
		case *string:
			out = append(out, p)
		case *[]string: // of HIP
			for i := range *p {
				out = append(out, &(*p)[i])
			}
		}
	}
	return out
}

// warnOfTarget warns of a name that nobody means: an address, or, in a zone, one that had the zone's name already and no dot at its end.
func warnOfTarget(r *syntax.Report, at syntax.Place, what string, n, zone rota.Name) {
	typed := n
	if relative, in := strings.CutSuffix(string(n), "."+string(zone)); in && zone != "" && zone != "." {
		typed = rota.Name(relative + ".")
	}
	switch _, err := netip.ParseAddr(strings.TrimSuffix(string(typed), ".")); {
	case err == nil:
		r.Warn(at, "write the name of the host that has it", "%s points to %s, which is an address and no name: nobody can resolve it", what, typed.Short())
	case typed != n && typed.In(zone):
		r.Warn(at, fmt.Sprintf("write %s with its last dot", typed), "%s points to %s, which has the name of the zone twice", what, n.Short())
	}
}

// relative makes a name of a zone file absolute.
func relative(s string, origin rota.Name) (rota.Name, error) {
	switch {
	case s == "@":
		return origin, nil
	case strings.HasSuffix(s, ".") && !strings.HasSuffix(s, `\.`):
		return parseName(s)
	case origin == ".":
		return parseName(s + ".")
	}
	return parseName(s + "." + string(origin))
}

// zoneTTL reads a TTL as zone files write it: seconds, or with BIND's units.
func zoneTTL(s string) (uint32, error) {
	total, digits := uint64(0), uint64(0)
	some := false
	for _, r := range strings.ToLower(s) {
		unit := map[rune]uint64{'s': 1, 'm': 60, 'h': 3600, 'd': 86400, 'w': 604800}[r]
		switch {
		case r >= '0' && r <= '9' && digits <= maxTTL:
			digits, some = digits*10+uint64(r-'0'), true
		case unit > 0 && some && total <= maxTTL:
			total, digits, some = total+digits*unit, 0, false
		default:
			return 0, fmt.Errorf("%q is no TTL", s)
		}
	}
	total += digits
	if total > maxTTL || s == "" {
		return 0, fmt.Errorf("%q is no TTL: want 0 to %d seconds", s, maxTTL)
	}
	return uint32(total), nil
}

// canonical returns the data of a record as the hub writes it, addresses as netip does, and makes the names in the record canonical.
func canonical(rr dns.RR) (string, error) {
	for _, p := range namesIn(rr) {
		n, err := parseName(*p)
		if err != nil {
			return "", err
		}
		*p = n.String()
	}
	switch rr := rr.(type) {
	case *dns.A:
		return rr.A.String(), nil
	case *dns.AAAA:
		if rr.AAAA.To4() != nil {
			return "", fmt.Errorf("AAAA %s is an IPv4 address", rr.AAAA)
		}
		return rr.AAAA.String(), nil
	case *dns.CNAME:
		return rr.Target, nil
	case *dns.NS:
		return rr.Ns, nil
	case *dns.PTR:
		return rr.Ptr, nil
	case *dns.MX:
		return fmt.Sprint(rr.Preference, " ", rr.Mx), nil
	case *dns.SRV:
		return fmt.Sprint(rr.Priority, " ", rr.Weight, " ", rr.Port, " ", rr.Target), nil
	case *dns.RFC3597:
		return fmt.Sprint("\\# ", len(rr.Rdata)/2, " ", rr.Rdata), nil
	}
	return strings.TrimSpace(strings.TrimPrefix(rr.String(), rr.Header().String())), nil
}
