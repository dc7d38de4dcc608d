package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// WaitForCaller finds out whether a cluster still has this machine as a member: then the other nodes connect to it all
// the time. It listens on the cluster port until a node opens a raft connection, and returns the address of that node.
// If ctx ends first, the result is empty. The node is not verified and gets no answer. If its cluster port has the same
// number as this one, the result contains that port and the node's name.
func WaitForCaller(ctx context.Context, listen string) (from string, err error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", listen)
	if err != nil {
		return "", err
	}
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	defer l.Close()
	called := make(chan string, 1)
	for {
		c, err := l.Accept()
		if err != nil {
			select {
			case from := <-called:
				return describeCaller(ctx, from, listen), nil
			default:
			}
			if ctx.Err() != nil {
				return "", nil
			}
			return "", err
		}
		go func() {
			defer c.Close()
			_ = c.SetDeadline(time.Now().Add(handshakeLimit))
			t := tls.Server(c, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
				if slices.Contains(h.SupportedProtos, ProtocolRaft) {
					select {
					case called <- c.RemoteAddr().String():
						_ = l.Close()
					default:
					}
				}
				return nil, errors.New("this node has not joined yet")
			}})
			_ = t.HandshakeContext(ctx)
		}()
	}
}

// describeCaller returns the cluster port and the name of the node that called from an address, or only its host.
func describeCaller(ctx context.Context, from, listen string) string {
	host, _, err := net.SplitHostPort(from)
	_, port, e := net.SplitHostPort(listen)
	if err != nil || e != nil {
		return from
	}
	at := net.JoinHostPort(host, port)
	if who, ok := UnverifiedIdentity(context.WithoutCancel(ctx), nil, at); ok && who.Name != "" {
		return fmt.Sprintf("%s (%s)", at, who.Name)
	}
	return host
}

const identityTimeout = 3 * time.Second

// UnverifiedIdentity reports whether a node answers at an address, and returns the identity in the certificate that it
// shows to joining nodes. The certificate is not verified. Without a rota:// name the identity is empty. network may be nil.
func UnverifiedIdentity(ctx context.Context, network sockets.Network, address string) (Identity, bool) {
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	c, err := (&resolve.Hosts{Network: network}).DialContext(ctx, "tcp", address)
	if err != nil {
		return Identity{}, false
	}
	defer c.Close()
	t := tls.Client(c, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{ProtocolJoin},
		InsecureSkipVerify: true, // nothing is sent, and the result is known to be unverified
	})
	if err := t.HandshakeContext(ctx); err != nil {
		return Identity{}, false
	}
	who := Identity{}
	if certs := t.ConnectionState().PeerCertificates; len(certs) > 0 {
		who, _ = identify(certs[0], nil)
	}
	return who, true
}
