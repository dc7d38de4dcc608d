package nameserver

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rota-dns/rota/internal/rota/state"
)

// The server listens on an address that the machine does not have yet, and reports it as absent.
func TestListenBeforeTheAddress(t *testing.T) {
	want := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:5353"), netip.MustParseAddrPort("[2001:db8::1]:5353")}
	s, err := New(Options{Listen: []string{"127.0.0.1:0", want[0].String(), want[1].String()}, State: fixed(&state.State{})})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	defer s.close()
	if got := s.Absent(); !slices.Equal(got, want) {
		t.Errorf("absent are %v, want %v", got, want)
	}
	if got := s.Local(); len(got) != 1 || got[0] != s.Addrs()[0] {
		t.Errorf("this machine reaches it at %v, want %v alone", got, s.Addrs()[0])
	}
}

func TestListenErrors(t *testing.T) {
	busy, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	busyTCP, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busyTCP.Close()
	for _, tt := range []struct{ listen, want string }{
		{busy.LocalAddr().String(), "/udp: address already in use: another program has it"},
		{busyTCP.Addr().String(), "/tcp: address already in use: another program has it"},
		{"localhost:53", `"localhost" is not an IP address`},
		{"127.0.0.1", "write it as 192.0.2.53:53"},
		{"127.0.0.1:domain", `port "domain" is not a number`},
		{"127.0.0.1:65536", `port "65536" is not a number`},
	} {
		s, err := New(Options{Listen: []string{"127.0.0.1:0", tt.listen}, State: fixed(&state.State{})})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Listen(); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want …%s…", tt.listen, err, tt.want)
		}
		if len(s.Addrs()) != 0 {
			t.Errorf("%s: still listens on %v", tt.listen, s.Addrs())
		}
	}
	err = listenError("dns", netip.MustParseAddrPort("0.0.0.0:53"), "udp", &net.OpError{Err: os.NewSyscallError("bind", syscall.EACCES)})
	if !strings.Contains(err.Error(), "CAP_NET_BIND_SERVICE") || !errors.Is(err, syscall.EACCES) {
		t.Error(err)
	}
}
