package nameserver

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/base64"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/immutable"
)

const primaryZone = "example.org."

var primaryKey, _ = ecdsa.ParseRawPrivateKey(elliptic.P256(), []byte("0123456789abcdef0123456789abcdef"))

// primary is a server with its own log of events. 127.0.0.1 may transfer its zone with peers.DefaultKey.
type primary struct {
	*Server
	t      rapid.TB
	st     atomic.Pointer[state.State]
	at     time.Time
	signed bool
	node   string // that edit and options are for
}

func newPrimary(t rapid.TB, signed bool) *primary {
	p := &primary{t: t, signed: signed, at: time.Now().Add(-72 * time.Hour)} // leaves days to renew
	p.st.Store(new(state.State))
	p.use(serverOf(t, p.options()))
	p.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	p.edit("", "")
	return p
}

func (p *primary) options() Options {
	return Options{Node: p.node, State: p.st.Load, Zones: []Zone{exampleZone()}, PrivateKeys: func([]byte) crypto.Signer { return primaryKey }}
}

func (p *primary) use(s *Server, notify ...netip.AddrPort) {
	secret, _ := base64.StdEncoding.DecodeString(peers.DefaultKey().Secret)
	p.Server = s
	s.SetTSIGKeys(TSIGKeys{"rota.": {dns.HmacSHA256, secret}, "other.": {dns.HmacSHA256, secret}})
	s.Transfers.SetRules(map[rota.Name]TransferRule{primaryZone: {"rota.", []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, notify}})
}

func (p *primary) apply(e state.Event) {
	e.Index, e.At = p.st.Load().Index()+1, p.at
	next, _ := p.st.Load().Apply(e) // a refused event leaves the state as it is
	p.st.Store(next)
	p.Refresh()
}

// edit sets the static records of the zone, and those of a zone below it unless they are empty.
func (p *primary) edit(text, below string) {
	zones := []rota.StaticZone{{Name: primaryZone, Hash: "#" + text, Records: wireOf(zoneOf(primaryZone, "ns A 127.0.0.1\n"+text)), Transferred: true}}
	if public, _ := primaryKey.PublicKey.Bytes(); p.signed {
		zones[0].DNSSEC = &rota.DNSSECPolicy{Algorithm: dns.ECDSAP256SHA256, PublicKey: base64.StdEncoding.EncodeToString(public[1:])}
	}
	if below != "" {
		zones = append(zones, rota.StaticZone{Name: "sub." + primaryZone, Hash: below, Records: wireOf(zoneOf("sub."+primaryZone, below))})
	}
	p.apply(state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Node: p.node, Edited: true, Zones: zones}})
	if z := p.st.Load().Revision().Signed().Zone(primaryZone); z.HoldsTransfers() {
		p.apply(state.Event{Kind: state.EventDNSSEC, Signed: dnssec.SignedZones{z.Started()}})
	}
}

func (p *primary) configure(services ...rota.Service) {
	for i := range services {
		services[i].Zone = primaryZone
	}
	p.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: services}})
}

func (p *primary) renew() {
	if zones := slices.Clone(p.st.Load().Revision().Signed()); p.signed && zones[0].Day < dnssec.DayOf(time.Now()) {
		zones[0].Day++
		p.apply(state.Event{Kind: state.EventDNSSEC, Signed: zones})
	}
}

func (p *primary) serial() uint32 { return p.st.Load().ZoneSerial(primaryZone) }

func axfrQuery() *dns.Msg              { return new(dns.Msg).SetAxfr(primaryZone) }
func ixfrQuery(serial uint32) *dns.Msg { return new(dns.Msg).SetIxfr(primaryZone, serial, ".", ".") }

// replies calls send with each reply to a packet.
func (p *primary) replies(packet []byte, key rota.Name, from string, via transport, send sendFunc) {
	reply, what := p.serve(p.tsigKeys.Load().signRequest(packet, key), netip.MustParseAddrPort(from+":99"), via)
	if what.slow != nil {
		what.slow.run(context.Background(), p.Server, send)
	} else if reply != nil {
		send(reply)
	}
}

func (p *primary) request(m *dns.Msg, key rota.Name, from string, via transport) (rcode string, records []dns.RR) {
	packet, _ := m.Pack()
	p.replies(packet, key, from, via, func(b []byte) bool {
		var reply dns.Msg
		if err := reply.Unpack(b); err != nil || (reply.IsTsig() != nil) != (key != "") {
			p.t.Fatal(&reply, err)
		}
		rcode, records = dns.RcodeToString[reply.Rcode], append(records, reply.Answer...)
		return true
	})
	return rcode, records
}

func (p *primary) transfer(m *dns.Msg) []dns.RR {
	_, records := p.request(m, "rota.", "127.0.0.1", viaTCP)
	return records
}

// dump returns the sorted records of an AXFR, or nil if it is refused.
func (p *primary) dump() []string {
	records := p.transfer(axfrQuery())
	return slices.Sorted(slices.Values(lines(records[min(1, len(records)):])))
}

// applyIXFR is as strict as BIND: it deletes only what exists, and adds only what does not.
func applyIXFR(t rapid.TB, zone []string, ixfr []dns.RR) []string {
	has, adding := map[string]bool{}, true
	for _, line := range zone {
		has[line] = true
	}
	for i, line := range lines(ixfr[1:max(1, len(ixfr)-1)]) {
		if adding = adding != (ixfr[i+1].Header().Rrtype == dns.TypeSOA); has[line] == adding || i == 0 && adding {
			t.Fatalf("cannot apply %s of\n%s", line, strings.Join(lines(ixfr), "\n"))
		}
		if has[line] = true; !adding {
			delete(has, line)
		}
	}
	return slices.Sorted(maps.Keys(has))
}

var primaryEdits = []string{
	"", "s0 MX 1 s1\ns1 A 192.0.2.99\n* TXT wild", "s0 60 MX 1 S1\ns1 CNAME s0", "s1 NS ns.s1\nns.s1 A 127.0.0.2\ns0 DNAME example.net.",
	"@ SOA ns hostmaster 0 60 10 604800 9\n@ NS ns\na-s0 TXT host",
}

func (p *primary) randomEvent(t *rapid.T) {
	p.at = p.at.Add(rapid.SampledFrom([]time.Duration{0, 20 * time.Second, 5 * time.Minute}).Draw(t, "later"))
	st := p.st.Load()
	publish := rapid.SampledFrom([][]string{{rota.Embedded}, {rota.Embedded, randomstate.Publisher}, {randomstate.Publisher}})
	switch rapid.IntRange(0, 12).Draw(t, "step") {
	case 9:
		p.edit(rapid.SampledFrom(primaryEdits).Draw(t, "static"), rapid.SampledFrom([]string{"", "ns A 127.0.0.3", "ns A 127.0.0.4"}).Draw(t, "below"))
	case 10:
		p.renew()
	case 11:
		spec := st.Spec()
		spec.Services, spec.Registers = slices.Clone(spec.Services), slices.Clone(spec.Registers)
		if len(spec.Services) > 0 {
			spec.Services[0].Publish = publish.Draw(t, "publish")
		}
		for i := range spec.Registers {
			spec.Registers[i].HostPublish = publish.Draw(t, "publish hosts")
		}
		p.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
	default:
		e := randomstate.Event(t, st, false)
		if rapid.Bool().Draw(t, "steered") {
			randomstate.Steer(t, &e)
		}
		for i := range e.Overrides {
			e.Overrides[i].Set, e.Overrides[i].Expires = p.at, p.at.Add(time.Minute)
		}
		if e.Spec != nil && len(e.Spec.Services) > 0 {
			last := &e.Spec.Services[len(e.Spec.Services)-1]
			last.Name = rapid.SampledFrom([]rota.Name{"s2.", "*.", "", "sub.", "x.sub."}).Draw(t, "name") + primaryZone
			slices.SortFunc(e.Spec.Services, func(a, b rota.Service) int { return strings.Compare(string(a.Name), string(b.Name)) })
		}
		p.apply(e)
	}
}

// An earlier zone with the IXFR since then is the AXFR. For the same serial the IXFR is empty, so other records need a higher one.
func TestOldZoneWithIXFRIsAXFR(t *testing.T) {
	testhelp.NoRace(t)
	property.Check(t, func(t *rapid.T) {
		p := newPrimary(t, rapid.Bool().Draw(t, "signed"))
		var serials []uint32
		var zones [][]string
		equal := func(what string, got, want []string) {
			if !slices.Equal(got, want) {
				t.Fatalf("-AXFR +%s:\n%s", what, cmp.Diff(want, got))
			}
		}
		for range 20 {
			for range rapid.IntRange(1, 2).Draw(t, "events") {
				p.randomEvent(t)
			}
			now := p.dump()
			if now == nil {
				if serials, zones = nil, nil; !p.st.Load().Service(primaryZone).Unresolved() {
					t.Fatal("no AXFR")
				}
				continue
			}
			for i := max(0, len(zones)-2); i < len(zones); i++ {
				equal(fmt.Sprint("IXFR from ", serials[i]), applyIXFR(t, zones[i], p.transfer(ixfrQuery(serials[i]))), now)
			}
			serials, zones = append(serials, p.serial()), append(zones, now)
		}
		last := p.dump()
		p.use(serverOf(t, p.options()))
		equal("another node", p.dump(), last)
	})
}

// A secondary may have its copy from the node that got a zone below last. The first node has no difference that adds the delegation to that.
func TestZoneBelowIsAddedNodeByNode(t *testing.T) {
	p := newPrimary(t, false)
	for _, p.node = range []string{"b", "a"} {
		p.edit("", "")
	}
	p.use(serverOf(t, p.options()))
	for _, step := range []struct {
		node, text string
		whole      bool
	}{{"a", "", true}, {"b", "", true}, {"b", "x TXT x", false}} {
		p.dump()
		serial := p.serial()
		p.node = step.node
		p.edit(step.text, "ns A 127.0.0.3")
		diff(t, fmt.Sprint(step), slices.Equal(lines(p.transfer(ixfrQuery(serial))), lines(p.transfer(axfrQuery()))), step.whole)
	}
}

func TestTransferRequests(t *testing.T) {
	p := newPrimary(t, false)
	var serials []uint32
	for _, text := range []string{"$GENERATE 1-40 h$ A 192.0.2.$", "a TXT 1", "a TXT 2"} {
		p.edit(text, "")
		p.Transfers.catchUp(t.Context())
		serials = append(serials, p.serial())
	}
	const key, near, whole, changes = "rota.", "127.0.0.1", "NOERROR SOA NS TXT A SOA", "NOERROR SOA SOA TXT SOA TXT SOA"
	for _, tt := range []struct {
		name string
		m    *dns.Msg
		key  rota.Name
		from string
		via  transport
		want string
	}{
		{"AXFR", axfrQuery(), key, near, viaTCP, whole},
		{"TLS 1.3", axfrQuery(), key, near, viaTLS, whole},
		{"older TLS", axfrQuery(), key, near, viaOtherTLS, "REFUSED"},
		{"HTTPS", ixfrQuery(serials[1]), key, near, viaHTTPS, "REFUSED"},
		{"AXFR over UDP", axfrQuery(), key, near, viaUDP, "REFUSED"},
		{"no key", axfrQuery(), "", near, viaTCP, "REFUSED"},
		{"another key", axfrQuery(), "other.", near, viaTCP, "REFUSED"},
		{"another address", axfrQuery(), key, "127.0.0.2", viaTCP, "REFUSED"},
		{"no zone", new(dns.Msg).SetAxfr("a." + primaryZone), key, near, viaTCP, "NOTAUTH"},
		{"no serial", new(dns.Msg).SetQuestion(primaryZone, dns.TypeIXFR), key, near, viaTCP, "FORMERR"},
		{"IXFR", ixfrQuery(serials[1]), key, near, viaTCP, changes},
		{"IXFR over UDP", ixfrQuery(serials[1]), key, near, viaUDP, changes},
		{"too large for UDP", ixfrQuery(serials[0]), key, near, viaUDP, "NOERROR SOA"},
		{"unknown serial", ixfrQuery(serials[0] - 99), key, near, viaTCP, whole},
		{"unknown serial over UDP", ixfrQuery(serials[0] - 99), key, near, viaUDP, "NOERROR SOA"},
		{"same serial", ixfrQuery(serials[2]), key, near, viaTCP, "NOERROR SOA"},
		{"newer serial", ixfrQuery(serials[2] + 1), key, near, viaTCP, "NOERROR SOA"},
	} {
		got, records := p.request(tt.m, tt.key, tt.from, tt.via)
		for _, rr := range records {
			got += " " + dns.TypeToString[rr.Header().Rrtype]
		}
		diff(t, tt.name, got, tt.want)
	}
}

func byHostName(name string) rota.Service {
	s := service(name)
	s.ByName = []rota.Endpoint{{Name: "host.example.net.", Weight: 1}}
	return s
}

// A secondary gets neither the zone nor its SOA record, so its copy expires. Resolvers still get answers.
func TestWithheldZones(t *testing.T) {
	for name, cause := range map[string]func(*primary){
		"zone of the file": func(p *primary) { p.st.Store(new(state.State)) },
		"unresolved apex":  func(p *primary) { p.configure(byHostName(primaryZone)) },
		"own clock": func(p *primary) { // from the last moment at which a copy expires before its signatures
			time.Sleep(time.Until(immutable.Value(p.source.Load().index.signed, primaryZone).days.Expires().Add(-7 * 24 * time.Hour)))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, soa := newPrimary(t, true), new(dns.Msg).SetQuestion(primaryZone, dns.TypeSOA)
			for _, want := range []string{"NOERROR", "SERVFAIL"} {
				for _, m := range []*dns.Msg{soa, axfrQuery(), ixfrQuery(p.serial())} {
					got, _ := p.request(m, "rota.", "127.0.0.1", viaTCP)
					diff(t, name, got, want)
				}
				cause(p)
				p.Refresh()
			}
			got, _ := p.request(soa, "", "127.0.0.1", viaTCP)
			diff(t, name+", for resolvers", got, "NOERROR")
		})
	}
}

func TestServicesAtSecondary(t *testing.T) {
	p := newPrimary(t, false)
	at := func(name string) []string {
		return slices.DeleteFunc(p.dump(), func(line string) bool { return !strings.HasPrefix(line, name) })
	}
	www := service("www.example.org", "192.0.2.1", "192.0.2.2", "192.0.2.3")
	www.Policy.Answers = 1
	p.configure(www)
	st := judge(t, p.st.Load(), "192.0.2.1")
	p.st.Store(st)
	p.Refresh()
	diff(t, "the choice of a publisher", at("www"), []string{"www.example.org. 30 IN A " + st.WantsOf(&www, rota.DefaultPlace)[0].Set.Data[0]})
	p.configure(byHostName("new.example.org"), byHostName("www.example.org"))
	diff(t, "addresses until the host name is resolved", len(at("www.example.org. 30 IN A ")), 3)
	diff(t, "never resolved", at("new"), []string{"new.example.org. 1 IN CNAME new.example.org."})
}

// While a client reads, the zone changes and others transfer it.
func TestSlowTransferHasOneState(t *testing.T) {
	p := newPrimary(t, false)
	p.edit("$GENERATE 1-1000 h$ TXT old", "")
	want, got := lines(p.transfer(axfrQuery())), [][]string{}
	p.replies(packed(t, primaryZone, dns.TypeAXFR), "rota.", "127.0.0.1", viaTCP, func(b []byte) bool {
		p.edit("", "")
		var m dns.Msg
		if err := m.Unpack(b); err != nil || len(p.dump()) != 3 {
			t.Error(err, p.dump())
		}
		got = append(got, lines(m.Answer))
		return true
	})
	if diff(t, "records", slices.Concat(got...), want); len(got) < 2 {
		t.Error("want several messages")
	}
}

func TestDifferencesAreLimited(t *testing.T) {
	diff(t, "by number", len(newestDifferences(make([]difference, maxDifferences+1))), maxDifferences)
	diff(t, "by size", newestDifferences([]difference{{size: maxDifferenceSize}, {size: 1}, {size: 2}})[0].size, 1)
}

// The packet is signed after it was changed, so that it reaches the parser.
func FuzzTransferRequest(f *testing.F) {
	p := newPrimary(f, false)
	for _, m := range []*dns.Msg{axfrQuery(), ixfrQuery(1), ixfrQuery(p.serial()).SetEdns0(ednsSize, true)} {
		m.Compress = true
		packet, _ := m.Pack()
		f.Add(packet, true)
	}
	f.Fuzz(func(t *testing.T, packet []byte, udp bool) {
		if len(packet) < headerSize {
			return
		}
		p.replies(slices.Clone(packet), "rota.", "127.0.0.1", udpOrTCP(udp), func(b []byte) bool {
			if err := new(dns.Msg).Unpack(b); err != nil || p.counters.panics.Load() > 0 || udp && len(b) > ednsSize {
				t.Fatalf("reply %x: %v", b, err)
			}
			return true
		})
	})
}

// The service has SRV records, because their targets are names that come and go in the index and in the NSEC chain.
func TestLocalCopyIsSignedButNotTransferred(t *testing.T) {
	p, www := newPrimary(t, true), service("www.example.org", "192.0.2.1", "192.0.2.2")
	www.Records = &rota.DerivedRecords{SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
	p.configure(www)
	committed := judge(t, p.st.Load())
	use := func(st *state.State, addresses int) {
		t.Helper()
		p.st.Store(st)
		p.Refresh()
		restarted, err := readJournal(storedBy(t, p.Server), 1, p.options().PrivateKeys)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []*Server{p.Server, restarted} {
			diff(t, "addresses", len(askSecure(t, s, "www.example.org.", dns.TypeA).Answer)-1, addresses)
			askSecure(t, s, "zz.www.example.org.", dns.TypeA)
		}
		diff(t, "the journal is marked", bytes.Contains(storedBy(t, p.Server), []byte("\n"+journalLocal)), st.IsLocal())
	}
	use(committed, 2)
	zone, serial := p.dump(), p.serial()

	drain := state.Event{Kind: state.EventOverride, ID: "1", Index: committed.Index() + 1, At: p.at, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: www.Name, Address: netip.MustParseAddr("192.0.2.1")}, Action: rota.ActionDrain, Set: p.at, Expires: p.at.Add(time.Hour),
	}}}
	var local leader.Local
	if err := local.Order(committed, drain); err != nil {
		t.Fatal(err)
	}
	use(local.State(), 1)
	diff(t, "AXFR", p.dump(), zone)

	use(apply(t, committed, drain), 1)
	diff(t, "IXFR", applyIXFR(t, zone, p.transfer(ixfrQuery(serial))), p.dump())
}
