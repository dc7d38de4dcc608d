package nameserver

import (
	"context"
	"crypto"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/immutable"
)

var signedTypes = []uint16{
	dns.TypeA, dns.TypeA, dns.TypeAAAA, dns.TypeAAAA, dns.TypeHTTPS, dns.TypeSRV, dns.TypeTXT, dns.TypeMX, dns.TypeNS, dns.TypeDS, dns.TypeCNAME,
	dns.TypeANY, dns.TypeNSEC, dns.TypeRRSIG, dns.TypeDNSKEY, dns.TypeCDS, dns.TypeSOA,
}

func oneOf[T any](rnd draw, all ...T) T { return all[rnd(uint64(len(all)))] }

// checkSigned asks random questions. Each answer must be secure, the same if it is prepared, and the same after a restart, which makes its chain anew. No NSEC record may deny it.
func checkSigned(t rapid.TB, s, restarted *Server, rnd draw, name func() string) {
	t.Helper()
	if rnd(2) == 0 {
		s.signAll(context.Background())
	}
	for range 12 {
		n, qtype, from := name(), oneOf(rnd, signedTypes...), withSubnet(oneOf(rnd, "", "203.0.113.0/24", "9.9.9.0/24"))
		m := askSecure(t, s, oneOf(rnd, n, strings.ToUpper(n)), qtype, from)
		sameAnswers(t, s.source.Load(), queryWithDO(n, qtype, from, func(m *dns.Msg) {
			m.IsEdns0().SetDo(rnd(4) > 0)
			m.IsEdns0().SetCo(rnd(2) > 0)
		}), false, rnd(100))
		if restarted != nil {
			sameAfterRestart(t, s, restarted, queryWithDO(n, qtype, from), 1)
		}
		if len(m.Answer) < 2 || m.Answer[0].Header().Rrtype != qtype || qtype == dns.TypeDS || qtype == dns.TypeCNAME {
			continue
		}
		if all := askSecure(t, s, n, dns.TypeNSEC).Answer; len(all) > 0 && !slices.Contains(all[0].(*dns.NSEC).TypeBitMap, qtype) {
			t.Fatalf("%v denies\n%v", all[0], m)
		}
	}
}

// TestSignedAnswersOfRandomStates has health, places, aliases, sticky answers, SRV and HTTPS.
func TestSignedAnswersOfRandomStates(t *testing.T) {
	testhelp.NoRace(t)
	zone := zoneOf("example.org.", "@ MX 1 s0\ns1 TXT x\nto CNAME s2\n")
	property.Check(t, func(rt *rapid.T) {
		st, rnd := &state.State{}, seeded(rapid.Uint64().Draw(rt, "seed"))
		s, compact := signingServer(rt, &st), rnd(4) == 0
		randomstate.WalkSteered(rt, func(next *state.State) {
			if rnd(16) > 0 {
				return
			}
			st = withSignedZones(rt, next, edKey, compact, zone)
			s.Refresh()
			checkSigned(rt, s, nil, rnd, func() string {
				return oneOf(rnd, "", "", "", "", "_sip._tcp.", "_tcp.", "192-0-2-1.") + oneOf(rnd, "s0.", "s1.", "s2.", "to.", "") + "example.org."
			})
		})
	})
}

// TestSignedAnswersOfRandomNames has wildcards, empty names, delegations, child zones, registered hosts, updates, and a second key.
func TestSignedAnswersOfRandomNames(t *testing.T) {
	testhelp.Long(t)
	path := journalOf(t, nil).Path
	hosts := []rota.RegisterTemplate{{
		Name: "vm", HostName: "{id}-{service}", ServiceName: "{service}.c.example.org", HostRecord: "{id}.{service}.c.example.org", HostPublish: []string{rota.Embedded},
		Service: rota.Service{TTL: 60, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety()}, Endpoint: rota.Endpoint{Weight: 1},
	}}
	for seed := range uint64(24) {
		rnd := seeded(seed)
		name := func() string {
			return oneOf(rnd, "", "", "", "a.", "*.") + oneOf(rnd, "", "", "a.", "b.", "*.") + oneOf(rnd, "", "a.", "b.", "c.", `a\000.`, "child.", "plain.") + "example.org."
		}
		static := map[string]string{}
		for range 8 {
			n := name()
			data := oneOf(rnd, "A 192.0.2.9", "MX 1 "+name(), "CNAME "+name(), "CNAME "+name(), "DNAME "+name(), "NS a."+n, "NS a."+n+"\n DS 1 13 2 00")
			if n != "example.org." && !strings.Contains(n, "child") && !strings.Contains(n, "plain") && (n[0] != '*' || data[0] != 'N' && data[0] != 'D') {
				static[n] = n + " " + data + "\n"
			}
		}
		st := withSignedZones(t, &state.State{}, p256Key, seed%4 == 0, zoneOf("child.example.org.", "ns A 192.0.2.53\n"),
			zoneOf("example.org.", strings.Join(slices.Sorted(maps.Values(static)), "")), zoneOf("plain.example.org.", "a CNAME "+name()))
		s := signingServer(t, &st)
		j := &Journal{Server: s, Path: path}
		for step := range 10 {
			e := state.Event{Index: st.Index() + 1, At: epoch}
			switch step % 3 {
			case 0:
				e.Kind, e.Spec = state.EventSpec, &rota.Spec{Registers: hosts}
				for _, n := range slices.Compact(slices.Sorted(slices.Values([]string{name(), name(), name(), oneOf(rnd, name(), "*.example.org.")}))) {
					e.Spec.Services = append(e.Spec.Services, service(n, "192.0.2.1", oneOf(rnd, "192.0.2.2", "2001:db8::1")))
				}
			case 1:
				host := rota.Registration{Template: "vm", Host: oneOf(rnd, "a-a", "a-b"), Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.7")}}
				e.Kind, e.Actor, e.Registrations = oneOf(rnd, state.EventRegister, state.EventRegister, state.EventDeregister), "a", []rota.Registration{host}
			case 2:
				n := hostName(oneOf(rnd, "", "_acme-challenge.") + name())
				e.Kind, e.Update = state.EventUpdate, &state.Update{
					UpdateID: state.UpdateID{Signed: epoch.Unix(), Hash: fmt.Sprint(step)}, Zone: s.source.Load().index.view(n).name,
					Changes: []state.UpdateChange{{Key: rota.Key{Name: n, Type: rota.TypeTXT}, TTL: 5, Data: []byte("\x01x")}},
				}
			}
			if st, _ = st.Apply(e); step == 8 { // a refused event changes nothing
				st = withSigning(t, st, func(z *dnssec.SignedZone) {
					z.Keys = append(z.Keys, dnssec.ZoneKey{PublicKey: edKey, Step: dnssec.KeyPublished})
				})
			}
			s.Refresh()
			checkSigned(t, s, restartedFrom(t, written(t, j)), rnd, name)
		}
	}
}

// outline returns the types of the records in each section, and the data of NSEC records.
func outline(m *dns.Msg) string {
	parts := []string{dns.RcodeToString[m.Rcode]}
	for _, rrs := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, line := range lines(rrs) {
			if f := strings.Fields(line); f[3] == "NSEC" {
				parts = append(parts, fmt.Sprint(append(f[:1], f[4:]...)))
			} else if f[3] != "RRSIG" || m.Question[0].Qtype == dns.TypeRRSIG {
				parts = append(parts, f[3])
			}
		}
		parts = append(parts, "|")
	}
	return strings.ReplaceAll(strings.TrimRight(strings.Join(parts, " "), " |"), ".example.org.", "")
}

// signedExample returns a state with a name of each kind.
func signedExample(t testing.TB, key dnssec.PublicKey, compact bool) *state.State {
	otherProvider := dnskeyOf("example.org.", key)
	otherProvider.Hdr.Ttl = 600
	if _, err := otherProvider.Generate(256); err != nil {
		t.Fatal(err)
	}
	st := configure(t, &state.State{}, exampleSites(), withAlias(nearest("mixed.example.org"), "cdn.example.net.", "a", 1), service("*.w.example.org", "192.0.2.1"))
	return withSignedZones(t, st, key, compact, zoneOf("child.example.org.", "ns A 192.0.2.53\n"), zoneOf("example.org.", `
`+otherProvider.String()+`
@ MX 1 ns
@ NAPTR 1 1 "S" "SIP" "" UPPER
@ RP UPPER CASE
ns A 192.0.2.53
a.empty TXT x
moved DNAME w
open NS ns.open
ns.open A 192.0.2.54
safe NS ns
safe DS 1 13 2 `+strings.Repeat("0", 64)+`
to CNAME x.w
`), zoneOf("plain.example.org.", "to CNAME ns.example.org.\n"))
}

func TestSignedAnswers(t *testing.T) {
	for compact, cases := range map[bool]map[string]string{
		false: {
			" DNSKEY":     "NOERROR DNSKEY DNSKEY",
			" CDS":        "NOERROR CDS CDS",
			" CDNSKEY":    "NOERROR CDNSKEY CDNSKEY",
			" NAPTR":      "NOERROR NAPTR",
			" RP":         "NOERROR RP",
			" MX":         "NOERROR MX | | A",
			"b. A":        "NXDOMAIN | SOA [example.org. child NS SOA MX RP NAPTR RRSIG NSEC DNSKEY CDS CDNSKEY]",
			"empty. A":    "NOERROR | SOA [child a.empty NS DS RRSIG NSEC]",
			"ns. ANY":     "NOERROR HINFO",
			"to. RRSIG":   "NOERROR RRSIG",
			"to. NSEC":    "NOERROR [to *.w CNAME RRSIG NSEC]",
			"x.moved. A":  "NOERROR DNAME CNAME A | [*.w example.org. A RRSIG NSEC]",
			"x.open. A":   "NOERROR | NS [open plain NS RRSIG NSEC] | A",
			"x.safe. A":   "NOERROR | NS DS | A",
			"child. DS":   "NOERROR DS",
			"plain. DS":   "NOERROR | SOA [plain safe NS RRSIG NSEC]",
			"to.plain. A": "NOERROR CNAME A",
			"mixed. TXT":  "NOERROR | SOA [mixed moved A AAAA RRSIG NSEC]",
			"mixed. AAAA": "NOERROR | SOA [mixed moved A RRSIG NSEC]",
		},
		true: {
			"b. A":      `NOERROR | SOA [b \000.b RRSIG NSEC NXNAME]`,
			"b. NXNAME": "FORMERR",
			"empty. A":  `NOERROR | SOA [empty \000.empty RRSIG NSEC]`,
			"x.w. A":    "NOERROR A",
			"x.w. TXT":  `NOERROR | SOA [x.w \000.x.w A RRSIG NSEC]`,
			"x.open. A": `NOERROR | NS [open open\000 NS RRSIG NSEC] | A`,
		},
	} {
		s := signingServer(t, new(signedExample(t, p256Key, compact)))
		for question, want := range cases {
			name, qtype, _ := strings.Cut(question, " ")
			diff(t, question, outline(askSecure(t, s, name+"example.org.", dns.StringToType[qtype])), want)
		}
		noDO := func(m *dns.Msg) { m.Extra = nil }
		diff(t, "without DO", outline(askWithDO(t, s, viaUDP, "b.example.org.", dns.TypeA, noDO)), "NXDOMAIN | SOA")
		diff(t, "keys without DO", len(askWithDO(t, s, viaUDP, "example.org.", dns.TypeDNSKEY, noDO).Answer), 2)
		s.signAll(t.Context())
		for name, rcode := range map[string]int{"b": dns.RcodeNameError, "ns": dns.RcodeSuccess, "empty": dns.RcodeSuccess, "x.w": dns.RcodeSuccess} {
			m := askWithDO(t, s, viaUDP, name+".example.org.", dns.TypeA, func(m *dns.Msg) { m.IsEdns0().SetCo() })
			diff(t, name+" with CO", []any{m.Rcode, m.IsEdns0().Co()}, []any{rcode, compact})
		}
	}
}

// manyAddresses returns a service with so many addresses of each family.
func manyAddresses(name string, n int) rota.Service {
	var all []string
	for i := range n {
		all = append(all, fmt.Sprint("192.0.2.", i+1), fmt.Sprint("2001:db8::", i+1))
	}
	return service(name, all...)
}

// TestSignaturesAreBounded: neither the name in the question nor the client makes more sets than there are endpoints.
func TestSignaturesAreBounded(t *testing.T) {
	hinted := withPick(manyAddresses("sticky.example.org", 20), rota.PickSticky)
	hinted.Records = &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{Hints: true}}
	st := withSignedZones(t, configure(t, &state.State{}, nil, hinted, manyAddresses("*.w.example.org", 50)), edKey, false, exampleZone())
	s := signingServer(t, &st)
	before := s.Stats().Signatures
	for i := range 500 {
		from, label := withSubnet(fmt.Sprintf("9.%d.%d.0/24", i/256, i%256)), fmt.Sprint(i, strings.Repeat("x", i%60))
		askWithDO(t, s, viaUDP, "sticky.example.org.", dns.TypeHTTPS, from)
		askWithDO(t, s, viaUDP, label+".example.org.", uint16(1000+i))
		if m := askWithDO(t, s, viaUDP, label+".w.example.org.", dns.TypeAAAA, from); m.Truncated {
			t.Fatal(m)
		}
	}
	if made := s.Stats().Signatures - before; made > 20+50+3 {
		t.Errorf("%d signatures", made)
	}
}

// TestOldSignaturesGo: changes do not fill the memory.
func TestOldSignaturesGo(t *testing.T) {
	st := withSignedZones(t, &state.State{}, edKey, false, exampleZone())
	s := signingServer(t, &st)
	for i := range 50 {
		name := fmt.Sprint(i, ".example.org.")
		st = configure(t, st, nil, service(name, "192.0.2.1"), service("www.example.org", fmt.Sprint("192.0.2.", i)))
		s.Refresh()
		for _, n := range []string{name, "www.example.org.", "nope.example.org."} {
			askSecure(t, s, n, dns.TypeA)
		}
	}
	kept := immutable.Value(s.source.Load().index.signed, "example.org.").kept
	if n := len(slices.Concat(slices.Collect(maps.Values(kept.byName))...)); n > 20 {
		t.Errorf("%d signatures are kept", n)
	}
	kept.dropRenewed(dnssec.SigningDays{})
	diff(t, "names after a renewal of all", len(kept.byName), 0)
}

// TestSignedTruncation: an answer without TC has each RRset whole and with its signature, whatever its size.
func TestSignedTruncation(t *testing.T) {
	srv := manyAddresses("srv.example.org", 4)
	srv.Records = &rota.DerivedRecords{SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
	s := signingServer(t, new(withSignedZones(t, configure(t, &state.State{}, nil, srv, manyAddresses("www.example.org", 90)), edKey, false, exampleZone())))
	for size := uint16(plainSize); size <= ednsSize; size += 20 {
		for name, qtype := range map[string]uint16{"_sip._tcp.srv": dns.TypeSRV, "www": dns.TypeA, strings.Repeat("x", 63): dns.TypeA} {
			m := askWithDO(t, s, viaUDP, name+".example.org.", qtype, withCookie(8), withSubnet("2001:db8::1/128"), func(m *dns.Msg) {
				m.IsEdns0().SetUDPSize(size)
				m.IsEdns0().SetDo()
			})
			if c := s.source.Load().index; m.Truncated && size == ednsSize || !m.Truncated && (checkSignatures(c, m) != nil || checkProofs(c, m) != nil) {
				t.Fatalf("size %d: %v", size, m)
			}
		}
	}
}

// TestCompactLimit: above the limit new names have to be asked by TCP, and all others are answered.
func TestCompactLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := signingServer(t, new(signedExample(t, edKey, true)))
		ask := func(via transport, label string) string {
			m := askWithDO(t, s, via, label+".example.org.", dns.TypeTXT)
			return fmt.Sprintf("%s %d TC=%v", dns.RcodeToString[m.Rcode], len(m.Ns), m.Truncated)
		}
		const denied = "NOERROR 4 TC=false"
		ask(viaUDP, "first")
		s.passing.allows(passingPerSecond-1, true)
		diff(t, "a new name", ask(viaUDP, "second"), "NOERROR 0 TC=true")
		diff(t, "others", []string{ask(viaUDP, "first"), ask(viaUDP, "ns"), ask(viaTCP, "second")}, []string{denied, denied, denied})
		s.passing.allows(passingPerSecond-1, false)
		diff(t, "above both limits", ask(viaTCP, "third"), "SERVFAIL 0 TC=false")
		diff(t, "counted", s.Stats().SignaturesLimited, uint64(2))
		time.Sleep(time.Second)
		diff(t, "later", ask(viaUDP, "third"), denied)
		for i := range 2 * passingKept {
			s.passing.put(contentID{byte(i), byte(i >> 8)}, nil)
		}
		diff(t, "the cache is limited", len(s.passing.newer)+len(s.passing.older) <= passingKept, true)
	})
}

func TestOnlyKeyWithDSIsNeeded(t *testing.T) {
	st := signedExample(t, edKey, false)
	s := serverOf(t, Options{State: func() *state.State { return st }, PrivateKeys: func(public []byte) crypto.Signer {
		if string(public) == "new" {
			return nil
		}
		return edPrivate
	}})
	for _, noDS := range []bool{true, false, true} {
		st = withSigning(t, st, func(z *dnssec.SignedZone) {
			z.Keys = []dnssec.ZoneKey{z.Keys[0], {PublicKey: dnssec.PublicKey{Algorithm: dns.ED25519, Key: "bmV3"}, Step: dnssec.KeyPublished, NoDS: noDS}}
		})
		s.Refresh()
		diff(t, "it answers", answerFor(t, s, "ns A", "") != "SERVFAIL", noDS)
	}
}

// TestNoAnswerWithoutKey: no record of a signed zone is given until its key has arrived. Other zones are answered, also during a restart.
func TestNoAnswerWithoutKey(t *testing.T) {
	var key crypto.Signer
	s := serverOf(t, Options{State: fixed(signedExample(t, edKey, false)), PrivateKeys: func([]byte) crypto.Signer { return key }})
	restarted, err := readJournal(storedBy(t, s), 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	for question, want := range map[string]string{"ns A": "SERVFAIL", "nope A": "SERVFAIL", "x.w A": "SERVFAIL", "to.plain A": "ns"} {
		diff(t, question, answerFor(t, s, question, ""), want)
		sameAfterRestart(t, s, restarted, questionFor(t, question), 1)
	}
	key = edPrivate
	s.Refresh()
	diff(t, "with the key", outline(askSecure(t, s, "ns.example.org.", dns.TypeA)), "NOERROR A")
}

// TestSignaturesWithoutLeader: they stay valid for 30 days without any event, also from a journal of the first day.
func TestSignaturesWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		s := signingServer(t, new(signedExample(t, p256Key, false)))
		journal := storedBy(t, s)
		go s.followClock(t.Context())
		for range 30 {
			time.Sleep(24 * time.Hour)
			for _, n := range []string{"ns", "mixed", "x.w", "nope"} {
				askSecure(t, s, n+".example.org.", dns.TypeA)
			}
		}
		askSecure(t, restartedFrom(t, journal), "ns.example.org.", dns.TypeA)
	})
}
