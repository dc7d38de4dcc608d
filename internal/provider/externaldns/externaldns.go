// Package externaldns publishes records through a webhook provider of external-dns. The protocol lists all zones
// together, and replaces RRsets without a condition.
package externaldns

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type external-dns-webhook.
var Kind = settings.PublisherKind{
	Type: "external-dns-webhook", Lacks: []rota.Type{rota.TypeHTTPS},
	New: func() settings.Publisher { return &Options{Timeout: provider.CommandTimeout} },
}

// Options say where a webhook provider of external-dns is. URL must be set.
type Options struct {
	URL     string            // such as http://127.0.0.1:8888
	Zones   []rota.Name       // empty: the domains that the provider names when it is asked
	Timeout time.Duration     // of one request; 0: 15 seconds
	Proxy   text.Secret       // see rest.UseProxy
	Client  http.RoundTripper // nil: the network
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Timeout(&o.Timeout)
	k.Zones()
}

// Open returns the backend with these options.
func (o *Options) Open(c provider.Common) (provider.Backend, error) {
	x := *o
	x.Zones = c.Zones
	return New(x)
}

// driver is the client of external-dns' webhook protocol. It changes whole RRsets, and has no condition on what it
// replaces.
type driver struct {
	rest   *rest.Client
	served []rota.Name
	lists  *rest.SharedList[[]json.RawMessage] // of endpoints

	mu     sync.Mutex // guards what follows
	forced map[rota.Key]uint32
}

// externalDNSMedia is the protocol's media type, with its version.
const externalDNSMedia = "application/external.dns.webhook+json;version=1"

// New returns a Backend that writes through a webhook provider of external-dns.
func New(o Options) (provider.Backend, error) {
	r, err := rest.NewClient(rest.Options{BaseURL: o.URL, Proxy: o.Proxy, Media: externalDNSMedia, Timeout: o.Timeout, Transport: o.Client})
	if err != nil {
		return nil, err
	}
	lists := rest.NewSharedList(func(ctx context.Context) (endpoints []json.RawMessage, err error) {
		err = r.Get(ctx, "/records", nil, &endpoints) // null is a list without elements, as Go writes one
		return endpoints, err
	})
	return rest.NewBackend(&driver{rest: r, served: o.Zones, lists: lists, forced: map[rota.Key]uint32{}}, rest.DefaultSettle), nil
}

func (x *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{
		Fence: provider.FenceCompare, Unordered: true, Batch: 500, Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypeSRV},
		ReadsByScript: true,
	}
}

// externalDNSEndpoint is an RRset in the protocol.
type externalDNSEndpoint struct {
	Name       string            `json:"dnsName"`
	Targets    []string          `json:"targets"`
	Type       string            `json:"recordType"`
	Identifier string            `json:"setIdentifier,omitempty"`
	TTL        int64             `json:"recordTTL,omitempty"` // absent: the provider's
	Labels     map[string]string `json:"labels,omitempty"`
	Specific   []struct {
		Name  string `json:"name"`
		Value string `json:"value"`
	} `json:"providerSpecific,omitempty"`
}

func (e *externalDNSEndpoint) key() (rota.Key, error) {
	n, err := rest.ParseName(e.Name)
	return rota.Key{Name: n, Type: rest.NewRecord(n, e.Type, 0, "").Key.Type}, err
}

// Zones asks the provider for its domains. The protocol requires this request first.
func (x *driver) Zones(ctx context.Context) ([]rota.Name, error) {
	var filter struct {
		Include []string `json:"include"`
	}
	if err := x.rest.Get(ctx, "/", nil, &filter); err != nil {
		return nil, err
	}
	if len(x.served) > 0 {
		return x.served, nil
	}
	var out []rota.Name
	for _, text := range filter.Include {
		// A leading dot means names below only, which is no zone.
		if n, err := rest.ParseName(text); err == nil && !strings.HasPrefix(text, ".") {
			out = append(out, n)
		}
	}
	if len(out) == 0 {
		return nil, &provider.Reason{
			Code: provider.CodeNoZone, Server: x.rest.Server, Text: "the provider does not say which zones it serves", Advice: "name them in the configuration of the publisher",
		}
	}
	return out, nil
}

func (x *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	endpoints, err := x.lists.Get(ctx, zone)
	if err != nil {
		return nil, err
	}
	var out []rest.Record
	for _, raw := range endpoints {
		var e externalDNSEndpoint
		if err := json.Unmarshal(raw, &e); err != nil {
			return nil, x.rest.Malformed(false, "a record cannot be read: %v", err)
		}
		k, err := e.key()
		if err != nil || !k.Name.In(zone) {
			continue // not a name that rota writes
		}
		locked := ""
		switch {
		case e.Identifier != "":
			locked = text.CleanReason("is one of several that share the name (set identifier %s)", e.Identifier)
		case k.Type == rota.TypeCNAME && len(e.Targets) > 1:
			locked = "has several targets"
		}
		for _, p := range e.Specific {
			if p.Name == "alias" && p.Value == "true" {
				locked = "is an alias of the provider's own kind"
			}
		}
		x.mu.Lock()
		forced, ok := x.forced[k]
		x.mu.Unlock()
		for _, target := range e.Targets {
			r := rest.NewRecord(k.Name, e.Type, uint32(min(max(e.TTL, 0), 1<<31-1)), target)
			r.ID = string(raw)
			r.AnyTTL = ok && r.TTL == forced
			if locked != "" {
				r.Locked = locked
			}
			out = append(out, r)
		}
	}
	if !slices.ContainsFunc(out, func(r rest.Record) bool { return rest.ShowsStoredTTL(zone, r) }) {
		for i := range out {
			out[i].AnyTTL = out[i].AnyTTL || out[i].TTL == 0
		}
	}
	return out, nil
}

func (x *driver) ListedAt(zone rota.Name) time.Time { return x.lists.ListedAt(zone) }

// externalDNSChanges are the changes to apply. Both lists of an update have the same order.
type externalDNSChanges struct {
	Create []json.RawMessage `json:"create,omitempty"`
	Old    []json.RawMessage `json:"updateOld,omitempty"`
	New    []json.RawMessage `json:"updateNew,omitempty"`
	Delete []json.RawMessage `json:"delete,omitempty"`
}

// Commit writes the fence, checks that it is the only one, and then writes the changes.
func (x *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	fence, err := x.changes(ctx, []rota.Change{b.Fence}, held)
	if err != nil {
		return err
	}
	remaining, err := x.changes(ctx, b.Changes, held)
	if err != nil {
		return err
	}
	if err := x.rest.Do(ctx, http.MethodPost, "/records", fence, nil); err != nil {
		return err
	}
	var stands []string
	shown, err := rest.WaitForList(ctx, rest.DefaultSettle, func() (bool, error) {
		now, err := x.List(ctx, b.Zone, nil)
		stands = rest.SortedData(slices.DeleteFunc(now, func(e rest.Record) bool { return e.Key != b.Fence.Key() }))
		return !slices.Equal(stands, b.Fence.Old.Data), err
	})
	switch {
	case err != nil:
		return provider.InDoubt(err)
	case !shown:
		return provider.InDoubt(provider.FenceNotApplied(b.Zone))
	case !slices.Equal(stands, b.Fence.New.Data):
		return provider.ErrChanged
	}
	if len(b.Changes) == 0 {
		return nil
	}
	if err := x.rest.Do(ctx, http.MethodPost, "/records", remaining, nil); err != nil {
		return provider.InDoubt(err)
	}
	return nil
}

// changes converts changes into the format of the protocol. The provider first adjusts the new endpoints.
func (x *driver) changes(ctx context.Context, changes []rota.Change, held []rest.Record) (externalDNSChanges, error) {
	var out externalDNSChanges
	var wanted []externalDNSEndpoint
	at := map[rota.Key]int{} // of a key in wanted
	olds := make([]json.RawMessage, len(changes))
	for i, c := range changes {
		var err error
		if olds[i], err = x.oldEndpoint(c.Key(), held); err != nil {
			return out, err
		}
		if len(c.New.Data) > 0 {
			e, err := x.endpoint(c, olds[i])
			if err != nil {
				return out, err
			}
			at[c.Key()] = len(wanted)
			wanted = append(wanted, e)
		}
	}
	adjusted, err := x.adjust(ctx, wanted)
	if err != nil {
		return out, err
	}
	for n, c := range changes {
		i, stays := at[c.Key()]
		switch old := olds[n]; {
		case stays && old != nil:
			out.Old, out.New = append(out.Old, old), append(out.New, adjusted[i])
		case stays:
			out.Create = append(out.Create, adjusted[i])
		case old != nil:
			out.Delete = append(out.Delete, old)
		}
	}
	return out, nil
}

// oldEndpoint returns an RRset as one endpoint, or nil if it does not exist. Some providers list an endpoint for each
// record, but take one in delete for all records of its name and type. So the first endpoint gets the targets of all.
func (x *driver) oldEndpoint(k rota.Key, held []rest.Record) (json.RawMessage, error) {
	var listed, targets []string
	var first map[string]json.RawMessage // with the fields that rota does not know
	for _, r := range held {
		if r.Key != k || slices.Contains(listed, r.ID) {
			continue
		}
		var e externalDNSEndpoint
		err := json.Unmarshal([]byte(r.ID), &e)
		if err == nil && first == nil {
			err = json.Unmarshal([]byte(r.ID), &first)
		}
		if err != nil {
			return nil, x.rest.Malformed(false, "a record cannot be read: %v", err)
		}
		listed, targets = append(listed, r.ID), append(targets, e.Targets...)
	}
	if first == nil {
		return nil, nil
	}
	var err error
	if first["targets"], err = json.Marshal(targets); err != nil {
		return nil, err
	}
	return json.Marshal(first)
}

// endpoint returns the new endpoint of an RRset. Labels and properties from others stay.
func (x *driver) endpoint(c rota.Change, old json.RawMessage) (e externalDNSEndpoint, _ error) {
	if old != nil {
		if err := json.Unmarshal(old, &e); err != nil {
			return e, x.rest.Malformed(false, "a record cannot be read: %v", err)
		}
	}
	e.Name, e.Type, e.TTL, e.Targets = c.Key().Name.Short(), provider.Mnemonic(c.Key().Type), int64(c.New.TTL), nil
	for _, data := range c.New.Data {
		if e.Type == "CNAME" {
			data = strings.TrimSuffix(data, ".")
		}
		e.Targets = append(e.Targets, data)
	}
	return e, nil
}

// adjust lets the provider adjust endpoints, and returns them in the same order. The provider may set a TTL and its
// own properties, but not remove an endpoint or change its data.
func (x *driver) adjust(ctx context.Context, wanted []externalDNSEndpoint) ([]json.RawMessage, error) {
	if len(wanted) == 0 {
		return nil, nil
	}
	var answer []json.RawMessage
	if err := x.rest.Do(ctx, http.MethodPost, "/adjustendpoints", wanted, &answer); err != nil {
		r := *provider.ReasonOf(err)
		r.InDoubt = false // a question
		return nil, &r
	}
	out := make([]json.RawMessage, len(wanted))
	for _, raw := range answer {
		var e externalDNSEndpoint
		if err := json.Unmarshal(raw, &e); err != nil {
			return nil, x.rest.Malformed(false, "an adjusted record cannot be read: %v", err)
		}
		k, err := e.key()
		i := slices.IndexFunc(wanted, func(w externalDNSEndpoint) bool {
			mine, _ := w.key()
			return mine == k && externalDNSSame(k, w.Targets, e.Targets)
		})
		if err != nil || i < 0 {
			continue
		}
		out[i] = raw
		x.mu.Lock()
		if e.TTL != wanted[i].TTL && e.TTL >= 0 && e.TTL < 1<<31 {
			x.forced[k] = uint32(e.TTL)
		} else {
			delete(x.forced, k)
		}
		x.mu.Unlock()
	}
	for i, raw := range out {
		if raw != nil {
			continue
		}
		name, _ := rest.ParseName(wanted[i].Name)
		return nil, &provider.Reason{
			Code: provider.CodeUnsupported, Name: name, Server: x.rest.Server,
			Text:   text.CleanReason("the provider does not take %s records %s", wanted[i].Type, strings.Join(wanted[i].Targets, " ")),
			Advice: "see what the provider supports",
		}
	}
	return out, nil
}

// externalDNSSame reports whether both lists are the same data.
func externalDNSSame(k rota.Key, a, b []string) bool {
	set := func(texts []string) []string {
		var out []string
		for _, text := range texts {
			out = append(out, rest.NewRecord(k.Name, provider.Mnemonic(k.Type), 0, text).Data)
		}
		slices.Sort(out)
		return out
	}
	return slices.Equal(set(a), set(b))
}
