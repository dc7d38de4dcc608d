package nameserver

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/rota/state"
)

// A socket without room for an answer takes nothing: the kernel may lack memory for TCP.
func TestWriteSome(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fds[0])
	defer unix.Close(fds[1])
	answer := make([]byte, 1000)
	for n := len(answer); n > 0; {
		if n, err = writeSome(fds[0], answer); err != nil || n < 0 {
			t.Fatalf("%d octets written, error %v", n, err)
		}
	}
}

// Many short queries for large answers do not fill the memory: they are answered in parts.
func TestLargeAnswersAreSentInParts(t *testing.T) {
	var records strings.Builder
	for i := range 100 {
		fmt.Fprintf(&records, "large TXT \"%d%s\"\n", i, strings.Repeat("x", 200))
	}
	s, err := New(Options{Zones: []Zone{zoneOf("example.org.", records.String())}, State: fixed(&state.State{})})
	if err != nil {
		t.Fatal(err)
	}
	query, err := new(dns.Msg).SetQuestion("large.example.org.", dns.TypeTXT).Pack()
	if err != nil {
		t.Fatal(err)
	}
	stream := bytes.Repeat(append(binary.BigEndian.AppendUint16(nil, uint16(len(query))), query...), 100)
	w := worker{server: s, picker: picker{draw: first}}
	rest, answers, ok := w.appendAnswers(nil, stream, netip.MustParseAddrPort("192.0.2.1:53"))
	if !ok || len(rest) == 0 || len(answers) < tcpFlush || len(answers) > tcpFlush+2+dns.MaxMsgSize {
		t.Errorf("ok %v, %d octets of answers, %d of %d octets of queries are left", ok, len(answers), len(rest), len(stream))
	}
}
