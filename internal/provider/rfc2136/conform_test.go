package rfc2136

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

func TestMain(m *testing.M) { providertest.Main(m) }

// testServer is a real DNS server with a proxy in front that can cause faults.
type testServer struct {
	t       testing.TB
	server  *peers.NameServer
	proxy   *peers.Proxy
	backend func(...func(*Options)) provider.Backend

	writeTimeout time.Duration // of the backends that are made from now on; their reads stay patient
}

const foreign = `; what others keep in the zone
@    300 IN MX 10 mail
@    300 IN TXT "v=spf1 -all"
mail 300 IN A 198.51.100.25
old  300 IN CNAME mail
odd  300 IN CNAME mail
www  300 IN TXT "beside our addresses"
sub  300 IN NS ns.sub
ns.sub 300 IN A 198.51.100.53
*.wild 300 IN A 198.51.100.80
`

func newTestServer(t testing.TB, kind peers.Kind) *testServer {
	s := peers.Start(t, kind, peers.Config{Zones: []peers.Zone{
		{Name: "example.test.", Text: foreign}, {Name: "closed.test.", Closed: true},
	}})
	x := &testServer{t: t, server: s, proxy: peers.NewProxy(t, s.Addr()), writeTimeout: timeouts.Patient}
	x.backend = func(change ...func(*Options)) provider.Backend {
		k := peers.DefaultKey()
		o := Options{
			Servers: []string{x.proxy.Addr()}, Key: &provider.TSIGKey{Name: k.Name, Algorithm: k.Algorithm, Secret: k.Secret}, Timeout: timeouts.Patient,
		}
		for _, f := range change {
			f(&o)
		}
		b, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		for _, conn := range b.writes {
			conn.timeout = min(conn.timeout, x.writeTimeout)
		}
		return b
	}
	return x
}

// lostAfter is the timeout for messages that a scenario drops. On a busy machine other messages can miss it too, so
// they must come from a publisher, which repeats what has failed.
const lostAfter = 2 * time.Second

func (x *testServer) holds(name string, t uint16, want ...string) func() bool {
	slices.Sort(want)
	return func() bool { return slices.Equal(x.server.Lookup(name, t), want) }
}

// others returns the records in the zone that rota does not write.
func (x *testServer) others(ours ...string) []string {
	return slices.DeleteFunc(x.server.Dump("example.test."), func(rr string) bool {
		if strings.Contains(rr, " SOA ") || strings.HasPrefix(rr, "_rota.") {
			return true
		}
		return slices.ContainsFunc(ours, func(o string) bool { return strings.HasPrefix(rr, o) })
	})
}

// fence returns the fence in the zone.
func (x *testServer) fence() provider.Fence {
	x.t.Helper()
	data := x.server.Lookup("_rota.example.test.", dns.TypeTXT)
	f, err := provider.ParseFence(rota.RRset{Name: "_rota.example.test.", Data: data})
	if err != nil {
		x.t.Fatal(err)
	}
	return f
}

// TestConformance has the tests for publishers with real servers.
func TestConformance(t *testing.T) {
	t.Parallel()
	scenarios := []struct {
		name string
		run  func(*testing.T, *testServer)
	}{
		{"U16 removal, return, TTL, AAAA, fallback", lifecycle},
		{"derived records and aliases", derivedOnWire},
		{"U6 wrong keys", wrongKeys},
		{"U5 refused", refused},
		{"U1 moved", moved},
		{"U11 zone missing", zoneMissing},
		{"U4 server down and back", downAndBack},
		{"U3 lost answer", lostAnswer},
		{"U9 hand edit", handEdit},
		{"U1 stale writer", staleWriter},
		{"U2 replay", replay},
		{"U1 late message of our own", lateMessage},
		{"U13 other owner", otherOwner},
		{"former name of the owner", formerName},
		{"U15 many addresses", manyAddresses},
		{"U15 too many records", tooMany},
		{"U14 names in the way", inTheWay},
		{"U7 answers from the proxy", badAnswers},
		{"U14 wildcard", wildcard},
		{"U15 many messages", manyMessages},
		{"many names", manyNames},
		{"dry run", dryRunOnWire},
		{"ownership", ownership},
		{"U8 spoilt updates", spoiltUpdates},
		{"U10 restored backup", restoredBackup},
		{"U11 emptied zone", emptiedZone},
		{"U12 two targets", twoTargets},
		{"U17 rolled keys", rolledKeys},
		{"U20 killed after a write", killedAfterWrite},
		{"U22 flood", flood},
	}
	for _, kind := range peers.Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			for _, s := range scenarios {
				t.Run(s.name, func(t *testing.T) {
					t.Parallel()
					s.run(t, newTestServer(t, kind))
				})
			}
		})
	}
}

func lifecycle(t *testing.T, x *testServer) {
	before := x.others("www.example.test. 30 IN A", "www.example.test. 60 IN A")
	w := publishtest.NewSource(t, publishtest.Service("WWW.Example.TEST", "192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"))
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 7)
	time.Sleep(50 * time.Millisecond)
	if got := x.server.Lookup("www.example.test.", dns.TypeA); len(got) > 0 {
		t.Fatalf("written before there were verdicts: %v", got)
	}
	w.Up("192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2")
	testhelp.Until(t, "all addresses", func() bool {
		return x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2")() &&
			x.holds("www.example.test.", dns.TypeAAAA, "2001:db8::1", "2001:db8::2")()
	})
	if f := x.fence(); f.Owner != "test" || f.Epoch != 7 {
		t.Errorf("fence is %v", f)
	}
	w.Down("192.0.2.1", "2001:db8::2")
	testhelp.Until(t, "removal", func() bool {
		return x.holds("wWw.example.test.", dns.TypeA, "192.0.2.2")() && x.holds("www.example.test.", dns.TypeAAAA, "2001:db8::1")()
	})
	w.Up("192.0.2.1")
	testhelp.Until(t, "return", x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2"))
	w.ChangeSpec(func(s *rota.Spec) { s.Services[0].TTL = 60 })
	testhelp.Until(t, "TTL", func() bool {
		return slices.Contains(x.server.Dump("example.test."), "www.example.test. 60 IN A 192.0.2.2") &&
			slices.Contains(x.server.Dump("example.test."), "www.example.test. 60 IN AAAA 2001:db8::1")
	})
	w.Down("192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2")
	w.Order(state.Instruction{Verb: state.VerbApply})
	testhelp.Until(t, "settled", func() bool { return w.Recorded() != nil && providertest.Settled(p.Publisher, w.State().At()) })
	if got := x.server.Lookup("www.example.test.", dns.TypeA); len(got) == 0 {
		t.Error("the name was emptied")
	}
	if diff := cmp.Diff(before, x.others("www.example.test. 60 IN A", "www.example.test. 30 IN A")); diff != "" {
		t.Errorf("foreign records changed:\n%s", diff)
	}

	// The fallback, at a name that has nothing beside it.
	app := publishtest.Service("app.example.test", "192.0.2.1", "2001:db8::1")
	app.Safety.OnAllDown, app.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.test."
	w.ChangeSpec(func(s *rota.Spec) { s.Services = append(s.Services, app) })
	w.Up("192.0.2.1", "2001:db8::1")
	testhelp.Until(t, "app", x.holds("app.example.test.", dns.TypeAAAA, "2001:db8::1"))
	w.Down("192.0.2.1", "2001:db8::1")
	testhelp.Until(t, "fallback", x.holds("app.example.test.", dns.TypeCNAME, "sorry.example.test."))
	w.Up("192.0.2.1", "2001:db8::1")
	testhelp.Until(t, "back from the fallback", func() bool {
		return x.holds("app.example.test.", dns.TypeA, "192.0.2.1")() && x.holds("app.example.test.", dns.TypeCNAME)()
	})

	// Nothing is written while nothing changes.
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	serial := x.server.Serial("example.test.")
	for range 5 {
		w.Apply(state.Event{Kind: state.EventTick})
	}
	w.Order(state.Instruction{Verb: state.VerbApply})
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	if now := x.server.Serial("example.test."); now != serial {
		t.Errorf("the serial went from %d to %d while nothing changed", serial, now)
	}
	for _, e := range w.Recorded() {
		if e.Publisher != publishtest.Publisher || e.Zone != "example.test." || e.Epoch != 7 || e.Took <= 0 || e.Changes[0].Why == "" {
			t.Errorf("event %+v", e)
		}
	}
}

func wrongKeys(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
	good := peers.DefaultKey()
	cases := []struct {
		name  string
		key   provider.TSIGKey
		proxy peers.Rule
		want  map[peers.Kind][]provider.Code
	}{
		{name: "name", key: provider.TSIGKey{Name: "nobody", Secret: good.Secret}, want: map[peers.Kind][]provider.Code{
			peers.BIND: {provider.CodeBadKey}, peers.Knot: {provider.CodeBadKey}, peers.PowerDNS: {provider.CodeRefused, provider.CodeNotAuth, provider.CodeBadKey, provider.CodeForged},
		}},
		{name: "secret", key: provider.TSIGKey{Name: good.Name, Secret: "d3Jvbmc="}, want: map[peers.Kind][]provider.Code{
			peers.BIND: {provider.CodeBadSig}, peers.Knot: {provider.CodeBadSig}, peers.PowerDNS: {provider.CodeRefused, provider.CodeNotAuth, provider.CodeBadSig, provider.CodeForged},
		}},
		{name: "algorithm", key: provider.TSIGKey{Name: good.Name, Secret: good.Secret, Algorithm: "hmac-sha512"}, want: map[peers.Kind][]provider.Code{
			peers.BIND: {provider.CodeBadKey}, peers.Knot: {provider.CodeBadKey, provider.CodeBadSig}, peers.PowerDNS: {provider.CodeRefused, provider.CodeNotAuth, provider.CodeBadKey, provider.CodeForged},
		}},
	}
	serial := x.server.Serial("example.test.")
	for _, c := range cases {
		p := providertest.Run(t, providertest.FastOptions(w, x.backend(func(o *Options) { o.Key = &c.key })), 1)
		testhelp.Until(t, c.name, func() bool { return providertest.ReasonCode(p.Publisher) != "" })
		if got := providertest.ReasonCode(p.Publisher); !slices.Contains(c.want[x.server.Kind], got) {
			t.Errorf("wrong %s is %s, want one of %v: %v", c.name, got, c.want[x.server.Kind], p.Status().Zones[0].Reasons[0])
		}
		p.Stop()
	}
	// The clock: a signature of an hour ago, made by a signer that believes it is now.
	m := new(dns.Msg)
	m.SetUpdate("example.test.")
	key := provider.TSIGKey{Name: good.Name, Secret: good.Secret}
	r := &serverConn{server: x.server.Addr(), key: &key, timeout: timeouts.Patient}
	signed := m.Copy()
	signed.SetTsig(key.CanonicalName(), key.CanonicalAlgorithm(), fudge, time.Now().Add(-time.Hour).Unix())
	wire, mac, err := dns.TsigGenerateWithProvider(signed, &key, "", false)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeouts.Patient)
	defer cancel()
	_, err = (&addressConn{serverConn: r, known: &knownServers{}, at: netip.MustParseAddrPort(r.server)}).exchangeOver(ctx, true, signedRequest{m, wire, mac})
	switch got := provider.ReasonOf(err); {
	case x.server.Kind == peers.PowerDNS:
		if got.Code != provider.CodeRefused && got.Code != provider.CodeBadTime {
			t.Errorf("a wrong clock is %v", err)
		}
	case got.Code != provider.CodeBadTime || !strings.Contains(got.Error(), "clock skew"):
		t.Errorf("a wrong clock is %v", err)
	}
	if now := x.server.Serial("example.test."); now != serial {
		t.Errorf("something was written: serial %d, was %d", now, serial)
	}
}

// moved writes a plan for records that the zone does not have.
func moved(t *testing.T, x *testServer) {
	b := x.backend()
	fence := provider.Fence{Owner: "test", Epoch: 1, By: "00"}
	none := rota.RRset{Name: "_rota.example.test.", Type: rota.TypeTXT}
	mail := rota.RRset{Name: "mail.example.test.", Type: rota.TypeA, TTL: 300, Data: []string{"198.51.100.25"}}
	other, absent := mail, mail
	other.Data, absent.Data = []string{"192.0.2.1"}, nil
	two := mail
	two.Data = []string{"192.0.2.1", "198.51.100.25"}
	before := x.server.Dump("example.test.")
	for name, c := range map[string]rota.Change{
		"other data": {Old: other, New: two}, "more data": {Old: two, New: other}, "none": {Old: absent, New: other},
	} {
		n, err := b.Write(t.Context(), provider.Batch{
			Zone: "example.test.", Fence: rota.Change{Old: none, New: fence.RRset("example.test.")}, Changes: []rota.Change{c},
		})
		if n != 1 || !errors.Is(err, provider.ErrChanged) {
			t.Errorf("planned on %s: %d, %v, want ErrChanged", name, n, err)
		}
	}
	if diff := cmp.Diff(before, x.server.Dump("example.test.")); diff != "" {
		t.Errorf("the zone changed:\n%s", diff)
	}
}

func refused(t *testing.T, x *testServer) {
	closed := publishtest.Service("www.closed.test", "192.0.2.1")
	closed.Zone = ""
	w := publishtest.NewSource(t, closed, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
	// Another zone goes on.
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "the open zone", x.holds("www.example.test.", dns.TypeA, "192.0.2.1"))
	// Knot does not even answer a signed query for the zone's SOA when the zone's ACL does not list the key.
	var r *provider.Reason
	testhelp.Until(t, "a reason for the closed zone", func() bool {
		s := p.Status()
		if len(s.Lost) > 0 {
			r = s.Lost[0]
		} else if len(s.Zones) == 2 && len(s.Zones[0].Reasons) > 0 {
			r = s.Zones[0].Reasons[0]
		}
		return r != nil
	})
	if r.Code != provider.CodeRefused && r.Code != provider.CodeNotAuth && r.Code != provider.CodeBadKey || r.Advice == "" {
		t.Errorf("the closed zone says %s: %v", r.Code, r)
	}
	p.Stop()
	q := providertest.Run(t, providertest.FastOptions(publishtest.NewSource(t, publishtest.Service("new.example.test", "192.0.2.1")).Up("192.0.2.1"),
		x.backend(func(o *Options) { o.Key = nil })), 2)
	testhelp.Until(t, "a reason for unsigned updates", func() bool { return providertest.ReasonCode(q.Publisher) != "" })
	if got := providertest.ReasonCode(q.Publisher); got != provider.CodeRefused && got != provider.CodeNotAuth {
		t.Errorf("unsigned is %s", got)
	}
}

func zoneMissing(t *testing.T, x *testServer) {
	gone, lost := publishtest.Service("www.gone.test", "192.0.2.1"), publishtest.Service("www.lost.test", "192.0.2.1")
	gone.Zone, lost.Zone = "gone.test.", ""
	w := publishtest.NewSource(t, gone, lost, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "the zone that is there", x.holds("www.example.test.", dns.TypeA, "192.0.2.1"))
	testhelp.Until(t, "reasons", func() bool {
		s := p.Status()
		return len(s.Lost) == 1 && len(s.Zones) == 2 && len(s.Zones[1].Reasons) == 1
	})
	s := p.Status()
	if s.Lost[0].Code != provider.CodeNoZone || s.Zones[1].Reasons[0].Code != provider.CodeNoZone {
		t.Errorf("reasons are %v and %v", s.Lost[0], s.Zones[1].Reasons[0])
	}
	if advice := s.Zones[1].Reasons[0].Advice; !strings.Contains(advice, "server's log") || !strings.Contains(advice, "create the zone") {
		t.Errorf("the zone may be missing or not loaded, but the advice is %q", advice)
	}
	plan, err := p.Plan(t.Context())
	if err != nil || len(plan.Zones) != 3 || len(plan.Zones[0].Unchanged) != 1 || len(plan.Zones[1].Reasons) != 1 {
		t.Errorf("plan %+v, %v", plan, err)
	}
}

func downAndBack(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2", "192.0.2.3")).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
	p := providertest.Run(t, providertest.FastOptions(w, x.backend(func(o *Options) { o.Transport = TransportTCP })), 1)
	testhelp.Until(t, "first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) && len(w.Recorded()) == 1 })
	seq := x.fence().Seq
	x.server.Kill()
	for range 10 {
		w.Down("192.0.2.1").Up("192.0.2.1")
	}
	w.Down("192.0.2.3")
	failed := func(n int) func() bool { return func() bool { return p.Status().Zones[0].Failures >= n } }
	testhelp.Until(t, "failures", failed(2))
	w.Down("192.0.2.2").Up("192.0.2.3")
	testhelp.Until(t, "failures of the newest state", failed(p.Status().Zones[0].Failures+2))
	x.server.Restart()
	testhelp.Until(t, "the newest state", x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.3"))
	testhelp.Until(t, "settled", func() bool { return providertest.ReasonCode(p.Publisher) == "" && len(w.Recorded()) == 2 })
	if got := w.Recorded(); len(got) != 2 {
		t.Errorf("writes: %v, want the first and one after", got)
	}
	if now := x.fence().Seq; now > seq+2 {
		t.Errorf("%d messages were carried out, want one, or two when one was in doubt", now-seq)
	}
}

func lostAnswer(t *testing.T, x *testServer) {
	x.writeTimeout = lostAfter
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	serial := x.server.Serial("example.test.")
	var lost atomic.Int32
	x.proxy.Set(func(p peers.Packet) [][]byte {
		if !p.Query && p.Update() {
			lost.Add(1)
			return nil
		}
		return [][]byte{p.Wire}
	})
	w.Down("192.0.2.2")
	testhelp.Until(t, "the change", x.holds("www.example.test.", dns.TypeA, "192.0.2.1"))
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	if lost.Load() == 0 {
		t.Error("no answer was lost")
	}
	if got := p.Status().Zones[0]; got.Failures != 0 || len(got.Reasons) != 0 || len(w.Recorded()) != 2 {
		t.Errorf("status %+v, %d events", got, len(w.Recorded()))
	}
	if now := x.server.Serial("example.test."); now != serial+1 {
		t.Errorf("the serial went from %d to %d, want one step", serial, now)
	}
}

func handEdit(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	o := providertest.FastOptions(w, x.backend())
	o.ReadEvery = 100 * time.Millisecond
	p := providertest.Run(t, o, 1)
	testhelp.Until(t, "first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	before := x.others()
	x.server.Update("example.test.", []string{"www.example.test. 30 IN A 192.0.2.1"}, []string{
		"www.example.test. 30 IN A 203.0.113.66", "mine.example.test. 30 IN A 203.0.113.66",
	})
	testhelp.Until(t, "repair", x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2"))
	want := append(slices.Clone(before), "mine.example.test. 30 IN A 203.0.113.66")
	slices.Sort(want)
	if diff := cmp.Diff(want, x.others()); diff != "" {
		t.Errorf("the rest of the zone:\n%s", diff)
	}
	testhelp.Until(t, "the repair is counted", func() bool { return p.Status().Zones[0].Repairs == 1 })
	// Last week's backup: old records, no fence.
	x.server.SetZone(peers.Zone{Name: "example.test.", Text: "www 30 IN A 203.0.113.7"})
	testhelp.Until(t, "repair after a restore", x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2"))
}

// updateRecorder records the updates in the proxy, and can delay them.
type updateRecorder struct {
	mu   sync.Mutex // guards what follows
	all  [][]byte
	held [][]byte
}

func (c *updateRecorder) rule(hold bool) peers.Rule {
	return func(p peers.Packet) [][]byte {
		if !p.Query || !p.Update() {
			return [][]byte{p.Wire}
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if hold {
			c.held = append(c.held, bytes.Clone(p.Wire))
			return nil
		}
		if again := func(w []byte) bool { return bytes.Equal(w, p.Wire) }; !slices.ContainsFunc(c.all, again) { // a datagram sent twice is one message
			c.all = append(c.all, bytes.Clone(p.Wire))
		}
		return [][]byte{p.Wire}
	}
}

func (c *updateRecorder) count() (all, held int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.all), len(c.held)
}

// messages returns the delivered and the delayed updates.
func (c *updateRecorder) messages() (all, held [][]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.all), slices.Clone(c.held)
}

// staleWriter repeats the race in DynamoDB of October 2025: the message of leader A is delayed, B becomes the leader
// and writes, then the message of A arrives.
func staleWriter(t *testing.T, x *testServer) {
	x.writeTimeout = lostAfter
	a := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2", "192.0.2.3")).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
	o := providertest.FastOptions(a, x.backend())
	o.Confirm = func(context.Context, uint64) error {
		if a.State().Lead().Node == "b" {
			return errors.New("b leads")
		}
		return nil
	}
	pa := providertest.Run(t, o, 5)
	testhelp.Until(t, "A's write", func() bool { return providertest.Settled(pa.Publisher, a.State().At()) })
	var held updateRecorder
	x.proxy.Set(held.rule(true))
	a.Down("192.0.2.1")
	testhelp.Until(t, "A's update is held", func() bool { _, n := held.count(); return n > 0 })
	a.Apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "b", Term: 6}})

	// B comes to the same conclusion as the DNS already says: it has nothing to write but the fence.
	b := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2", "192.0.2.3")).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
	direct := func(o *Options) { o.Servers = []string{x.server.Addr()} }
	pb := providertest.Run(t, providertest.FastOptions(b, x.backend(direct)), 6)
	testhelp.Until(t, "B's round", func() bool { return providertest.Settled(pb.Publisher, b.State().At()) })
	_, late := held.messages()
	for _, wire := range late {
		if rcode := x.proxy.Send(wire); rcode != dns.RcodeNXRrset {
			t.Errorf("A's update arrived late and was answered %s, want NXRRSET", dns.RcodeToString[rcode])
		}
	}
	if got := x.server.Lookup("www.example.test.", dns.TypeA); len(got) != 3 {
		t.Errorf("www is %v after A's late update", got)
	}
	// Its updates stay held: one that was confirmed before B led, and is on its way again, must not take the zone back for it.
	testhelp.Until(t, "A ends", func() bool {
		select {
		case <-pa.Done:
			return true
		default:
			return false
		}
	})
	if !errors.Is(pa.Err, provider.ErrFenced) {
		t.Errorf("A ends with %v, want ErrFenced", pa.Err)
	}
	if f := x.fence(); f.Epoch != 6 {
		t.Errorf("fence is %v", f)
	}
}

// replay sends all updates again after the records have returned to their old values.
func replay(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	var captured updateRecorder
	x.proxy.Set(captured.rule(false))
	w.Down("192.0.2.1")
	testhelp.Until(t, "removal", x.holds("www.example.test.", dns.TypeA, "192.0.2.2"))
	w.Up("192.0.2.1")
	testhelp.Until(t, "return", x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2"))
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	zone := x.server.Dump("example.test.")
	if n, _ := captured.count(); n < 2 {
		t.Fatalf("captured %d updates", n)
	}
	sent, _ := captured.messages()
	for _, wire := range sent {
		if rcode := x.proxy.Send(wire); rcode != dns.RcodeNXRrset {
			t.Errorf("a replayed update was answered %s, want NXRRSET", dns.RcodeToString[rcode])
		}
	}
	if diff := cmp.Diff(zone, x.server.Dump("example.test.")); diff != "" {
		t.Errorf("the replay changed the zone:\n%s", diff)
	}
}

// lateMessage delays an update until the decision behind it has been reversed.
func lateMessage(t *testing.T, x *testServer) {
	x.writeTimeout = lostAfter
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	var held updateRecorder
	x.proxy.Set(held.rule(true))
	w.Down("192.0.2.1")
	testhelp.Until(t, "an update is held", func() bool { _, n := held.count(); return n > 0 })
	w.Up("192.0.2.1")
	x.proxy.Set(peers.Pass)
	both := x.holds("www.example.test.", dns.TypeA, "192.0.2.1", "192.0.2.2")
	// The message may have been sent again and be done by now: then the next round takes it back.
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) && both() })
	_, late := held.messages()
	for _, wire := range late {
		if rcode := x.proxy.Send(wire); rcode != dns.RcodeNXRrset {
			t.Errorf("a late update was answered %s, want NXRRSET", dns.RcodeToString[rcode])
		}
	}
	if !both() {
		t.Errorf("www is %v", x.server.Lookup("www.example.test.", dns.TypeA))
	}
}

func otherOwner(t *testing.T, x *testServer) {
	a := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
	pa := providertest.Run(t, providertest.FastOptions(a, x.backend()), 1)
	testhelp.Until(t, "A's write", func() bool { return providertest.Settled(pa.Publisher, a.State().At()) })
	zone := x.server.Dump("example.test.")
	b := publishtest.NewSource(t, publishtest.Service("www.example.test", "198.51.100.1")).Up("198.51.100.1")
	o := providertest.FastOptions(b, x.backend())
	o.Owner = providertest.Named("somebody else")
	pb := providertest.Run(t, o, 9)
	testhelp.Until(t, "a conflict", func() bool { return providertest.ReasonCode(pb.Publisher) == provider.CodeConflict })
	if r := pb.Status().Zones[0].Reasons[0]; !strings.Contains(r.Text, `"test"`) || !strings.Contains(r.Advice, "rota import example.test --from test") {
		t.Errorf("the conflict says %v", r)
	}
	if diff := cmp.Diff(zone, x.server.Dump("example.test.")); diff != "" {
		t.Errorf("the zone changed:\n%s", diff)
	}
}

func formerName(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	alone := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "the write of a node alone", func() bool { return providertest.Settled(alone.Publisher, w.State().At()) })
	grown := providertest.FastOptions(w, x.backend())
	grown.Owner, grown.FormerOwners = providertest.Named("cluster"), func() []string { return []string{"other", "test"} }
	now := providertest.Run(t, grown, 2)
	testhelp.Until(t, "the cluster's fence", func() bool { return x.fence().Owner == "cluster" })
	w.Down("192.0.2.1")
	testhelp.Until(t, "the cluster's write", func() bool {
		return providertest.Settled(now.Publisher, w.State().At()) && x.holds("www.example.test.", dns.TypeA, "192.0.2.2")()
	})
	testhelp.Until(t, "a conflict for who is still called as before", func() bool { return providertest.ReasonCode(alone.Publisher) == provider.CodeConflict })
}

// crowdedService returns a service with 150 addresses, all up, between two others.
func crowdedService(t *testing.T) *publishtest.Source {
	var addrs []string
	for i := range 150 {
		addrs = append(addrs, fmt.Sprintf("192.0.2.%d", i+1))
	}
	return publishtest.NewSource(t, publishtest.Service("aaa.example.test", "192.0.2.1"), publishtest.Service("big.example.test", addrs...), publishtest.Service("www.example.test", "192.0.2.1")).Up(addrs...)
}

// Each server accepts the maximum number of addresses that rota writes.
func manyAddresses(t *testing.T, x *testServer) {
	providertest.Run(t, providertest.FastOptions(crowdedService(t), x.backend()), 1)
	testhelp.Until(t, "100 addresses", func() bool { return len(x.server.Lookup("big.example.test.", dns.TypeA)) == rota.MaxAnswer })
}

// If the server refuses one RRset, the others are still written.
func tooMany(t *testing.T, x *testServer) {
	if x.server.Kind != peers.BIND {
		t.Skip("only BIND limits the records of a type")
	}
	x.server.SetZone(peers.Zone{Name: "example.test.", Text: foreign, Most: 50})
	p := providertest.Run(t, providertest.FastOptions(crowdedService(t), x.backend()), 1)
	testhelp.Until(t, "the names beside it", func() bool {
		return x.holds("aaa.example.test.", dns.TypeA, "192.0.2.1")() && x.holds("www.example.test.", dns.TypeA, "192.0.2.1")()
	})
	testhelp.Until(t, "a reason", func() bool { return providertest.ReasonCode(p.Publisher) == provider.CodeServfail })
	if r := p.Status().Zones[0].Reasons[0]; r.Name != "big.example.test." || !strings.Contains(r.Error(), "max-records-per-type") {
		t.Errorf("the reason is %v", r)
	}
}

func inTheWay(t *testing.T, x *testServer) {
	www := publishtest.Service("www.example.test", "192.0.2.3")
	www.Safety.OnAllDown, www.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.test."
	w := publishtest.NewSource(t, publishtest.Service("odd.example.test", "192.0.2.1"), publishtest.Service("host.sub.example.test", "192.0.2.1"), www)
	w.Up("192.0.2.1", "192.0.2.3")
	before := x.others("www.example.test. 30 IN A")
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "the name that is free", x.holds("www.example.test.", dns.TypeA, "192.0.2.3"))
	codes := func() map[rota.Name]provider.Code {
		out := map[rota.Name]provider.Code{}
		for _, r := range p.Status().Zones[0].Reasons {
			out[r.Name] = r.Code
		}
		return out
	}
	want := map[rota.Name]provider.Code{"odd.example.test.": provider.CodeCNAME, "host.sub.example.test.": provider.CodeDelegated}
	testhelp.Until(t, "reasons", func() bool { return cmp.Equal(codes(), want) })
	w.Down("192.0.2.3") // its fallback cannot stand beside the TXT at www
	want["www.example.test."] = provider.CodeOther
	testhelp.Until(t, "a reason for the fallback", func() bool { return cmp.Equal(codes(), want) })
	if !x.holds("www.example.test.", dns.TypeA, "192.0.2.3")() {
		t.Errorf("www is %v", x.server.Lookup("www.example.test.", dns.TypeA))
	}
	if diff := cmp.Diff(before, x.others("www.example.test. 30 IN A")); diff != "" {
		t.Errorf("foreign records changed:\n%s", diff)
	}
}

// badAnswers lets the proxy forge, damage and truncate answers. Only the right answer is accepted.
func badAnswers(t *testing.T, x *testServer) {
	forge := func(change func(*dns.Msg)) peers.Rule {
		return func(p peers.Packet) [][]byte {
			m := new(dns.Msg)
			if p.Query || m.Unpack(p.Wire) != nil {
				return [][]byte{p.Wire}
			}
			change(m)
			wire, err := m.Pack()
			if err != nil {
				return [][]byte{p.Wire}
			}
			return [][]byte{wire, p.Wire}
		}
	}
	only := func(rule peers.Rule) peers.Rule {
		return func(p peers.Packet) [][]byte { return rule(p)[:1] }
	}
	flip := func(p peers.Packet) [][]byte {
		if p.Query {
			return [][]byte{p.Wire}
		}
		w := bytes.Clone(p.Wire)
		w[len(w)-8] ^= 1 // in the MAC: what follows is original id, error and other length
		return [][]byte{w}
	}
	cases := []struct {
		name string
		rule peers.Rule
		code provider.Code // "": the true answer is found
	}{
		{"wrong id first", forge(func(m *dns.Msg) { m.Id++ }), ""},
		{"wrong question first", forge(func(m *dns.Msg) { m.Question[0].Name = "other.test." }), ""},
		{"forged success first", forge(func(m *dns.Msg) { m.Extra, m.Rcode = nil, dns.RcodeSuccess }), ""},
		{"forged refusal first", forge(func(m *dns.Msg) { m.Extra, m.Rcode = nil, dns.RcodeRefused }), ""},
		{"unsigned only", only(forge(func(m *dns.Msg) { m.Extra = nil })), provider.CodeForged},
		{"unsigned refusal only", only(forge(func(m *dns.Msg) { m.Extra, m.Rcode = nil, dns.RcodeRefused })), provider.CodeNoZone},
		{"a bit of the MAC", flip, provider.CodeForged},
		{"junk", func(p peers.Packet) [][]byte {
			if p.Query {
				return [][]byte{p.Wire}
			}
			return [][]byte{append(bytes.Clone(p.Wire[:4]), 0, 1, 255, 255, 255, 255, 255, 255, 192, 12)}
		}, provider.CodeMalformed},
		{"dropped", func(p peers.Packet) [][]byte {
			if p.Query {
				return [][]byte{p.Wire}
			}
			return nil
		}, provider.CodeUnreachable},
	}
	patient := x.backend()
	key := []rota.Key{{Name: "mail.example.test.", Type: rota.TypeA}}
	for _, c := range cases {
		x.proxy.Set(c.rule)
		b := patient
		if c.code == provider.CodeUnreachable {
			b = x.backend(func(o *Options) { o.Timeout = timeouts.Short })
		}
		got, err := b.Read(t.Context(), "example.test.", key)
		if c.code == "" {
			if err != nil || len(got.Sets) != 1 || got.Sets[0].Data[0] != "198.51.100.25" {
				t.Errorf("%s: read gives %+v, %v", c.name, got, err)
			}
			continue
		}
		if err == nil || provider.ReasonOf(err).Code != c.code {
			t.Errorf("%s: read gives %+v, %v, want %s", c.name, got, err, c.code)
		}
		_, err = b.Write(t.Context(), provider.Batch{Zone: "example.test.", Fence: rota.Change{
			Old: rota.RRset{Name: "nothing.example.test.", Type: rota.TypeTXT, Data: []string{`"x"`}},
			New: rota.RRset{Name: "nothing.example.test.", Type: rota.TypeTXT, TTL: 1, Data: []string{`"x"`}},
		}})
		if r := provider.ReasonOf(err); !r.InDoubt || errors.Is(err, provider.ErrChanged) {
			t.Errorf("%s: write gives %v, want it to be in doubt", c.name, err)
		}
	}
	// TC: the answer comes over TCP.
	var streams atomic.Int32
	x.proxy.Set(func(p peers.Packet) [][]byte {
		if p.TCP {
			streams.Add(1)
		}
		return [][]byte{p.Wire}
	})
	long := strings.Repeat(strings.Repeat("x", 250)+`" "`, 8)
	x.server.Update("example.test.", nil, []string{`long.example.test. 30 IN TXT "` + long + `"`})
	got, err := patient.Read(t.Context(), "example.test.", []rota.Key{{Name: "long.example.test.", Type: rota.TypeTXT}})
	if err != nil || len(got.Sets) != 1 || len(got.Sets[0].Data[0]) < 2000 || streams.Load() == 0 {
		t.Errorf("a long answer: %v %v, %d over TCP", got, err, streams.Load())
	}
}

func wildcard(t *testing.T, x *testServer) {
	w := publishtest.NewSource(t, publishtest.Service("a.wild.example.test", "198.51.100.80"), publishtest.Service("b.wild.example.test", "192.0.2.1"))
	w.Up("198.51.100.80", "192.0.2.1")
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "names below a wildcard", func() bool {
		zone := x.server.Dump("example.test.")
		return slices.Contains(zone, "a.wild.example.test. 30 IN A 198.51.100.80") &&
			slices.Contains(zone, "b.wild.example.test. 30 IN A 192.0.2.1") && slices.Contains(zone, "*.wild.example.test. 300 IN A 198.51.100.80")
	})
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
}

// manyMessages needs several UPDATEs. Each requires the fence of the previous one.
func manyMessages(t *testing.T, x *testServer) {
	var services []rota.Service
	var addrs []string
	for i := range 40 {
		a := fmt.Sprintf("192.0.2.%d", i+1)
		addrs = append(addrs, a)
	}
	for i := range 60 {
		services = append(services, publishtest.Service(fmt.Sprintf("s%03d.%s.example.test", i, strings.Repeat("x", 60)), addrs...))
	}
	w := publishtest.NewSource(t, services...).Up(addrs...)
	// A write whose answer comes too late is not counted, and a busy server takes seconds for each of these.
	b := x.backend(func(o *Options) { o.Timeout = time.Minute })
	p := providertest.Run(t, providertest.FastOptions(w, b), 1)
	testhelp.Until(t, "all written", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	if s := p.Status().Zones[0]; s.Writes < 2 || s.Changes != 60 {
		t.Errorf("%d writes, %d changes", s.Writes, s.Changes)
	}
	if got := x.server.Lookup(string(services[59].Name), dns.TypeA); len(got) != 40 {
		t.Errorf("the last one has %d addresses", len(got))
	}
	if w := x.fence().String(); len(w) > 250 {
		t.Errorf("the fence takes %d bytes", len(w))
	}
}

func TestAcceptance(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]providertest.Target{
		"to BIND":     {Kind: Kind, Real: true, Start: onServer(peers.BIND, "")},
		"to Knot":     {Kind: Kind, Real: true, Start: onServer(peers.Knot, "")},
		"to PowerDNS": {Kind: Kind, Real: true, Start: onServer(peers.PowerDNS, "")},
		"nsupdate":    {Kind: NSUpdateKind, Real: true, Start: onServer(peers.BIND, "nsupdate")},
		"knsupdate":   {Kind: KNSUpdateKind, Real: true, Start: onServer(peers.Knot, "knsupdate")},
	} {
		target.Without = providertest.EachHasTTL()
		t.Run(name, func(t *testing.T) { providertest.Acceptance(t, target) })
	}
}

// onServer writes to a real server, by the program command if there is one.
func onServer(kind peers.Kind, command string) func(*testing.T) *providertest.DNS {
	return func(t *testing.T) *providertest.DNS {
		x := newTestServer(t, kind)
		unknown := providertest.UnknownRecord
		if kind == peers.PowerDNS {
			unknown = providertest.RareRecord
		}
		// By TCP, because a message that UDP repeats would be applied again after a case has undone it.
		servers := Options{Servers: []string{x.proxy.Addr()}, Key: ours(peers.DefaultKey()), Timeout: time.Minute, Transport: TransportTCP}
		refuse := providertest.RefuseByPolicy(x.server)
		var refused atomic.Pointer[string]
		if kind == peers.PowerDNS {
			// Its rights are for whole zones. It refuses a wrong signature, so the proxy spoils that of each UPDATE with such a name.
			refuse = func(text string, _ []string) { refused.Store(&text) }
		}
		return &providertest.DNS{
			Refuse: refuse,
			Backend: func() provider.Backend {
				var b provider.Backend
				b, err := New(servers)
				if command != "" {
					path := peers.Program(t, command, map[string]string{"nsupdate": "bind9-dnsutils", "knsupdate": "knot-dnsutils"}[command])
					b, err = NewNSUpdate(NSUpdateOptions{Command: []string{path}, Timeout: time.Minute, Run: providertest.RunCommand, Servers: servers})
				}
				if err != nil {
					t.Fatal(err)
				}
				return b
			},
			Records: func() []string {
				return slices.DeleteFunc(x.server.Dump("example.test."), func(rr string) bool { return strings.Contains(rr, " SOA ") })
			},
			Edit:       func(add, remove []string) { x.server.Update("example.test.", remove, add) },
			AddUnknown: func() { x.server.Update("example.test.", nil, []string{unknown}) },
			Watch: func(look func()) {
				x.proxy.Set(func(p peers.Packet) [][]byte {
					if !p.Query && p.Update() {
						look()
					}
					if text := refused.Load(); p.Query && p.Update() && text != nil && *text != "" && bytes.Contains(p.Wire, []byte(*text)) {
						p.Wire = slices.Clone(p.Wire)
						p.Wire[len(p.Wire)-7]++ // the last byte of the MAC
					}
					return [][]byte{p.Wire}
				})
			},
		}
	}
}

// derivedOnWire: addresses, hints, SRV and the CNAME of an alias change under one serial.
func derivedOnWire(t *testing.T, x *testServer) {
	w := publishtest.NewestState(t, publishtest.Service(string(publishtest.AppName), publishtest.IP1, publishtest.IP2)).Up(publishtest.IP1, publishtest.IP2)
	w.Edit(publishtest.WithDerived)
	w.Edit(publishtest.WithAliases)
	w.AliasesUp()
	o := providertest.FastOptions(w, x.backend())
	o.Registry = &publish.Registry{}
	providertest.Run(t, o, 1)
	for i, step := range []struct {
		do   func()
		want string
	}{
		{func() {}, `[.1 .2] [1 . ipv4hint=".1,.2"] [1 1 5060 t1. 1 1 5060 t2.] [.2]`},
		{func() { w.Down(publishtest.IP2) }, `[.1] [1 . ipv4hint=".1"] [1 1 5060 t1.] [.2]`},
		{func() { w.Down(publishtest.IP1) }, `[x.test.]`},
		{func() { w.Down(publishtest.IPOfX) }, `[y.test.]`},
		{func() { w.Up(publishtest.IP2) }, `[.2] [1 . ipv4hint=".2"] [1 1 5060 t2.] [.2]`},
		{w.Editing(func(v *rota.Service) { v.Records = nil }), `[.2] [] [] []`},
	} {
		serial, name := x.server.Serial("example.test."), string(publishtest.AppName)
		step.do()
		testhelp.Until(t, "the change is written", func() bool { return len(w.Recorded()) > i })
		got := fmt.Sprint(x.server.Lookup(name, dns.TypeCNAME))
		if got == "[]" {
			got = fmt.Sprint(x.server.Lookup(name, dns.TypeA), x.server.Lookup(name, dns.TypeHTTPS), x.server.Lookup("_sip._tcp."+name, dns.TypeSRV),
				x.server.Lookup("192-0-2-2."+name, dns.TypeA))
		}
		if now := x.server.Serial("example.test."); publishtest.Shortened.Replace(got) != step.want || i > 0 && now != serial+1 {
			t.Fatalf("serial %d after %d has %s, want %s", now, serial, publishtest.Shortened.Replace(got), step.want)
		}
	}
}

// The same at BIND, counted on the wire: a hundred reports cost nothing.
func TestRequestsOnWire(t *testing.T) {
	t.Parallel()
	x := newTestServer(t, peers.BIND)
	var sent atomic.Int32
	x.proxy.Set(func(p peers.Packet) [][]byte {
		// The search for unmanaged records follows a round, so its queries may come after the look has ended.
		var m dns.Msg
		if p.Query && m.Unpack(p.Wire) == nil && m.Question[0].Qtype != dns.TypeAAAA && m.Question[0].Qtype != dns.TypeHTTPS {
			sent.Add(1)
		}
		return [][]byte{p.Wire}
	})
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	p := providertest.Run(t, providertest.FastOptions(w, x.backend()), 1)
	testhelp.Until(t, "the first write", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	look := func() int32 {
		w.Order(state.Instruction{Verb: state.VerbApply})
		testhelp.Until(t, "a look", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
		return sent.Swap(0)
	}
	sent.Store(0)
	one := look()
	for range 100 {
		w.News()
		w.Apply(state.Event{Kind: state.EventTick})
	}
	if got := look(); one == 0 || got != one {
		t.Errorf("%d messages for a hundred reports and a look, want %d as for a look alone", got, one)
	}
}

// dryRunOnWire counts the messages of a publisher in a dry run.
func dryRunOnWire(t *testing.T, x *testServer) {
	var updates atomic.Int32
	x.proxy.Set(func(p peers.Packet) [][]byte {
		if p.Query && p.Update() {
			updates.Add(1)
		}
		return [][]byte{p.Wire}
	})
	before := x.others()
	w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	o := providertest.FastOptions(w, x.backend())
	o.DryRun, o.Registry = true, &publish.Registry{}
	p := providertest.Run(t, o, 1)
	testhelp.Until(t, "says what it would write", func() bool { return providertest.ReasonCode(p.Publisher) == provider.CodeDryRun })
	w.Down("192.0.2.1")
	w.Order(state.Instruction{Verb: state.VerbRefresh, Names: []rota.Name{"www.example.test."}})
	w.Order(state.Instruction{Verb: state.VerbImport, Publisher: publishtest.Publisher, Zone: "example.test.", From: "x"})
	w.Order(state.Instruction{Verb: state.VerbRelease, Publisher: publishtest.Publisher, Zone: "example.test.", To: "x"})
	testhelp.Until(t, "is released", func() bool { return providertest.ReasonCode(p.Publisher) == provider.CodeReleased })
	if _, err := p.Plan(t.Context()); err != nil {
		t.Error(err)
	}
	if n := updates.Load(); n > 0 {
		t.Errorf("%d updates in a dry run", n)
	}
	if after := x.others(); !slices.Equal(before, after) {
		t.Errorf("the zone was\n%v\nand is\n%v", before, after)
	}
}

// ownership tests the registry and a hand-over with a real server. Records of others stay.
func ownership(t *testing.T, x *testServer) {
	before := x.others()
	pool := []string{"192.0.2.1", "192.0.2.2"}
	services := []rota.Service{publishtest.Service("new.example.test", pool...), publishtest.Service("example.test", pool...), publishtest.Service("mail.example.test", pool...)}
	wa, wb := publishtest.NewSource(t, services...).Up(pool...), publishtest.NewSource(t, services...).Up(pool...)
	oa, ob := providertest.FastOptions(wa, x.backend()), providertest.FastOptions(wb, x.backend())
	oa.Registry, ob.Registry = &publish.Registry{}, &publish.Registry{}
	ob.Owner = providertest.Named("second one")
	a := providertest.Run(t, oa, 1)
	testhelp.Until(t, "new", x.holds("new.example.test.", dns.TypeA, pool...))
	testhelp.Until(t, "the apex", x.holds("example.test.", dns.TypeA, pool...))
	testhelp.Until(t, "the registry", func() bool {
		return len(x.server.Lookup("_rota.a-new.example.test.", dns.TypeTXT)) == 1 && len(x.server.Lookup("_rota.a-_apex.example.test.", dns.TypeTXT)) == 1
	})
	testhelp.Until(t, "mail is not ours", func() bool { return providertest.ReasonCode(a.Publisher) == provider.CodeNotOwned })
	b := providertest.Run(t, ob, 1)
	testhelp.Until(t, "conflict", func() bool { return providertest.ReasonCode(b.Publisher) == provider.CodeConflict })
	wa.Order(state.Instruction{Verb: state.VerbRelease, Publisher: publishtest.Publisher, Zone: "example.test.", To: "second one"})
	testhelp.Until(t, "released", func() bool { return providertest.ReasonCode(a.Publisher) == provider.CodeReleased })
	if f := x.fence(); f.Owner != "test" || f.Offer != "second one" {
		t.Errorf("the fence says %v", f)
	}
	wb.Order(state.Instruction{Verb: state.VerbImport, Publisher: publishtest.Publisher, Zone: "example.test.", From: "test", Names: []rota.Name{"new.example.test.", "example.test."}})
	wb.Down(pool[0])
	testhelp.Until(t, "handed over", x.holds("new.example.test.", dns.TypeA, pool[1]))
	testhelp.Until(t, "the registry names the new owner", func() bool {
		return strings.Contains(fmt.Sprint(x.server.Lookup("_rota.a-new.example.test.", dns.TypeTXT)), "owner=second+one,")
	})
	if f := x.fence(); f.Owner != "second one" || f.Offer != "" {
		t.Errorf("the fence says %v", f)
	}
	wb.Order(state.Instruction{Verb: state.VerbRelease, Publisher: publishtest.Publisher, Zone: "example.test."})
	testhelp.Until(t, "released for good", func() bool {
		return len(x.server.Lookup("_rota.example.test.", dns.TypeTXT)) == 0 && len(x.server.Lookup("_rota.a-new.example.test.", dns.TypeTXT)) == 0
	})
	if diff := cmp.Diff(before, x.others("new.example.test. 30 IN A", "example.test. 30 IN A")); diff != "" {
		t.Errorf("foreign records changed:\n%s", diff)
	}
}
