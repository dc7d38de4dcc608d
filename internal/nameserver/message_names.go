package nameserver

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// Names in messages are compared and hashed eight octets at a time, so the memory behind a name must have wordSize more octets.
const wordSize = 8

// Two random factors, so that nobody can choose names with the same hash.
var hashStart, hashFactor = rand.Uint64(), rand.Uint64() | 1

// lowerWord returns eight octets with ASCII letters in lower case. The lengths of labels do not change, because they are below 64.
func lowerWord(w uint64) uint64 {
	const each = 0x0101010101010101
	seven := w & (0x7f * each)
	fromA, afterZ := seven+(0x80-'A')*each, seven+(0x7f-'Z')*each // the highest bit of an octet says whether it is at least A, and above Z
	return w | (fromA^afterZ)&^w&(0x80*each)>>2
}

// lastWord returns the mask for the octets of the last word of a name with this size.
func lastWord(size int) uint64 {
	return ^uint64(0) >> (8 * uint(-size&(wordSize-1)))
}

// hashName returns the hash of a name with this size at the beginning of p, in any letter case.
func hashName(p []byte, size int) uint64 {
	h := hashStart
	for i := 0; i < size; i += wordSize {
		w := lowerWord(binary.LittleEndian.Uint64(p[i:]))
		if i+wordSize > size {
			w &= lastWord(size)
		}
		h = mix(h, w)
	}
	return h
}

// hashOf is hashName for a name as text.
func hashOf(n rota.Name) uint64 {
	var buf [maxName + wordSize]byte
	size, _ := dns.PackDomainName(n.String(), buf[:], 0, nil, false) // ParseName checked it
	return hashName(buf[:], size)
}

func mix(a, b uint64) uint64 {
	high, low := bits.Mul64(a^b, hashFactor)
	return high ^ low
}

// wireName returns the name as in a message, without compression, in lower case. Behind it there are wordSize octets more.
func wireName(n rota.Name) []byte {
	buf := make([]byte, len(n)+1+wordSize) // the text has a dot for each length, except for that of the first label
	size, err := dns.PackDomainName(n.String(), buf, 0, nil, false)
	if err != nil {
		panic("bug: the name " + n.String() + " has no wire format: " + err.Error()) // ParseName checked it
	}
	return buf[:size]
}

// equalName reports whether the names with this size at the beginning of a and of p are the same. a is in lower case, p in any letter case.
func equalName(a, p []byte, size int) bool {
	for i := 0; i < size; i += wordSize {
		differ := binary.LittleEndian.Uint64(a[i:]) ^ lowerWord(binary.LittleEndian.Uint64(p[i:]))
		if i+wordSize > size {
			differ &= lastWord(size)
		}
		if differ != 0 {
			return false
		}
	}
	return true
}

func lowerOctet(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}
