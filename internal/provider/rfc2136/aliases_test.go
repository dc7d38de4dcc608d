package rfc2136

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

const (
	aliasZone = "example.test."
	mainIP    = publishtest.IP1
	standbyIP = publishtest.IP2
	fallback  = "sorry.example.net."
)

// aliasHosts are the names that the key may change. The zone has the records of othersRecords at some of them.
var aliasHosts = []string{"alias", "fallback", "new", "plain", "mx", "sshfp", "rare"}

const othersRecords = `mx 300 IN MX 10 mail
sshfp 300 IN SSHFP 4 2 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
rare 300 IN URI 1 1 "https://example.net/"
`

// The wildcard has the same MX record as the name mx, and the same address as the main server.
const wildcardRecords = "* 300 IN A " + mainIP + "\n* 300 IN MX 10 mail\n"

func aliasName(host string) string { return host + "." + aliasZone }

// grants are the settings with which a server allows rota's updates. PowerDNS allows all names and types.
type grants struct {
	bind []string
	knot []string
}

// releasedGrants returns what `rota init` printed in the release 4c1802ce.
func releasedGrants() grants {
	g := grants{bind: []string{"name _rota.example.test. TXT"}, knot: []string{"A", "AAAA", "CNAME", "TXT"}}
	for _, host := range aliasHosts {
		g.bind = append(g.bind, "name "+aliasName(host)+" A AAAA CNAME")
	}
	return g
}

// presentGrants returns what `rota init` prints now.
func presentGrants() (g grants) {
	grant := firststeps.Grant{Zone: aliasZone, TXT: []rota.Name{provider.FenceKey(aliasZone).Name}}
	for _, host := range aliasHosts {
		grant.Names = append(grant.Names, rota.Name(aliasName(host)))
	}
	steps := firststeps.ServerSetup{Key: firststeps.NewKey("tsig.key"), Grants: []firststeps.Grant{grant}}.Steps()
	for _, match := range regexp.MustCompile(`(?m)^  grant rota (.*);$`).FindAllStringSubmatch(steps, -1) {
		g.bind = append(g.bind, match[1])
	}
	g.knot = strings.Split(regexp.MustCompile(`update-type: \[(.*)\]`).FindStringSubmatch(steps)[1], ", ")
	return g
}

// aliasSetup is a kind of zone in which names fail over to a CNAME.
type aliasSetup struct {
	kind     peers.Kind
	signed   bool
	wildcard bool
	released bool // the server has releasedGrants
}

func (s aliasSetup) String() string {
	return fmt.Sprintf("%s,signed=%t,wildcard=%t,released=%t", s.kind, s.signed, s.wildcard, s.released)
}

// aliasSetups returns all combinations. Outside the full run, it leaves out the zones without a wildcard.
func aliasSetups() (out []aliasSetup) {
	for _, kind := range peers.Kinds() {
		for _, signed := range []bool{false, true} {
			for _, wildcard := range testhelp.Size([]bool{true}, []bool{false, true}) {
				out = append(out, aliasSetup{kind: kind, signed: signed, wildcard: wildcard})
				if kind != peers.PowerDNS { // Its settings have not changed.
					out = append(out, aliasSetup{kind: kind, signed: signed, wildcard: wildcard, released: true})
				}
			}
		}
	}
	return out
}

// aliasLab is a real name server behind a proxy, and a publisher that writes to it.
type aliasLab struct {
	t         *testing.T
	server    *peers.NameServer
	proxy     *peers.Proxy
	backend   *Backend
	registry  *publish.Registry
	source    *publishtest.Source
	publisher *providertest.Running

	mu     sync.Mutex      // guards writes
	writes map[uint16]bool // the ids of the UPDATEs with changes; a repeated packet has the same id
}

func newAliasLab(t *testing.T, setup aliasSetup, readTimeout time.Duration) *aliasLab {
	g := presentGrants()
	if setup.released {
		g = releasedGrants()
	}
	zone := peers.Zone{Name: aliasZone, Text: othersRecords, Signed: setup.signed}
	if setup.wildcard {
		zone.Text += wildcardRecords
	}
	switch setup.kind {
	case peers.BIND:
		zone.Grants = g.bind
	case peers.Knot:
		zone.Types = g.knot
		for _, host := range append([]string{"_rota"}, aliasHosts...) {
			zone.Only = append(zone.Only, aliasName(host))
		}
	}
	lab := &aliasLab{t: t, writes: map[uint16]bool{}}
	lab.server = peers.Start(t, setup.kind, peers.Config{Zones: []peers.Zone{zone}})
	lab.proxy = peers.NewProxy(t, lab.server.Addr())
	lab.proxy.Set(lab.countWrites)
	var err error
	lab.backend, err = New(Options{Servers: []string{lab.proxy.Addr()}, Key: ours(peers.DefaultKey()), Timeout: timeouts.Patient})
	if err != nil {
		t.Fatal(err)
	}
	for _, conn := range lab.backend.reads {
		conn.timeout = readTimeout
	}
	return lab
}

func (lab *aliasLab) countWrites(p peers.Packet) [][]byte {
	var m dns.Msg
	if p.Write() && m.Unpack(p.Wire) == nil && len(m.Ns) > 0 {
		lab.mu.Lock()
		defer lab.mu.Unlock()
		lab.writes[m.Id] = true
	}
	return peers.Pass(p)
}

// takeWrites returns the number of UPDATEs with changes since the last call.
func (lab *aliasLab) takeWrites() int {
	lab.mu.Lock()
	defer lab.mu.Unlock()
	defer clear(lab.writes)
	return len(lab.writes)
}

func (lab *aliasLab) publish(services ...rota.Service) {
	lab.source = publishtest.NewestState(lab.t, services...)
	lab.source.AliasesUp()
	lab.source.Up(mainIP, standbyIP)
	o := providertest.FastOptions(lab.source, lab.backend)
	o.Registry = lab.registry
	lab.publisher = providertest.Run(lab.t, o, 1)
}

// await waits until the zone has a record. It looks at a transfer, in which a wildcard cannot answer for the name.
func (lab *aliasLab) await(host, record string) {
	lab.t.Helper()
	testhelp.Until(lab.t, host+" "+record, func() bool {
		return slices.ContainsFunc(lab.server.Dump(aliasZone), func(rr string) bool {
			return strings.HasPrefix(rr, aliasName(host)+" ") && strings.HasSuffix(rr, record)
		})
	})
}

// change causes a change, and waits until the publisher has completed it without any trouble.
func (lab *aliasLab) change(cause func()) {
	lab.t.Helper()
	before := len(lab.source.Recorded())
	cause()
	testhelp.Until(lab.t, "the write", func() bool { return len(lab.source.Recorded()) > before })
	if zone := lab.publisher.Status().Zones[0]; len(zone.Reasons) > 0 || zone.Damage != nil {
		lab.t.Fatalf("the zone has the troubles %v and the damage %v", zone.Reasons, zone.Damage)
	}
}

// reasons returns the texts of the zone's troubles, by host.
func (lab *aliasLab) reasons() map[string]string {
	out := map[string]string{}
	for _, zone := range lab.publisher.Status().Zones {
		for _, r := range zone.Reasons {
			out[strings.TrimSuffix(r.Name.String(), "."+aliasZone)] = r.Text
		}
	}
	return out
}

func withFallback(host string) rota.Service {
	return publishtest.WithFallback(publishtest.Service(aliasName(host), mainIP))
}

// withAliases returns a service that prefers its addresses, then the alias x.test, and then y.test.
func withAliases(host string, addresses ...string) rota.Service {
	v := publishtest.Service(aliasName(host), addresses...)
	publishtest.WithAliases(&v)
	for i := range v.Endpoints {
		v.Endpoints[i].Priority = 1
	}
	v.ByName[0].Priority, v.ByName[1].Priority = 2, 3
	return v
}

func withStandby(host string) rota.Service {
	return publishtest.Service(aliasName(host), mainIP, standbyIP)
}

func TestFailoverToAnAlias(t *testing.T) {
	t.Parallel()
	for _, setup := range aliasSetups() {
		t.Run(setup.String(), func(t *testing.T) {
			t.Parallel()
			lab := newAliasLab(t, setup, timeouts.Patient)
			lab.publish(withAliases("alias", mainIP), withFallback("fallback"), withAliases("new"))
			lab.await("alias", "A "+mainIP)
			lab.await("fallback", "A "+mainIP)
			lab.await("new", "CNAME x.test.")
			testhelp.Until(t, "the first write", func() bool { return len(lab.source.Recorded()) > 0 })

			// costs checks how many UPDATEs a change needs, and how many versions of the zone they make.
			type cost struct{ Updates, Versions int }
			costs := func(what string, want cost, cause func()) {
				t.Helper()
				lab.takeWrites()
				serial := lab.server.Serial(aliasZone)
				lab.change(cause)
				got := cost{Updates: lab.takeWrites(), Versions: want.Versions}
				if setup.kind == peers.Knot { // BIND also makes versions while it signs.
					got.Versions = int(lab.server.Serial(aliasZone) - serial)
				}
				if got != want {
					t.Errorf("%s costs %+v, want %+v", what, got, want)
				}
			}
			one := cost{Updates: 1, Versions: 1}
			replacing := one
			if setup.kind == peers.Knot && setup.signed {
				replacing = cost{Updates: 2, Versions: 1}
				if setup.released {
					replacing = cost{Updates: 4, Versions: 2}
				}
			}

			costs("the failover", replacing, func() { lab.source.Down(mainIP) })
			lab.await("alias", "CNAME x.test.")
			lab.await("fallback", "CNAME "+fallback)

			costs("the failover to another alias", one, func() { lab.source.Down(publishtest.IPOfX) })
			lab.await("alias", "CNAME y.test.")
			lab.await("new", "CNAME y.test.")

			costs("a new TTL", replacing, lab.source.Editing(func(v *rota.Service) { v.TTL = 45 }))
			lab.await("new", "45 IN CNAME y.test.")

			costs("the failback", one, func() { lab.source.Up(mainIP) })
			lab.await("alias", "A "+mainIP)
			lab.await("fallback", "A "+mainIP)
		})
	}
}

// A BIND that forwards updates turns Knot's refusal to delete signatures into SERVFAIL.
func TestFailoverToAnAliasBehindAForwarder(t *testing.T) {
	t.Parallel()
	lab := newAliasLab(t, aliasSetup{kind: peers.Knot, signed: true, released: true}, timeouts.Patient)
	lab.proxy.Set(func(p peers.Packet) [][]byte {
		var m dns.Msg
		if p.Update() && m.Unpack(p.Wire) == nil && m.Rcode == dns.RcodeNotAuth {
			p.Wire, _ = new(dns.Msg).SetRcode(&m, dns.RcodeServerFailure).Pack()
		}
		return peers.Pass(p)
	})
	lab.publish(withFallback("fallback"))
	lab.await("fallback", "A "+mainIP)
	lab.source.Down(mainIP)
	lab.await("fallback", "CNAME "+fallback)
}

// The plain form leaves a signed name without records for a moment, so only an answer of the server justifies it.
func TestPlainFormFollowsOnlyAnAnsweredError(t *testing.T) {
	t.Parallel()
	conn, m := new(serverConn), newUpdate(aliasZone)
	name := rota.Name(aliasName("alias"))
	batch := provider.Batch{Zone: aliasZone, Changes: []rota.Change{
		{Old: rota.RRset{Name: name, Type: rota.TypeA, Data: []string{mainIP}}, New: rota.RRset{Name: name, Type: rota.TypeA}},
		{Old: noCNAME(name), New: rota.RRset{Name: name, Type: rota.TypeCNAME, Data: []string{fallback}}},
	}}
	for what, c := range map[string]struct {
		ofDeletion error
		wantPlain  bool
	}{
		"REFUSED":               {conn.explain(m, dns.RcodeRefused, 0), true},
		"BADKEY":                {conn.explain(m, dns.RcodeNotAuth, dns.RcodeBadKey), true},
		"SERVFAIL":              {conn.explain(m, dns.RcodeServerFailure, 0), true},
		"FORMERR":               {conn.explain(m, dns.RcodeFormatError, 0), true},
		"NOTIMP":                {conn.explain(m, dns.RcodeNotImplemented, 0), true},
		"success":               {nil, false},
		"a failed prerequisite": {provider.ErrChanged, false},
		"a timeout":             {conn.unreachable(m, context.DeadlineExceeded, true), false},
		"a forged answer":       {conn.forged(m, "has a wrong signature"), false},
	} {
		results := []error{provider.ErrChanged, c.ofDeletion, nil, nil}
		sent := 0
		err := sendInAcceptedForm(t.Context(), batch, replacementsIn(batch.Changes), func(context.Context, *dns.Msg) error {
			sent++
			return results[sent-1]
		})
		wantErr := c.ofDeletion
		if c.wantPlain {
			wantErr = nil
		}
		if sentPlain := sent > 2; sentPlain != c.wantPlain || !errors.Is(err, wantErr) {
			t.Errorf("after %s: %d updates and the error %v", what, sent, err)
		}
	}
}

func TestOtherRecordsKeepOnlyTheirNameFromAnAlias(t *testing.T) {
	t.Parallel()
	for _, setup := range aliasSetups() {
		t.Run(setup.String(), func(t *testing.T) {
			t.Parallel()
			lab := newAliasLab(t, setup, timeouts.Patient)
			types := map[string]string{"mx": "MX", "sshfp": "SSHFP", "rare": "URI"}
			lab.publish(withFallback("fallback"), withFallback("mx"), withFallback("sshfp"), withFallback("rare"))
			want := map[string]string{}
			for host, other := range types {
				lab.await(host, "A "+mainIP)
				want[host] = "a CNAME cannot stand beside the " + other + " records there (RFC 1034 §3.6.2)"
			}

			lab.source.Down(mainIP)
			lab.await("fallback", "CNAME "+fallback)
			testhelp.Until(t, "a reason for each name", func() bool { return cmp.Equal(lab.reasons(), want) })
			// Even the rare type is known by now, so further attempts leave the addresses alone.
			isRestored := func() bool {
				return lab.publisher.Status().Zones[0].Damage == nil && len(lab.server.Lookup(aliasName("rare"), dns.TypeA)) == 1
			}
			going := map[rota.Key]bool{{Name: rota.Name(aliasName("rare")), Type: rota.TypeA}: true}
			if !isRestored() || lab.backend.aliasRefusal(t.Context(), aliasZone, rota.Name(aliasName("rare")), going) == nil {
				t.Errorf("the name with the rare type is not safe: %+v", lab.publisher.Status().Zones[0])
			}
			for host, other := range types {
				lab.await(host, "A "+mainIP)
				if len(lab.server.Lookup(aliasName(host), dns.StringToType[other])) != 1 {
					t.Errorf("%s has lost its %s record", host, other)
				}
			}
		})
	}
}

func TestRefusedAliasKeepsItsDerivedRecords(t *testing.T) {
	t.Parallel()
	lab := newAliasLab(t, aliasSetup{kind: peers.BIND}, timeouts.Patient)
	lab.server.SetZone(peers.Zone{Name: aliasZone, Text: othersRecords}) // The key may also write derived records.
	mx := withFallback("mx")
	publishtest.WithDerived(&mx)
	lab.publish(mx, withFallback("fallback"))
	testhelp.Until(t, "the first write", func() bool { return len(lab.source.Recorded()) > 0 })
	recordsOfMX := func() []string {
		return slices.DeleteFunc(lab.server.Dump(aliasZone), func(rr string) bool { return !strings.Contains(rr, aliasName("mx")) })
	}
	before := recordsOfMX()

	lab.source.Down(mainIP)
	lab.await("fallback", "CNAME "+fallback)
	if diff := cmp.Diff(before, recordsOfMX()); diff != "" {
		t.Errorf("the records of the refused name have changed:\n%s", diff)
	}
}

// dropQueries drops the queries that a test selects.
func dropQueries(selects func(dns.Question) bool) peers.Rule {
	return func(p peers.Packet) [][]byte {
		var m dns.Msg
		if p.Query && !p.Update() && m.Unpack(p.Wire) == nil && selects(m.Question[0]) {
			return nil
		}
		return peers.Pass(p)
	}
}

func TestUnansweredQuestionKeepsOnlyItsName(t *testing.T) {
	t.Parallel()
	for what, dropped := range map[string]dns.Question{
		"before the CNAME": {Name: aliasName("alias"), Qtype: dns.TypeANY, Qclass: dns.ClassINET},
		"in the read":      {Name: aliasName("alias"), Qtype: dns.TypeA, Qclass: dns.ClassINET},
		"about the owner":  {Name: aliasName("_rota.a-alias"), Qtype: dns.TypeTXT, Qclass: dns.ClassINET},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			lab := newAliasLab(t, aliasSetup{kind: peers.BIND}, lostAfter)
			lab.server.SetZone(peers.Zone{Name: aliasZone}) // The key may also write ownership records.
			lab.registry = &publish.Registry{}
			lab.publish(withFallback("alias"), withFallback("fallback"), withStandby("plain"))
			lab.await("alias", "A "+mainIP)
			testhelp.Until(t, "the first write", func() bool { return len(lab.source.Recorded()) > 0 })

			lab.proxy.Set(dropQueries(func(q dns.Question) bool { return q == dropped }))
			lab.source.Down(mainIP)
			lab.await("fallback", "CNAME "+fallback)
			testhelp.Until(t, "the failover between addresses", func() bool {
				return slices.Equal(lab.server.Lookup(aliasName("plain"), dns.TypeA), []string{standbyIP})
			})
			testhelp.Until(t, "a reason for only this name", func() bool {
				reasons := lab.reasons()
				return len(reasons) == 1 && strings.Contains(reasons["alias"], "no answer")
			})
			lab.await("alias", "A "+mainIP)
			shown := provider.FindRRset(lab.publisher.Status().Zones[0].Records, rota.Key{Name: "alias." + aliasZone, Type: rota.TypeA})
			if !slices.Equal(shown.Data, []string{mainIP}) {
				t.Errorf("the status shows the addresses %v", shown.Data)
			}

			lab.proxy.Set(peers.Pass)
			lab.await("alias", "CNAME "+fallback)
			testhelp.Until(t, "the end of the trouble", func() bool { return len(lab.reasons()) == 0 })
		})
	}
}

// A routine read names the records that are in the way before a failover. A question without an answer neither adds a
// finding nor ends one. Only the thorough read of `rota doctor` reports such a question, unless the server has stopped.
func TestRoutineReadForeseesRefusedAliases(t *testing.T) {
	t.Parallel()
	lab := newAliasLab(t, aliasSetup{kind: peers.Knot, wildcard: true}, lostAfter)
	var keys []rota.Key
	for _, host := range []string{"alias", "mx", "new", "sshfp"} {
		keys = append(keys, rota.Key{Name: rota.Name(aliasName(host)), Type: rota.TypeCNAME})
	}
	isANYOfNew := func(q dns.Question) bool { return q.Name == aliasName("new") && q.Qtype == dns.TypeANY }
	isAfterRead := func(q dns.Question) bool { return q.Qtype != dns.TypeCNAME }
	for _, step := range []struct {
		what    string
		purpose provider.Purpose
		dropped func(dns.Question) bool
		want    []string
	}{
		{"the server stops after the first read", provider.PurposeThorough, isAfterRead, nil},
		{"one name gets no answer in a thorough read", provider.PurposeThorough, isANYOfNew, []string{"mx", "new", "sshfp"}},
		{"one name gets no answer in a routine read", provider.PurposeRoutine, isANYOfNew, []string{"mx", "sshfp"}},
		{"all is answered", provider.PurposeThorough, func(dns.Question) bool { return false }, []string{"mx", "sshfp"}},
		{"the server stops after a later read", provider.PurposeThorough, isAfterRead, []string{"mx", "sshfp"}},
	} {
		lab.proxy.Set(dropQueries(step.dropped))
		testhelp.Until(t, fmt.Sprint("the names ", step.want, " when ", step.what), func() bool {
			have, err := lab.backend.Read(provider.WithPurpose(t.Context(), step.purpose), aliasZone, keys)
			var got []string
			for name := range have.NoAlias {
				got = append(got, strings.TrimSuffix(name.String(), "."+aliasZone))
			}
			slices.Sort(got)
			return err == nil && slices.Equal(got, step.want)
		})
		if _, examined := lab.backend.aliases.of(rota.Name(aliasName("new"))); !examined {
			t.Errorf("when %s, a name without an answer stays first in every read", step.what)
		}
	}
}

// While its target is missing, a wildcard leads to itself, and BIND answers SERVFAIL for all missing names.
func TestWildcardThatLeadsToItselfBlocksNoName(t *testing.T) {
	t.Parallel()
	for _, kind := range peers.Kinds() {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			t.Parallel()
			lab := newAliasLab(t, aliasSetup{kind: kind}, timeouts.Patient)
			lab.server.SetZone(peers.Zone{Name: aliasZone, Text: "* 300 IN CNAME plain\n"})
			lab.publish(withStandby("plain"), withAliases("new"))
			lab.await("plain", "A "+mainIP)
			lab.await("new", "CNAME x.test.")
		})
	}
}

// A SERVFAIL for a name that has records, but no CNAME, does not make the name look empty.
func TestServfailWithoutALoopBlocksItsName(t *testing.T) {
	t.Parallel()
	lab := newAliasLab(t, aliasSetup{kind: peers.BIND}, timeouts.Patient)
	failing := rota.Key{Name: rota.Name(aliasName("mx")), Type: rota.TypeA}
	keys := []rota.Key{failing, {Name: rota.Name(aliasName("new")), Type: rota.TypeA}}
	for _, conn := range lab.backend.reads {
		conn.key = nil // The proxy cannot sign the answers that it changes.
	}
	for _, types := range [][]uint16{{dns.TypeA}, {dns.TypeA, dns.TypeCNAME}} {
		lab.proxy.Set(func(p peers.Packet) [][]byte {
			var m dns.Msg
			isAboutName := !p.Query && m.Unpack(p.Wire) == nil && m.Question[0].Name == aliasName("mx")
			if !isAboutName || !slices.Contains(types, m.Question[0].Qtype) {
				return peers.Pass(p)
			}
			m.Rcode = dns.RcodeServerFailure
			wire, _ := m.Pack()
			return [][]byte{wire}
		})
		have, err := lab.backend.Read(t.Context(), aliasZone, keys)
		if reason := have.Blocked[failing.Name]; err != nil || reason == nil || reason.Code != provider.CodeServfail {
			t.Errorf("if the types %v fail, the read gives %+v, %v; want a SERVFAIL for only that name", types, have, err)
		}
	}
}

func TestSilentServerIsNoFaultOfItsNames(t *testing.T) {
	t.Parallel()
	lab := newAliasLab(t, aliasSetup{kind: peers.BIND}, lostAfter)
	lab.proxy.Set(dropQueries(func(q dns.Question) bool { return q.Name != aliasName("plain") }))
	keys := []rota.Key{
		{Name: rota.Name(aliasName("plain")), Type: rota.TypeA},
		{Name: rota.Name(aliasName("alias")), Type: rota.TypeA},
	}
	_, err := lab.backend.Read(t.Context(), aliasZone, keys)
	if r := provider.ReasonOf(err); r.Code != provider.CodeUnreachable || r.Name != "" {
		t.Errorf("a server that has stopped answering during a read gives %v", err)
	}
}
