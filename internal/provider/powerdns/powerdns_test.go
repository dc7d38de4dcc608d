package powerdns

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) { providertest.Main(m) }

var www = rota.Key{Name: "www.example.test.", Type: rota.TypeA}

// realPowerDNS is a PowerDNS server with a providertest.Front.
type realPowerDNS struct {
	*providertest.Front
	server *peers.NameServer
}

func newRealPowerDNS(t testing.TB) providertest.API {
	var text strings.Builder
	for _, line := range providertest.Foreign {
		text.WriteString(line + "\n")
	}
	s := peers.Start(t, peers.PowerDNS, peers.Config{Zones: []peers.Zone{{Name: "example.test.", Text: text.String()}}})
	u, err := url.Parse(s.API())
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(u)
	carrier := &http.Transport{}
	t.Cleanup(carrier.CloseIdleConnections)
	proxy.Transport = carrier
	return &realPowerDNS{
		Front: &providertest.Front{
			Handler:    proxy,
			Changes:    func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet },
			MaxSilence: 500 * time.Millisecond,
		},
		server: s,
	}
}

func (p *realPowerDNS) Backend(t testing.TB) provider.Backend {
	b, err := New(Options{URL: p.server.API(), Key: providertest.Secret(peers.APIKey), Timeout: time.Minute, Client: p.Front})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (p *realPowerDNS) Secret() string { return peers.APIKey }

func (p *realPowerDNS) Records(zone string) []string {
	return slices.DeleteFunc(p.server.Dump(zone), func(rr string) bool {
		return strings.Contains(rr, " SOA ") || strings.Contains(rr, " ns1."+zone) || strings.HasPrefix(rr, "ns1."+zone)
	})
}

func (p *realPowerDNS) Edit(zone string, add, remove []string) { p.server.Update(zone, remove, add) }

func (p *realPowerDNS) Fail(f providertest.Fault, n int) bool {
	switch f {
	case providertest.FaultEmpty, providertest.FaultLoop, providertest.FaultStale, providertest.FaultPartial, providertest.FaultAlien:
		return false
	}
	return p.Front.Fail(f, n)
}

func TestPowerDNSServer(t *testing.T) {
	t.Parallel()
	providertest.Conformance(t, false, newRealPowerDNS)
}

// The API refuses a star inside a label, which the usual name of a wildcard's ownership record would have.
func TestWildcardWithOwnershipRecord(t *testing.T) {
	t.Parallel()
	server := newRealPowerDNS(t)
	w := publishtest.NewSource(t, publishtest.Service("*.apps.example.test", "192.0.2.1")).Up("192.0.2.1")
	o := providertest.FastOptions(w, server.Backend(t))
	o.Registry = &publish.Registry{}
	providertest.Run(t, o, 1)
	testhelp.Until(t, "the wildcard has its address", func() bool {
		return slices.Contains(server.Records("example.test."), "*.apps.example.test. 30 IN A 192.0.2.1")
	})
}

// A zone that was first written with RFC 2136 has the ownership record with the star, which the API cannot change.
func TestWildcardWithOwnershipRecordFromRFC2136(t *testing.T) {
	t.Parallel()
	server := newRealPowerDNS(t)
	w := publishtest.NewSource(t, publishtest.Service("*.apps.example.test", "192.0.2.1", "192.0.2.2"))
	w.Up("192.0.2.2").Down("192.0.2.1")
	o := providertest.FastOptions(w, server.Backend(t))
	o.Registry = &publish.Registry{}
	const failed, working = "*.apps.example.test. 30 IN A 192.0.2.1", "*.apps.example.test. 30 IN A 192.0.2.2"
	mark := `_rota.a-*.apps.example.test. 30 IN TXT "heritage=external-dns,external-dns/owner=` + o.Owner() + `"`
	server.Edit("example.test.", []string{failed, mark}, nil)
	providertest.Run(t, o, 1)
	testhelp.Until(t, "the wildcard fails over", func() bool {
		records := server.Records("example.test.")
		return slices.Contains(records, working) && !slices.Contains(records, failed)
	})
}

// askAPI speaks to the server as its administrator does.
func (p *realPowerDNS) askAPI(t testing.TB, method, path, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, p.server.API()+"/api/v1/servers/localhost/zones/example.test."+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-API-Key", peers.APIKey)
	a, err := p.Handler.(*httputil.ReverseProxy).Transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	if a.StatusCode/100 != 2 {
		text, _ := io.ReadAll(a.Body)
		t.Fatalf("%s %s: HTTP %d: %s", method, path, a.StatusCode, text)
	}
}

// Without SOA-EDIT-API the secondaries of a zone never see a change, and a note says so. With it the serial grows,
// and they get a NOTIFY at once. A TTL of 0 stays.
func TestPowerDNSSecondaries(t *testing.T) {
	secondary, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer secondary.Close()
	p := newRealPowerDNS(t).(*realPowerDNS)
	p.askAPI(t, http.MethodPut, "", `{"kind": "Master"}`)
	p.askAPI(t, http.MethodPost, "/metadata", `{"kind": "ALSO-NOTIFY", "metadata": ["`+secondary.LocalAddr().String()+`"]}`)
	b := p.Backend(t)
	const zone = rota.Name("example.test.")
	fence := rota.RRset{Name: provider.FenceKey(zone).Name, Type: rota.TypeTXT}
	app := rota.RRset{Name: "app.example.test.", Type: rota.TypeA}
	write := func(data string) {
		t.Helper()
		next, set := provider.Fence{}.Take("test", 1).RRset(zone), rota.RRset{Name: app.Name, Type: app.Type, Data: []string{data}}
		if _, err := b.Write(t.Context(), provider.Batch{Zone: zone, Fence: rota.Change{Old: fence, New: next}, Changes: []rota.Change{{Old: app, New: set}}}); err != nil {
			t.Fatal(err)
		}
		fence, app = next, set
	}
	before := p.server.Serial(string(zone))
	write("192.0.2.1")
	if now := p.server.Serial(string(zone)); now != before {
		t.Errorf("the serial went from %d to %d without SOA-EDIT-API", before, now)
	}
	if said := provider.NotesOf(b, zone); len(said) != 1 || !strings.Contains(said[0], "pdnsutil set-meta example.test SOA-EDIT-API DEFAULT") {
		t.Errorf("it says %q", said)
	}
	p.askAPI(t, http.MethodPut, "", `{"soa_edit_api": "DEFAULT"}`)
	write("192.0.2.2")
	if now := p.server.Serial(string(zone)); now <= before || provider.NotesOf(b, zone) != nil {
		t.Errorf("the serial went from %d to %d with SOA-EDIT-API; it says %q", before, now, provider.NotesOf(b, zone))
	}
	if got := p.server.Lookup("app.example.test.", dns.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
		t.Errorf("app is %q", got)
	}
	secondary.SetReadDeadline(time.Now().Add(30 * time.Second)) // by itself the server looks once a minute
	packet := make([]byte, 512)
	n, _, err := secondary.ReadFrom(packet)
	var m dns.Msg
	if err != nil || m.Unpack(packet[:n]) != nil || m.Opcode != dns.OpcodeNotify {
		t.Errorf("the secondary was told %v, %v", &m, err)
	}
}

// If several writers start from the same fence, the real server accepts only one.
func TestPowerDNSServerRace(t *testing.T) {
	b := newRealPowerDNS(t).Backend(t)
	const zone = rota.Name("example.test.")
	now := rota.RRset{Name: provider.FenceKey(zone).Name, Type: rota.TypeTXT}
	for round := range 10 {
		var g errgroup.Group
		var passed atomic.Int32
		for range 6 {
			g.Go(func() error {
				_, err := b.Write(t.Context(), provider.Batch{Zone: zone, Fence: rota.Change{Old: now, New: provider.Fence{}.Take("test", 1).RRset(zone)}})
				if errors.Is(err, provider.ErrChanged) {
					return nil
				}
				passed.Add(1)
				return err
			})
		}
		if err := g.Wait(); err != nil || passed.Load() != 1 {
			t.Fatalf("round %d: %d writers passed, %v", round, passed.Load(), err)
		}
		have, err := b.Read(t.Context(), zone, []rota.Key{provider.FenceKey(zone)})
		if err != nil {
			t.Fatal(err)
		}
		now = provider.FindRRset(have.Sets, provider.FenceKey(zone))
	}
}

// fakePowerDNS is PowerDNS as its documentation and the real server tell: a PATCH takes its RRsets in their order, a CNAME is refused
// where other data is at that moment and the reverse, and then nothing of the PATCH happens.
type fakePowerDNS struct {
	*providertest.Front
	t testing.TB

	mu     sync.Mutex // guards what follows
	stored []pdnsSet
	listed bool
}

type pdnsSet struct {
	Name       string       `json:"name"`
	Type       string       `json:"type"`
	TTL        int          `json:"ttl"`
	ChangeType string       `json:"changetype,omitempty"`
	Records    []pdnsRecord `json:"records"`
	Comments   []string     `json:"comments"`
}

type pdnsRecord struct {
	Content  string `json:"content"`
	Disabled bool   `json:"disabled"`
}

func newFakePowerDNS(t testing.TB) providertest.API {
	f := &fakePowerDNS{t: t}
	f.Front = &providertest.Front{Handler: f, Changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	f.Edit("example.test.", providertest.Foreign, nil)
	return f
}

func (f *fakePowerDNS) Backend(t testing.TB) provider.Backend {
	b, err := New(Options{URL: "http://127.0.0.1:1/", Key: providertest.Secret(f.Secret()), Client: f.Front})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (f *fakePowerDNS) Secret() string { return "hush-this-is-the-pdns-key" }

func (f *fakePowerDNS) Records(string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []string
	for _, s := range f.stored {
		for _, r := range s.Records {
			out = append(out, fmt.Sprintf("%s %d IN %s %s", s.Name, s.TTL, s.Type, r.Content))
		}
	}
	slices.Sort(out)
	return out
}

func (f *fakePowerDNS) at(stored []pdnsSet, name, kind string) int {
	return slices.IndexFunc(stored, func(s pdnsSet) bool { return s.Name == name && s.Type == kind })
}

func (f *fakePowerDNS) Edit(_ string, add, remove []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, line := range slices.Concat(remove, add) {
		p := strings.SplitN(line, " ", 5)
		ttl, err := strconv.Atoi(p[1])
		if err != nil {
			f.t.Fatal(err)
		}
		at := f.at(f.stored, p[0], p[3])
		if at < 0 {
			f.stored = append(f.stored, pdnsSet{Name: p[0], Type: p[3]})
			at = len(f.stored) - 1
		}
		s := &f.stored[at]
		s.TTL = ttl
		if i < len(remove) {
			s.Records = slices.DeleteFunc(s.Records, func(r pdnsRecord) bool { return r.Content == p[4] })
		} else {
			s.Records = append(s.Records, pdnsRecord{Content: p[4]})
		}
	}
	f.stored = slices.DeleteFunc(f.stored, func(s pdnsSet) bool { return len(s.Records) == 0 })
}

func (f *fakePowerDNS) Fail(k providertest.Fault, n int) bool {
	switch k {
	case providertest.FaultStale, providertest.FaultPartial, providertest.FaultLoop:
		return false // one database, a PATCH is a transaction, and lists have no pages
	}
	return f.Front.Fail(k, n)
}

func (f *fakePowerDNS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	if r.Header.Get("X-API-Key") != f.Secret() {
		f.t.Errorf("a request without its key: %s", r.URL)
	}
	const root = "/api/v1/servers/localhost/zones"
	switch {
	case r.Method == http.MethodGet && r.URL.Path == root:
		fmt.Fprint(w, `[{"name":"`+providertest.UnicodeZone+`."},
			{"name":"`+providertest.UnreadableZone+`."},
			{"id":"other.test.","name":"other.test.","kind":"Slave"},{"id":"example.test.","name":"example.test.","kind":"Native"}]`)
	case r.Method == http.MethodGet && r.URL.Path == root+"/other.test.":
		fmt.Fprint(w, `{"id":"other.test.","name":"other.test.","kind":"Slave","rrsets":[]}`)
	case r.Method == http.MethodGet && r.URL.Path == root+"/example.test.":
		f.listed = true
		sets := slices.Clone(f.stored)
		if f.Playing(providertest.FaultAlien) {
			sets = append(sets, pdnsSet{Name: "x.example.test.", Type: "LUA", TTL: 60, Records: []pdnsRecord{{Content: `A "ifportup()"`}}},
				pdnsSet{Name: "y.example.test.", Type: "A", TTL: 60, Records: []pdnsRecord{{Content: "192.0.2.9", Disabled: true}}})
		}
		if f.Playing(providertest.FaultEmpty) {
			sets = []pdnsSet{}
		}
		json.NewEncoder(w).Encode(map[string]any{"id": "example.test.", "name": "example.test.", "kind": "Native", "rrsets": sets})
	case r.Method == http.MethodPatch && r.URL.Path == root+"/example.test.":
		f.patch(w, r)
	default:
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, "Not Found")
	}
}

func (f *fakePowerDNS) patch(w http.ResponseWriter, r *http.Request) {
	if !f.listed {
		f.t.Error("a write before a list")
	}
	var in struct {
		RRsets []pdnsSet `json:"rrsets"`
	}
	refuse := func(format string, args ...any) {
		w.WriteHeader(http.StatusUnprocessableEntity)
		json.NewEncoder(w).Encode(map[string]string{"error": fmt.Sprintf(format, args...)})
	}
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		refuse("%v", err)
		return
	}
	next := slices.Clone(f.stored)
	for _, s := range in.RRsets {
		if !strings.HasSuffix(s.Name, "example.test.") {
			refuse("RRset %s IN %s: Name is out of zone", s.Name, s.Type)
			return
		}
		at := f.at(next, s.Name, s.Type)
		switch s.ChangeType {
		case "DELETE":
			if at >= 0 {
				next = slices.Delete(next, at, at+1)
			}
		case "REPLACE":
			if slices.ContainsFunc(next, func(o pdnsSet) bool { return o.Name == s.Name && (o.Type == "CNAME") != (s.Type == "CNAME") }) {
				refuse("RRset %s IN %s: Conflicts with pre-existing RRset", s.Name, s.Type)
				return
			}
			s.ChangeType = ""
			if at >= 0 {
				next[at] = s
			} else {
				next = append(next, s)
			}
		default:
			refuse("Changetype not understood")
			return
		}
	}
	f.stored = next
	w.WriteHeader(http.StatusNoContent)
}

func TestConformance(t *testing.T) { providertest.Conformance(t, true, newFakePowerDNS) }

func TestPowerDNSLocked(t *testing.T) {
	f := newFakePowerDNS(t).(*fakePowerDNS)
	f.Front.Fail(providertest.FaultAlien, -1)
	b := f.Backend(t)
	keys := []rota.Key{{Name: "x.example.test.", Type: rota.TypeA}, {Name: "y.example.test.", Type: rota.TypeA}}
	got, err := b.Read(t.Context(), "example.test.", keys)
	if err != nil || got.Blocked["x.example.test."] == nil || got.Blocked["y.example.test."] == nil {
		t.Errorf("read %+v, %v", got, err)
	}
	if _, err := b.Read(t.Context(), "other.test.", keys); provider.ReasonOf(err).Code != provider.CodeNotAuth {
		t.Errorf("a secondary: %v", err)
	}
	if _, err := b.Read(t.Context(), "_odd/.test.", keys); provider.ReasonOf(err).Code != provider.CodeNoZone {
		t.Errorf("no such zone: %v", err)
	}
}

// No client gets a disabled record, so a reading has only the other records of its RRset.
func TestDisabledRecordIsNotServed(t *testing.T) {
	for _, c := range []struct {
		firstOff, secondOff bool
		want                []string
	}{
		{false, false, []string{"192.0.2.1", "192.0.2.2"}},
		{false, true, []string{"192.0.2.1"}},
		{true, true, nil},
	} {
		f := newFakePowerDNS(t).(*fakePowerDNS)
		f.stored = []pdnsSet{{
			Name: www.Name.String(), Type: "A", TTL: 60,
			Records: []pdnsRecord{{"192.0.2.1", c.firstOff}, {"192.0.2.2", c.secondOff}},
		}}
		got, err := f.Backend(t).Read(t.Context(), "example.test.", []rota.Key{www})
		isBlocked := got.Blocked[www.Name] != nil
		if err != nil || !slices.Equal(provider.FindRRset(got.Sets, www).Data, c.want) || isBlocked != c.secondOff {
			t.Errorf("%+v: read %+v, %v", c, got, err)
		}
	}
}

// Variants of zones, which have no DNS name, do not hide the others.
func TestPowerDNSZones(t *testing.T) {
	b, err := New(Options{URL: "http://127.0.0.1:8081", Key: providertest.Secret("k"), Client: providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
		return providertest.Response(r, 200, "application/json", `[{"name": "example.test..inside"}, {"name": "example.test."}]`), nil
	})})
	if err != nil {
		t.Fatal(err)
	}
	if z, err := b.Zone(t.Context(), www.Name); err != nil || z != "example.test." {
		t.Errorf("%s, %v", z, err)
	}
}

func TestPowerDNSID(t *testing.T) {
	for name, want := range map[string]string{".": "=2E", "example.org.": "example.org.", "_tcp.0/25.example.": "=5Ftcp.0=2F25.example."} {
		if got := powerDNSID(name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}

func TestAcceptance(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]providertest.Target{
		"fake":   {Kind: Kind, Start: providertest.OnAPI(newFakePowerDNS), Without: providertest.EachHasTTL()},
		"server": {Kind: Kind, Real: true, Start: onRealPowerDNS, Without: providertest.EachHasTTL()},
	} {
		t.Run(name, func(t *testing.T) { providertest.Acceptance(t, target) })
	}
}

func onRealPowerDNS(t *testing.T) *providertest.DNS {
	d := providertest.OnAPI(newRealPowerDNS)(t)
	d.AddUnknown = func() { d.Edit([]string{providertest.RareRecord}, nil) }
	return d
}
