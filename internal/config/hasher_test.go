package config

import (
	"crypto/sha256"
	"hash/crc32"
	"strings"
	"testing"
)

// Hashes are stored, so they have to be those of the whole text, whatever its length is.
func TestHasher(t *testing.T) {
	var h hasher
	for _, n := range []int{100_000, 0, 1, 16<<10 - 1, 16 << 10, 16<<10 + 1, 100_000} {
		text := strings.Repeat("0123456789 ", n/11+1)[:n]
		if h.sum(text) != sha256.Sum256([]byte(text)) || h.checksum(text) != crc32.Checksum([]byte(text), castagnoli) {
			t.Errorf("%d bytes have another hash", n)
		}
	}
}
