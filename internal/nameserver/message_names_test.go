package nameserver

import (
	"encoding/binary"
	"testing"
)

// TestLowerWord compares all octets with the rule of RFC 4343 §3.
func TestLowerWord(t *testing.T) {
	for c := range 256 {
		var b [8]byte
		for i := range b {
			b[i] = byte(c + i)
		}
		var got [8]byte
		binary.LittleEndian.PutUint64(got[:], lowerWord(binary.LittleEndian.Uint64(b[:])))
		for i, x := range b {
			if 'A' <= x && x <= 'Z' {
				x += 'a' - 'A'
			}
			if got[i] != x {
				t.Errorf("octet %#x becomes %#x", b[i], got[i])
			}
		}
	}
}
