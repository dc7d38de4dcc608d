// Package dnsclient sends a DNS query to one server and waits for the answer. It sends a lost datagram again, and
// accepts only an answer that has the id and the question of the query (RFC 5452 §9.1).
package dnsclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	resend      = 700 * time.Millisecond // time until a datagram is sent again, doubled each time
	smallSize   = 512                    // offered after a larger answer was perhaps lost
	maxDatagram = 4096                   // size of the buffer for reading
)

// WitnessSize is the size of answers that rota offers when it checks what a name server answers. rota's name server
// recognizes these queries by it, and does not count them as queries of clients. It is one less than the usual size
// (DNS flag day 2020). An EDNS option would be a more explicit mark, but some servers and firewalls refuse unknown options.
const WitnessSize = 1231

// ErrMismatch means that a message over TCP does not answer the query. Over UDP such messages are ignored.
var ErrMismatch = errors.New("the message received does not answer the query")

// Client sends queries that have one question. Each query has its own socket, and so its own port.
type Client struct {
	// Timeout limits each exchange, with its repeated datagrams. 0: only the context does.
	Timeout time.Duration

	// Dial connects to a server. nil: a net.Dialer does.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Query is like [Client.Exchange], but asks again over TCP if an answer over UDP is truncated (RFC 7766 §5). It also
// returns the network that it used last.
func (c Client) Query(ctx context.Context, network, server string, m *dns.Msg) (answer *dns.Msg, used string, err error) {
	answer, err = c.Exchange(ctx, network, server, m)
	if err == nil && answer.Truncated && network == "udp" {
		return c.Query(ctx, "tcp", server, m)
	}
	return answer, network, err
}

// Exchange sends a query over "udp" or "tcp" to a server, HOST:PORT, and returns its answer. If the time ends while it
// waits for the answer, the error is that of the context.
func (c Client) Exchange(ctx context.Context, network, server string, m *dns.Msg) (*dns.Msg, error) {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	socket, err := c.Dial(ctx, network, server)
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	conn := &dns.Conn{Conn: socket, UDPSize: maxDatagram}
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	udp := network == "udp"
	for pause := resend; ; pause *= 2 {
		if err := conn.WriteMsg(m); err != nil {
			return nil, err
		}
		if udp {
			conn.SetReadDeadline(time.Now().Add(pause))
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
		}
		answer, err := readAnswer(conn, udp, m)
		if err != nil && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if ne, ok := errors.AsType[net.Error](err); !ok || !ne.Timeout() || !udp {
			return answer, err
		}
		if m.IsEdns0() != nil {
			m = m.Copy() // a firewall may drop large answers; with a small size the server truncates them
			m.IsEdns0().SetUDPSize(smallSize)
		}
	}
}

// readAnswer reads until an answer to m comes. Other datagrams are ignored, since they may be forged.
func readAnswer(conn *dns.Conn, udp bool, m *dns.Msg) (*dns.Msg, error) {
	for {
		packet, err := conn.ReadMsgHeader(nil)
		if err != nil && !errors.Is(err, dns.ErrShortRead) {
			return nil, err
		}
		if answer, err := parseAnswer(m, packet); err == nil || !udp {
			return answer, err
		}
	}
}

// parseAnswer parses a packet. Its id and question must be those of m.
func parseAnswer(m *dns.Msg, packet []byte) (*dns.Msg, error) {
	if len(packet) < 12 || binary.BigEndian.Uint16(packet) != m.Id || packet[2]&0x80 == 0 || int(packet[2]>>3&0xf) != m.Opcode {
		return nil, ErrMismatch
	}
	answer := new(dns.Msg)
	if err := answer.Unpack(packet); err != nil {
		if !answer.Truncated {
			return nil, fmt.Errorf("the answer cannot be read: %w", err)
		}
		answer.Answer, answer.Ns, answer.Extra = nil, nil, nil // it may end in the middle of a record (RFC 2181 §9)
	}
	if len(answer.Question) == 0 && (answer.Rcode != dns.RcodeSuccess || answer.Truncated) && len(answer.Answer) == 0 {
		return answer, nil // errors and truncated answers may come without the question
	}
	if len(answer.Question) != 1 || answer.Question[0].Qtype != m.Question[0].Qtype || answer.Question[0].Qclass != m.Question[0].Qclass ||
		!strings.EqualFold(answer.Question[0].Name, m.Question[0].Name) {
		return nil, ErrMismatch
	}
	return answer, nil
}
