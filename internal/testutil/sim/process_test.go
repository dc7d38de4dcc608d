package sim

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const clientHost, serverHost, serverAddress = "192.0.2.1", "192.0.2.2", "192.0.2.2:80"

func withConnection(t *testing.T, test func(t *testing.T, n *Network, server *Process, dialed, accepted net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork(1)
		server := n.Process(serverHost)
		l, err := server.Listen(t.Context(), "tcp", serverAddress)
		wantError(t, err, nil)
		dialed, err := n.Process(clientHost).DialContext(t.Context(), "tcp", serverAddress)
		wantError(t, err, nil)
		accepted, err := l.Accept()
		wantError(t, err, nil)
		test(t, n, server, dialed, accepted)
	})
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestConnectionOutlastsACut(t *testing.T) {
	withConnection(t, func(t *testing.T, n *Network, _ *Process, dialed, accepted net.Conn) {
		n.SetQuality(time.Second, 0)
		n.Cut(clientHost, serverHost)
		const sent = "in this order"
		for _, b := range []byte(sent) {
			_, err := dialed.Write([]byte{b})
			wantError(t, err, nil)
		}
		wantError(t, errors.Join(dialed.Close(), accepted.SetDeadline(time.Now().Add(time.Minute))), nil)
		_, err := accepted.Read(make([]byte, 1))
		wantError(t, err, os.ErrDeadlineExceeded)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = n.Process(clientHost).DialContext(ctx, "tcp", serverAddress)
		wantError(t, err, context.DeadlineExceeded)

		n.RepairAll()
		wantError(t, accepted.SetDeadline(time.Time{}), nil)
		if got, err := io.ReadAll(accepted); err != nil || string(got) != sent {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestKillClosesSockets(t *testing.T) {
	withConnection(t, func(t *testing.T, n *Network, server *Process, dialed, _ net.Conn) {
		_, err := n.Process(serverHost).Listen(t.Context(), "tcp", serverAddress)
		wantError(t, err, syscall.EADDRINUSE)
		server.Kill()
		_, err = dialed.Read(make([]byte, 1))
		wantError(t, err, io.EOF)
		_, err = n.Process(clientHost).DialContext(t.Context(), "tcp", serverAddress)
		wantError(t, err, syscall.ECONNREFUSED)
		_, err = server.Listen(t.Context(), "tcp", serverAddress)
		wantError(t, err, net.ErrClosed)
	})
}

func TestFirewallDropsOnlyConnectionsOfOneSide(t *testing.T) {
	withConnection(t, func(t *testing.T, n *Network, _ *Process, dialed, accepted net.Conn) {
		reply := func() error {
			_, err := accepted.Write([]byte{1})
			wantError(t, errors.Join(err, dialed.SetDeadline(time.Now().Add(time.Minute))), nil)
			_, err = dialed.Read(make([]byte, 1))
			return err
		}
		n.Firewall(serverHost, clientHost)
		wantError(t, reply(), nil)
		n.Firewall(clientHost, serverHost)
		wantError(t, reply(), os.ErrDeadlineExceeded)
		n.Reconnect(clientHost, serverHost)
		wantError(t, reply(), nil)
	})
}

func TestIsolatedAddressReachesOnlyItsSite(t *testing.T) {
	n := NewNetwork(1)
	n.Isolate("a", "near")
	got := [...]Link{n.Link("a", "near"), n.Link("a", "far"), n.Link("far", "a"), n.Link("far", "near")}
	if want := [...]Link{Good, Broken, Broken, Good}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
