package zoneread

import (
	"fmt"
	"math"
	"strings"

	"github.com/miekg/dns"
)

// MaxTTL is the largest TTL (RFC 2181 §8).
const MaxTTL = math.MaxInt32

// Units has the seconds of the units of a TTL, by their small letters.
var Units = map[rune]uint64{'s': 1, 'm': 60, 'h': 3600, 'd': 86400, 'w': 604800}

// ParseTTL reads seconds, or a TTL with units, such as 1h30m.
func ParseTTL(s string) (uint32, error) {
	var total, number uint64
	hasNumber := false
	for _, r := range strings.ToLower(s) {
		switch unit := Units[r]; {
		case r >= '0' && r <= '9' && number <= MaxTTL:
			number, hasNumber = number*10+uint64(r-'0'), true
		case unit > 0 && hasNumber && total <= MaxTTL:
			total, number, hasNumber = total+number*unit, 0, false
		default:
			return 0, fmt.Errorf("%q is no TTL: want a value such as 300 or 5m", short(s))
		}
	}
	total += number
	if total > MaxTTL || s == "" {
		return 0, fmt.Errorf("%q is no TTL: want 0 to %d seconds", short(s), MaxTTL)
	}
	return uint32(total), nil
}

// DefaultTTL decides the TTL of records that state none.
type DefaultTTL struct {
	Value uint32
	Fixed bool // by $TTL, for example, so records do not change Value
	// Whole means that the text is a whole zone file, in which a record passes its TTL on. A SOA record shows that.
	Whole bool
}

// Fix sets the TTL as $TTL does.
func (d *DefaultTTL) Fix(ttl uint32) { d.Value, d.Fixed = ttl, true }

// Learn follows a record. Without $TTL, the TTL of a record applies to the next records (RFC 1035 §5.1). If the SOA
// record states no TTL, its minimum applies to the SOA record itself and to all that follow, as in BIND.
func (d *DefaultTTL) Learn(rr dns.RR, statesTTL bool) {
	soa, isSOA := rr.(*dns.SOA)
	d.Whole = d.Whole || isSOA
	switch {
	case d.Fixed || !d.Whole:
	case statesTTL:
		d.Value = rr.Header().Ttl
	case isSOA:
		d.Fix(soa.Minttl)
		soa.Hdr.Ttl = soa.Minttl
	}
}
