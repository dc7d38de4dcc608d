package publish

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/miekg/dns"
	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/text"
)

var (
	mockKind = settings.PublisherKind{
		Type: "mock", Unseen: true,
		New: func() settings.Publisher { return &MockOptions{} },
	}
	mockJSONKind = settings.PublisherKind{
		Type: "mockjson", Unseen: true,
		New: func() settings.Publisher { return &MockJSONOptions{} },
	}
)

// MockOptions configure a Mock.
type MockOptions struct {
	Zones string // path of a YAML file: a list of zones, each with Name, SOA and Records
	State string // path of a JSON file with the present zones and the number of writes; empty: none
}

// Keys names the keys of the configuration.
func (o *MockOptions) Keys(k settings.PublisherKeys) {
	k.Path(&o.Zones, "zones", "File with a list of zones to begin with.")
}

func (o *MockOptions) backend(c Common) (Backend, error) {
	m := *o
	if c.OnlyReads { // a new mock would overwrite the state file
		m.State = ""
	}
	return NewMock(m)
}

// MockJSONOptions are MockOptions with a state file.
type MockJSONOptions struct{ MockOptions }

// Keys names the keys of the configuration.
func (o *MockJSONOptions) Keys(k settings.PublisherKeys) {
	o.MockOptions.Keys(k)
	k.Path(&o.State, "state", "File that what was written is kept in.")
}

// Mock is a Backend in memory for tests and for trying out a configuration. At each start it reads its zones again
// from the file.
type Mock struct {
	*apiBackend
	state string

	mu      sync.Mutex // guards what follows
	held    []mockZone
	counter int
}

// mockZone is a zone as the files hold it.
type mockZone struct {
	Name    string
	SOA     mockSOA
	Records []mockRecord
}

// mockSOA is a zone's start of authority. Writes leave it alone.
type mockSOA struct {
	MName, RName                        string
	Serial, Refresh, Retry, Expire, TTL uint32
}

// mockRecord is one record.
type mockRecord struct {
	Class      string
	Name       string // relative to the zone; empty: the zone itself
	TTL        uint32
	Type       string
	Value      string
	Preference uint16 // of an MX record
}

// maxMockFile limits the files of a Mock, in bytes.
const maxMockFile = 64 << 20

// NewMock reads the zones and writes the state file.
func NewMock(o MockOptions) (*Mock, error) {
	text, err := files.ReadRegular(o.Zones, maxMockFile)
	if err != nil {
		return nil, fmt.Errorf("mock: zones: %w", err)
	}
	zones, err := parseMockZones(text)
	if err != nil {
		return nil, fmt.Errorf("mock: zones: %s: %w", o.Zones, err)
	}
	m := &Mock{state: o.State, held: zones}
	m.apiBackend = newAPIBackend((*mockDriver)(m), 0)
	return m, m.save()
}

// parseMockZones reads the list of zones. Keys may be written in any case; unknown ones are errors.
func parseMockZones(text []byte) ([]mockZone, error) {
	var tree any
	if err := yaml.Load(text, &tree, yaml.WithUniqueKeys()); err != nil {
		return nil, err
	}
	plain, err := json.Marshal(tree)
	if err != nil {
		return nil, fmt.Errorf("want a list of zones: %w", err)
	}
	var zones []mockZone
	d := json.NewDecoder(bytes.NewReader(plain))
	d.DisallowUnknownFields()
	if err := d.Decode(&zones); err != nil {
		return nil, fmt.Errorf("want a list of zones with Name, SOA and Records: %w", err)
	}
	seen := map[rota.Name]bool{}
	for _, z := range zones {
		n, err := rota.ParseName(z.Name)
		if err != nil {
			return nil, fmt.Errorf("zone: %w", err)
		}
		if seen[n] {
			return nil, fmt.Errorf("zone %s is there twice", n.Short())
		}
		seen[n] = true
		for _, r := range z.Records {
			if _, err := r.providerRecord(n); err != nil {
				return nil, fmt.Errorf("zone %s: %w", n.Short(), err)
			}
		}
	}
	return zones, nil
}

// providerRecord is the record in the form of rota.RRset.
func (r mockRecord) providerRecord(zone rota.Name) (providerRecord, error) {
	name := zone
	if r.Name != "" && r.Name != "@" {
		var err error
		if name, err = rota.ParseName(strings.TrimSuffix(r.Name, ".") + "." + strings.TrimPrefix(string(zone), ".")); err != nil {
			return providerRecord{}, err
		}
	}
	t, ok := dns.StringToType[strings.ToUpper(r.Type)]
	if !ok {
		return providerRecord{}, fmt.Errorf("%s: unknown record type %q", name.Short(), r.Type)
	}
	text := r.Value
	if t == dns.TypeMX {
		text = strconv.Itoa(int(r.Preference)) + " " + dns.Fqdn(text)
	}
	data, err := canonical(rota.Type(t), text)
	if err != nil {
		return providerRecord{}, fmt.Errorf("%s: %w", name.Short(), err)
	}
	return providerRecord{Key: rota.Key{Name: name, Type: rota.Type(t)}, TTL: r.TTL, Data: data}, nil
}

// mockRecordOf is the reverse of entry.
func mockRecordOf(zone rota.Name, k rota.Key, ttl uint32, data string) (mockRecord, error) {
	r := mockRecord{Class: "IN", Type: dns.Type(k.Type).String(), TTL: ttl, Value: data}
	if k.Name != zone {
		r.Name = strings.TrimSuffix(strings.TrimSuffix(string(k.Name), string(zone)), ".")
	}
	switch k.Type {
	case rota.TypeTXT:
		var err error
		r.Value, err = plainTXT(data)
		return r, err
	case rota.TypeMX:
		preference, value, _ := strings.Cut(data, " ")
		n, err := strconv.ParseUint(preference, 10, 16)
		r.Preference, r.Value = uint16(n), value
		return r, err
	}
	return r, nil
}

// Counter returns how many writes there were, the refused ones included.
func (m *Mock) Counter() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counter
}

// Write counts, and shows the outcome in the state file.
func (m *Mock) Write(ctx context.Context, b Batch) (int, error) {
	n, err := m.apiBackend.Write(ctx, b)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counter++
	if serr := m.save(); serr != nil && err == nil {
		err = &Reason{
			Code: CodeServfail, Transient: true, InDoubt: true, Text: text.CleanReason("the state file cannot be written: %v", serr),
			Advice: "check publish.….state: the directory must exist and be writable",
		}
	}
	return n, err
}

// save replaces the state file. The caller holds mu, or no other goroutine uses the mock yet.
func (m *Mock) save() error {
	if m.state == "" {
		return nil
	}
	text, err := json.MarshalIndent(struct {
		State   []mockZone
		Counter int
	}{m.held, m.counter}, "", "  ")
	if err != nil {
		return err
	}
	next := m.state + ".new"
	if err := os.WriteFile(next, append(text, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(next, m.state)
}

// mockDriver is Mock as the apiBackend sees it.
type mockDriver Mock

func (m *mockDriver) capabilities() Capabilities {
	return Capabilities{Fence: FenceServer, Atomic: true}
}

func (m *mockDriver) zones(context.Context) ([]rota.Name, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []rota.Name
	for _, z := range m.held {
		out = append(out, rota.MustParseName(z.Name)) // parseMockZones has
	}
	return out, nil
}

// at returns the index of a zone. The caller holds mu.
func (m *mockDriver) at(zone rota.Name) (int, error) {
	i := slices.IndexFunc(m.held, func(z mockZone) bool { return rota.MustParseName(z.Name) == zone })
	if i < 0 {
		return 0, &Reason{Code: CodeNoZone, Zone: zone, Text: "the mock does not hold the zone", Advice: "add it to publish.….zones"}
	}
	return i, nil
}

func (m *mockDriver) list(_ context.Context, zone rota.Name, _ []rota.Name) ([]providerRecord, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i, err := m.at(zone)
	if err != nil {
		return nil, err
	}
	return m.held[i].records(zone), nil
}

func (z mockZone) records(zone rota.Name) []providerRecord {
	var out []providerRecord
	for _, r := range z.Records {
		if e, err := r.providerRecord(zone); err == nil && (r.Class == "" || strings.EqualFold(r.Class, "IN")) {
			out = append(out, e)
		}
	}
	return out
}

// commit keeps the order of the records and adds new ones at the end.
func (m *mockDriver) commit(_ context.Context, b Batch, _ []providerRecord) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	i, err := m.at(b.Zone)
	if err != nil {
		return err
	}
	if err := checkUnchanged(b, m.held[i].records(b.Zone)); err != nil {
		return err
	}
	records := slices.Clone(m.held[i].Records)
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		missing := slices.Clone(c.New.Data)
		stays := records[:0]
		for _, r := range records {
			e, err := r.providerRecord(b.Zone)
			if err == nil && e.Key == c.Key() {
				at := slices.Index(missing, e.Data)
				if at < 0 {
					continue
				}
				missing = slices.Delete(missing, at, at+1)
				r.TTL = c.New.TTL
			}
			stays = append(stays, r)
		}
		records = stays
		for _, data := range missing {
			r, err := mockRecordOf(b.Zone, c.Key(), c.New.TTL, data)
			if err != nil {
				return &Reason{Code: CodeUnsupported, Zone: b.Zone, Name: c.Key().Name, Text: text.CleanReason("%v", err), Advice: "see the data of the record"}
			}
			records = append(records, r)
		}
	}
	m.held[i].Records = records
	return nil
}
