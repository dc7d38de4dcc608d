package nameserver

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// exampleSites are those of RFC 7871 §7.2.1, and an office.
func exampleSites() []rota.Site {
	p := netip.MustParsePrefix
	return []rota.Site{
		{Name: "a", Networks: []netip.Prefix{p("1.2.0.0/20"), p("2001:db8::/32")}, Areas: []rota.Area{"GB"}, Next: []string{"b"}},
		{Name: "b", Networks: []netip.Prefix{p("1.2.3.0/24"), p("200.0.0.0/28")}},
		{Name: "c", Areas: []rota.Area{rota.AreaDefault}},
		{Name: "office", Networks: []netip.Prefix{p("10.1.0.0/16")}},
	}
}

// nearest returns a service with 192.0.2.1 at a, .2 at b, .3 at c and .4 at the office.
func nearest(name string) rota.Service {
	s := service(name, "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4")
	s.Policy.Place = rota.PlaceNearest
	for i, site := range exampleSites() {
		s.Endpoints[i].Site = site.Name
	}
	return s
}

func withPick(s rota.Service, p rota.Pick) rota.Service {
	s.Policy.Pick = p
	return s
}

func withAlias(s rota.Service, target rota.Name, site string, weight uint32) rota.Service {
	s.Endpoints = slices.DeleteFunc(s.Endpoints, func(e rota.Endpoint) bool { return e.Site == site })
	s.ByName = append(s.ByName, rota.Endpoint{Name: target, Alias: true, Site: site, Weight: weight})
	return s
}

// configure returns the state with these sites and services. All host names are resolved, and all endpoints are up.
func configure(t testing.TB, st *state.State, sites []rota.Site, services ...rota.Service) *state.State {
	t.Helper()
	at := epoch.Add(time.Duration(st.Index()) * time.Second)
	st = apply(t, st, state.Event{Index: st.Index() + 1, At: at, Kind: state.EventSpec, Spec: &rota.Spec{Sites: sites, Services: services}})
	for i, n := range st.Catalog().HostNames() {
		found := []rota.ResolvedName{{Name: n, Addresses: []netip.Addr{netip.AddrFrom4([4]byte{198, 51, 100, byte(1 + i)})}}}
		st = apply(t, st, state.Event{Index: st.Index() + 1, At: at, Kind: state.EventResolve, Resolved: found})
	}
	if len(st.Targets()) == 0 {
		return st
	}
	return judge(t, st)
}

// steering returns the options of a server with exampleSites.
func steering(t testing.TB, static string, services ...rota.Service) Options {
	t.Helper()
	return Options{ECS: true, Zones: []Zone{zoneOf("example.org.", static)}, State: fixed(configure(t, &state.State{}, exampleSites(), services...)), Draw: first}
}

func serverOf(t rapid.TB, o Options) *Server {
	t.Helper()
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func withSubnetData(data []byte) func(*dns.Msg) {
	return func(m *dns.Msg) {
		if m.IsEdns0() == nil {
			m.SetEdns0(1232, false)
		}
		m.IsEdns0().Option = append(m.IsEdns0().Option, &dns.EDNS0_LOCAL{Code: dns.EDNS0SUBNET, Data: data})
	}
}

func subnetData(prefix string) []byte {
	p := netip.MustParsePrefix(prefix)
	data := append([]byte{0, 1, byte(p.Bits()), 0}, p.Addr().AsSlice()[:(p.Bits()+7)/8]...)
	if p.Addr().Is6() {
		data[1] = 2
	}
	return data
}

// withSubnet adds nothing for an empty prefix.
func withSubnet(prefix string) func(*dns.Msg) {
	if prefix == "" {
		return func(*dns.Msg) {}
	}
	return withSubnetData(subnetData(prefix))
}

// summary returns the data of the answer, that of additional records after a plus, and the scope after a slash.
func summary(m *dns.Msg) string {
	var parts []string
	if len(m.Answer) == 0 {
		parts = append(parts, dns.RcodeToString[m.Rcode])
	}
	data := func(rr dns.RR) string {
		return strings.ReplaceAll(strings.TrimPrefix(rr.String(), rr.Header().String()), `"`, "")
	}
	for _, rr := range m.Answer {
		parts = append(parts, data(rr))
	}
	for _, rr := range m.Extra {
		opt, ok := rr.(*dns.OPT)
		if !ok {
			parts = append(parts, "+"+data(rr))
			continue
		}
		for _, o := range opt.Option {
			if s, ok := o.(*dns.EDNS0_SUBNET); ok {
				parts = append(parts, fmt.Sprint("/", s.SourceScope))
			}
		}
	}
	return strings.ReplaceAll(strings.Join(parts, " "), ".example.org.", "")
}

func summaryOf(t testing.TB, reply []byte) string {
	t.Helper()
	m := new(dns.Msg)
	if err := m.Unpack(reply); err != nil {
		t.Fatalf("% x: %v", reply, err)
	}
	return summary(m)
}

// replyTo returns the answer to a query of resolver, as a socket would get it.
func replyTo(s *Server, packet []byte) []byte {
	w := worker{server: s, picker: picker{draw: s.opts.Draw}, via: viaUDP}
	return w.replyIn(make([]byte, udpRoomForTest), packet)
}

func (w *worker) replyIn(b, packet []byte) []byte {
	now, n := w.server.source.Load(), copy(b, packet)
	q := readPrepared(b, n, true)
	return w.answer(now, b, n, &q, now.find(b, &q), netip.AddrPortFrom(resolver(true).addr, 53))
}

// answerFor returns the summary of the answer to a question such as "www A".
func answerFor(t testing.TB, s *Server, question, prefix string) string {
	t.Helper()
	return summaryOf(t, replyTo(s, questionFor(t, question, withSubnet(prefix))))
}

func questionFor(t testing.TB, question string, edit ...func(*dns.Msg)) []byte {
	name, qtype, _ := strings.Cut(question, " ")
	return packed(t, name+".example.org.", dns.StringToType[qtype], edit...)
}

// TestScopes: the sender is public, and at site b. All answers but those marked are prepared and need no allocation. All are given during a restart.
func TestScopes(t *testing.T) {
	s := serverOf(t, steering(t, "www TXT text\nwww MX 1 www\nto CNAME www\ntow CNAME x.w\ntop CNAME plain\ntos CNAME _sip._tcp.www\nmx MX 1 www\nmx MX 2 one\nsub NS www\nold DNAME w\n",
		withRecords(nearest("www.example.org")), nearest("*.w.example.org"), service("plain.example.org", "192.0.2.9"),
		withPick(service("one.example.org", "192.0.2.8"), rota.PickSticky), withPick(nearest("both.example.org"), rota.PickSticky),
		withAlias(nearest("cdn.example.org"), "plain.example.org.", "a", 1), withAlias(service("in.example.org"), "plain.example.org.", "", 1),
		withAlias(service("out.example.org"), "cdn.example.net.", "", 1), withAlias(service("via.example.org"), "www.example.org.", "", 1)))
	restarted := restartedFrom(t, storedBy(t, s))
	const byLookup = " by lookup"
	for _, tt := range []struct{ question, subnet, want string }{
		{"www A", "1.2.0.0/24", "192.0.2.1 /23"},
		{"www A", "1.2.2.0/24", "192.0.2.1 /24"},
		{"www A", "1.2.3.0/24", "192.0.2.2 /24"},
		{"www A", "1.2.4.0/24", "192.0.2.1 /22"},
		{"www A", "1.2.8.0/24", "192.0.2.1 /21"},
		{"www A", "9.9.9.0/24", "192.0.2.3 /7"},
		{"www A", "1.2.0.0/17", "192.0.2.1 /23"},
		{"www A", "2001:db8:1::/56", "192.0.2.1 /32"},
		{"www A", "::ffff:1.2.4.0/120", "192.0.2.1 /118"},
		{"www A", "2002:102:400::/48", "192.0.2.1 /38"},
		{"x.y.w A", "1.2.4.0/24", "192.0.2.1 /22"},

		{"www A", "", "192.0.2.2"},
		{"www A", "0.0.0.0/0", "192.0.2.2 /0"},
		{"both A", "::/0", "192.0.2.2 /0"},
		{"www A", "10.1.2.0/24", "192.0.2.2 /8"},
		{"both A", "fd00::/56", "192.0.2.2 /7"},

		{"one A", "9.9.0.0/16", "192.0.2.8 /24"},
		{"one A", "2001:db8::1/128", "192.0.2.8 /56"},
		{"one A", "64:ff9b::9.9.9.9/128", "192.0.2.8 /120"},
		{"both A", "1.2.8.0/24", "192.0.2.1 /24"},
		{"both A", "200.0.0.1/32", "192.0.2.2 /28"},

		{"plain A", "10.1.2.0/24", "192.0.2.9 /0"},
		{"www TXT", "1.2.4.0/24", "text /0"},
		{"www AAAA", "1.2.4.0/24", "NOERROR /0"},
		{"both AAAA", "10.1.2.0/24", "NOERROR /0"},
		{"nope A", "1.2.4.0/24", "NXDOMAIN /0"},
		{"x.sub A", "1.2.4.0/24", "NOERROR /0" + byLookup},

		{"to A", "1.2.4.0/24", "www /0"},
		{"tow A", "1.2.4.0/24", "x.w /0" + byLookup},
		{"tos SRV", "1.2.4.0/24", "_sip._tcp.www /0" + byLookup},
		{"x.old A", "1.2.4.0/24", "w x.w /0" + byLookup},
		{"top A", "1.2.4.0/24", "plain 192.0.2.9 /0"},
		{"mx MX", "1.2.4.0/24", "1 www 2 one /0"},
		{"www MX", "1.2.4.0/24", "1 www /0"},

		{"cdn A", "1.2.4.0/24", "plain /22"},
		{"cdn TXT", "1.2.4.0/24", "plain /22"},
		{"cdn A", "9.9.9.0/24", "192.0.2.3 /7"},
		{"out AAAA", "10.1.2.0/24", "cdn.example.net. /0"},
		{"in A", "1.2.4.0/24", "plain 192.0.2.9 /0" + byLookup},
		{"via A", "1.2.4.0/24", "www /0" + byLookup},

		{"www HTTPS", "1.2.4.0/24", "1 . alpn=h2,h3 port=8443 ipv4hint=192.0.2.1 /22"},
		{"_sip._tcp.www SRV", "9.9.9.0/24", "1 1 5060 192-0-2-3.www 2 1 5060 192-0-2-1.www +192.0.2.1 +192.0.2.3 /7" + byLookup},
		{"192-0-2-3.www A", "1.2.4.0/24", "192.0.2.3 /0"},
	} {
		t.Run(tt.question+" "+tt.subnet, func(t *testing.T) {
			p := questionFor(t, tt.question, withCookie(8), withSubnet(tt.subnet))
			reply := replyTo(s, p)
			got := summaryOf(t, reply)
			diff(t, "during a restart", summaryOf(t, replyTo(restarted, p)), got)
			if tt.subnet != "" {
				sent := subnetData(tt.subnet)
				echo := reply[len(reply)-len(sent):]
				echo[3] = 0 // the scope
				diff(t, "the subnet in the answer", echo, sent)
			}
			if !sameAnswers(t, s.source.Load(), p, true, 1) {
				diff(t, "answer", got+byLookup, tt.want)
				return
			}
			diff(t, "answer", got, tt.want)
			w, b := worker{server: s, picker: picker{draw: first}, via: viaUDP}, make([]byte, udpRoomForTest)
			diff(t, "allocations", testing.AllocsPerRun(100, func() { w.replyIn(b, p); w.flush() }), 0.0)
		})
	}
}

// TestSubnetsOverSockets: the sender is on loopback, so its private subnets count.
func TestSubnetsOverSockets(t *testing.T) {
	_, at := start(t, steering(t, "", nearest("www.example.org")))
	for _, network := range []string{"udp", "tcp"} {
		for prefix, want := range map[string]string{"10.1.2.0/24": "192.0.2.4 /16", "1.2.4.0/24": "192.0.2.1 /22", "": "192.0.2.3"} {
			m := exchangeFor(t, network, at, "www.example.org.", withCookie(8), withSubnet(prefix))
			diff(t, network+" "+prefix, summary(m), want)
			diff(t, "the first option", m.IsEdns0().Option[0].Option(), uint16(dns.EDNS0COOKIE))
		}
	}
}

func exchangeFor(t *testing.T, network, at, name string, edit ...func(*dns.Msg)) *dns.Msg {
	t.Helper()
	q := new(dns.Msg).SetQuestion(name, dns.TypeA)
	for _, f := range edit {
		f(q)
	}
	m, _, err := (&dns.Client{Net: network, Timeout: 20 * time.Second}).Exchange(q, at)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// TestScopesThroughUnbound: in any order of clients, none gets the site of another from the cache.
func TestScopesThroughUnbound(t *testing.T) {
	s, _ := start(t, steering(t, "", nearest("*.example.org")))
	at := peers.StartResolver(t, peers.UnboundWithSubnets, "example.org.", "127.0.0.1", int(s.Addrs()[0].Port()))
	type client struct{ subnet, want string }
	for order := range 6 * 5 * 4 * 3 * 2 {
		clients := []client{
			{"1.2.0.0/24", "192.0.2.1"},
			{"1.2.2.0/24", "192.0.2.1"},
			{"1.2.3.0/24", "192.0.2.2"},
			{"1.2.4.0/24", "192.0.2.1"},
			{"1.2.8.0/24", "192.0.2.1"},
			{"9.9.9.0/24", "192.0.2.3"},
		}
		for rest := order; len(clients) > 0; {
			i := rest % len(clients)
			m := exchangeFor(t, "udp", at, fmt.Sprintf("order%d.example.org.", order), withSubnet(clients[i].subnet))
			if got, _, _ := strings.Cut(summary(m), " /"); got != clients[i].want {
				t.Fatalf("order %d: %s gets %s, want %s", order, clients[i].subnet, got, clients[i].want)
			}
			rest /= len(clients)
			clients = slices.Delete(clients, i, i+1)
		}
	}
}

func TestMalformedSubnets(t *testing.T) {
	s := serverOf(t, steering(t, "", nearest("www.example.org")))
	for why, data := range map[string]string{
		"unknown family": "00030800", "family 0": "00000000", "too many octets": "000108000a000000", "too few octets": "000118000a",
		"bits beyond the prefix": "00011400c0000f", "prefix too long": "000121000102030400", "a scope": "00011808010203", "empty": "", "short": "000100",
	} {
		for ecs, want := range map[bool]string{true: "FORMERR", false: "192.0.2.2"} {
			s.SetECS(ecs)
			diff(t, why, summaryOf(t, replyTo(s, questionFor(t, "www A", withSubnetData(unhex(t, data))))), want)
		}
	}
}

// TestRoomForSubnet: the largest options truncate no answer, and a server that reads no subnets loses no address for them.
func TestRoomForSubnet(t *testing.T) {
	v := service("www.example.org")
	for i := range 100 {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Weight: 1})
	}
	s := serverOf(t, steering(t, "", v))
	for ecs, want := range map[bool]int{true: 71, false: 72} {
		s.SetECS(ecs)
		for _, prefix := range []string{"", "2001:db8::1/128"} {
			p := questionFor(t, "www A", withCookie(8), withSubnet(prefix))
			if reply := replyTo(s, p); !sameAnswers(t, s.source.Load(), p, true, 1) || reply[2]&bitTC != 0 || int(reply[7]) != want {
				t.Errorf("ecs %v, subnet %q: header % x, want %d prepared addresses", ecs, prefix, reply[:headerSize], want)
			}
		}
	}
}

// TestPlacesChange: answers follow the database, the sites and the policy, and each change keeps the others.
func TestPlacesChange(t *testing.T) {
	st := &state.State{}
	s := serverOf(t, Options{ECS: true, Zones: []Zone{zoneOf("example.org.", "to CNAME www\n")}, State: func() *state.State { return st }})
	check := func(when, want string) {
		t.Helper()
		s.Refresh()
		diff(t, when, answerFor(t, s, "www A", "81.2.69.0/24"), want)
		for _, q := range []string{"www A", "to A"} {
			diff(t, when+": "+q+" is prepared", sameAnswers(t, s.source.Load(), questionFor(t, q, withSubnet("81.2.69.0/24")), true, 1), true)
		}
	}
	sites, www := exampleSites(), nearest("www.example.org")
	st = configure(t, st, sites, www)
	check("without a database", "192.0.2.3 /3")

	b := clients.NewLocationsBuilder()
	britain, _ := b.Number(clients.Location{Country: "GB"})
	b.Add(netip.MustParsePrefix("81.2.0.0/16"), britain)
	s.SetLocations(b.Locations())
	check("with a database", "192.0.2.1 /16")
	st = judge(t, st, "192.0.2.1")
	check("its site is down", "192.0.2.2 /16")
	st = configure(t, st, []rota.Site{sites[2], {Name: "office", Areas: []rota.Area{"GB"}}}, www)
	check("with other sites", "192.0.2.4 /16")
	s.SetZones([]Zone{zoneOf("example.org.", "to CNAME www\nnew TXT text\n")})
	check("with other zones", "192.0.2.4 /16")
	s.SetECS(false)
	check("without ecs", "192.0.2.3")

	st = configure(t, st, sites, service("www.example.org", "192.0.2.1"))
	s.Refresh()
	diff(t, "without place", answerFor(t, s, "to A", ""), "www 192.0.2.1")
}

// answersOfNetworks returns what each of 10,000 networks gets.
func answersOfNetworks(t *testing.T, s *Server) []string {
	out := make([]string, 10_000)
	for i := range out {
		out[i] = answerFor(t, s, "www A", fmt.Sprintf("11.%d.%d.0/24", i/256, i%256))
	}
	return out
}

// checkShares allows two points more or less than the percentages.
func checkShares(t *testing.T, answers []string, percent map[string]int) {
	t.Helper()
	counts := map[string]int{}
	for _, a := range answers {
		counts[a]++
	}
	for a, want := range percent {
		if off := 100*float64(counts[a])/float64(len(answers)) - float64(want); off < -2 || off > 2 || len(counts) != len(percent) {
			t.Fatalf("the answers are %v, want these percentages: %v", counts, percent)
		}
	}
}

func TestSticky(t *testing.T) {
	www := func(addrs ...string) rota.Service {
		return withPick(service("www.example.org", addrs...), rota.PickSticky)
	}
	st := configure(t, &state.State{}, nil, www("192.0.2.1", "192.0.2.2", "192.0.2.3*2"))
	s := serverOf(t, Options{ECS: true, Zones: []Zone{exampleZone()}, State: func() *state.State { return st }})
	before := answersOfNetworks(t, s)
	checkShares(t, before, map[string]int{"192.0.2.1 /24": 25, "192.0.2.2 /24": 25, "192.0.2.3 /24": 50})
	for _, other := range []rota.Service{www("192.0.2.3*2", "192.0.2.2", "192.0.2.1"), www("192.0.2.2", "192.0.2.3*2", "192.0.2.1")} {
		if !slices.Equal(answersOfNetworks(t, serverOf(t, steering(t, "", other))), before) {
			t.Error("another node gives other answers")
		}
	}
	st = judge(t, st, "192.0.2.1")
	s.Refresh()
	for i, got := range answersOfNetworks(t, s) {
		if (got != before[i]) != (before[i] == "192.0.2.1 /24") {
			t.Fatalf("network %d had %s, and has %s while 192.0.2.1 is down", i, before[i], got)
		}
	}
	st = judge(t, st)
	if s.Refresh(); !slices.Equal(answersOfNetworks(t, s), before) {
		t.Error("some clients have not returned")
	}
}

func TestStickyFamiliesAtOneSite(t *testing.T) {
	www := withPick(service("www.example.org", "192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1", "2001:db8::2"), rota.PickSticky)
	before := answersOfNetworks(t, serverOf(t, steering(t, "", www)))
	www.Endpoints = slices.Clone(www.Endpoints)
	for i, site := range []string{"a", "b", "c", "a", "b"} {
		www.Endpoints[i].Site = site
	}
	o := steering(t, "", www)
	st := o.State()
	o.State = fixed(apply(t, st, state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventLead, Lead: &state.Lead{Node: "n1", Term: 1, Format: rota.NewestFormat}}))
	s := serverOf(t, o)
	diff(t, "IPv4", answersOfNetworks(t, s), before)
	for _, s := range []*Server{s, restartedFrom(t, written(t, journalOf(t, s)))} {
		pairs := map[string]bool{}
		for i := range 100 {
			subnet := fmt.Sprintf("11.0.%d.0/24", i)
			pairs[answerFor(t, s, "www A", subnet)+" "+answerFor(t, s, "www AAAA", subnet)] = true
		}
		diff(t, "pairs", slices.Sorted(maps.Keys(pairs)), []string{
			"192.0.2.1 /24 2001:db8::1 /24", "192.0.2.2 /24 2001:db8::2 /24", "192.0.2.3 /24 2001:db8::1 /24", "192.0.2.3 /24 2001:db8::2 /24",
		})
	}
}

// TestSpill: only the place that spills has narrow scopes, and its clients follow the health of the other site.
func TestSpill(t *testing.T) {
	testhelp.Long(t)
	www := nearest("www.example.org")
	www.Policy.Balance, www.Policy.SpillAbove = "cpu", 0.8
	sites := exampleSites()
	sites[2].Next = []string{"a", "b"}
	st := configure(t, &state.State{}, sites, www)
	s := serverOf(t, Options{ECS: true, Zones: []Zone{exampleZone()}, State: func() *state.State { return st }})
	journal := journalOf(t, s)
	for _, percent := range []int{30, 60} {
		spills := []rota.Spill{{Place: "c", From: []string{"c"}, To: []string{"a"}, Percent: percent}}
		st = apply(t, st, state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventLoad, Balances: []rota.Balance{{Service: www.Name, By: "cpu", Spills: spills}}})
		s.Refresh()
		for _, s := range []*Server{s, restartedFrom(t, written(t, journal))} {
			checkShares(t, answersOfNetworks(t, s), map[string]int{"192.0.2.1 /24": percent, "192.0.2.3 /24": 100 - percent})
		}
	}
	st = apply(t, st, state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventLead, Lead: &state.Lead{Node: "n1", Term: 1, Format: rota.NewestFormat}})
	spills := []rota.Spill{{Place: "c", From: []string{"c"}, To: []string{"a"}, Percent: 30}, {Place: "c", From: []string{"c"}, To: []string{"b"}, Percent: 50}}
	st = apply(t, st, state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventLoad, Balances: []rota.Balance{{Service: www.Name, By: "cpu", Spills: spills}}})
	s.Refresh()
	for _, s := range []*Server{s, restartedFrom(t, written(t, journal))} {
		checkShares(t, answersOfNetworks(t, s), map[string]int{"192.0.2.1 /24": 30, "192.0.2.2 /24": 20, "192.0.2.3 /24": 50})
	}
	for i := range 50 {
		diff(t, "prepared", sameAnswers(t, s.source.Load(), questionFor(t, "www A", withSubnet(fmt.Sprintf("2a00:%d::/48", i))), true, 1), true)
	}
	diff(t, "another place", answerFor(t, s, "www A", "1.2.8.0/24"), "192.0.2.1 /21")
	st = judge(t, st, "192.0.2.1", "192.0.2.2")
	s.Refresh()
	diff(t, "the other sites are down", answerFor(t, s, "www A", "9.9.9.0/24"), "192.0.2.3 /7")
}

func TestAliasesByWeight(t *testing.T) {
	www := withAlias(withAlias(service("www.example.org"), "a.test.", "", 1), "b.test.", "", 3)
	for pick, want := range map[rota.Pick]map[string]int{
		"":              {"a.test. /0": 25, "b.test. /0": 75},
		rota.PickRotate: {"a.test. /0": 50, "b.test. /0": 50},
		rota.PickSticky: {"a.test. /24": 25, "b.test. /24": 75},
	} {
		o := steering(t, "", withPick(www, pick))
		o.Draw = seeded(1)
		checkShares(t, answersOfNetworks(t, serverOf(t, o)), want)
	}
}

// TestPreparedSteered: after any events, prepared answers are those of lookup for each client, and those of a server that has just started.
func TestPreparedSteered(t *testing.T) {
	subnets := []string{"", "0.0.0.0/0", "203.0.113.0/24", "::ffff:203.0.113.7/128", "10.1.0.0/16", "9.9.9.0/24", "2001:db8::/56"}
	property.Check(t, func(rt *rapid.T) {
		st, names, rnd := &state.State{}, []rota.Name{}, seeded(rapid.Uint64().Draw(rt, "seed"))
		o := Options{ECS: true, Zones: []Zone{exampleZone()}, State: func() *state.State { return st }}
		s := serverOf(rt, o)
		randomstate.WalkSteered(rt, func(next *state.State) {
			st = next
			s.Refresh()
			for v := range st.ServiceList().All() {
				names = slices.Concat(names, v.DerivedNames(), []rota.Name{v.Name, "_tcp." + v.Name})
			}
			names = slices.Compact(slices.Sorted(slices.Values(names)))
			if rnd(8) > 0 { // to save time; what Refresh has missed is still wrong later
				return
			}
			got, fresh := s.source.Load(), serverOf(rt, o).source.Load()
			for _, n := range names {
				for _, qt := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeHTTPS, dns.TypeSRV} {
					p := packed(t, n.String(), qt, withSubnet(subnets[rnd(uint64(len(subnets)))]))
					sameAnswers(rt, got, p, true, rnd(100))
					if a, b := got.preparedAnswerTo(p, true, first), fresh.preparedAnswerTo(p, true, first); !slices.Equal(a, b) {
						rt.Fatalf("%s, type %d: % x\na new server answers % x", n, qt, a, b)
					}
				}
			}
		})
	})
}
