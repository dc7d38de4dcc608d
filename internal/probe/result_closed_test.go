package probe

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// muteHost is a network with one host, which never sends anything.
type muteHost struct {
	sockets.Network
	accepts bool
}

func (h muteHost) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	if !h.accepts {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, _ := net.Pipe()
	return conn, nil
}

// The leader tells a dead host from a slow host by the beginning of the reason, which no probe may therefore change.
func TestOnlyATimeoutOfTheConnectionIsClosed(t *testing.T) {
	for name, check := range map[string]rota.Check{
		"tcp":              {Kind: rota.KindTCP, Greeting: "^220"},
		"tls":              {Kind: rota.KindTLS},
		"http":             {Kind: rota.KindHTTP},
		"https":            {Kind: rota.KindHTTPS},
		"http with count":  {Kind: rota.KindHTTP, Count: 3},
		"http with follow": {Kind: rota.KindHTTP, Follow: true},
		"grpc":             {Kind: rota.KindGRPC},
		"dns over tcp":     {Kind: rota.KindDNS, Query: "example.org.", QueryType: "A", RCode: "NOERROR", Transport: "tcp"},
		"agent-check":      {Kind: rota.KindAgentCheck, OnError: rota.OnErrorDown},
	} {
		t.Run(name, func(t *testing.T) {
			check.Port, check.Host, check.Timeout = 8080, "www.example.org", time.Second
			synctest.Test(t, func(t *testing.T) {
				for _, accepts := range []bool{false, true} {
					prober := New(Options{Network: muteHost{accepts: accepts}})
					j := job{addr: netip.MustParseAddr("192.0.2.1"), plan: newCheckPlan(check)}
					got := prober.runJob(t.Context(), j, nil, nil, new(run)).Observation
					if got.Class != rota.ClassTimeout || rota.IsClosed(got.Class, got.Cause) == accepts {
						t.Errorf("the host accepts connections: %v; got %s: %s", accepts, got.Class, got.Reason)
					}
				}
			})
		})
	}
}
