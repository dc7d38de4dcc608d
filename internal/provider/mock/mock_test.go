package mock

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) { providertest.Main(m) }

// mockState is the state file, read as anybody would.
type mockState struct {
	State   []mockZone
	Counter int
}

func readState(t testing.TB, path string) (s mockState) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &s); err != nil {
		t.Fatal(err)
	}
	return s
}

// without returns a zone's records that are not of these names.
func (z mockZone) without(names ...string) []mockRecord {
	return slices.DeleteFunc(slices.Clone(z.Records), func(r mockRecord) bool { return slices.Contains(names, r.Name) })
}

// The life of a zone under a load balancer, as its state file tells it.
func TestMockJSON(t *testing.T) {
	m, path := newMock(t)
	begin := readState(t, path)
	if begin.Counter != 0 || len(begin.State) != 2 || begin.State[1].Records[0].Value != "192.0.2.77" {
		t.Fatalf("at the start: %+v", begin)
	}
	w := publishtest.NewSource(t)
	o := providertest.FastOptions(w, m)
	o.ReadEvery = 50 * time.Millisecond
	p := providertest.Run(t, o, 1)
	w.Apply(state.Event{Kind: state.EventTick})
	if now := readState(t, path); now.Counter != 0 || !cmp.Equal(now, begin) {
		t.Errorf("with nothing to publish: %+v", now)
	}

	lb := publishtest.Service("zwiebel.schnitzel.org", "50.0.0.1", "75.0.0.1")
	lb.Zone, lb.TTL = "", 60
	w.ChangeSpec(func(s *rota.Spec) { s.Services = []rota.Service{lb} })
	w.Up("50.0.0.1", "75.0.0.1")
	zwiebel := func() (out []mockRecord) {
		for _, r := range readState(t, path).State[1].Records {
			if r.Name == "zwiebel" {
				out = append(out, r)
			}
		}
		return out
	}
	both := []mockRecord{
		{Class: "IN", Name: "zwiebel", TTL: 60, Type: "A", Value: "50.0.0.1"}, {Class: "IN", Name: "zwiebel", TTL: 60, Type: "A", Value: "75.0.0.1"},
	}
	testhelp.Until(t, "two records in order", func() bool { return cmp.Equal(zwiebel(), both) })
	w.Down("75.0.0.1")
	testhelp.Until(t, "one record", func() bool { return cmp.Equal(zwiebel(), both[:1]) })
	w.Up("75.0.0.1")
	testhelp.Until(t, "two records", func() bool { return cmp.Equal(zwiebel(), both) })

	// Somebody wipes the zone.
	m.mu.Lock()
	m.held[1].Records = slices.DeleteFunc(slices.Clone(m.held[1].Records), func(r mockRecord) bool { return r.Name == "zwiebel" || r.Name == "_rota" })
	if err := m.save(); err != nil {
		t.Error(err)
	}
	m.mu.Unlock()
	testhelp.Until(t, "back after a wipe", func() bool { return cmp.Equal(zwiebel(), both) })
	testhelp.Until(t, "settled", func() bool {
		return providertest.Settled(p.Publisher, w.State().At()) && providertest.ReasonCode(p.Publisher) == "" && m.Counter() == 6
	})

	// Foreign zones, foreign records with their order, and every SOA are as they were.
	now := readState(t, path)
	if diff := cmp.Diff(begin.State[0], now.State[0]); diff != "" {
		t.Errorf("the foreign zone changed:\n%s", diff)
	}
	if diff := cmp.Diff(begin.State[1].Records, now.State[1].without("zwiebel", "_rota")); diff != "" {
		t.Errorf("foreign records changed:\n%s", diff)
	}
	if now.State[1].SOA != begin.State[1].SOA {
		t.Errorf("the SOA changed: %+v", now.State[1].SOA)
	}
	if now.Counter != m.Counter() {
		t.Errorf("%d writes are counted in the file, %d in all", now.Counter, m.Counter())
	}
	count := m.Counter()
	for range 3 {
		w.Apply(state.Event{Kind: state.EventTick})
	}
	testhelp.Until(t, "settled", func() bool { return providertest.Settled(p.Publisher, w.State().At()) })
	if m.Counter() != count {
		t.Errorf("%d needless writes", m.Counter()-count)
	}
	// A write that fails counts too.
	p.Stop()
	if _, err := m.Write(t.Context(), provider.Batch{Zone: "schnitzel.org.", Fence: rota.Change{
		Old: provider.Fence{Owner: "x"}.RRset("schnitzel.org."), New: provider.Fence{Owner: "x", Seq: 1}.RRset("schnitzel.org."),
	}}); err != provider.ErrChanged || readState(t, path).Counter != count+1 {
		t.Errorf("a write that fails: %v, counter %d", err, readState(t, path).Counter)
	}
}

func TestMockZones(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"lower case":     {"- {name: a.test, records: [{name: www, ttl: 5, type: a, value: 192.0.2.1}]}", ""},
		"empty list":     {"[]", ""},
		"not a list":     {"zones: 3", "list of zones"},
		"unknown key":    {"- {Name: a.test, Zone: b}", "unknown field"},
		"twice":          {"- {Name: a.test}\n- {Name: A.test.}", "twice"},
		"key twice":      {"- {Name: a.test, Name: b.test}", "already"},
		"bad name":       {"- {Name: a..test}", "empty label"},
		"bad record":     {"- {Name: a.test, Records: [{Name: www, Type: A, Value: nonsense}]}", "not the data"},
		"bad type":       {"- {Name: a.test, Records: [{Name: www, Type: NOPE, Value: x}]}", "unknown record type"},
		"bad owner":      {"- {Name: a.test, Records: [{Name: w..w, Type: A, Value: 192.0.2.1}]}", "empty label"},
		"number as text": {"- {Name: a.test, Records: [{Name: www, Type: A, TTL: soon, Value: 192.0.2.1}]}", "string"},
		"not YAML":       {"\t{", "go-yaml"},
	} {
		_, err := parseMockZones([]byte(c.text))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	dir := t.TempDir()
	if _, err := New(Options{Zones: filepath.Join(dir, "none.yaml")}); err == nil {
		t.Error("a file that is not there is accepted")
	}
	zones := filepath.Join(dir, "zones.yaml")
	if err := os.WriteFile(zones, []byte(mockZones), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := New(Options{Zones: zones, State: filepath.Join(dir, "none", "state.json")}); err == nil {
		t.Error("a state file that cannot be written is accepted")
	}
	if m, err := New(Options{Zones: zones}); err != nil {
		t.Error(err)
	} else if _, err := m.Zone(t.Context(), "www.elsewhere.test."); provider.ReasonOf(err).Code != provider.CodeNoZone {
		t.Errorf("a zone that is not there is %v", err)
	}
}

func TestAcceptance(t *testing.T) {
	t.Parallel()
	const allowsAll = "it is rota's own memory, which has no rights or policies"
	without := map[string]string{
		providertest.RefusedName: allowsAll, providertest.RefusedOwner: allowsAll, providertest.RefusedDeletion: allowsAll,
		providertest.DefaultTTL: "it has no default TTL", providertest.ReplacedTTL: "it has no default TTL",
	}
	for name, target := range map[string]providertest.Target{
		"mock":     {Kind: Kind, Start: providertest.OnStore(providertest.WritesInOneStep(mockStoreWithoutState)), Without: without},
		"mockjson": {Kind: JSONKind, Start: providertest.OnStore(providertest.WritesInOneStep(mockStore)), Without: without},
	} {
		t.Run(name, func(t *testing.T) { providertest.Acceptance(t, target) })
	}
}

func TestConformance(t *testing.T) { providertest.StoreConformance(t, mockStore) }

const mockZones = `
- Name: example.test
  SOA: {MName: ns1.example.test, RName: hostmaster.example.test, Serial: 7, Refresh: 3600, Retry: 600, Expire: 86400, TTL: 30}
  Records:
    - {Class: IN, Name: "", TTL: 300, Type: TXT, Value: "v=spf1 -all"}
    - {Class: IN, Name: "", TTL: 300, Type: MX, Value: mail.example.test, Preference: 10}
    - {Class: IN, Name: mail, TTL: 300, Type: A, Value: 198.51.100.25}
    - {Class: IN, Name: old, TTL: 300, Type: CNAME, Value: mail.example.test}
    - {Class: IN, Name: sub, TTL: 300, Type: NS, Value: ns.elsewhere.test}
    - {Class: IN, Name: www, TTL: 300, Type: TXT, Value: beside our addresses}
- Name: schnitzel.org
  SOA: {MName: ns1, RName: root, Serial: 1, Refresh: 1, Retry: 1, Expire: 1, TTL: 1}
  Records:
    - {Class: IN, Name: first, TTL: 60, Type: A, Value: 192.0.2.77}
    - {Class: IN, Name: last, TTL: 60, Type: A, Value: 192.0.2.78}
`

func newMock(t testing.TB) (m *Backend, state string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "zones.yaml"), []byte(mockZones), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := New(Options{Zones: filepath.Join(dir, "zones.yaml"), State: filepath.Join(dir, "state.json")})
	if err != nil {
		t.Fatal(err)
	}
	return m, filepath.Join(dir, "state.json")
}

func mockStoreWithoutState(t *testing.T) *providertest.Store {
	zones := filepath.Join(t.TempDir(), "zones.yaml")
	if err := os.WriteFile(zones, []byte(mockZones), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := New(Options{Zones: zones})
	if err != nil {
		t.Fatal(err)
	}
	return storeOfMock(t, m)
}

func mockStore(t *testing.T) *providertest.Store {
	m, _ := newMock(t)
	return storeOfMock(t, m)
}

func storeOfMock(t *testing.T, m *Backend) *providertest.Store {
	return &providertest.Store{
		OnlyKnownTypes: true, // its file has no others
		Backend:        func() provider.Backend { return m },
		Records: func() []string {
			m.mu.Lock()
			defer m.mu.Unlock()
			out := []string{}
			for _, e := range m.held[0].records("example.test.") {
				out = append(out, fmt.Sprintf("%s %d IN %s %s", e.Key.Name, e.TTL, e.Key.Type, e.Data))
			}
			slices.Sort(out)
			return out
		},
		Edit: func(remove, add []string) {
			m.mu.Lock()
			defer m.mu.Unlock()
			z := &m.held[0]
			z.Records = slices.DeleteFunc(slices.Clone(z.Records), func(r mockRecord) bool {
				e, _ := r.providerRecord("example.test.")
				return slices.Contains(remove, fmt.Sprintf("%s %d IN %s %s", e.Key.Name, e.TTL, e.Key.Type, e.Data))
			})
			for _, text := range add {
				rr, _ := dns.NewRR(text)
				k := rota.Key{Name: rota.MustParseName(rr.Header().Name), Type: rota.Type(rr.Header().Rrtype)}
				data, _ := provider.RData(rr)
				r, err := mockRecordOf("example.test.", k, rr.Header().Ttl, data)
				if err != nil {
					t.Error(err)
				}
				z.Records = append(z.Records, r)
			}
		},
	}
}
