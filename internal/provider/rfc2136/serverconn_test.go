package rfc2136

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// FuzzAnswer sends random answers to a query and an update. Without a valid signature none is accepted.
func FuzzAnswer(f *testing.F) {
	key := &provider.TSIGKey{Name: "rota", Secret: "c2VjcmV0"}
	ask := query("www.example.test.", rota.TypeA)
	ask.Id = 4711
	reply := new(dns.Msg)
	reply.SetReply(ask)
	reply.Authoritative = true
	for _, text := range []string{
		"www.example.test. 30 IN A 192.0.2.1", "www.example.test. 30 IN CNAME a.", "example.test. 1 IN DNAME b.", "www.example.test. 1 IN NS c.",
	} {
		rr, err := dns.NewRR(text)
		if err != nil {
			f.Fatal(err)
		}
		reply.Answer = append(reply.Answer, rr)
		wire, err := reply.Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(wire)
	}
	signed := reply.Copy()
	signed.SetTsig("rota.", dns.HmacSHA256, 300, time.Now().Unix())
	wire, _, err := dns.TsigGenerateWithProvider(signed, key, "", false)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(wire)
	f.Fuzz(func(t *testing.T, packet []byte) {
		if len(packet) > 1 {
			packet[0], packet[1] = 0x12, 0x67 // the id: the rest of the header is the fuzzer's
		}
		for _, r := range []*serverConn{{server: "s"}, {server: "s", key: key}} {
			for _, opcode := range []int{dns.OpcodeQuery, dns.OpcodeUpdate} {
				m := ask.Copy()
				m.Opcode = opcode
				answer, why := r.judge(m, packet, "00ff")
				if answer != nil && why != nil || answer != nil && r.key != nil {
					t.Fatalf("believed: %v %v", answer, why) // nobody can sign for the request MAC 00ff
				}
				if why != nil && (why.Code == "" || why.Text == "" || why.InDoubt != (opcode == dns.OpcodeUpdate)) {
					t.Fatalf("reason %+v", why)
				}
				if answer == nil {
					continue
				}
				sets, blocked, err := r.read(answer, "example.test.", rota.Key{Name: "www.example.test.", Type: rota.TypeA})
				for _, s := range sets {
					if s.Name != "www.example.test." || s.Type != rota.TypeA && s.Type != rota.TypeCNAME || len(s.Data) == 0 {
						t.Fatalf("read %+v", s)
					}
				}
				if (err != nil || blocked != nil) && len(sets) > 0 {
					t.Fatalf("read %v beside %v %v", sets, blocked, err)
				}
			}
		}
	})
}

// Each rcode and each TSIG error has a name and an advice, and is transient or not.
func TestExplain(t *testing.T) {
	r := &serverConn{server: "192.0.2.53:53", key: &provider.TSIGKey{Name: "rota"}}
	m := new(dns.Msg)
	m.SetUpdate("example.test.")
	transient := map[int]bool{dns.RcodeServerFailure: true}
	for rcode := 1; rcode < 24; rcode++ {
		why := r.explain(m, rcode, 0)
		if why.Code == "" || why.Advice == "" || why.Server == "" || why.Transient != transient[rcode] {
			t.Errorf("rcode %d: %+v", rcode, why)
		}
	}
	for tsig, want := range map[uint16]string{16: "BADSIG", 17: "BADKEY", 18: "clock skew"} {
		if why := r.explain(m, dns.RcodeNotAuth, tsig); !strings.Contains(why.Error(), want) || why.Transient {
			t.Errorf("TSIG error %d: %v", tsig, why)
		}
	}
	if s := skew("000065920080"); !strings.Contains(s, "2024-01-01T00:00:00Z") {
		t.Errorf("the server's clock reads %q", s)
	}
}

func TestKeyHidesItsSecret(t *testing.T) {
	const secret = "aHVzaGh1c2hodXNo"
	k := provider.TSIGKey{Name: "rota", Secret: secret}
	j, err := json.Marshal(map[string]any{"key": k, "pointer": &k})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	slog.New(slog.NewJSONHandler(&log, nil)).Info("x", "key", k, "options", Options{Key: &k})
	_, bad := New(Options{Servers: []string{"192.0.2.1"}, Key: &provider.TSIGKey{Name: "k", Secret: secret + "!"}})
	for _, s := range []string{fmt.Sprintf("%v %+v %#v %s", k, k, k, &k), string(j), log.String(), fmt.Sprint(bad)} {
		if strings.Contains(s, secret) || s == "" {
			t.Errorf("the secret shows in %s", s)
		}
	}
}

func TestOptions(t *testing.T) {
	good := provider.TSIGKey{Name: "rota", Secret: "c2VjcmV0"}
	with := func(change func(*provider.TSIGKey)) *provider.TSIGKey {
		k := good
		change(&k)
		return &k
	}
	for _, c := range []struct {
		o    Options
		want string // part of the error; empty: none
	}{
		{Options{Servers: []string{"192.0.2.1", "[2001:db8::1]:5353", "2001:db8::1", "ns1.example.test"}, Key: &good}, ""},
		{Options{}, "no server"},
		{Options{Servers: []string{"http://x/"}}, "server"},
		{Options{Servers: []string{"ns1"}, Key: with(func(k *provider.TSIGKey) { k.Algorithm = "hmac-sha1" })}, "weak"},
		{Options{Servers: []string{"ns1"}, Key: with(func(k *provider.TSIGKey) { k.Algorithm = "hmac-md5" })}, "weak"},
		{Options{Servers: []string{"ns1"}, Key: with(func(k *provider.TSIGKey) { k.Algorithm, k.Weak = "hmac-md5", true })}, ""},
		{Options{Servers: []string{"ns1"}, Key: with(func(k *provider.TSIGKey) { k.Algorithm = "sha" })}, "unknown algorithm"},
		{Options{Servers: []string{"ns1"}, Key: with(func(k *provider.TSIGKey) { k.Secret = "%" })}, "base64"},
	} {
		_, err := New(c.o)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.o, err, c.want)
		}
	}
}

// Without a key, an answer is recognized by its id, question and opcode. Other packets are ignored.
func TestStrayAnswers(t *testing.T) {
	ask := query("www.example.test.", rota.TypeA)
	r := &serverConn{server: "s"}
	for name, change := range map[string]func(*dns.Msg){
		"id":       func(m *dns.Msg) { m.Id++ },
		"query":    func(m *dns.Msg) { m.Response = false },
		"opcode":   func(m *dns.Msg) { m.Opcode = dns.OpcodeNotify },
		"name":     func(m *dns.Msg) { m.Question[0].Name = "wwx.example.test." },
		"type":     func(m *dns.Msg) { m.Question[0].Qtype = dns.TypeAAAA },
		"class":    func(m *dns.Msg) { m.Question[0].Qclass = dns.ClassCHAOS },
		"two":      func(m *dns.Msg) { m.Question = append(m.Question, m.Question[0]) },
		"question": func(m *dns.Msg) { m.Question = nil },
		"":         func(m *dns.Msg) { m.Question[0].Name = "wWw.eXample.test." }, // is taken: names have no case
	} {
		m := new(dns.Msg)
		m.SetReply(ask)
		change(m)
		wire, err := m.Pack()
		if err != nil {
			t.Fatal(err)
		}
		if answer, why := r.judge(ask, wire, ""); (answer != nil) != (name == "") || why != nil {
			t.Errorf("another %s: %v, %v", name, answer, why)
		}
	}
}

// A refused connection has the same text over UDP and TCP, so it is reported once.
func TestRefusedConnection(t *testing.T) {
	r := &serverConn{server: "192.0.2.53:53"}
	for _, err := range []*net.OpError{
		{Op: "read", Net: "udp", Err: os.NewSyscallError("read", syscall.ECONNREFUSED)},
		{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)},
	} {
		if got := r.unreachable(new(dns.Msg), err, false).Text; got != "connection refused" {
			t.Errorf("over %s: %q", err.Net, got)
		}
	}
}

// A slow server cannot delay a Read for longer than its time limit.
func TestReadIsBounded(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	go func() {
		buf := make([]byte, maxDatagram)
		for {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			m := new(dns.Msg)
			if m.Unpack(buf[:n]) != nil {
				continue
			}
			reply := new(dns.Msg)
			reply.SetReply(m)
			reply.Authoritative = true
			time.Sleep(20 * time.Millisecond)
			if wire, err := reply.Pack(); err == nil {
				_, _ = conn.WriteTo(wire, from)
			}
		}
	}()
	b, err := New(Options{Servers: []string{conn.LocalAddr().String()}, NoTransfer: true, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	var keys []rota.Key
	for i := range 1000 {
		keys = append(keys, rota.Key{Name: rota.Name(fmt.Sprintf("s%d.example.test.", i)), Type: rota.TypeA})
	}
	if got := b.readLimit(len(keys)); got != provider.ReadWithin+20*time.Second {
		t.Errorf("a read of %d keys may take %v", len(keys), got)
	}
	b.readLimit = func(int) time.Duration { return 200 * time.Millisecond }
	start := time.Now()
	_, err = b.Read(t.Context(), "example.test.", keys)
	if r := provider.ReasonOf(err); r.Code != provider.CodeUnreachable || !r.Transient || r.InDoubt || !strings.Contains(r.Text, "1000 RRsets could not be read within 200ms") {
		t.Errorf("%+v", r)
	}
	if took := time.Since(start); took > 10*time.Second {
		t.Errorf("it took %v", took)
	}
}
