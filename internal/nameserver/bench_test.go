package nameserver

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
)

func benchServices(n int) []rota.Service {
	out := make([]rota.Service, n)
	for i := range out {
		out[i] = service(fmt.Sprintf("name%d.example.org", i), "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4")
	}
	return out
}

// benchSizes returns numbers of names. With -short, which only tries whether the benchmarks run, it returns the first.
func benchSizes(sizes ...int) []int {
	if testing.Short() {
		return sizes[:1]
	}
	return sizes
}

// BenchmarkLookup answers with four addresses, with and without parsing and packing the messages.
func BenchmarkLookup(b *testing.B) {
	for _, n := range benchSizes(10, 100_000) {
		st := stateOf(b, benchServices(n))
		c := zoneIndexOf(b, st, exampleZone())
		questions, packets := make([]question, 1024), make([][]byte, 1024)
		rng := rand.New(rand.NewPCG(1, 1))
		for i := range questions {
			name := fmt.Sprintf("name%d.example.org.", rng.IntN(n))
			questions[i] = question{asked: name, name: rota.Name(name), qtype: dns.TypeA}
			packets[i] = packed(b, name, dns.TypeA, withEDNS(1232))
		}
		b.Run(fmt.Sprintf("lookup/names=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				if a := lookup(c, st, questions[i&1023], rand.Uint64N); len(a.answer) != 4 {
					b.Fatal(a)
				}
				i++
			}
		})
		b.Run(fmt.Sprintf("packet/names=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				if p, _ := respond(c, st, packets[i&1023], resolver(true), rand.Uint64N); p == nil {
					b.Fatal("no answer")
				}
				i++
			}
		})
	}
}

// BenchmarkZoneIndex measures the index that the first query after a change of the configuration has to build.
func BenchmarkZoneIndex(b *testing.B) {
	st := stateOf(b, benchServices(100_000))
	zones := indexZones([]Zone{exampleZone()})
	for b.Loop() {
		newZoneIndex(zones).addAll(st)
	}
}

// BenchmarkServeUDP compares the answers per second over loopback with those of a miekg/dns server that only returns
// the question. Only the ratio matters.
func BenchmarkServeUDP(b *testing.B) {
	st := stateOf(b, benchServices(10))
	b.Run("rota", func(b *testing.B) {
		_, addr := start(b, Options{Zones: []Zone{exampleZone()}, State: fixed(st)})
		load(b, addr)
	})
	b.Run("echo", func(b *testing.B) {
		conn, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		srv := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
			_ = w.WriteMsg(new(dns.Msg).SetReply(m))
		})}
		done := make(chan error)
		go func() { done <- srv.ActivateAndServe() }()
		load(b, conn.LocalAddr().String())
		_ = srv.Shutdown()
		if err := <-done; err != nil {
			b.Error(err)
		}
	})
}

// load asks with many questions in flight on one socket, until b.N are answered.
func load(b *testing.B, addr string) {
	conn, err := net.Dial("udp", addr)
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	p := packed(b, "name1.example.org.", dns.TypeA, withEDNS(1232))
	buf := make([]byte, 2048)
	const window = 64
	b.ReportAllocs()
	b.ResetTimer()
	inFlight := 0
	for answered := 0; answered < b.N; {
		for inFlight < window && inFlight < b.N-answered {
			if _, err := conn.Write(p); err != nil {
				b.Fatal(err)
			}
			inFlight++
		}
		conn.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := conn.Read(buf); err != nil {
			inFlight = 0 // lost: ask anew
			continue
		}
		inFlight--
		answered++
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "answers/s")
}

// BenchmarkPrepareAgain changes the answer of one service.
func BenchmarkPrepareAgain(b *testing.B) {
	for _, n := range benchSizes(10, 100_000) {
		b.Run(fmt.Sprintf("names=%d", n), func(b *testing.B) {
			s := sourceOf(b, stateOf(b, benchServices(n)), exampleZone())
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				s.prepareAgain([]rota.Name{rota.Name(fmt.Sprintf("name%d.example.org.", i%n))})
				i++
			}
		})
	}
}

// BenchmarkPrepared answers packets in batches, without sockets.
func BenchmarkPrepared(b *testing.B) {
	for _, n := range benchSizes(10, 100_000) {
		b.Run(fmt.Sprintf("names=%d", n), func(b *testing.B) {
			s := sourceOf(b, stateOf(b, benchServices(n)), exampleZone())
			rng := rand.New(rand.NewPCG(1, 1))
			packets := make([][]byte, min(1<<16, 64*n))
			for i := range packets {
				packets[i] = packed(b, fmt.Sprintf("name%d.example.org.", rng.IntN(n)), dns.TypeA, withEDNS(1232))
			}
			const batch = 64
			var buffers [batch][1552]byte
			var queries [batch]preparedQuery
			var found [batch]packedName
			var memory [batch]byte
			p := picker{draw: rand.Uint64N}
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				k := i % batch
				buf := buffers[k][:]
				q := packets[i%len(packets)]
				copy(buf, q)
				queries[k] = readPrepared(buf, len(q), true)
				if k == batch-1 {
					s.prepared.read(queries[:], memory[:])
					for k := range batch {
						found[k] = s.find(buffers[k][:], &queries[k])
					}
					for k := range batch {
						if size, _, _ := s.prepared.write(buffers[k][:], &queries[k], found[k], &p); size < 100 {
							b.Fatal("no answer")
						}
					}
				}
				i++
			}
		})
	}
}

// BenchmarkSteered is BenchmarkWorker with client subnets and a database of 500,000 networks.
func BenchmarkSteered(b *testing.B) {
	rng, database := rand.New(rand.NewPCG(1, 1)), clients.NewLocationsBuilder()
	for i := range 1 << 19 {
		country, _ := database.Number(clients.Location{Country: []rota.Area{"GB", "DE"}[rng.IntN(2)]})
		database.Add(netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(i >> 11), byte(i >> 3), byte(i << 5)}), 19), country)
	}
	s := serverOf(b, steering(b, "", service("plain.example.org", "192.0.2.1"), withRecords(nearest("place.example.org")),
		withPick(service("sticky.example.org", "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"), rota.PickSticky),
		withPick(service("weights.example.org", "192.0.2.1", "192.0.2.2*2", "192.0.2.3*3", "192.0.2.4*4"), rota.PickSticky)))
	s.SetLocations(database.Locations())
	for _, question := range []string{"plain A", "place A", "place HTTPS", "sticky A", "weights A", "_sip._tcp.place SRV"} {
		b.Run(question, func(b *testing.B) {
			w := worker{server: s, picker: picker{draw: rand.Uint64N}, via: viaUDP, now: epoch}
			p, buf := questionFor(b, question, withSubnet("1.2.3.4/32")), make([]byte, udpRoomForTest)
			b.ReportAllocs()
			for b.Loop() {
				binary.BigEndian.PutUint32(p[len(p)-4:], rng.Uint32())
				if w.replyIn(buf, p)[7] == 0 {
					b.Fatal("no answer")
				}
			}
		})
	}
}

// BenchmarkPreparePlaces prepares 10,000 names for four places, as after a start or the failure of a site.
func BenchmarkPreparePlaces(b *testing.B) {
	services := make([]rota.Service, 10_000)
	for i := range services {
		services[i] = nearest(fmt.Sprintf("name%d.example.org", i))
	}
	o := steering(b, "", services...)
	b.ReportAllocs()
	for b.Loop() {
		serverOf(b, o)
	}
}

// BenchmarkWorker is all that a query with a prepared answer costs besides system calls: with the rate limit, which it stays below.
func BenchmarkWorker(b *testing.B) {
	s, err := New(Options{Zones: []Zone{exampleZone()}, State: fixed(stateOf(b, benchServices(10))), Guards: Guards{PerSecond: math.MaxInt32}})
	if err != nil {
		b.Fatal(err)
	}
	w := worker{server: s, picker: picker{draw: rand.Uint64N}, via: viaUDP, now: epoch}
	p, buf, from := packed(b, "name1.example.org.", dns.TypeA, withEDNS(1232)), make([]byte, udpRoomForTest), netip.MustParseAddrPort("198.51.100.1:53")
	b.ReportAllocs()
	for b.Loop() {
		n := copy(buf, p)
		now, q := s.source.Load(), readPrepared(buf, n, true)
		if len(w.answer(now, buf, n, &q, now.find(buf, &q), from)) < 100 {
			b.Fatal("no answer")
		}
	}
}

// BenchmarkWorkers is BenchmarkWorker in batches with random names, on all processors.
func BenchmarkWorkers(b *testing.B) {
	for _, n := range benchSizes(100, 100_000) {
		s := serverOf(b, Options{Zones: []Zone{exampleZone()}, State: fixed(stateOf(b, benchServices(n)))})
		packets := make([][]byte, n)
		for i := range packets {
			packets[i] = packed(b, fmt.Sprintf("name%d.example.org.", i), dns.TypeA, withEDNS(1232))
		}
		b.Run(fmt.Sprintf("names=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				w, buf := worker{server: s, picker: picker{draw: rand.Uint64N}, via: viaUDP, now: time.Now()}, make([]byte, udpRoomForTest)
				for i := rand.IntN(n); pb.Next(); i++ {
					if w.replyIn(buf, packets[i%n]); i%udpBatch == 0 {
						w.flush()
					}
				}
			})
		})
	}
}
