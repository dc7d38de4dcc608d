package zoneread

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// Parse parses the data of a record, and gives the record its TTL.
func (r *Reader) Parse(x Record) (dns.RR, error) {
	typ, data, err := forParser(x.TypeName(), Texts(x.Data))
	if err != nil {
		return nil, err
	}
	words := slices.Concat([]string{x.Owner}, Texts(x.Head), []string{typ}, data)
	parser := dns.NewZoneParser(strings.NewReader(strings.Join(words, " ")+"\n"), r.Origin, "")
	parser.SetDefaultTTL(r.TTL.Value)
	rr, ok := parser.Next()
	if err := parser.Err(); err != nil {
		message := parserPosition.ReplaceAllString(err.Error(), "")
		return nil, errors.New(strings.TrimPrefix(message, "dns: "))
	}
	if !ok {
		return nil, errors.New("no record")
	}
	r.TTL.Learn(rr, x.TTL != "")
	return rr, nil
}

// parserPosition is what the zone parser appends to its errors; it counts lines that it was not given here.
var parserPosition = regexp.MustCompile(` at line: \d+:\d+$`)

// forParser returns a type and its data in a form that the DNS library reads: it wants minutes and seconds in LOC, takes
// no quotes in GPOS, and does not know NSAP and WKS.
func forParser(typ string, data []string) (string, []string, error) {
	switch typ {
	case "LOC":
		return typ, wholeLocation(data), nil
	case "GPOS":
		return typ, strings.Fields(strings.ReplaceAll(strings.Join(data, " "), `"`, "")), nil
	case "WKS":
		data, err := wellKnownServices(data)
		return "TYPE11", data, err
	case "NSAP":
		raw, err := hex.DecodeString(strings.NewReplacer(".", "", "0x", "", "0X", "").Replace(strings.Join(data, "")))
		if err != nil || len(raw) == 0 {
			return "", nil, errors.New("NSAP wants hexadecimal digits after 0x (RFC 1706 §7)")
		}
		return "TYPE22", genericData(raw), nil
	}
	if _, isKnown := dns.StringToType[typ]; !isKnown && !strings.HasPrefix(typ, "TYPE") {
		return "", nil, fmt.Errorf("%s is no type of a record that is known here; "+
			"write it with its number, as TYPE65280 \\# 2 0a0b (RFC 3597)", short(typ))
	}
	return typ, data, nil
}

// genericData returns bytes in the form of RFC 3597.
func genericData(raw []byte) []string {
	return []string{`\#`, strconv.Itoa(len(raw)), hex.EncodeToString(raw)}
}

// wholeLocation adds the minutes and seconds that may be missing (RFC 1876 §3).
func wholeLocation(data []string) []string {
	var out []string
	parts := 0
	for i, w := range data {
		if strings.Contains("NSEW", strings.ToUpper(w)) {
			for ; parts < 3; parts++ {
				out = append(out, "0")
			}
			parts = -1
			if out = append(out, strings.ToUpper(w)); strings.Contains("EW", strings.ToUpper(w)) {
				return append(out, data[i+1:]...)
			}
		} else {
			out = append(out, w)
		}
		parts++
	}
	return out
}

// wellKnownServices returns the data of a WKS record, an address with a protocol and its ports (RFC 1035 §3.4.2), in the form of RFC 3597.
func wellKnownServices(data []string) ([]string, error) {
	if len(data) < 2 {
		return nil, fmt.Errorf("WKS wants an address, a protocol and ports")
	}
	a, err := netip.ParseAddr(data[0])
	if err != nil || !a.Is4() {
		return nil, fmt.Errorf("WKS %s: want an IPv4 address", short(data[0]))
	}
	protocol := map[string]uint8{"tcp": 6, "6": 6, "udp": 17, "17": 17}[strings.ToLower(data[1])]
	if protocol == 0 {
		return nil, fmt.Errorf("WKS %s: want tcp or udp", short(data[1]))
	}
	var ports []byte
	for _, w := range data[2:] {
		port, err := strconv.ParseUint(w, 10, 16)
		if err != nil {
			known, unknown := net.LookupPort(map[uint8]string{6: "tcp", 17: "udp"}[protocol], strings.ToLower(w))
			if unknown != nil {
				return nil, fmt.Errorf("WKS: %s is no port and no service that this machine knows", short(w))
			}
			port = uint64(known)
		}
		if i := int(port / 8); i >= len(ports) {
			ports = append(ports, make([]byte, i+1-len(ports))...)
		}
		ports[port/8] |= 0x80 >> (port % 8)
	}
	return genericData(slices.Concat(a.AsSlice(), []byte{protocol}, ports)), nil
}
