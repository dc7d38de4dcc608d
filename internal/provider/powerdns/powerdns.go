// Package powerdns publishes records through the HTTP API of the PowerDNS Authoritative Server. One PATCH is one
// transaction, which version bits protect.
package powerdns

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type powerdns.
var Kind = settings.PublisherKind{
	Type: "powerdns", AloneReadGap: provider.ServerReadGap,
	New: func() settings.Publisher { return &Options{Server: powerDNSServer} },
}

// powerDNSServer is the id of the server in its own API.
const powerDNSServer = "localhost"

// Options say how a PowerDNS Authoritative Server's HTTP API is reached. URL and Key must be set.
type Options struct {
	URL     string        // of the server, as in http://127.0.0.1:8081
	Key     text.Secret   // the server's api-key
	Server  string        // its id; empty: powerDNSServer
	Timeout time.Duration // of one request; 0: 15 seconds
	Proxy   text.Secret   // see rest.UseProxy

	Client http.RoundTripper
}

// Host returns the server that has the API.
func (o *Options) Host() string {
	u, err := url.Parse(o.URL)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Token(&o.Key)
	k.Text(&o.Server, "server_id", settings.Optional, "")
	k.Zones()
}

// Open returns the backend with these options.
func (o *Options) Open(provider.Common) (provider.Backend, error) { return New(*o) }

// New returns a Backend for the HTTP API of PowerDNS. One PATCH is one transaction, and version bits make
// sure that it is applied at most once. The server needs a storage backend with transactions.
func New(o Options) (provider.Backend, error) {
	key := o.Key.Reveal()
	if key == "" {
		return nil, errors.New("the PowerDNS API needs a token: the api-key of the server")
	}
	base := strings.TrimSuffix(strings.TrimSuffix(o.URL, "/"), "/api/v1")
	r, err := rest.NewClient(rest.Options{
		BaseURL: base, Secrets: []string{key}, Timeout: o.Timeout, Transport: o.Client, Proxy: o.Proxy, Explain: explainPowerDNS,
		Auth: func(r *http.Request) { r.Header.Set("X-API-Key", key) },
	})
	if err != nil {
		return nil, err
	}
	d := &driver{rest: r, root: "/api/v1/servers/" + powerDNSID(cmp.Or(o.Server, powerDNSServer)) + "/zones", seen: map[rota.Name]powerDNSSeen{}}
	return rest.NewBackend(d, 0), nil
}

// driver calls the API.
type driver struct {
	rest *rest.Client
	root string // path of the zones

	mu   sync.Mutex // guards what follows
	seen map[rota.Name]powerDNSSeen
}

// powerDNSSeen has settings of a zone that its secondaries depend on.
type powerDNSSeen struct {
	primary bool // the server sends NOTIFY
	still   bool // the serial stays the same after a write
}

// powerDNSZone is a zone as the API shows it: without rrsets in the list of zones.
type powerDNSZone struct {
	ID         string          `json:"id"`
	Name       string          `json:"name"`
	Kind       string          `json:"kind"`
	SOAEdit    string          `json:"soa_edit"`
	SOAEditAPI *string         `json:"soa_edit_api"`
	RRsets     []powerDNSRRset `json:"rrsets"`
}

type powerDNSRRset struct {
	Name       string           `json:"name"`
	Type       string           `json:"type"`
	ChangeType string           `json:"changetype,omitempty"` // of a PATCH
	TTL        *uint32          `json:"ttl,omitempty"`        // nil: of an RRset that goes
	Records    []powerDNSRecord `json:"records,omitempty"`
}

type powerDNSRecord struct {
	Content  string `json:"content"`
	Disabled bool   `json:"disabled"`
}

func (*driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceServer, Atomic: true, Batch: 1000, RefusesStarInLabel: true}
}

func (d *driver) Zones(ctx context.Context) ([]rota.Name, error) {
	var list []powerDNSZone
	if err := d.rest.Get(ctx, d.root, map[string][]string{"dnssec": {"false"}}, &list); err != nil {
		return nil, err
	}
	if list == nil {
		return nil, d.rest.Malformed(false, "the answer has no list of zones")
	}
	var out []rota.Name
	for _, z := range list {
		if z.Name == "" {
			return nil, d.rest.Malformed(false, "a zone without a name")
		}
		if n, err := rest.ParseName(z.Name); err == nil { // ignore variants of zones, such as example.org..inside
			out = append(out, n)
		}
	}
	return out, nil
}

func (d *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	var z powerDNSZone
	if err := d.rest.Get(ctx, d.root+"/"+powerDNSID(zone.String()), nil, &z); err != nil {
		return nil, err
	}
	if n, err := rest.ParseName(z.Name); err != nil || n != zone {
		return nil, d.rest.Malformed(false, "asked for %s, the answer is about another zone", zone.Short())
	}
	if z.RRsets == nil {
		return nil, d.rest.Malformed(false, "the answer has no list of records")
	}
	switch strings.ToLower(z.Kind) {
	case "slave", "secondary", "consumer":
		return nil, &provider.Reason{
			Code: provider.CodeNotAuth, Zone: zone, Server: d.rest.Server, Text: "the zone is a secondary there, so records cannot be written",
			Advice: "publish to the zone's primary",
		}
	}
	d.look(zone, &z)
	var out []rest.Record
	for _, s := range z.RRsets {
		if s.Name == "" {
			return nil, d.rest.Malformed(false, "a record without a name")
		}
		n, err := rest.ParseName(s.Name)
		if err != nil {
			continue // no service can have such a name
		}
		for _, r := range s.Records {
			e := rest.NewRecord(n, s.Type, *cmp.Or(s.TTL, new(uint32)), r.Content)
			if r.Disabled {
				e.Disabled = true
				e.Locked = "is disabled, and writing beside it would delete it"
			}
			out = append(out, e)
		}
	}
	return out, nil
}

func (d *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	var patch powerDNSZonePatch
	for _, c := range rest.WithVersionBits(b, held) {
		s := powerDNSRRset{Name: c.Key().Name.String(), Type: provider.Mnemonic(c.Key().Type), ChangeType: "DELETE"}
		if len(c.New.Data) > 0 {
			s.ChangeType, s.TTL = "REPLACE", &c.New.TTL
		}
		for _, data := range c.New.Data {
			s.Records = append(s.Records, powerDNSRecord{Content: data})
		}
		patch.RRsets = append(patch.RRsets, s)
	}
	if err := d.rest.Do(ctx, http.MethodPatch, d.root+"/"+powerDNSID(b.Zone.String()), patch, nil); err != nil {
		return rest.AsErrChanged(err)
	}
	d.mu.Lock()
	seen := d.seen[b.Zone]
	d.mu.Unlock()
	if seen.primary && !seen.still {
		go d.notify(context.WithoutCancel(ctx), b.Zone)
	}
	return nil
}

// notify makes the server send a NOTIFY at once (RFC 1996). Its errors are ignored, because the server itself looks
// for changed zones every minute.
func (d *driver) notify(ctx context.Context, zone rota.Name) {
	_ = d.rest.Do(ctx, http.MethodPut, d.root+"/"+powerDNSID(zone.String())+"/notify", nil, nil)
}

// look stores the settings of a zone for notes.
func (d *driver) look(zone rota.Name, z *powerDNSZone) {
	var seen powerDNSSeen
	switch strings.ToLower(z.Kind) {
	case "master", "primary", "producer":
		seen.primary = true
	}
	// With EPOCH the server answers with the time as serial.
	seen.still = z.SOAEditAPI != nil && *z.SOAEditAPI == "" && !strings.EqualFold(z.SOAEdit, "EPOCH")
	d.mu.Lock()
	d.seen[zone] = seen
	d.mu.Unlock()
}

// FixedSerial says whether the zone lacks SOA-EDIT-API. That setting takes effect only with the next write, so the cure
// also raises the serial for the changes that the secondaries have already missed.
func (d *driver) FixedSerial(zone rota.Name) provider.FixedSerial {
	d.mu.Lock()
	defer d.mu.Unlock()
	seen := d.seen[zone]
	if !seen.still {
		return provider.FixedSerial{}
	}
	const cure = "PowerDNS has no SOA-EDIT-API for the zone; run once: " +
		"`pdnsutil set-meta %[1]s SOA-EDIT-API DEFAULT && pdnsutil increase-serial %[1]s`"
	return provider.FixedSerial{Cure: fmt.Sprintf(cure, zone.Short()), IsPrimary: seen.primary}
}

// Notes returns a warning if secondaries cannot see changes.
func (d *driver) Notes(zone rota.Name) []string {
	if s := d.FixedSerial(zone); s.IsPrimary {
		return []string{provider.FixedSerialText + ": " + s.Cure}
	}
	return nil
}

// powerDNSZonePatch is the body of a PATCH. The server takes the RRsets in their order.
type powerDNSZonePatch struct {
	RRsets []powerDNSRRset `json:"rrsets"`
}

// powerDNSID writes a name as the API has it in paths.
func powerDNSID(name string) string {
	if name == "." {
		return "=2E"
	}
	var b strings.Builder
	for i := range len(name) {
		switch c := name[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '-':
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, "=%02X", c)
		}
	}
	return b.String()
}

func explainPowerDNS(a *rest.Answer) *provider.Reason {
	var body struct {
		Error string `json:"error"`
	}
	if json.Unmarshal(a.Body, &body) != nil || body.Error == "" {
		return nil
	}
	r := &provider.Reason{Text: "the server says: " + body.Error}
	low := strings.ToLower(body.Error)
	switch {
	case a.Status == http.StatusUnprocessableEntity && strings.Contains(low, "conflicts with"):
		r.Code = rest.CodeCNAMEConflict
	case strings.Contains(low, "could not find domain"):
		r.Code = provider.CodeNoZone
	case strings.Contains(low, "is out of zone"):
		r.Code = provider.CodeNotZone
	case a.Status == http.StatusRequestEntityTooLarge:
		r.Code = provider.CodeTooLarge
	}
	return r
}
