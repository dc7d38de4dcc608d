package peers

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// Packet is a DNS message in the proxy.
type Packet struct {
	Wire  []byte
	Query bool // to the server
	TCP   bool
}

// Update reports whether the message is an UPDATE or an answer to one.
func (p Packet) Update() bool { return len(p.Wire) > 2 && p.Wire[2]>>3&0xf == dns.OpcodeUpdate }

// Write reports whether the message is an UPDATE that may change a zone. A node also sends UPDATEs that only test its
// key. Their prerequisite is that the zone has no SOA record.
func (p Packet) Write() bool {
	var m dns.Msg
	if !p.Query || !p.Update() || m.Unpack(p.Wire) != nil {
		return false
	}
	if len(m.Answer) != 1 {
		return true
	}
	prerequisite := m.Answer[0].Header()
	return prerequisite.Rrtype != dns.TypeSOA || prerequisite.Class != dns.ClassNONE
}

// Rule returns the messages to send in place of a packet; none drops it. It may be called from several goroutines at
// the same time.
type Rule func(Packet) [][]byte

// Pass is the Rule that changes nothing.
func Pass(p Packet) [][]byte { return [][]byte{p.Wire} }

// Proxy forwards DNS messages over UDP and TCP to a server, and applies a Rule to each.
type Proxy struct {
	t      testing.TB
	at     Place
	server string
	udp    *net.UDPConn
	tcp    net.Listener
	wg     sync.WaitGroup

	mu    sync.Mutex // guards what follows
	rule  Rule
	conns map[net.Conn]bool
	shut  bool
}

// NewProxy starts a proxy for a server, with the rule Pass. It ends with the test.
func NewProxy(t testing.TB, server string) *Proxy { return NewProxyAt(t, Place{}, server) }

// NewProxyAt starts a proxy that listens and connects at a Place.
func NewProxyAt(t testing.TB, at Place, server string) *Proxy {
	t.Helper()
	r := &Proxy{t: t, at: at, server: server, rule: Pass, conns: map[net.Conn]bool{}}
	near := "127.0.0.1:0"
	if at.Address != "" {
		near = net.JoinHostPort(at.Address, "53")
	}
	var err error
	at.within(func() {
		for range 50 {
			if r.tcp, err = net.Listen("tcp", near); err != nil {
				t.Fatal(err)
			}
			addr := r.tcp.Addr().(*net.TCPAddr)
			if r.udp, err = net.ListenUDP("udp", &net.UDPAddr{IP: addr.IP, Port: addr.Port}); err == nil {
				break
			}
			r.tcp.Close()
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	r.wg.Go(r.serveUDP)
	r.wg.Go(r.serveTCP)
	t.Cleanup(func() {
		r.mu.Lock()
		r.shut = true
		for c := range r.conns {
			c.Close()
		}
		r.mu.Unlock()
		r.udp.Close()
		r.tcp.Close()
		r.wg.Wait()
	})
	return r
}

// Addr returns the address and port of the proxy.
func (r *Proxy) Addr() string { return r.tcp.Addr().String() }

// Set sets the rule.
func (r *Proxy) Set(rule Rule) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rule = rule
}

// Send sends a message to the server without the rule, for late or repeated messages, and returns the rcode of the
// answer.
func (r *Proxy) Send(wire []byte) int {
	r.t.Helper()
	c, err := r.dial("tcp")
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(5 * time.Second))
	if err := writeFrame(c, wire); err != nil {
		r.t.Fatal(err)
	}
	answer, err := readFrame(c)
	if err != nil || len(answer) < 4 {
		r.t.Fatalf("no answer to a message sent late: %v", err)
	}
	return int(answer[3] & 0xf)
}

// dial connects to the server.
func (r *Proxy) dial(network string) (c net.Conn, err error) {
	r.at.within(func() { c, err = net.DialTimeout(network, r.server, 3*time.Second) })
	return c, err
}

func (r *Proxy) apply(p Packet) [][]byte {
	r.mu.Lock()
	rule := r.rule
	r.mu.Unlock()
	return rule(p)
}

// keep adds a connection that ends with the proxy. It returns false if the proxy is closed.
func (r *Proxy) keep(c net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shut {
		c.Close()
		return false
	}
	r.conns[c] = true
	return true
}

func (r *Proxy) drop(c net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.conns, c)
	c.Close()
}

func (r *Proxy) serveUDP() {
	clients := map[string]net.Conn{}
	buf := make([]byte, 65535)
	for {
		n, client, err := r.udp.ReadFromUDP(buf)
		if err != nil {
			return
		}
		up := clients[client.String()]
		if up == nil {
			if up, err = r.dial("udp"); err != nil || !r.keep(up) {
				return
			}
			clients[client.String()] = up
			r.wg.Go(func() {
				defer r.drop(up)
				back := make([]byte, 65535)
				for {
					n, err := up.Read(back)
					if err != nil {
						if r.closed() {
							return
						}
						continue // an ICMP error, because the server does not run
					}
					for _, w := range r.apply(Packet{Wire: append([]byte(nil), back[:n]...)}) {
						r.udp.WriteToUDP(w, client)
					}
				}
			})
		}
		for _, w := range r.apply(Packet{Wire: append([]byte(nil), buf[:n]...), Query: true}) {
			up.Write(w)
		}
	}
}

func (r *Proxy) closed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shut
}

func (r *Proxy) serveTCP() {
	for {
		near, err := r.tcp.Accept()
		if err != nil {
			return
		}
		if !r.keep(near) {
			return
		}
		r.wg.Go(func() {
			defer r.drop(near)
			far, err := r.dial("tcp")
			if err != nil || !r.keep(far) {
				return
			}
			defer r.drop(far)
			r.wg.Go(func() {
				r.pipe(far, near, false)
				near.Close()
			})
			r.pipe(near, far, true)
		})
	}
}

func (r *Proxy) pipe(from, to net.Conn, query bool) {
	for {
		w, err := readFrame(from)
		if err != nil {
			return
		}
		for _, w := range r.apply(Packet{Wire: w, Query: query, TCP: true}) {
			if writeFrame(to, w) != nil {
				return
			}
		}
	}
}

func readFrame(c io.Reader) ([]byte, error) {
	var size [2]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	w := make([]byte, binary.BigEndian.Uint16(size[:]))
	_, err := io.ReadFull(c, w)
	return w, err
}

func writeFrame(c io.Writer, w []byte) error {
	_, err := c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(w))), w...))
	return err
}
