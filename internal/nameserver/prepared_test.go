package nameserver

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/tools/txtar"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// sourceOf returns what a server answers from.
func sourceOf(t testing.TB, st *state.State, zones ...Zone) *source {
	t.Helper()
	s, err := New(Options{Zones: zones, State: fixed(st)})
	if err != nil {
		t.Fatal(err)
	}
	return s.source.Load()
}

// preparedAnswerTo returns the prepared answer to a packet, or nil.
func (s *source) preparedAnswerTo(packet []byte, udp bool, rnd draw) []byte {
	reply, _ := s.preparedAnswerAndQuery(packet, udp, rnd)
	return reply
}

func (s *source) preparedAnswerAndQuery(packet []byte, udp bool, rnd draw) ([]byte, preparedQuery) {
	b := make([]byte, max(len(packet), 4*ednsSize)+wordSize)
	n := copy(b, packet)
	for i := range wordSize {
		b[n+i] = 0xff // what is behind a query must not matter
	}
	size, q := 0, readPrepared(b, n, udp)
	if q.from = resolver(udp).addr; q.end > 0 {
		size, _, _ = s.prepared.write(b, &q, s.find(b, &q), &picker{draw: rnd})
	}
	if size == 0 {
		if string(b[:n]) != string(packet) {
			panic("a query without a prepared answer was changed")
		}
		return nil, q
	}
	return b[:size], q
}

// sameAnswers fails if the prepared answer to a packet differs from that of lookup. It reports whether there is one.
func sameAnswers(t rapid.TB, s *source, packet []byte, udp bool, seed uint64) bool {
	t.Helper()
	got, q := s.preparedAnswerAndQuery(packet, udp, seeded(seed))
	if got == nil {
		return false
	}
	want, what := respond(s.index, s.state, packet, resolver(udp), seeded(seed))
	if what.counted.keys != [len(what.counted.keys)]traffic.Key{q.counted} {
		t.Fatalf("query % x: the prepared answer counts for %x, that of lookup for %x", packet, q.counted, what.counted.all())
	}
	if q.kind(got) != what.kind() {
		t.Fatalf("query % x: the rate limit counts the prepared answer apart from that of lookup, which is from %s", packet, what.source)
	}
	if g, w := messageText(t, got), messageText(t, want); g != w {
		t.Fatalf("query % x, udp %v\nprepared %s\nlookup %s", packet, udp, g, w)
	}
	if len(got) > len(want)+64 { // lookup also finds labels before the name of the zone in the question
		t.Fatalf("query % x: the prepared answer has %d octets, that of lookup %d", packet, len(got), len(want))
	}
	return true
}

// messageText returns a message as text in lower case, because the names in an answer may have the case of the question or that of the zone.
func messageText(t rapid.TB, p []byte) string {
	t.Helper()
	m := new(dns.Msg)
	if err := m.Unpack(p); err != nil {
		t.Fatalf("% x: %v", p, err)
	}
	return strings.ToLower(m.String())
}

var preparedTypes = []uint16{
	dns.TypeA, dns.TypeAAAA, dns.TypeNS, dns.TypeSOA, dns.TypeMX, dns.TypeTXT, dns.TypeSRV, dns.TypeCNAME, dns.TypeDNAME, dns.TypeDS, dns.TypePTR, dns.TypeHTTPS,
	dns.TypeANY, dns.TypeAXFR, dns.TypeTKEY, dns.TypeTSIG, dns.TypeOPT, 0, 128, dns.TypeCAA, 65280, 65535,
}

func withCookie(size int) func(*dns.Msg) {
	return func(m *dns.Msg) {
		m.SetEdns0(1232, false)
		m.IsEdns0().Option = []dns.EDNS0{
			&dns.EDNS0_PADDING{Padding: make([]byte, 3)}, &dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: strings.Repeat("ab", size)},
		}
	}
}

// queries returns a name with all types, with and without EDNS.
func queries(t testing.TB, name string) [][]byte {
	var out [][]byte
	for _, qt := range preparedTypes {
		for _, edns := range []func(*dns.Msg){nil, withEDNS(512), withEDNS(4096), withCookie(8), withCookie(24), withCookie(9)} {
			m := new(dns.Msg)
			m.Id, m.RecursionDesired = uint16(len(out)), len(out)%2 == 0
			m.Question = []dns.Question{{Name: name, Qtype: qt, Qclass: dns.ClassINET}}
			if edns != nil {
				edns(m)
				m.IsEdns0().SetDo(len(out)%5 == 0)
			}
			p, err := m.Pack()
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, p)
		}
	}
	return out
}

// forTestData calls check for all names of each file of the test data, and for names beside and below them.
func forTestData(t *testing.T, check func(t *testing.T, s *Server, file string, names []string)) {
	files, err := filepath.Glob("testdata/lookup/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatal("no test data", err)
	}
	for _, f := range files {
		t.Run(filepath.Base(f), func(t *testing.T) {
			a, err := txtar.ParseFile(f)
			if err != nil {
				t.Fatal(err)
			}
			zones, services, down, _ := lookupData(t, a)
			s, err := New(Options{Zones: zones, State: fixed(stateOf(t, services, down...))})
			if err != nil {
				t.Fatal(err)
			}
			names := map[string]bool{"elsewhere.example.": true, ".": true}
			index := s.source.Load().index
			for _, v := range index.views {
				for n := range v.nodes {
					names[n.String()] = true
				}
			}
			for i := range services {
				names[services[i].Name.String()] = true
			}
			for n := range immutable.All(index.above) {
				names[n.String()] = true
			}
			for n := range names {
				for _, label := range []string{"nope.", "*.", "a.b.", `\000.`} {
					if _, err := rota.ParseName(label + strings.TrimPrefix(n, ".")); err == nil {
						names[label+strings.TrimPrefix(n, ".")] = true
					}
				}
				if len(names) > 2000 {
					break
				}
			}
			rng := rand.New(rand.NewPCG(1, 1))
			var mixed []string
			for n := range names {
				mixed = append(mixed, mixCase(n, rng))
			}
			check(t, s, filepath.Base(f), mixed)
		})
	}
}

// TestPreparedAnswers: prepared answers are those of lookup.
func TestPreparedAnswers(t *testing.T) {
	testhelp.NoRace(t)
	forTestData(t, func(t *testing.T, s *Server, file string, names []string) {
		prepared, all := 0, 0
		for _, n := range names {
			for _, p := range queries(t, n) {
				all++
				if sameAnswers(t, s.source.Load(), p, all%3 > 0, uint64(all)) {
					prepared++
				}
			}
		}
		t.Logf("%d of %d answers are prepared", prepared, all)
		if !strings.HasPrefix(file, "root") && prepared < all/10 {
			t.Errorf("only %d of %d answers are prepared", prepared, all)
		}
	})
}

// TestPreparedChanges: after any events, prepared answers are still those of lookup, also if only what changed was prepared again.
func TestPreparedChanges(t *testing.T) {
	testhelp.NoRace(t)
	property.Check(t, func(t *rapid.T) {
		names := []string{"example.org", "www.example.org", "*.example.org", "a.b.example.org", "*.b.example.org", "mail.example.org"}
		services := func(label string) []rota.Service {
			var out []rota.Service
			for _, n := range rapid.SliceOfNDistinct(rapid.SampledFrom(names), 1, 3, rapid.ID[string]).Draw(t, label) {
				s := service(n)
				s.TTL = uint32(rapid.IntRange(0, 2).Draw(t, "ttl"))
				for i := range rapid.IntRange(1, 5).Draw(t, "v4") {
					s.Endpoints = append(s.Endpoints, endpointOf(t, "192.0.2."+string(rune('1'+i))))
				}
				if rapid.Bool().Draw(t, "v6") {
					s.Endpoints = append(s.Endpoints, endpointOf(t, "2001:db8::1"), endpointOf(t, "2001:db8::2"))
				}
				s.Policy.Answers = rapid.IntRange(0, 3).Draw(t, "answers")
				s.Policy.Pick = rapid.SampledFrom([]rota.Pick{"", rota.PickRotate, rota.PickWeighted}).Draw(t, "pick")
				s.Safety.OnAllDown = rapid.SampledFrom([]rota.OnAllDown{rota.OnAllDownKeep, rota.OnAllDownAll, rota.OnAllDownFallback, rota.OnAllDownNone}).Draw(t, "on all down")
				if s.Safety.OnAllDown == rota.OnAllDownFallback {
					s.Safety.Fallback = "sorry.example.net."
				}
				out = append(out, s)
			}
			return out
		}
		now := func(s []rota.Service) *state.State {
			st, err := new(state.State).Apply(state.Event{Index: 1, At: epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: s}})
			if err != nil {
				t.Fatal(err)
			}
			return st
		}
		current := services("services")
		st := now(current)
		zone := zoneOf("example.org.", "@ MX 1 www\nmx MX 1 www\nmx MX 2 mail\nmail A 192.0.2.99\nalias CNAME www\npost CNAME mail\nlost CNAME c.b\n")
		s, err := New(Options{Zones: []Zone{zone}, State: func() *state.State { return st }})
		if err != nil {
			t.Fatal(err)
		}
		for i := range rapid.IntRange(1, 6).Draw(t, "events") {
			if rapid.IntRange(0, 4).Draw(t, "new services") == 0 {
				current = services("next")
				spec := st.Spec()
				spec.Services = current
				if st, err = st.Apply(state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventSpec, Spec: &spec}); err != nil {
					t.Fatal(err)
				}
			} else if st, err = st.Apply(anyEvent(t, st, current[0])); err != nil {
				t.Fatal(err)
			}
			s.Refresh()
			for _, n := range slices.Concat(names, []string{"mx.example.org", "mail.example.org", "alias.example.org", "post.example.org", "lost.example.org", "x.y.example.org", "b.example.org", "c.b.example.org"}) {
				for _, qt := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeMX, dns.TypeTXT, dns.TypeCNAME} {
					m := new(dns.Msg).SetQuestion(dns.Fqdn(n), qt)
					m.SetEdns0(1232, false)
					p, err := m.Pack()
					if err != nil {
						t.Fatal(err)
					}
					sameAnswers(t, s.source.Load(), p, true, uint64(i))
				}
			}
		}
	})
}

// TestPreparedWildcards: answers to long names hold fewer addresses, by TCP as well.
func TestPreparedWildcards(t *testing.T) {
	v := service("*.example.org")
	for i := range 41 { // as many as fit into an answer with the name of the wildcard
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", i+1)), Weight: 1})
	}
	s := sourceOf(t, stateOf(t, []rota.Service{v}), exampleZone())
	for _, label := range []string{"a", "long", strings.Repeat("a", 63), strings.Repeat("a.", 100) + "a"} {
		for _, udp := range []bool{true, false} {
			sameAnswers(t, s, packed(t, label+".example.org.", dns.TypeAAAA, withEDNS(4096)), udp, 1)
		}
	}
}

// TestPreparedFollowed: a CNAME to a service, static wildcards and the SOA record, which resolvers often ask for, are prepared and need no memory.
func TestPreparedFollowed(t *testing.T) {
	st := stateOf(t, []rota.Service{
		service("web.example.org", "192.0.2.1", "192.0.2.2"), service("example.org", "192.0.2.3"), service("web.example.net", "192.0.2.4"),
		withRecords(service("h3.example.org", "192.0.2.5")),
	})
	s := sourceOf(t, st, zoneOf("example.org.", "www CNAME web\nweb TXT x\ntop CNAME @\nfar CNAME web.example.net.\nnew CNAME h3\n*.to CNAME web\n*.loop CNAME *.loop\n*.w A 192.0.2.6\n*.w MX 1 mail.example.com.\n"), zoneOf("example.net.", ""))
	for _, question := range []string{"www. A", "WwW. A", "www. AAAA", "www. HTTPS", "top. A", "far. A", " SOA", "new. A", "new. HTTPS", "new. TXT", "any.to. A", "any.w. A", "a.b.w. MX"} {
		name, qtype, _ := strings.Cut(question, " ")
		query := packed(t, name+"eXample.org.", dns.StringToType[qtype], withEDNS(1232))
		if !sameAnswers(t, s, query, true, 1) {
			t.Errorf("%s is not prepared", question)
		}
		b, p := make([]byte, udpRoomForTest), &picker{draw: first}
		diff(t, question+": allocations", testing.AllocsPerRun(10, func() {
			q := readPrepared(b, copy(b, query), true)
			s.prepared.write(b, &q, s.find(b, &q), p)
		}), 0.0)
	}
	for _, name := range []string{"www", "top", "far", "new", "any.to", "any.w", "any.loop"} {
		for _, query := range queries(t, name+".example.org.") {
			sameAnswers(t, s, query, true, 1)
		}
	}
}

// TestPreparedAliases: many aliases of one name take no longer than as many aliases of different names.
func TestPreparedAliases(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	const aliases = 50_000
	processor := func() time.Duration { // not the time that passes, because the machine may be busy
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			t.Fatal(err)
		}
		return time.Duration(u.Utime.Nano())
	}
	prepare := func(names int) time.Duration {
		var text strings.Builder
		for i := range names {
			fmt.Fprintf(&text, "web%d A 192.0.2.1\n", i)
		}
		for i := range aliases {
			fmt.Fprintf(&text, "host%05d CNAME web%d\n", i, i%names)
		}
		zone := zoneOf("example.org.", text.String())
		begun := processor()
		s := sourceOf(t, stateOf(t, nil), zone)
		took := processor() - begun
		if n := len(s.users.of["web0.example.org."]); n != aliases/names {
			t.Errorf("%d aliases are known, want %d", n, aliases/names)
		}
		return took
	}
	// If each alias is compared with all others of its name, the first takes many times as long.
	if one, many := prepare(1), prepare(1000); one > 4*many {
		t.Errorf("preparing the answers took %v for aliases of one name, and %v for those of 1,000", one, many)
	}
}

// TestPreparedRoot: the root has no name above it, whatever the buffer had before the query.
func TestPreparedRoot(t *testing.T) {
	s := sourceOf(t, stateOf(t, nil), exampleZone())
	for _, qt := range preparedTypes {
		b := bytes.Repeat([]byte{1}, 1500)
		n := copy(b, packed(t, ".", qt))
		q := readPrepared(b, n, true)
		if size, _, _ := s.prepared.write(b, &q, s.find(b, &q), &picker{draw: first}); size != 0 {
			t.Errorf("type %d has a prepared answer", qt)
		}
	}
}

// FuzzPrepared: whatever a packet has, it gets no prepared answer or that of lookup.
func FuzzPrepared(f *testing.F) {
	s := serverOf(f, steering(f, "@ MX 1 mail\nmail A 192.0.2.99\nsub NS ns.sub\nns.sub A 192.0.2.98\n",
		service("www.example.org", "192.0.2.1*3", "192.0.2.2", "2001:db8::1"), service("*.w.example.org", "192.0.2.1", "192.0.2.2"),
		withRecords(nearest("near.example.org")), withPick(withAlias(nearest("*.s.example.org"), "cdn.example.net.", "a", 1), rota.PickSticky))).source.Load()
	for _, question := range []string{"www A", "near A", "near HTTPS", "a.s A"} {
		for _, prefix := range []string{"1.2.4.0/22", "10.1.2.0/24", "2001:db8::/56"} {
			f.Add(questionFor(f, question, withCookie(8), withSubnet(prefix)), true)
		}
	}
	for _, n := range []string{"www.example.org.", "a.w.example.org.", "example.org.", "no.example.org.", "x.sub.example.org."} {
		for _, p := range queries(f, n) {
			f.Add(p, true)
		}
	}
	f.Fuzz(func(t *testing.T, p []byte, udp bool) {
		if len(p) > maxSize {
			return
		}
		sameAnswers(t, s, p, udp, 1)
	})
}

// TestPreparedMemory: a service of two addresses takes little memory, because there may be very many.
func TestPreparedMemory(t *testing.T) {
	testhelp.Long(t)
	const names, most = 20_000, 100 // 62 octets a name on amd64
	services := make([]rota.Service, names)
	for i := range services {
		services[i] = service(fmt.Sprintf("name%d.example.org", i), "192.0.2.1", "192.0.2.2")
	}
	st := stateOf(t, services)
	inUse := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // what the first one has finalized
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	before := inUse()
	s := sourceOf(t, st, exampleZone())
	if size := (inUse() - before) / names; size > most {
		t.Errorf("a name takes %d octets, want at most %d", size, most)
	}
	runtime.KeepAlive(s)
	runtime.KeepAlive(st)
}

// TestPreparedManyAddresses: lookup answers for services with more addresses than a prepared answer can have.
func TestPreparedManyAddresses(t *testing.T) {
	testhelp.Long(t)
	v := service("www.example.org")
	for i := range maxPackedSet + 1 {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}), Weight: 1})
	}
	s := sourceOf(t, stateOf(t, []rota.Service{v}), exampleZone())
	if s.preparedAnswerTo(packed(t, "www.example.org.", dns.TypeA, withEDNS(1232)), true, first) != nil {
		t.Error("the answer is prepared")
	}
}

// TestPreparedManyTypes: lookup answers for names with more types than a group of prepared names has room for.
func TestPreparedManyTypes(t *testing.T) {
	var text strings.Builder
	for i := range maxFixed + 1 {
		fmt.Fprintf(&text, "www TYPE%d \\# 1 00\n", 2000+i)
	}
	s := sourceOf(t, stateOf(t, nil), zoneOf("example.org.", text.String()))
	if s.preparedAnswerTo(packed(t, "www.example.org.", 2000), true, first) != nil {
		t.Error("the answer is prepared")
	}
}

// TestPreparedSteeredAlike: services that share their prepared variants still choose by their own names.
func TestPreparedSteeredAlike(t *testing.T) {
	var all []rota.Service
	for _, label := range strings.Split("abcdefghij", "") {
		v := withPick(nearest(label+".example.org"), rota.PickSticky)
		for i := range v.Endpoints {
			v.Endpoints[i].Site = v.Endpoints[0].Site
		}
		all = append(all, v)
	}
	st := configure(t, &state.State{}, exampleSites(), all...)
	first, _ := st.Steering(all[0].Name)
	if second, ok := st.Steering(all[1].Name); !ok || first != second {
		t.Fatal("the services are not steered alike")
	}
	s := sourceOf(t, st, exampleZone())
	for _, v := range all {
		if !sameAnswers(t, s, packed(t, v.Name.String(), dns.TypeA), true, 1) {
			t.Fatalf("%s is not prepared", v.Name)
		}
	}
}
