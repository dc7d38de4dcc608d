package nameserver

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// TestInterim: a process answers from stored answers until its server runs, and no query is lost when that takes over the sockets.
func TestInterim(t *testing.T) {
	zone, listen := zoneOf("example.org.", "mail A 192.0.2.99\n"), []string{"127.0.0.1:0"}
	old, err := New(Options{Listen: listen, Zones: []Zone{zone}, State: fixed(stateOf(t, []rota.Service{service("www.example.org", "192.0.2.1")}))})
	if err != nil {
		t.Fatal(err)
	}
	interim, err := StartInterim(storedBy(t, old), 1, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer interim.Stop()
	at := interim.server.Addrs()[0].String()
	address := func(network string) string {
		m, _, err := (&dns.Client{Net: network, Timeout: 20 * time.Second}).Exchange(new(dns.Msg).SetQuestion("www.example.org.", dns.TypeA), at)
		if err != nil || len(m.Answer) != 1 {
			t.Fatalf("%s: %v, %v", network, err, m)
		}
		return m.Answer[0].(*dns.A).A.String()
	}
	if udp, tcp := address("udp"), address("tcp"); udp != "192.0.2.1" || tcp != "192.0.2.1" {
		t.Errorf("the stored answers are %s and %s", udp, tcp)
	}

	s, err := New(Options{Listen: listen, Zones: []Zone{zone}, State: fixed(stateOf(t, []rota.Service{service("www.example.org", "192.0.2.2")})), Interim: interim})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	if got := address("udp"); got != "192.0.2.1" {
		t.Errorf("the answer is %s before the server runs", got)
	}
	ctx, end := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		time.Sleep(20 * time.Millisecond) // while the interim answers
		ended <- s.Run(ctx)
	}()
	defer func() {
		end()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	asked := 4 // until now
	for address("udp") != "192.0.2.2" {
		asked++
	}
	address("tcp")
	want, total := uint64(asked+1), uint64(0)
	for total < want { // answers are counted after they are sent
		total = 0
		for _, q := range s.Stats().Queries {
			total += q.Count
		}
	}
	if total != want {
		t.Errorf("%d answers are counted, want %d", total, want)
	}
}

// TestInterimStopsSoon: a client that does not read its answers does not delay the server that takes over.
func TestInterimStopsSoon(t *testing.T) {
	old, err := New(Options{
		Listen: []string{"127.0.0.1:0"}, Zones: []Zone{exampleZone()}, State: fixed(stateOf(t, []rota.Service{service("www.example.org", "192.0.2.1")})),
	})
	if err != nil {
		t.Fatal(err)
	}
	interim, err := StartInterim(storedBy(t, old), 1, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer interim.Stop()
	interim.end()
	interim.ended.Wait()
	interim.server.opts.IOTimeout = time.Hour // so that this timeout cannot end the wait
	interim.start()
	c := dialTCP(t, interim.server.Addrs()[0].String())
	queries := bytes.Repeat(frame(packed(t, "www.example.org.", dns.TypeA)), 1000)
	for err == nil { // until the server waits for the client
		c.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		_, err = c.Write(queries)
	}
	clientLeaves := time.AfterFunc(timeouts.Patient, func() { c.Close() })
	interim.Stop()
	if !clientLeaves.Stop() {
		t.Error("the interim did not stop before the client had left")
	}
	if s := interim.server; s.source.Load() != nil || s.guards.Load() != nil {
		t.Error("the answers or the rate limit still need memory")
	}
}

// TestInterimElsewhere: if the new configuration has other addresses, the old ones become free, and the new ones answer before the server runs.
func TestInterimElsewhere(t *testing.T) {
	old, err := New(Options{Listen: []string{"127.0.0.1:0"}, State: fixed(&state.State{})})
	if err != nil {
		t.Fatal(err)
	}
	interim, err := StartInterim(storedBy(t, old), 1, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer interim.Stop()
	before := interim.server.tcp[0]
	s := serverOf(t, Options{Listen: []string{"127.0.0.1:0", "127.0.0.1:0"}, State: fixed(&state.State{}), Interim: interim})
	if err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	for _, network := range []string{"udp", "tcp"} {
		exchangeFor(t, network, s.Addrs()[1].String(), "example.org.")
	}
	if before.Close() == nil {
		t.Error("the old address was still open")
	}
}
