package link

import (
	"context"
	"encoding/json"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A node with a host name is called again while no resolver answers, also after a restart of the caller.
func TestNamesWithoutResolver(t *testing.T) {
	w := newTestCluster(t, "c1")
	a := w.node("a")
	_, port, _ := net.SplitHostPort(a.addr)
	w.members[0].Address = net.JoinHostPort("a.example", port)
	path := filepath.Join(t.TempDir(), "link", "addresses.json")
	b := w.credentials(w.identity(Node, "b"))
	call := func(lookup func(context.Context, string, string) ([]netip.Addr, error)) error {
		d := must(NewDialer(DialerOptions{Credentials: b.creds, Members: w.Members, LastAddressesFile: path}))(t)
		d.hosts.Lookup = lookup
		defer background(t, d.Run)()
		_, err := d.Dial(t.Context(), ProtocolPeer, "a")
		return err
	}
	if err := call(func(_ context.Context, network, name string) ([]netip.Addr, error) {
		if network == "ip4" && name == "a.example." {
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		}
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}); err != nil {
		t.Fatal(err)
	}
	testhelp.Until(t, "the address is kept", func() bool {
		var kept map[string]string
		b, err := os.ReadFile(path)
		return err == nil && json.Unmarshal(b, &kept) == nil && kept["a.example"] == "127.0.0.1"
	})
	ended, end := context.WithCancel(t.Context())
	if err := call(func(context.Context, string, string) ([]netip.Addr, error) {
		<-ended.Done()
		return nil, ended.Err()
	}); err != nil {
		t.Errorf("while no resolver answers: %v", err)
	}
	end()
	if err := os.WriteFile(path, []byte("not JSON"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := NewDialer(DialerOptions{Credentials: b.creds, LastAddressesFile: path}); err != nil {
		t.Errorf("a damaged file of addresses: %v", err)
	}
}
