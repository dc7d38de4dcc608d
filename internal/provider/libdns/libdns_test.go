package libdns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libdns/libdns"
	"github.com/libdns/libdns/libdnstest"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/util/resolve"
)

func TestMain(m *testing.M) { providertest.Main(m) }

var www = rota.Key{Name: "www.example.test.", Type: rota.TypeA}

func at(k rota.Key, data ...string) rota.RRset {
	return rota.RRset{Name: k.Name, Type: k.Type, TTL: 60, Data: data}
}

// memDNS is a libdns provider in memory. It refuses existing records, and a CNAME beside other records.
type memDNS struct {
	*providertest.Zone

	state     providertest.Fault // like the fields below, guarded by the lock of the zone
	left      int
	holding   *providertest.HeldRequest
	taken     []func() error
	calls     int
	mutated   int
	protected []string // texts in the names that it refuses
	after     func()   // called after a call that may have changed records; may be nil
}

const libDNSSecret = "libdns-s3cret"

func newMemDNS(t testing.TB, lines ...string) *memDNS {
	return &memDNS{Zone: providertest.NewZone(t, "example.test.", lines...)}
}

func (m *memDNS) Backend(t testing.TB) provider.Backend {
	b, err := New(Options{Name: "memory", Provider: m, Secrets: []string{libDNSSecret}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (m *memDNS) Records(string) []string { return m.Zone.Records() }

func (m *memDNS) Edit(_ string, add, remove []string) { m.Zone.Edit(add, remove) }

func (m *memDNS) Watch(look func()) { m.after = look }

func (m *memDNS) Protect(texts ...string) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.protected = texts
}

// refusal returns the error for a protected record. As with real modules, it is only a text.
func (m *memDNS) refusal(r providertest.Record) error {
	if slices.ContainsFunc(m.protected, func(text string) bool { return strings.Contains(r.Name, text) }) {
		return errors.New("HTTP 403: this record is protected")
	}
	return nil
}

func (m *memDNS) Secret() string { return libDNSSecret }

func (m *memDNS) Fail(f providertest.Fault, n int) bool {
	if !slices.Contains([]providertest.Fault{providertest.NoFault, providertest.FaultLost, providertest.Fault502, providertest.FaultDropped, providertest.FaultSilent, providertest.Fault500, providertest.FaultEmpty, providertest.FaultStale, providertest.FaultAlien, providertest.FaultPartial}, f) {
		return false
	}
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.state, m.left, m.Calm = f, n, m.Calm && f == providertest.NoFault
	return true
}

func (m *memDNS) Hold() *providertest.HeldRequest {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.holding = &providertest.HeldRequest{Caught: make(chan struct{}), Arrived: make(chan int, 1), Release: make(chan struct{})}
	return m.holding
}

func (m *memDNS) Replay() int {
	m.Mu.Lock()
	taken := m.taken
	m.taken = nil
	m.Mu.Unlock()
	for _, again := range taken {
		again()
	}
	return len(taken)
}

func (m *memDNS) Writes() int {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.mutated
}

func (m *memDNS) Requests() int {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.calls
}

// next returns what happens to the next call, and what holds it.
func (m *memDNS) next(changes bool) (providertest.Fault, *providertest.HeldRequest) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.calls++
	f := m.state
	if m.left == 0 {
		f = providertest.NoFault
	} else if !changes && (f == providertest.FaultLost || f == providertest.Fault502) {
		f = providertest.NoFault // of calls that change something
	} else if m.left > 0 {
		m.left--
	}
	if !changes {
		return f, nil
	}
	m.mutated++
	h := m.holding
	m.holding = nil
	return f, h
}

// mutate carries out a call that changes something, or worse.
func (m *memDNS) mutate(ctx context.Context, do func() error) error {
	if trace := httptrace.ContextClientTrace(ctx); trace != nil { // as for an HTTP request
		trace.GotConn(httptrace.GotConnInfo{})
	}
	if m.after != nil {
		defer m.after()
	}
	f, held := m.next(true)
	if held != nil {
		close(held.Caught)
		go func() {
			<-held.Release
			if err := m.Change(do); err != nil {
				held.Arrived <- 409
				return
			}
			held.Arrived <- 200
		}()
		f = providertest.FaultSilent
	}
	switch f {
	case providertest.FaultDropped:
		return &net.OpError{Op: "read", Err: errors.New("connection reset by peer")}
	case providertest.FaultSilent:
		<-ctx.Done()
		return ctx.Err()
	case providertest.Fault500, providertest.FaultPartial:
		return fmt.Errorf("POST https://api.memory.test/?key=%s: internal server error", libDNSSecret)
	case providertest.FaultLost, providertest.Fault502:
		m.Change(do)
		return &net.OpError{Op: "read", Err: errors.New("unexpected EOF")}
	}
	err := m.Change(do)
	if err == nil && f == providertest.NoFault {
		m.Mu.Lock()
		m.taken = append(m.taken, func() error { return m.Change(do) })
		m.Mu.Unlock()
	}
	return err
}

func (m *memDNS) row(rec libdns.Record) providertest.Record {
	rr := rec.RR()
	r := providertest.Record{Name: m.Abs(rr.Name), TTL: int(rr.TTL / time.Second), Type: rr.Type, Data: rr.Data}
	if r.Type == "TXT" {
		r.Data = providertest.Quoted(r.Data)
	}
	return r
}

// own makes a record of a row, of the type that stands for its kind.
func (m *memDNS) own(r providertest.Record) libdns.Record {
	rr := libdns.RR{Name: libdns.RelativeName(r.Name, m.Name), TTL: time.Duration(r.TTL) * time.Second, Type: r.Type, Data: r.Data}
	if r.Type == "TXT" {
		rr.Data = providertest.Unquoted(r.Data)
	}
	if rec, err := rr.Parse(); err == nil {
		return rec
	}
	return rr
}

func (m *memDNS) ListZones(context.Context) ([]libdns.Zone, error) {
	if f, _ := m.next(false); f == providertest.Fault500 {
		return nil, errors.New("internal server error")
	}
	return []libdns.Zone{{Name: "test."}, {Name: m.Name}}, nil
}

func (m *memDNS) GetRecords(ctx context.Context, zone string) ([]libdns.Record, error) {
	if zone != m.Name {
		return nil, fmt.Errorf("no such zone: %s", zone)
	}
	f, _ := m.next(false)
	switch f {
	case providertest.FaultDropped:
		return nil, &net.OpError{Op: "read", Err: errors.New("connection reset by peer")}
	case providertest.FaultSilent:
		<-ctx.Done()
		return nil, ctx.Err()
	case providertest.Fault500:
		return nil, fmt.Errorf("GET https://api.memory.test/?key=%s: internal server error", libDNSSecret)
	case providertest.FaultEmpty:
		return nil, nil
	}
	var out []libdns.Record
	for _, r := range m.Listing(f == providertest.FaultStale) {
		out = append(out, m.own(r))
	}
	if f == providertest.FaultAlien {
		out = append(out, libdns.RR{Name: "@", Type: "WEB", Data: "https://elsewhere.example"}, libdns.RR{Name: "a..b", Type: "A", Data: "no address"})
	}
	return out, nil
}

func (m *memDNS) AppendRecords(ctx context.Context, _ string, recs []libdns.Record) ([]libdns.Record, error) {
	return recs, m.mutate(ctx, func() error {
		for _, rec := range recs {
			if err := m.add(m.row(rec)); err != nil {
				return err
			}
		}
		return nil
	})
}

func (m *memDNS) add(r providertest.Record) error {
	if slices.ContainsFunc(m.Rows, func(o providertest.Record) bool { return o.Name == r.Name && o.Type == r.Type && o.Data == r.Data }) {
		return fmt.Errorf("already there: %s", r.Line())
	}
	if err := cmp.Or(m.refusal(r), m.Conflict(r)); err != nil {
		return err
	}
	m.Put(r)
	return nil
}

func (m *memDNS) SetRecords(ctx context.Context, _ string, recs []libdns.Record) ([]libdns.Record, error) {
	return recs, m.mutate(ctx, func() error {
		for _, rec := range recs {
			r := m.row(rec)
			m.Rows = slices.DeleteFunc(m.Rows, func(o providertest.Record) bool { return o.Name == r.Name && o.Type == r.Type })
		}
		for _, rec := range recs {
			if err := m.add(m.row(rec)); err != nil {
				return err
			}
		}
		return nil
	})
}

func (m *memDNS) DeleteRecords(ctx context.Context, _ string, recs []libdns.Record) ([]libdns.Record, error) {
	var gone []libdns.Record
	err := m.mutate(ctx, func() error {
		gone = nil
		for _, rec := range recs {
			want := m.row(rec)
			if err := m.refusal(want); err != nil {
				return err
			}
			m.Rows = slices.DeleteFunc(m.Rows, func(o providertest.Record) bool {
				same := o.Name == want.Name && (want.Type == "" || o.Type == want.Type) && (want.TTL == 0 || o.TTL == want.TTL) &&
					(rec.RR().Data == "" || o.Data == want.Data)
				if same {
					gone = append(gone, m.own(o))
				}
				return same
			})
		}
		return nil
	})
	return gone, err
}

// The test suite of libdns accepts memDNS as a provider.
func TestLibDNSProvider(t *testing.T) {
	m := newMemDNS(t)
	m.Calm, m.Read = false, true
	libdnstest.NewTestSuite(m, "example.test.").RunTests(t)
}

func TestLibDNSOptions(t *testing.T) {
	if _, err := New(Options{Name: "x", Provider: 7}); err == nil {
		t.Error("a number is no provider")
	}
	type mute struct{ libDNSProvider }
	if _, err := New(Options{Name: "x", Provider: mute{newMemDNS(t)}}); err == nil || !strings.Contains(err.Error(), "zones") {
		t.Errorf("a provider that cannot list its zones: %v", err)
	}
	b, err := New(Options{Name: "x", Provider: mute{newMemDNS(t)}, Zones: []rota.Name{"example.test."}})
	if err != nil {
		t.Fatal(err)
	}
	if z, err := b.Zone(t.Context(), "www.example.test."); err != nil || z != "example.test." {
		t.Errorf("%s, %v", z, err)
	}
}

// rudeDNS is a provider that panics, or ignores the end of its context.
type rudeDNS struct {
	*memDNS
	do atomic.Pointer[func(changes bool)]
}

func (r *rudeDNS) be(do func(changes bool)) { r.do.Store(&do) }

func (r *rudeDNS) GetRecords(ctx context.Context, zone string) ([]libdns.Record, error) {
	(*r.do.Load())(false)
	return r.memDNS.GetRecords(ctx, zone)
}

func (r *rudeDNS) AppendRecords(ctx context.Context, zone string, recs []libdns.Record) ([]libdns.Record, error) {
	(*r.do.Load())(true)
	return r.memDNS.AppendRecords(ctx, zone, recs)
}

// nilDNS lists a nil record.
type nilDNS struct{ *memDNS }

func (nilDNS) GetRecords(context.Context, string) ([]libdns.Record, error) {
	return []libdns.Record{nil}, nil
}

// If a provider panics or does not end in time, only its call fails.
func TestLibDNSPanicsAndHangs(t *testing.T) {
	keys := []rota.Key{www}
	synctest.Test(t, func(t *testing.T) {
		rude := &rudeDNS{memDNS: newMemDNS(t, providertest.Foreign...)}
		rude.be(func(bool) { panic("index out of " + libDNSSecret) })
		b, err := New(Options{Name: "rude", Provider: rude, Secrets: []string{libDNSSecret}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = b.Read(t.Context(), "example.test.", keys)
		if r := provider.ReasonOf(err); r.Code != provider.CodeInternal || r.InDoubt || !strings.Contains(r.Text, "panicked") || strings.Contains(r.Error(), libDNSSecret) {
			t.Errorf("a panic: %+v", r)
		}
		b2, err := New(Options{Name: "nil", Provider: nilDNS{rude.memDNS}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err = b2.Read(t.Context(), "example.test.", keys); provider.ReasonOf(err).Code != provider.CodeInternal {
			t.Errorf("a record that is nil: %v", err)
		}
		rude.be(func(bool) {})
		if err := providertest.Write(t, b); err != nil { // with the test of the module
			t.Fatal(err)
		}
		rude.be(func(changes bool) {
			if changes {
				panic("no")
			}
		})
		err = providertest.Write(t, b, providertest.RRset("www.example.test.", rota.TypeA, 60, "192.0.2.1"))
		if r := provider.ReasonOf(err); err == nil || r.Code != provider.CodeInternal || !r.InDoubt {
			t.Errorf("a panic while it writes: %v", err)
		}

		deaf := make(chan struct{})
		rude.be(func(bool) { <-deaf })
		start := time.Now()
		for range libDNSCalls {
			if _, err = b.Read(t.Context(), "example.test.", keys); provider.ReasonOf(err).Code != provider.CodeUnreachable {
				t.Errorf("a provider that does not heed the end of its time: %v", err)
			}
		}
		if took := time.Since(start); took > libDNSCalls*(libDNSTimeout+libDNSGrace) {
			t.Errorf("took %v", took)
		}
		rude.be(func(bool) { t.Error("the provider was called though as many calls have not ended as may be") })
		if _, err = b.Read(t.Context(), "example.test.", keys); provider.ReasonOf(err).Code != provider.CodeUnreachable || !strings.Contains(err.Error(), "have not ended") {
			t.Errorf("one call more: %v", err)
		}
		rude.be(func(bool) {})
		close(deaf)
		synctest.Wait()
		if _, err = b.Read(t.Context(), "example.test.", keys); err != nil {
			t.Errorf("when all calls have ended: %v", err)
		}
	})
}

// A new TTL applies to the whole RRset, and TXT data does not change.
func TestLibDNSRecords(t *testing.T) {
	m := newMemDNS(t, `www.example.test. 60 IN A 192.0.2.1`, `www.example.test. 60 IN A 192.0.2.2`, `txt.example.test. 60 IN TXT "a \"b\" \\ c"`)
	m.Foreign = nil
	b := m.Backend(t)
	if err := providertest.Write(t, b, providertest.RRset("www.example.test.", rota.TypeA, 120, "192.0.2.1", "192.0.2.2", "192.0.2.3"), providertest.RRset("example.test.", rota.TypeA, 120, "192.0.2.1")); err != nil {
		t.Fatal(err)
	}
	want := []string{"www.example.test. 120 IN A 192.0.2.1", "www.example.test. 120 IN A 192.0.2.2", "www.example.test. 120 IN A 192.0.2.3"}
	if got := providertest.LinesOf(m.Records(""), "www.example.test."); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	have, err := b.Read(t.Context(), "example.test.", []rota.Key{{Name: "txt.example.test.", Type: rota.TypeTXT}})
	if err != nil || len(have.Sets) != 1 || have.Sets[0].Data[0] != `"a \"b\" \\ c"` {
		t.Errorf("%+v, %v", have.Sets, err)
	}
}

func TestConformance(t *testing.T) {
	providertest.Conformance(t, true, func(t testing.TB) providertest.API { return newMemDNS(t, providertest.Foreign...) })
}

func (m *memDNS) AddWithoutTTL(name, address string) {
	m.Edit("", []string{name + " 0 IN A " + address}, nil)
}

func TestAcceptance(t *testing.T) {
	providertest.Acceptance(t, providertest.Target{Kind: Kind, Start: providertest.OnAPI(providertest.WithForeign(newMemDNS)), Without: map[string]string{
		providertest.DefaultTTL: "libdns has no call for the default TTL of a provider",
	}})
}

// webProvider asks a server before each list, with the client that real providers use.
type webProvider struct{ *memDNS }

func (p webProvider) GetRecords(ctx context.Context, zone string) ([]libdns.Record, error) {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+sim.WebHost, nil)
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	a.Body.Close()
	return p.memDNS.GetRecords(ctx, zone)
}

func TestSilentAddressCostsOneCall(t *testing.T) {
	defer func(h *resolve.Hosts, rt http.RoundTripper) { hosts, http.DefaultTransport = h, rt }(hosts, http.DefaultTransport)
	synctest.Test(t, func(t *testing.T) {
		s := sim.NewWebServer(t, http.NotFoundHandler())
		transport := s.Transport(true).Settings
		hosts, http.DefaultTransport = s.Hosts(), transport
		hosts.Configure(transport)
		b, err := New(Options{Name: "web", Provider: webProvider{newMemDNS(t)}})
		if err != nil {
			t.Fatal(err)
		}
		for i, works := range []bool{true, false, true, false, true} {
			if !works {
				s.BreakAddress(sim.NoAnswer)
			}
			if _, err := b.Read(t.Context(), "example.test.", nil); (err == nil) != works {
				t.Errorf("read %d: the error is %v", i, err)
			}
			time.Sleep(time.Second)
		}
	})
}
