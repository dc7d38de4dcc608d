//go:build linux

package answers

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/util/mmsg"
)

// job is what the load generator, a process of its own, does.
type job struct {
	Address string // of the server
	Names   int    // asked at random
	For     time.Duration
	Rate    int // queries a second; 0: as many as are answered

	Transport string // "": UDP; "tcp": a few connections with many queries at a time; "new": a new TCP connection for each

	Subnets   bool // each query has a random client subnet
	Addresses int  // in a right answer

	DO       bool   // the queries ask for signatures
	Signed   bool   // right answers have them
	Negative string // noData or noName; empty: the questions are for addresses

	Questions []int // positions in questions, to ask these instead, as resolvers do
}

// Values of job.Negative.
const noData, noName = "NODATA", "NXDOMAIN"

// query returns the query for a name.
func (j *job) query(name string) *dns.Msg {
	qtype := dns.TypeA
	switch j.Negative {
	case noData:
		qtype = dns.TypeHTTPS
	case noName:
		name = strings.Replace(name, ".", "x.", 1) // each has another NSEC record
	}
	m := new(dns.Msg).SetQuestion(name, qtype).SetEdns0(1232, j.DO)
	if j.Subnets {
		addSubnet(m, net.IPv4zero)
	}
	return m
}

// queries returns the queries for all names, for each kind of question. Those of one kind have the same size.
func (j *job) queries() (byKind [][][]byte, err error) {
	query := func(_, name int) *dns.Msg { return j.query(nameOf(name)) }
	if j.Questions != nil {
		cookie, err := learnCookie(j.Address)
		if err != nil {
			return nil, err
		}
		query = func(kind, name int) *dns.Msg { return questions[j.Questions[kind]].asResolver(name, j.DO, cookie) }
	}
	byKind = make([][][]byte, max(len(j.Questions), 1))
	for kind := range byKind {
		byKind[kind] = make([][]byte, j.Names)
		for name := range j.Names {
			if byKind[kind][name], err = query(kind, name).Pack(); err != nil {
				return nil, err
			}
		}
	}
	return byKind, nil
}

// right reports whether an answer has the right code and numbers of records.
func (j *job) right(p []byte) bool {
	rcode, answers, authority := p[3]&0xf, int(p[7]), p[9]
	switch {
	case j.Questions != nil:
		return j.rightForResolver(p)
	case j.Negative == noData:
		return rcode == dns.RcodeSuccess && answers == 0 && (authority == 4) == j.Signed
	case j.Negative == noName:
		return rcode == dns.RcodeNameError && (authority == 6) == j.Signed
	case j.Signed:
		answers--
	}
	return rcode == dns.RcodeSuccess && answers == j.Addresses
}

// appendQuery appends one of the queries at random.
func (j *job) appendQuery(out []byte, queries [][]byte) []byte {
	out = append(out, queries[rand.IntN(len(queries))]...)
	if j.Subnets {
		n := 1<<16 + rand.Uint32N(223<<16) // 1.0.0 to 223.255.255
		out = append(out[:len(out)-3], byte(n>>16), byte(n>>8), byte(n))
	}
	return out
}

// outcome is what it has seen.
type outcome struct {
	Answers int
	Wrong   int // with an error or another number of addresses
	Lost    int // without an answer after giveUp
	P50     time.Duration
	P99     time.Duration
	Error   string
}

const (
	batch    = 32
	inFlight = 256 // queries without an answer, if the rate has no limit
	giveUp   = 500 * time.Millisecond
	sockets  = 4 // clients, so that a server with a socket for each processor uses all
)

// nameOf returns names of one length, because queries that are sent together need that.
func nameOf(i int) string { return fmt.Sprintf("name%06d.example.org.", i) }

// runLoad reads a job from the standard input and writes its outcome.
func runLoad() {
	var j job
	out := outcome{}
	if err := json.NewDecoder(os.Stdin).Decode(&j); err != nil {
		out.Error = err.Error()
	} else if out, err = load(j); err != nil {
		out.Error = err.Error()
	}
	_ = json.NewEncoder(os.Stdout).Encode(out)
}

// client is one socket of the generator.
type client struct {
	job      *job
	fd       int
	in       [batch]mmsg.Message
	parts    [batch]unix.Iovec
	received [batch][1500]byte
	queries  [batch * 128]byte
	sent     [1 << 16]time.Time // by the id of the query; zero: answered
	next     uint16
	waiting  int
	segment  int // size of the last queries
}

func load(j job) (outcome, error) {
	queries, err := j.queries()
	if err != nil {
		return outcome{}, err
	}
	if j.Transport != "" {
		return loadTCP(j, queries[0])
	}
	clients := make([]*client, sockets)
	for i := range clients {
		c, err := newClient(j.Address)
		if err != nil {
			return outcome{}, err
		}
		clients[i], c.job = c, &j
	}
	var out outcome
	var took []time.Duration
	begin := time.Now()
	for now, sent := begin, 0; now.Sub(begin) < j.For; now = time.Now() {
		for _, c := range clients {
			n := min(batch, inFlight/sockets-c.waiting)
			if j.Rate > 0 {
				n = min(batch, int(float64(j.Rate)*now.Sub(begin).Seconds())-sent)
			}
			if n > 0 {
				n = c.ask(queries[rand.IntN(len(queries))], n, now)
				sent += n
			}
			took = c.receive(&out, took)
			if c.waiting > 0 && n <= 0 && j.Rate == 0 {
				out.Lost += c.forget(now)
			}
		}
	}
	if out.Answers == 0 {
		return out, errors.New("no answer")
	}
	if j.Rate > 0 {
		end := time.Now().Add(giveUp)
		for _, c := range clients {
			took = c.receive(&out, took)
			for c.waiting > 0 && time.Now().Before(end) { // a sleep would count as the time of the last answers
				took = c.receive(&out, took)
			}
			out.Lost += c.waiting
		}
	}
	slices.Sort(took)
	out.P50, out.P99 = took[len(took)/2], took[len(took)*99/100]
	return out, nil
}

func newClient(address string) (*client, error) {
	a, err := net.ResolveUDPAddr("udp4", address)
	if err != nil {
		return nil, err
	}
	c := &client{}
	if c.fd, err = unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0); err != nil {
		return nil, err
	}
	_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 4<<20)
	if err := unix.Connect(c.fd, &unix.SockaddrInet4{Port: a.Port, Addr: [4]byte(a.IP.To4())}); err != nil {
		return nil, err
	}
	for i := range batch {
		c.in[i].Iov = &c.parts[i]
		c.in[i].SetIovlen(1)
		c.parts[i].Base = &c.received[i][0]
		c.parts[i].SetLen(len(c.received[i]))
	}
	return c, nil
}

func (c *client) ask(queries [][]byte, n int, now time.Time) int {
	// The kernel cuts one buffer into queries of the same size (UDP_SEGMENT, udp(7)). With a datagram for each, the generator would be as slow as the fastest server.
	if size := len(queries[0]); size != c.segment {
		if err := unix.SetsockoptInt(c.fd, unix.IPPROTO_UDP, unix.UDP_SEGMENT, size); err != nil {
			panic(err)
		}
		c.segment = size
	}
	all := c.queries[:0]
	for i := range n {
		all = c.job.appendQuery(all, queries)
		binary.BigEndian.PutUint16(all[i*len(queries[0]):], c.next+uint16(i))
	}
	done := n
	if err := unix.Send(c.fd, all, unix.MSG_DONTWAIT); err == unix.EAGAIN || err == unix.ECONNREFUSED {
		done = 0
	} else if err != nil {
		panic(err)
	}
	for range done {
		c.sent[c.next] = now
		c.next++
	}
	c.waiting += done
	return done
}

func (c *client) receive(out *outcome, took []time.Duration) []time.Duration {
	for {
		n, errno := mmsg.Receive(c.fd, c.in[:])
		if errno != 0 && errno != syscall.EAGAIN && errno != syscall.ECONNREFUSED {
			panic(errno)
		}
		if n == 0 {
			return took
		}
		now := time.Now()
		for i := range n {
			p := c.received[i][:c.in[i].Len]
			at := &c.sent[binary.BigEndian.Uint16(p)]
			if at.IsZero() {
				continue
			}
			c.waiting--
			out.Answers++
			if !c.job.right(p) {
				out.Wrong++
			}
			if out.Answers%8 == 0 {
				took = append(took, now.Sub(*at))
			}
			*at = time.Time{}
		}
		if n < batch {
			return took
		}
	}
}

// forget gives up queries that were sent long ago.
func (c *client) forget(now time.Time) (lost int) {
	if oldest := c.sent[c.next-uint16(min(c.waiting, 1<<15))]; !oldest.IsZero() && now.Sub(oldest) < giveUp {
		return 0
	}
	for i := range c.sent {
		if at := &c.sent[i]; !at.IsZero() && now.Sub(*at) > giveUp {
			*at = time.Time{}
			c.waiting--
			lost++
		}
	}
	return lost
}
