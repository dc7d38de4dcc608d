package nameserver

import (
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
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
