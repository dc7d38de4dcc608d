// Package mock has the publishers mock and mockjson. They keep their zones in memory or in a file, so that rota can be
// tried without a name server.
package mock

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

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/text"
)

// The types mock and mockjson.
var (
	Kind = settings.PublisherKind{
		Type: "mock", Unseen: true,
		New: func() settings.Publisher { return &Options{} },
	}
	JSONKind = settings.PublisherKind{
		Type: "mockjson", Unseen: true,
		New: func() settings.Publisher { return &JSONOptions{} },
	}
)

// Options configure a Mock.
type Options struct {
	Zones string // path of a YAML file: a list of zones, each with Name, SOA and Records
	State string // path of a JSON file with the present zones and the number of writes; empty: none
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.Path(&o.Zones, "zones", "File with a list of zones to begin with.")
}

// Open returns the backend with these options.
func (o *Options) Open(c provider.Common) (provider.Backend, error) {
	m := *o
	if c.OnlyReads { // a new mock would overwrite the state file
		m.State = ""
	}
	return New(m)
}

// JSONOptions are Options with a state file.
type JSONOptions struct{ Options }

// Keys names the keys of the configuration.
func (o *JSONOptions) Keys(k settings.PublisherKeys) {
	o.Options.Keys(k)
	k.Path(&o.State, "state", "File that what was written is kept in.")
}

// Backend keeps zones in memory, for tests and for trying out a configuration. At each start it reads its zones again
// from the file.
type Backend struct {
	*rest.Backend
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

// New reads the zones and writes the state file.
func New(o Options) (*Backend, error) {
	text, err := files.ReadRegular(o.Zones, maxMockFile)
	if err != nil {
		return nil, fmt.Errorf("mock: zones: %w", err)
	}
	zones, err := parseMockZones(text)
	if err != nil {
		return nil, fmt.Errorf("mock: zones: %s: %w", o.Zones, err)
	}
	m := &Backend{state: o.State, held: zones}
	m.Backend = rest.NewBackend(&driver{m}, 0)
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
func (r mockRecord) providerRecord(zone rota.Name) (rest.Record, error) {
	name := zone
	if r.Name != "" && r.Name != "@" {
		var err error
		if name, err = rota.ParseName(strings.TrimSuffix(r.Name, ".") + "." + strings.TrimPrefix(string(zone), ".")); err != nil {
			return rest.Record{}, err
		}
	}
	t, ok := dns.StringToType[strings.ToUpper(r.Type)]
	if !ok {
		return rest.Record{}, fmt.Errorf("%s: unknown record type %q", name.Short(), r.Type)
	}
	text := r.Value
	if t == dns.TypeMX {
		text = strconv.Itoa(int(r.Preference)) + " " + dns.Fqdn(text)
	}
	data, err := rest.Canonical(rota.Type(t), text)
	if err != nil {
		return rest.Record{}, fmt.Errorf("%s: %w", name.Short(), err)
	}
	return rest.Record{Key: rota.Key{Name: name, Type: rota.Type(t)}, TTL: r.TTL, Data: data}, nil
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
		r.Value, err = provider.PlainTXT(data)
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
func (m *Backend) Counter() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counter
}

// Write counts, and shows the outcome in the state file.
func (m *Backend) Write(ctx context.Context, b provider.Batch) (int, error) {
	n, err := m.Backend.Write(ctx, b)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counter++
	if serr := m.save(); serr != nil && err == nil {
		err = &provider.Reason{
			Code: provider.CodeServfail, Transient: true, InDoubt: true, Text: text.CleanReason("the state file cannot be written: %v", serr),
			Advice: "check publish.….state: the directory must exist and be writable",
		}
	}
	return n, err
}

// save replaces the state file. The caller holds mu, or no other goroutine uses the mock yet.
func (m *Backend) save() error {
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

// driver is the rest.Driver of a Backend.
type driver struct{ mock *Backend }

func (*driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceServer, Atomic: true}
}

func (d *driver) Zones(context.Context) ([]rota.Name, error) {
	m := d.mock
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []rota.Name
	for _, z := range m.held {
		out = append(out, rota.MustParseName(z.Name)) // parseMockZones has
	}
	return out, nil
}

// at returns the index of a zone. The caller holds mu.
func (m *Backend) at(zone rota.Name) (int, error) {
	i := slices.IndexFunc(m.held, func(z mockZone) bool { return rota.MustParseName(z.Name) == zone })
	if i < 0 {
		return 0, &provider.Reason{Code: provider.CodeNoZone, Zone: zone, Text: "the mock does not hold the zone", Advice: "add it to publish.….zones"}
	}
	return i, nil
}

func (d *driver) List(_ context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	m := d.mock
	m.mu.Lock()
	defer m.mu.Unlock()
	i, err := m.at(zone)
	if err != nil {
		return nil, err
	}
	return m.held[i].records(zone), nil
}

func (z mockZone) records(zone rota.Name) []rest.Record {
	var out []rest.Record
	for _, r := range z.Records {
		if e, err := r.providerRecord(zone); err == nil && (r.Class == "" || strings.EqualFold(r.Class, "IN")) {
			out = append(out, e)
		}
	}
	return out
}

// Commit keeps the order of the records and adds new ones at the end.
func (d *driver) Commit(_ context.Context, b provider.Batch, _ []rest.Record) error {
	m := d.mock
	m.mu.Lock()
	defer m.mu.Unlock()
	i, err := m.at(b.Zone)
	if err != nil {
		return err
	}
	if err := rest.CheckUnchanged(b, m.held[i].records(b.Zone)); err != nil {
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
				return &provider.Reason{Code: provider.CodeUnsupported, Zone: b.Zone, Name: c.Key().Name, Text: text.CleanReason("%v", err), Advice: "see the data of the record"}
			}
			records = append(records, r)
		}
	}
	m.held[i].Records = records
	return nil
}
