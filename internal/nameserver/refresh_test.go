package nameserver

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// TestRefreshIsAsNew: after any events and reloads, a server answers as one that has just started, in prepared answers as well.
func TestRefreshIsAsNew(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	const parent = "@ MX 1 www\nwww TXT text\nmx MX 1 h1\nalias CNAME h2\nh2 CNAME www\n*.w A 192.0.2.99\nsub NS ns.sub\nns.sub A 192.0.2.98\nmoved DNAME child\n"
	zones := [][]Zone{
		{zoneOf("example.org.", parent), zoneOf("2.0.192.in-addr.arpa.", "1 PTR mail.example.org.\n2 PTR h9.example.org.\n")},
		{zoneOf("example.org.", parent+"h1 TXT text\n"), zoneOf("child.example.org.", "*.b TXT text\n"), zoneOf("2.0.192.in-addr.arpa.", "")},
		{zoneOf("child.example.org.", "b CNAME a\n"), zoneOf("org.", "example MX 1 www.example\n")},
	}
	names := []string{
		"example.org.", "www.example.org.", "mx.example.org.", "alias.example.org.", "h1.example.org.", "h2.example.org.", "a.w.example.org.", "x.a.w.example.org.", "w.example.org.",
		"*.example.org.", "new.example.org.", "a.b.new.example.org.", "ns.sub.example.org.", "a.moved.example.org.", "child.example.org.", "b.child.example.org.", "a.b.child.example.org.",
		"1.2.0.192.in-addr.arpa.", "2.2.0.192.in-addr.arpa.", "3.2.0.192.in-addr.arpa.", "org.",
	}
	template := func(name, record string) rota.RegisterTemplate {
		v := service("x", "192.0.2.1")
		e := v.Endpoints[0]
		v.Name, v.Endpoints, e.Address = "", nil, netip.Addr{}
		return rota.RegisterTemplate{
			Name: name, HostName: "{host}", ServiceName: "web.example.org", HostRecord: record, Service: v, Endpoint: e,
			HostPublish: []string{rota.Embedded}, HostZone: "example.org.", Reverse: []rota.Reverse{{Zone: "2.0.192.in-addr.arpa.", Publish: []string{rota.Embedded}}},
		}
	}
	templates := [][]rota.RegisterTemplate{
		{template("a", "{host}.child.example.org")}, {template("a", "{host}.example.org")}, {template("a", "{host}.child.example.org"), template("b", "{host}.example.org")},
	}
	property.Check(t, func(t *rapid.T) {
		st, present := &state.State{}, zones[0]
		s, err := New(Options{Zones: present, State: func() *state.State { return st }})
		if err != nil {
			t.Fatal(err)
		}
		for i := range rapid.IntRange(1, 8).Draw(t, "events") {
			before := s.source.Load()
			e := state.Event{Index: st.Index() + 1, At: epoch.Add(time.Duration(st.Index()) * time.Second)}
			kinds := []string{"services", "host", "verdicts", "reload"}
			if i == 0 {
				kinds = kinds[:1] // without templates no host can register
			}
			switch rapid.SampledFrom(kinds).Draw(t, "event") {
			case "services":
				e.Kind, e.Spec = state.EventSpec, &rota.Spec{Registers: rapid.SampledFrom(templates).Draw(t, "templates")}
				for _, n := range rapid.SliceOfNDistinct(rapid.SampledFrom(names), 0, 4, rapid.ID[string]).Draw(t, "services") {
					v := service(n, "192.0.2.1", "192.0.2.2")
					if rapid.Bool().Draw(t, "elsewhere") {
						v.Publish = []string{"other"}
					}
					e.Spec.Services = append(e.Spec.Services, v)
				}
			case "host":
				r := rota.Registration{Template: "a", Host: rapid.SampledFrom([]string{"h1", "h2", "b"}).Draw(t, "host"), At: e.At, Renewed: e.At}
				e.Kind = state.EventDeregister
				if rapid.IntRange(0, 3).Draw(t, "registers") > 0 {
					e.Kind = state.EventRegister
					r.Addresses = []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(rapid.IntRange(1, 3).Draw(t, "address"))})}
				}
				e.Registrations = []rota.Registration{r}
			case "verdicts":
				e = anyEvent(t, st, rota.Service{})
			case "reload":
				present = rapid.SampledFrom(zones).Draw(t, "zones")
				s.SetZones(present)
			}
			if next, err := st.Apply(e); err == nil { // some hosts are refused, because a service has their name
				st = next
			}
			s.Refresh()
			fresh, err := New(Options{Zones: present, State: fixed(st)})
			if err != nil {
				t.Fatal(err)
			}
			got, want := s.source.Load(), fresh.source.Load()
			for _, n := range names {
				for _, qt := range []uint16{dns.TypeA, dns.TypeMX, dns.TypePTR} {
					p, err := new(dns.Msg).SetQuestion(n, qt).Pack()
					if err != nil {
						t.Fatal(err)
					}
					sameAnswers(t, before, p, true, 1) // queries use it until Refresh returns
					sameAnswers(t, got, p, true, 1)
					sameAnswers(t, want, p, true, 1)
					a, _ := respond(got.index, got.state, p, resolver(true), first)
					b, _ := respond(want.index, want.state, p, resolver(true), first)
					if a, b := withoutSerial(t, a), withoutSerial(t, b); a != b {
						t.Fatalf("after %s: %s\na new server answers %s", e.Kind, a, b)
					}
				}
			}
		}
	})
}

// TestChangeIsSeenWhole: a query that has begun before a change sees nothing of it, neither in its addresses nor in its serial. The change replaces a wildcard by
// www. With only the first half of it, www would not exist, and resolvers would remember that.
func TestChangeIsSeenWhole(t *testing.T) {
	st := stateOf(t, []rota.Service{service("*.example.org", "192.0.2.1")})
	s, err := New(Options{Zones: []Zone{exampleZone()}, State: func() *state.State { return st }})
	if err != nil {
		t.Fatal(err)
	}
	answer := func(from *source, qtype uint16) string {
		return messageText(t, from.preparedAnswerTo(packed(t, "www.example.org.", qtype, func(m *dns.Msg) { m.Id = 1 }), true, first))
	}
	before := s.source.Load()
	want := map[uint16]string{dns.TypeA: answer(before, dns.TypeA), dns.TypeAAAA: answer(before, dns.TypeAAAA)} // the second has the serial
	spec := &rota.Spec{Services: []rota.Service{service("www.example.org", "192.0.2.2")}}
	st = apply(t, st, state.Event{Index: st.Index() + 1, At: st.At().Add(time.Second), Kind: state.EventSpec, Spec: spec})
	s.Refresh()
	for qtype, old := range want {
		diff(t, "the query that has begun before", answer(before, qtype), old)
		diff(t, "a later query", answer(s.source.Load(), qtype), answer(sourceOf(t, st, exampleZone()), qtype))
		if answer(s.source.Load(), qtype) == old {
			t.Errorf("the change did not change this answer:\n%s", old)
		}
	}
}

// withoutSerial returns a message as text. A server that was reloaded may have later serials than a new one.
func withoutSerial(t *rapid.T, p []byte) string {
	m := new(dns.Msg)
	if err := m.Unpack(p); err != nil {
		t.Fatal(err)
	}
	for _, rr := range slices.Concat(m.Answer, m.Ns) {
		if soa, ok := rr.(*dns.SOA); ok {
			soa.Serial = 0
		}
	}
	return m.String()
}

// TestFirstStartAnswersUnprepared: with many new names, lookup answers for them while they are prepared. The preparation ends with a warning about the
// static record, and cannot end while the log blocks.
func TestFirstStartAnswersUnprepared(t *testing.T) {
	all := make([]rota.Service, manyNewNames+100)
	for i := range all {
		all[i] = service(fmt.Sprintf("s%d.example.org", i), "192.0.2.1")
	}
	configured := stateOf(t, all)
	synctest.Test(t, func(t *testing.T) {
		st := &state.State{}
		unread, log := io.Pipe()
		s := serverOf(t, Options{
			Zones: []Zone{zoneOf("example.org.", "s0 A 192.0.2.9\n")}, State: func() *state.State { return st }, Draw: seeded(1), Log: slog.New(slog.NewTextHandler(log, nil)),
		})
		st = configured
		s.RefreshForStart()
		if m := askWithDO(t, s, viaUDP, all[len(all)-1].Name.String(), dns.TypeA); len(m.Answer) != 1 {
			t.Errorf("no address before all names are prepared: %v", m)
		}
		if s.rebuild.TryLock() {
			t.Fatal("the preparation did not wait for the log")
		}
		unread.Close()
		s.Refresh() // waits for the preparation
	})
}

// TestVerdictIsVisibleAtOnce: the first query after a change of state sees it.
func TestVerdictIsVisibleAtOnce(t *testing.T) {
	up := stateOf(t, []rota.Service{service("www.example.org", "192.0.2.10", "192.0.2.11", "192.0.2.12")})
	var now atomic.Pointer[state.State]
	now.Store(up)
	s, addr := start(t, Options{Zones: []Zone{exampleZone()}, State: now.Load, Draw: first})
	for _, tt := range []struct {
		st   *state.State
		want int
	}{{up, 3}, {judge(t, up, "192.0.2.11"), 2}, {up, 3}} {
		now.Store(tt.st)
		s.Refresh()
		if r := exchangeUDP(t, addr, "www.example.org."); len(r.Answer) != tt.want {
			t.Errorf("%d addresses, want %d", len(r.Answer), tt.want)
		}
	}
}

// TestServicesChange: the first query after a change of the configured services sees the new ones, and no longer the old.
func TestServicesChange(t *testing.T) {
	st := stateOf(t, []rota.Service{service("old.example.org", "192.0.2.10")})
	s, err := New(Options{Zones: []Zone{exampleZone()}, State: func() *state.State { return st }})
	if err != nil {
		t.Fatal(err)
	}
	rcode := func(name string) string {
		p := packed(t, name, dns.TypeA)
		reply, _ := s.serve(p, netip.MustParseAddrPort("192.0.2.1:1"), viaUDP)
		return dns.RcodeToString[checkReply(t, p, reply, 512).Rcode]
	}
	diff(t, "before", []string{rcode("old.example.org."), rcode("new.example.org.")}, []string{"NOERROR", "NXDOMAIN"})
	st = stateOf(t, []rota.Service{service("new.example.org", "192.0.2.10")})
	s.Refresh()
	diff(t, "after", []string{rcode("old.example.org."), rcode("new.example.org.")}, []string{"NXDOMAIN", "NOERROR"})
}

func exchangeUDP(t testing.TB, addr, name string) *dns.Msg {
	t.Helper()
	c := dns.Client{Timeout: timeouts.Patient}
	r, _, err := c.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), addr)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestStorm: while states and zones change constantly, all data of an answer is from one version.
func TestStorm(t *testing.T) {
	// Version v has its own addresses, TTL and, by the other writer, its own TXT and MX.
	var versions []*state.State
	for v := range 4 {
		name := fmt.Sprintf("10.0.%d.", v)
		s := service("www.example.org", name+"1", name+"2", name+"3")
		s.TTL = uint32(100 + v)
		extra := service(fmt.Sprintf("only%d.example.org", v), "192.0.2.1") // the names that exist change too
		versions = append(versions, stateOf(t, []rota.Service{s, extra}))
	}
	var now atomic.Pointer[state.State]
	now.Store(versions[0])
	zone := func(v int) Zone {
		return zoneOf("example.org.", fmt.Sprintf("$TTL %d\nmx MX %d www\nmx MX %d mail%d\nmail%d A 10.9.9.%d\n", 200+v, v, v, v, v, v))
	}
	s, err := New(Options{Zones: []Zone{zone(0)}, State: now.Load})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	var writers, readers sync.WaitGroup
	writers.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
				now.Store(versions[i%len(versions)])
				s.Refresh()
			}
		}
	})
	writers.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
				s.SetZones([]Zone{zone(i % 5)})
			}
		}
	})
	from := netip.MustParseAddrPort("192.0.2.1:1234")
	for range 2 {
		readers.Go(func() {
			for i := range 3000 {
				name, qtype := "www.example.org.", dns.TypeA
				if i%2 == 1 {
					name, qtype = "mx.example.org.", dns.TypeMX
				}
				m := new(dns.Msg)
				query := packed(t, name, qtype)
				reply := s.source.Load().preparedAnswerTo(query, true, first)
				if reply == nil || i%4 >= 2 {
					reply, _ = s.serve(query, from, viaUDP)
				}
				if err := m.Unpack(reply); err != nil {
					t.Error(err)
					return
				}
				if bad := torn(m); bad != "" {
					t.Errorf("%s:\n%v", bad, m)
					return
				}
			}
		})
	}
	readers.Wait()
	close(done)
	writers.Wait()
}

// torn returns the part of an answer in TestStorm that is from another version.
func torn(m *dns.Msg) string {
	if m.Rcode != dns.RcodeSuccess || len(m.Answer) == 0 {
		return "no answer"
	}
	zone, state := -1, -1
	same := func(seen *int, v int) bool {
		if *seen < 0 {
			*seen = v
		}
		return *seen == v
	}
	addresses := 0
	for _, rr := range slices.Concat(m.Answer, m.Extra) {
		h := rr.Header()
		ok := true
		switch d := rr.(type) {
		case *dns.MX:
			ok = same(&zone, int(d.Preference)) && same(&zone, int(h.Ttl)-200)
		case *dns.A:
			if h.Name == "www.example.org." {
				ok = same(&state, int(d.A[2])) && same(&state, int(h.Ttl)-100)
				addresses++
			} else {
				ok = same(&zone, int(d.A[3])) && same(&zone, int(h.Ttl)-200)
			}
		}
		if !ok {
			return "versions mixed"
		}
	}
	if addresses != 3 {
		return "addresses are missing"
	}
	return ""
}

// TestSetZones: serials only grow, and grow with a change.
func TestSetZones(t *testing.T) {
	st := stateOf(t, []rota.Service{service("www.example.org", "192.0.2.10")})
	s, err := New(Options{Zones: []Zone{exampleZone()}, State: fixed(st)})
	if err != nil {
		t.Fatal(err)
	}
	soa := func() uint32 {
		now := s.source.Load()
		return ask(now.index, now.state, "example.org", "SOA", first).answer[0].(*dns.SOA).Serial
	}
	before := soa()
	s.SetZones([]Zone{exampleZone()})
	if got := soa(); got != before {
		t.Errorf("serial %d after nothing changed, was %d", got, before)
	}
	changed := zoneOf("example.org.", "x TXT y\n")
	for _, z := range []Zone{changed, exampleZone(), changed} {
		s.SetZones([]Zone{z})
		got := soa()
		if int32(got-before) <= 0 {
			t.Errorf("serial %d after a change, was %d", got, before)
		}
		before = got
	}
}

func wireOf(z Zone) []byte {
	b, err := (&dns.Msg{Answer: append([]dns.RR{&z.SOA}, z.Records...)}).Pack()
	if err != nil {
		panic(err)
	}
	return b[headerSize:]
}

// The server answers from its file only while the State has no records, and its serial never falls.
func TestZonesOfState(t *testing.T) {
	version := func(target string) Zone {
		z := zoneOf("a.test.", "@ MX 1 "+target+".\n")
		z.Hash, z.SOA.Serial = target, 0
		return z
	}
	st := &state.State{}
	s, err := New(Options{Zones: []Zone{version("first")}, State: func() *state.State { return st }})
	if err != nil {
		t.Fatal(err)
	}
	apply := func(e state.Event) {
		e.Index, e.At = st.Index()+1, time.Unix(1e9, 0)
		if st, err = st.Apply(e); err != nil {
			t.Fatal(err)
		}
		s.Refresh()
	}
	edit := func(target string, room int) {
		z := rota.StaticZone{Name: "a.test.", Hash: target, Records: wireOf(version(target))}
		apply(state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Edited: true, Zones: []rota.StaticZone{z.Within(&room)}}})
	}
	for _, tt := range []struct {
		name   string
		do     func()
		want   string
		serial uint32
	}{
		{"a reload before the state has zones", func() { s.SetZones([]Zone{version("second")}) }, "second.", 2},
		{"the first event", func() { edit("second", 1000) }, "second.", 1e9},
		{"a file that is not in force", func() { s.SetZones([]Zone{version("file")}) }, "second.", 1e9},
		{"an edit that is too large", func() { edit("large", 0) }, "file.", 1e9 + 1},
		{"an edit on another node", func() { edit("other", 1000) }, "other.", 1e9 + 2},
	} {
		tt.do()
		now := s.source.Load()
		got := ask(now.index, now.state, "a.test", "MX", first).answer[0].(*dns.MX).Mx
		if serial := ask(now.index, now.state, "a.test", "SOA", first).answer[0].(*dns.SOA).Serial; got != tt.want || serial != tt.serial {
			t.Errorf("%s: %s with serial %d, want %s with %d", tt.name, got, serial, tt.want, tt.serial)
		}
	}
}

func FuzzUnpackZone(f *testing.F) {
	wire := wireOf(zoneOf("a.test.", `@ CAA 0 issue "a\\b"`+"\n"+`a\.b TXT "\000" ""`+"\nc DNAME d\n@ HTTPS 1 . alpn=h2\n"))
	if z, err := unpackZone(rota.StaticZone{Records: wire}); err != nil || !bytes.Equal(wireOf(z), wire) {
		f.Fatalf("other records than were packed: %v, %v", z.Records, err)
	}
	f.Add(wire)
	f.Add(wire[:len(wire)-1])
	f.Fuzz(func(_ *testing.T, wire []byte) {
		if z, err := unpackZone(rota.StaticZone{Records: wire}); err == nil {
			indexZone(z)
		}
	})
}
