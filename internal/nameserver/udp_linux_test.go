package nameserver

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/rota/state"
)

// TestSocketBuffers: both buffers are as large as the machine allows.
func TestSocketBuffers(t *testing.T) {
	s, _ := start(t, Options{Zones: []Zone{exampleZone()}, State: fixed(&state.State{})})
	for name, option := range map[string]int{"rmem_max": unix.SO_RCVBUF, "wmem_max": unix.SO_SNDBUF} {
		text, err := os.ReadFile("/proc/sys/net/core/" + name)
		if err != nil {
			t.Skip(err) // older kernels have it only in the first network namespace
		}
		allowed, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		want := 2 * min(allowed, socketBuffer) // the kernel doubles it: socket(7)
		for _, u := range s.udp {
			if got, err := unix.GetsockoptInt(u.fd, unix.SOL_SOCKET, option); got < want || err != nil {
				t.Errorf("with %s %d the buffer has %d octets, want %d: %v", name, allowed, got, want, err)
			}
		}
	}
}
