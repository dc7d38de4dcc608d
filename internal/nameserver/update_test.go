package nameserver

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
)

var tsigSecret = base64.StdEncoding.EncodeToString([]byte("secret"))

// updatable is a server with its own log of events. The key acme may change challenges, admin everything, and xfr nothing.
type updatable struct {
	*Server
	t         rapid.TB
	st        *state.State
	id        uint16
	logged    strings.Builder
	meanwhile func() error // called before an event is appended; nil: nothing
}

const updatableZone = "static TXT file\n_acme-challenge.moved CNAME example.net.\nsub NS ns.example.net.\n* TXT wild\n*.alias CNAME www\n@ MX 1 shop"

func newUpdatable(t rapid.TB) *updatable {
	u := &updatable{t: t, st: new(state.State)}
	u.Server = serverOf(t, Options{
		Zones: []Zone{zoneOf("example.org.", updatableZone)}, State: func() *state.State { return u.st }, Draw: first, Log: slog.New(slog.NewTextHandler(&u.logged, nil)),
	})
	key := TSIGKey{dns.HmacSHA256, []byte("secret")}
	u.SetTSIGKeys(TSIGKeys{"acme.": key, "admin.": key, "xfr.": key})
	u.Updates.SetRules(UpdateRules{"example.org.": {
		{Key: "acme.", Names: []string{"_acme-challenge.*"}, Types: []rota.Type{rota.TypeTXT}},
		{Key: "admin.", Names: []string{"example.org.", "*.example.org."}, Types: append([]rota.Type{rota.TypeNS}, state.UpdatableTypes...)},
	}})
	u.Updates.Use(u)
	_ = u.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	u.configure("www", "*")
	return u
}

func (u *updatable) apply(e state.Event) (err error) {
	e.Index, e.At = u.st.Index()+1, time.Now()
	u.st, err = u.st.Apply(e)
	u.Refresh()
	return err
}

func (u *updatable) configure(services ...string) {
	spec := new(rota.Spec)
	for _, n := range services {
		spec.Services = append(spec.Services, service(n+".example.org", "192.0.2.1", "192.0.2.2"))
	}
	if err := u.apply(state.Event{Kind: state.EventSpec, Spec: spec}); err != nil {
		u.t.Fatal(err)
	}
}

func (u *updatable) Spread(context.Context) error { return nil }

func (u *updatable) Append(_ context.Context, x *state.Update) error {
	if do := u.meanwhile; do != nil {
		u.meanwhile = nil
		if err := do(); err != nil {
			return err
		}
	}
	return u.apply(state.Event{Kind: state.EventUpdate, Update: x})
}

// message returns an UPDATE with commands such as "add NAME TYPE DATA; delete NAME TYPE". Prerequisites are "has" and "lacks".
func (u *updatable) message(commands string) *dns.Msg {
	m := new(dns.Msg).SetUpdate("example.org.")
	u.id++
	m.Id, m.Compress = u.id, true
	for command := range strings.SplitSeq(commands, "; ") {
		f := strings.Fields(command)
		var rr dns.RR = &dns.ANY{Hdr: dns.RR_Header{Name: f[1] + ".example.org.", Rrtype: dns.StringToType[f[2]], Class: dns.ClassANY}}
		if len(f) > 3 {
			rr, _ = dns.NewZoneParser(strings.NewReader(f[1]+" 0 "+strings.Join(f[2:], " ")), "example.org.", "").Next()
		}
		if f[0] == "lacks" || f[0] == "delete" && len(f) > 3 {
			rr.Header().Class = dns.ClassNONE
		}
		if f[0] == "has" || f[0] == "lacks" {
			m.Answer = append(m.Answer, rr)
		} else {
			m.Ns = append(m.Ns, rr)
		}
	}
	return m
}

// withTSIG returns a message as the library signs it, and the MAC.
func withTSIG(t rapid.TB, m *dns.Msg, key string) ([]byte, string) {
	if m.IsTsig() == nil {
		m.SetTsig(key+".", dns.HmacSHA256, 300, time.Now().Unix())
	}
	p, mac, err := dns.TsigGenerate(m, tsigSecret, "", false)
	if err != nil {
		t.Fatal(err)
	}
	return p, mac
}

func (u *updatable) exchange(packet []byte) []byte {
	reply, what := u.serve(packet, netip.MustParseAddrPort("192.0.2.99:99"), viaUDP)
	if what.slow != nil {
		what.slow.run(context.Background(), u.Server, func(p []byte) bool { reply = p; return true })
	}
	return reply
}

func (u *updatable) rcode(packet []byte) string {
	return dns.RcodeToString[int(u.exchange(packet)[3]&0xf)]
}

func (u *updatable) send(key, commands string) string {
	p, _ := withTSIG(u.t, u.message(commands), key)
	return u.rcode(p)
}

// data returns the data of the answer to "NAME TYPE".
func (u *updatable) data(question string) string {
	name, qtype, _ := strings.Cut(question, " ")
	m := new(dns.Msg).SetQuestion(name+".example.org.", dns.StringToType[qtype])
	p, _ := m.Pack()
	if err := m.Unpack(u.exchange(p)); err != nil {
		u.t.Fatal(err)
	}
	var out []string
	for _, rr := range m.Answer {
		out = append(out, dns.Field(rr, 1))
	}
	return strings.Join(out, " ")
}

func TestUpdateChanges(t *testing.T) {
	u := newUpdatable(t)
	for _, step := range [][4]string{
		{"acme", "add _acme-challenge.www TXT a; add _ACME-challenge.www TXT b; add _acme-challenge.www TXT a", "_acme-challenge.www TXT", "a b"},
		{"acme", "has _acme-challenge.www TXT b; has _acme-challenge.www TXT a; delete _acme-challenge.www TXT a", "_acme-challenge.www TXT", "b"},
		{"acme", "delete _acme-challenge.www TXT; add _acme-challenge.www TXT c", "_acme-challenge.www TXT", "c"},
		{"acme", "delete _acme-challenge.www ANY", "_acme-challenge.www TXT", ""},
		{"admin", "has static TXT file; has www A; has sub NS; lacks x ANY; lacks x A; add www TXT a", "www TXT", "a"},
		{"admin", "add x CNAME static; add x CNAME WWW; add x TXT ignored", "x TXT", "www.example.org. a"},
		{"admin", "delete x CNAME www; add x A 192.0.2.7; add x CNAME ignored", "x A", "192.0.2.7"},
	} {
		serial := u.st.ZoneSerial("example.org.")
		diff(t, step[1], []any{u.send(step[0], step[1]), u.data(step[2]), u.st.ZoneSerial("example.org.") > serial}, []any{"NOERROR", step[3], true})
	}
}

// TestUpdateRefusals: each gets its error, and an allowed record in the same message is not added.
func TestUpdateRefusals(t *testing.T) {
	u := newUpdatable(t)
	u.send("admin", "add x TXT a; add x TXT b; add _acme-challenge.x A 192.0.2.7")
	serial := u.st.Serial()
	for want, all := range map[string][]string{
		"REFUSED": {
			"xfr has x TXT", "acme add x TXT c", "acme delete x TXT", "acme add _acme-challenge A 192.0.2.7", "acme delete _acme-challenge.x ANY",
			"acme add _acme-challenge.moved TXT a", "acme add _acme-challenge.sub TXT a",
			"admin add www AAAA ::1", "admin delete www A", "admin delete www ANY", "admin add www CNAME x", "admin add y NS x", "admin add @ SOA a b 1 1 1 1 1",
			"admin add @ DNSKEY 257 3 13 AAAA", "admin add static TXT a", "admin delete static TXT file", "admin add @ CNAME x",
			"admin add x TXT a" + strings.Repeat("; delete x TXT", maxUpdateRecords),
		},
		"NXRRSET":  {"acme has x A", "acme has x TXT a", "acme has static TXT other", "acme has y TXT"},
		"YXRRSET":  {"acme lacks x TXT", "acme lacks www A"},
		"NXDOMAIN": {"acme has y ANY", "acme has alias ANY"},
		"YXDOMAIN": {"acme lacks x ANY", "acme lacks static ANY"},
		"NOTZONE":  {"admin add example.net. TXT a"},
		"NOTAUTH":  {"unknown has x TXT"},
		"FORMERR":  {"admin delete x AXFR", "admin lacks x TXT a", "admin add x SSHFP 1 2 00"},
	} {
		for _, text := range all {
			key, commands, _ := strings.Cut(text, " ")
			diff(t, text, u.send(key, "add _acme-challenge TXT a; "+commands), want)
		}
	}
	unsigned, _ := u.message("add _acme-challenge TXT a").Pack()
	diff(t, "unsigned", u.rcode(unsigned), "REFUSED")
	elsewhere, _ := withTSIG(t, new(dns.Msg).SetUpdate("www.example.org."), "admin")
	diff(t, "no zone", u.rcode(elsewhere), "NOTAUTH")
	u.meanwhile = func() error { return errors.New("no leader") }
	diff(t, "no leader", u.send("admin", "add y TXT a"), "SERVFAIL")
	diff(t, "serial and records", []any{u.st.Serial(), len(u.st.Updates().Records)}, []any{serial, 3})
	diff(t, "logged", strings.Contains(u.logged.String(), `rcode=REFUSED why="delete www.example.org A: a service has the name"`), true)
}

func TestPrerequisitesAreJudgedWhenApplied(t *testing.T) {
	u := newUpdatable(t)
	u.meanwhile = func() error { u.send("admin", "add x TXT first"); return nil }
	diff(t, "after another update", u.send("admin", "lacks x TXT; add x TXT second"), "YXRRSET")
	u.meanwhile = func() error { u.configure("www"); return nil }
	diff(t, "after another service went", u.send("admin", "has www A; add x TXT third"), "NOERROR")
	u.meanwhile = func() error { u.configure("*"); return nil }
	diff(t, "after the service went", u.send("admin", "has www A; add x TXT fourth"), "NXRRSET")
}

// TestReplayedUpdate: a copy gets the first reply and makes no event, also with another id, which TSIG does not cover.
func TestReplayedUpdate(t *testing.T) {
	u := newUpdatable(t)
	add, _ := withTSIG(t, u.message("lacks www TXT; add www TXT a"), "admin")
	late, _ := withTSIG(t, u.message("lacks www TXT; add www TXT b"), "admin")
	diff(t, "replies", []string{u.rcode(add), u.rcode(add), u.rcode(late), u.send("admin", "delete www TXT")}, []string{"NOERROR", "NOERROR", "YXRRSET", "NOERROR"})
	index := u.st.Index()
	add[0]++
	diff(t, "replays", []any{u.rcode(add), u.rcode(late), u.data("www TXT"), u.st.Index()}, []any{"NOERROR", "YXRRSET", "", index})
	diff(t, "logged", strings.Count(u.logged.String(), "not applied again"), 2)
}

func TestUpdatedNameIsTaken(t *testing.T) {
	u := newUpdatable(t)
	u.send("admin", "add x A 192.0.2.7; add y TXT update; add z CNAME static")
	answers := func() []string { return []string{u.data("x A"), u.data("y TXT"), u.data("z TXT")} }
	u.configure("x", "z")
	u.SetZones([]Zone{zoneOf("example.org.", "y TXT file")})
	diff(t, "taken", answers(), []string{"192.0.2.1 192.0.2.2", "file", ""})
	diff(t, "warnings", strings.Count(u.logged.String(), "records of an update are not answered"), 3)
	diff(t, "delete", u.send("admin", "delete z CNAME"), "NOERROR")
	u.configure("www")
	u.SetZones([]Zone{exampleZone()})
	diff(t, "free again", answers(), []string{"192.0.2.7", "update", ""})
}

func TestChallengeKeepsWildcard(t *testing.T) {
	with, without := newUpdatable(t), newUpdatable(t)
	for _, n := range []rota.Name{"shop", "a.b", "x.alias"} {
		if err := with.Updates.SetChallenge(t.Context(), "_acme-challenge."+n+".example.org.", "a", true); err != nil {
			t.Fatal(err)
		}
	}
	diff(t, "challenge", with.data("_acme-challenge.shop TXT"), "a")
	for _, down := range []string{"", "192.0.2.1", "192.0.2.2"} {
		for _, u := range []*updatable{with, without} {
			u.st = judge(t, u.st, down)
			u.Refresh()
		}
		for _, q := range []string{"shop A", "shop TXT", "x.shop A", "a.b A", "b A", "c.b A", "x.alias A"} {
			if got, want := with.data(q), without.data(q); got != want || got == "" {
				t.Errorf("%s while %q is down: %q, want %q", q, down, got, want)
			}
		}
	}
	diff(t, "additional", lines(ask(with.source.Load().index, with.st, "example.org.", "MX", first).additional), []string{"shop.example.org. 30 IN A 192.0.2.1"})
}

// TestUpdatesInAllAnswers: after any changes, a new server, the prepared answers and the journal agree with lookup.
func TestUpdatesInAllAnswers(t *testing.T) {
	names, path := []string{"*", "shop", "*.shop", "a.shop", "x.alias", "www"}, journalOf(t, nil).Path
	property.Check(t, func(rt *rapid.T) {
		u, name := newUpdatable(rt), rapid.SampledFrom(names)
		j := &Journal{Server: u.Server, Path: path}
		for range 8 {
			written(rt, j)
			switch step := rapid.SampledFrom([]string{
				"add _acme-challenge.%s TXT a", "services", "health", "delete _acme-challenge.%s TXT", "add %s A 192.0.2.7", "add %s CNAME shop", "add %s MX 1 a.shop", "delete %s ANY",
			}).Draw(rt, "step"); step {
			case "services":
				u.configure(rapid.SliceOfNDistinct(name, 1, 2, rapid.ID).Draw(rt, "services")...)
			case "health":
				u.st = judge(t, u.st, rapid.SampledFrom([]string{"192.0.2.1", "192.0.2.2"}).Draw(rt, "down"))
				u.Refresh()
			default:
				u.send("admin", fmt.Sprintf(step, name.Draw(rt, "name")))
			}
		}
		stored, anew := restartedFrom(rt, written(rt, j)), serverOf(rt, Options{Zones: u.file, State: fixed(u.st)})
		for _, n := range names {
			for _, below := range []string{"", "b.", "_acme-challenge."} {
				for _, qtype := range []uint16{dns.TypeA, dns.TypeTXT, dns.TypeMX} {
					p := packed(t, below+n+".example.org.", qtype)
					sameAfterRestart(rt, u.Server, stored, p, 1)
					sameAfterRestart(rt, u.Server, anew, p, 1)
					sameAnswers(rt, u.source.Load(), p, true, 1)
				}
			}
		}
	})
}

// FuzzUpdate signs any packet. Only NOERROR changes the zone, and the library can read all that was added.
func FuzzUpdate(f *testing.F) {
	for _, commands := range []string{
		"has www A; lacks x ANY; has static TXT file; add x MX 1 www; add x SRV 1 1 1 x; add y CNAME x", "has @ SOA a b 1 1 1 1 1",
		`add x CAA 0 issue "a"; add x TLSA 3 1 1 00; add x SSHFP 1 9 00; add x AAAA ::1; delete x AAAA ::1`, "delete x ANY; add _acme-challenge.x TXT a b",
	} {
		p, _ := new(updatable).message(commands).Pack()
		f.Add(p)
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		if _, err := readHeader(p); err != nil {
			return
		}
		u := newUpdatable(t)
		serial := u.st.Serial()
		p = withOwnTSIG(bytes.Clone(p), 32)
		if m := checkReply(t, p, u.exchange(p), ednsSize); m.Rcode != dns.RcodeSuccess && u.st.Serial() != serial || u.Stats().Panics > 0 {
			t.Fatalf("a change or a panic: %v\n%s", m, &u.logged)
		}
		for _, r := range u.st.Updates().Records {
			m := new(dns.Msg)
			if err := m.Unpack(lookedUp(u.Server, packed(t, r.Name.String(), uint16(r.Type)), 1)); err != nil || len(m.Answer) == 0 && !m.Truncated {
				t.Fatalf("%v: %v %v", r, m, err)
			}
		}
	})
}
