package nameserver

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"testing"
	"time"
)

// TestCookies has the examples of RFC 9018, appendix A, and what becomes of a cookie with time and at another address.
func TestCookies(t *testing.T) {
	keyOf := func(secret string) cookieKey {
		b := unhex(t, secret)
		return cookieKey{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
	}
	key, other := keyOf("e5e973e5a6b2a43f48e7dc849e37bfcf"), keyOf("445536bcd2513298075a5d379663c962")
	made := time.Unix(1559731985, 0)
	const sent, full = "2464c4abcf10c957", "2464c4abcf10c957010000005cf79f111f8130c3eee29480"
	for _, tt := range []struct {
		name, from, sent string
		key              cookieKey
		after            time.Duration
		want             string // empty: a new one
		known            bool
	}{
		{"A.1: the first one", "198.51.100.100", sent, key, 0, full, false},
		{"the same one again", "198.51.100.100", full, key, 20 * time.Minute, full, true},
		{"A.2: replaced after half an hour", "198.51.100.100", full, key, 40 * time.Minute, "", true},
		{"too old", "198.51.100.100", full, key, 61 * time.Minute, "", false},
		{"from the future", "198.51.100.100", full, key, -6 * time.Minute, "", false},
		{"another address", "198.51.100.101", full, key, 0, "", false},
		{"another key", "198.51.100.100", full, other, 0, "", false},
		{"A.4: IPv6", "2001:db8:220:1:59de:d0f4:8769:82b8", "22681ab97d52c298", other, 1559741961*time.Second - 1559731985*time.Second, "22681ab97d52c298010000005cf7c609a6bb79d16625507a", false},
	} {
		got, known := tt.key.answer(unhex(t, tt.sent), netip.MustParseAddr(tt.from), made.Add(tt.after))
		text := hex.EncodeToString(got[:])
		if known != tt.known || tt.want != "" && text != tt.want || tt.want == "" && (text == tt.sent || text[:16] != tt.sent[:16]) {
			t.Errorf("%s: %s, known %v", tt.name, text, known)
		}
	}
}
