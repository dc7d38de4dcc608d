package config

import (
	"crypto/sha256"
	"hash/crc32"
	"hash/maphash"
)

// hasher computes hashes of texts. To convert a text to bytes copies all of it, so a hasher copies one piece after the other into its buffer.
type hasher struct{ buffer []byte }

// pieces calls f with each piece of a text.
func (h *hasher) pieces(text string, f func([]byte)) {
	if h.buffer == nil {
		h.buffer = make([]byte, 16<<10)
	}
	for len(text) > 0 {
		n := copy(h.buffer, text)
		f(h.buffer[:n])
		text = text[n:]
	}
}

// sum returns the SHA-256 of a text.
func (h *hasher) sum(text string) (out digest) {
	all := sha256.New()
	h.pieces(text, func(b []byte) { all.Write(b) })
	all.Sum(out[:0])
	return out
}

// checksum returns the CRC-32C of a text, which processors compute fast also for short ones.
func (h *hasher) checksum(text string) (sum uint32) {
	h.pieces(text, func(b []byte) { sum = crc32.Update(sum, castagnoli, b) })
	return sum
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// textHash tells texts apart within one process. It takes a tenth of the time of SHA-256.
type textHash [2]uint64

var textSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func hashOf(text string) textHash {
	return textHash{maphash.String(textSeeds[0], text), maphash.String(textSeeds[1], text)}
}
