package nameserver

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// TestTruncatedAnswers: what remains of an answer is the question, and the OPT record if it had one. Otherwise the client would take the server for one without EDNS.
func TestTruncatedAnswers(t *testing.T) {
	s := sourceOf(t, stateOf(t, []rota.Service{service("www.example.org", "192.0.2.10", "192.0.2.11")}), zoneOf("example.org.", "alias CNAME www\n"))
	for _, name := range []string{"www.example.org.", "alias.example.org.", "no.example.org.", "elsewhere.test."} {
		for _, edit := range [][]func(*dns.Msg){nil, {withEDNS(1232)}, {withCookie(8)}} {
			p := packed(t, name, dns.TypeA, edit...)
			full, _ := respond(s.index, s.state, p, resolver(true), first)
			if prepared := s.preparedAnswerTo(p, true, first); prepared != nil {
				full = prepared
			}
			var before, after dns.Msg
			if err := errors.Join(before.Unpack(full), after.Unpack(truncated(full))); err != nil {
				t.Fatal(err)
			}
			diff(t, name+" question", after.Question, before.Question)
			diff(t, name+" EDNS", after.IsEdns0(), before.IsEdns0())
			if !after.Truncated || len(after.Answer)+len(after.Ns) > 0 || len(after.Extra) != min(len(edit), 1) {
				t.Errorf("%s: %v", name, &after)
			}
		}
	}
}

const udpRoomForTest = 1500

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
