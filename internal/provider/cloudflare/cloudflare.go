// Package cloudflare publishes records to Cloudflare. One batch is one transaction, and it deletes the old fence record
// by its id, so Cloudflare applies it only once.
package cloudflare

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type cloudflare.
var Kind = settings.PublisherKind{
	Type: "cloudflare", MinTTL: cloudflareMinTTL, MaxTTL: 86400, ReadEvery: provider.APIReadEvery, ApexCNAME: true, AloneReadGap: provider.APIReadGap,
	New: func() settings.Publisher { return &Options{URL: cloudflareURL, Proxied: ProxiedKeep} },
}

const (
	cloudflareURL    = "https://api.cloudflare.com/client/v4"
	cloudflareMinTTL = 60 // which every plan allows
)

// Options configure the API of Cloudflare. URL and Token are required.
type Options struct {
	URL     string
	Token   text.Secret   // an API token that may read zones and edit DNS
	Proxied string        // of addresses and CNAMEs; empty: ProxiedKeep
	Batch   int           // records in one transaction; 0: 200, which every plan allows
	MinTTL  uint32        // seconds; 0: cloudflareMinTTL
	Timeout time.Duration // of one request; 0: 15 seconds
	Proxy   text.Secret   // see rest.UseProxy

	Client http.RoundTripper
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Token(&o.Token)
	k.MinTTL(&o.MinTTL, "The least TTL of the zones' plan.")
	k.Word(&o.Proxied, "proxied", proxiedWords, "Whether new records are: keep (default): as others of their name; on; off.")
	k.Zones()
	k.Check(func() {
		if o.Proxied == ProxiedOn { // clients get the addresses of Cloudflare
			k.NoProof()
		}
	})
}

// ProxiesNew implements settings.Proxying.
func (o *Options) ProxiesNew(nameIsProxied bool) bool {
	return proxiesNew(cmp.Or(o.Proxied, ProxiedKeep), nameIsProxied)
}

func proxiesNew(setting string, nameIsProxied bool) bool {
	return setting == ProxiedOn || setting == ProxiedKeep && nameIsProxied
}

// Open returns the backend with these options.
func (o *Options) Open(provider.Common) (provider.Backend, error) { return New(*o) }

// Values of Options.Proxied. For a proxied record, Cloudflare answers with its own addresses and forwards the traffic.
const (
	ProxiedKeep = "keep" // new records are proxied if the others of the name are
	ProxiedOn   = "on"   // new records are proxied
	ProxiedOff  = "off"  // new records are not proxied
)

var proxiedWords = []string{ProxiedKeep, ProxiedOn, ProxiedOff}

// New returns a Backend for Cloudflare. A batch is one transaction. It deletes the old fence record by its
// id, which works only once, so a repeated or late batch is refused.
func New(o Options) (provider.Backend, error) {
	o.Proxied = cmp.Or(o.Proxied, ProxiedKeep)
	token := o.Token.Reveal()
	switch {
	case token == "":
		return nil, errors.New("a token is needed: one of Cloudflare's that may read zones and edit DNS")
	case !slices.Contains(proxiedWords, o.Proxied):
		return nil, fmt.Errorf("proxied is %q; want keep, on or off", o.Proxied)
	case o.Batch < 0 || o.Batch > 3500:
		return nil, fmt.Errorf("a batch of %d records is more than the 3500 that Cloudflare takes", o.Batch)
	}
	r, err := rest.NewClient(rest.Options{
		BaseURL: o.URL, Secrets: []string{token}, Timeout: o.Timeout, Transport: o.Client, Proxy: o.Proxy,
		Explain: explainCloudflare,
		Auth:    func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) },
	})
	if err != nil {
		return nil, err
	}
	r.SetLimits(token, rest.LimitedTo(rest.Limit{Most: 1200, Per: 5 * time.Minute}))
	d := &driver{
		rest: r, proxied: o.Proxied, batch: cmp.Or(o.Batch, 200), minTTL: cmp.Or(o.MinTTL, cloudflareMinTTL), ids: map[rota.Name][]string{},
		removed: map[removedRecord]cloudflareExtras{},
	}
	return rest.NewBackend(d, cloudflareSettle), nil
}

// cloudflareSettle is how long a list may lag behind a batch.
const cloudflareSettle = 5 * time.Second

// driver calls the API.
type driver struct {
	rest    *rest.Client
	proxied string
	batch   int
	minTTL  uint32

	mu     sync.Mutex             // guards what follows
	ids    map[rota.Name][]string // more than one when the token shows several zones of a name
	hidden []rota.Name            // pending zones inside active ones

	removed map[removedRecord]cloudflareExtras // of addresses that may return
}

// cloudflareAnswer is the common part of all answers.
type cloudflareAnswer[T any] struct {
	Success *bool             `json:"success"`
	Errors  []cloudflareError `json:"errors"`
	Result  T                 `json:"result"`
	Info    struct {
		Page  int `json:"page"`
		Pages int `json:"total_pages"`
	} `json:"result_info"`
}

type cloudflareError struct {
	Code    int               `json:"code"`
	Message string            `json:"message"`
	Chain   []cloudflareError `json:"error_chain"` // has the cause of a general error
}

// wordsOf returns the messages of errors.
func wordsOf(errs []cloudflareError) (out []string) {
	for _, e := range errs {
		out = append(append(out, fmt.Sprintf("%s (%d)", e.Message, e.Code)), wordsOf(e.Chain)...)
	}
	return out
}

type cloudflareZone struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Status string `json:"status"`
}

// cloudflareActive is the status of a zone that is delegated to Cloudflare. If there are several zones with one name,
// at most one has it.
const cloudflareActive = "active"

// cloudflareRecord is a record. A patch needs ID, Name, Type and TTL, and leaves other fields as they are. A put replaces all.
type cloudflareRecord struct {
	ID       string   `json:"id,omitempty"`
	Name     string   `json:"name,omitempty"`
	Type     string   `json:"type,omitempty"`
	Content  string   `json:"content,omitempty"`
	TTL      uint32   `json:"ttl,omitempty"`
	Proxied  *bool    `json:"proxied,omitempty"`
	Priority *int     `json:"priority,omitempty"`
	Comment  string   `json:"comment,omitempty"`
	Tags     []string `json:"tags,omitempty"`

	Settings       recordSettings `json:"settings,omitempty"`
	PrivateRouting bool           `json:"private_routing,omitempty"`

	Data map[string]any `json:"data,omitempty"` // the fields of SRV and HTTPS, whose Content cannot be written
}

// text returns the data as in a zone file.
func (r *cloudflareRecord) text() string {
	switch {
	case r.Type == "SRV" && r.Data != nil:
		return fmt.Sprintf("%v %v %v %v", r.Data["priority"], r.Data["weight"], r.Data["port"], r.Data["target"])
	case r.Priority != nil && (r.Type == "MX" || r.Type == "SRV" || r.Type == "URI"):
		return strconv.Itoa(*r.Priority) + " " + r.Content
	}
	return r.Content
}

// cloudflareData returns the fields of an SRV or HTTPS record, and nil for all other data.
func cloudflareData(t rota.Type, data string) map[string]any {
	switch rr, _ := rest.ParseData(t, data); rr := rr.(type) {
	case *dns.SRV:
		return map[string]any{"priority": rr.Priority, "weight": rr.Weight, "port": rr.Port, "target": rota.Name(rr.Target).Short()}
	case *dns.HTTPS:
		return map[string]any{"priority": rr.Priority, "target": rr.Target, "value": provider.HTTPSParams(rr)}
	}
	return nil
}

// cloudflareBatch is carried out in this order, whatever the order of its fields.
type cloudflareBatch struct {
	Deletes []cloudflareRecord `json:"deletes,omitempty"`
	Patches []cloudflareRecord `json:"patches,omitempty"`
	Puts    []cloudflareRecord `json:"puts,omitempty"`
	Posts   []cloudflareRecord `json:"posts,omitempty"`
}

const (
	cloudflareAuto = 1   // the TTL "Auto" in the API. Proxied records have no other
	autoSeconds    = 300 // what resolvers get for it
)

func (d *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceServer, Atomic: true, MinTTL: d.minTTL, Types: []rota.Type{
		rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeSRV, rota.TypeHTTPS,
	}}
}

// Pack counts the records that a change writes. Up to two more are for the fence or the anchor.
func (d *driver) Pack(changes []rota.Change) int {
	return rest.Fitting(changes, d.batch-3, func(c rota.Change) int { return max(len(c.Old.Data), len(c.Removed())+len(c.New.Data)) })
}

// cloudflareList reads all pages of a list.
func cloudflareList[T any](ctx context.Context, r *rest.Client, path string, query url.Values) ([]T, error) {
	var all []T
	err := rest.ReadPages(ctx, r.Server, func(ctx context.Context, mark string) (string, int, error) {
		query.Set("page", cmp.Or(mark, "1"))
		var a cloudflareAnswer[[]T]
		if err := r.Get(ctx, path, query, &a); err != nil {
			return "", 0, err
		}
		if a.Success == nil || !*a.Success {
			return "", 0, cloudflareUnsuccessful(r, a.Errors, false)
		}
		if a.Result == nil {
			return "", 0, r.Malformed(false, "the answer has no list")
		}
		if want := cmp.Or(mark, "1"); want != strconv.Itoa(a.Info.Page) {
			return "", 0, r.Malformed(false, "asked for page %s of a list and got page %d", want, a.Info.Page)
		}
		all = append(all, a.Result...)
		if a.Info.Page >= a.Info.Pages {
			return "", len(a.Result), nil
		}
		return strconv.Itoa(a.Info.Page + 1), len(a.Result), nil
	})
	return all, err
}

// cloudflareUnsuccessful returns the reason for an answer with HTTP 200 that reports an error.
func cloudflareUnsuccessful(r *rest.Client, errs []cloudflareError, doubt bool) error {
	if len(errs) == 0 {
		return r.Malformed(doubt, "the answer does not say that it is a success")
	}
	return r.Malformed(doubt, "the answer has a status of success, but is an error: %d %s", errs[0].Code, errs[0].Message)
}

func (d *driver) Zones(ctx context.Context) ([]rota.Name, error) {
	list, err := cloudflareList[cloudflareZone](ctx, d.rest, "/zones", url.Values{"per_page": {"50"}})
	if err != nil {
		return nil, err
	}
	ids := map[rota.Name][]string{}
	active := map[rota.Name]bool{}
	for _, z := range list {
		n, err := rest.ParseName(z.Name)
		if err != nil || z.ID == "" {
			continue
		}
		switch {
		case active[n]:
			continue
		case z.Status == cloudflareActive:
			ids[n] = []string{z.ID}
		default:
			ids[n] = append(ids[n], z.ID)
		}
		active[n] = z.Status == cloudflareActive
	}
	shown, hidden := rest.SplitZones(ids, func(n rota.Name) bool { return active[n] })
	d.mu.Lock()
	d.ids, d.hidden = ids, hidden
	d.mu.Unlock()
	return shown, nil
}

// HiddenZones makes this a rest.HidingDriver.
func (d *driver) HiddenZones() (zones []rota.Name, private bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hidden, false
}

func (d *driver) Forget(zone rota.Name) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.ids, zone)
}

// path returns where the records of a zone are.
func (d *driver) path(ctx context.Context, zone rota.Name) (string, error) {
	for _, fresh := range []bool{false, true} {
		if fresh {
			if _, err := d.Zones(ctx); err != nil {
				return "", err
			}
		}
		d.mu.Lock()
		ids := d.ids[zone]
		d.mu.Unlock()
		switch {
		case len(ids) == 1:
			return "/zones/" + url.PathEscape(ids[0]) + "/dns_records", nil
		case len(ids) > 1 && fresh:
			return "", &provider.Reason{
				Code: provider.CodeNoZone, Zone: zone, Server: d.rest.Server, Text: "the token can see several zones with this name, and none of them is active",
				Advice: "use a token for only one of them",
			}
		}
	}
	return "", &provider.Reason{
		Code: provider.CodeNoZone, Zone: zone, Server: d.rest.Server, Text: "the token cannot see such a zone",
		Advice: "create the zone there, or allow the token to see it; rota never creates zones",
	}
}

func (d *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	records, err := d.records(ctx, zone)
	if err != nil {
		return nil, err
	}
	out := make([]rest.Record, 0, len(records))
	seen := map[string]bool{} // a record may be on two pages when others are added meanwhile
	for _, r := range records {
		if seen[r.ID] {
			continue
		}
		seen[r.ID] = true
		if r.Name == "" || r.ID == "" || r.Type == "" {
			return nil, d.rest.Malformed(false, "a record without a name, a type or an id")
		}
		n, err := rest.ParseName(r.Name)
		if err != nil {
			continue // no service can have such a name
		}
		e := rest.NewRecord(n, r.Type, r.TTL, r.text())
		e.ID, e.Proxied = r.ID, r.extras().Proxied
		e.AnyTTL = e.Proxied                                            // the proxy takes over the TTL, but not that of a CNAME that only leads to it
		e.AllowsCNAME = n == zone && !rest.IsAddressOrAlias(e.Key.Type) // there Cloudflare answers with the addresses of the target
		if r.TTL == cloudflareAuto {
			e.TTL = autoSeconds
		}
		if e.Tag, err = r.extras().tag(); err != nil {
			return nil, d.rest.Malformed(false, "a record cannot be kept: %v", err)
		}
		out = append(out, e)
	}
	markAliasesOfProxiedNames(out)
	return out, nil
}

func (d *driver) records(ctx context.Context, zone rota.Name) ([]cloudflareRecord, error) {
	path, err := d.path(ctx, zone)
	if err != nil {
		return nil, err
	}
	return cloudflareList[cloudflareRecord](ctx, d.rest, path, url.Values{"per_page": {"5000"}})
}

func (d *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	path, err := d.path(ctx, b.Zone)
	if err != nil {
		return err
	}
	index := map[rota.Key][]rest.Record{}
	names := map[rota.Name][]rest.Record{}
	for _, e := range held {
		index[e.Key] = append(index[e.Key], e)
		names[e.Key.Name] = append(names[e.Key.Name], e)
	}
	var batch cloudflareBatch
	if len(b.Fence.Old.Data) == 0 || b.EndsTrial() {
		d.addAnchor(&batch, b, index)
	}
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		d.addChange(&batch, b.Fence.Key(), c, names[c.Key().Name])
	}
	var a cloudflareAnswer[json.RawMessage]
	err = d.rest.Do(ctx, http.MethodPost, path+"/batch", batch, &a)
	if r, ok := errors.AsType[*provider.Reason](err); ok && r.Code == codeGone {
		return fmt.Errorf("%w: %s", provider.ErrChanged, r.Text)
	}
	if err == nil && (a.Success == nil || !*a.Success) {
		return cloudflareUnsuccessful(d.rest, a.Errors, true)
	}
	return err
}

// addChange adds the change of one RRset. name has the present records of its name.
//
// The name servers get each record of a batch by itself, deletions first, and resolvers would keep an empty answer for
// the negative TTL of the zone. So a new record overwrites one that leaves. The fence does not, because its id has to
// change. Nor can a CNAME overwrite an address: since July 2026 the API does not change the type of a record
// (https://developers.cloudflare.com/fundamentals/api/reference/deprecations/), and both cannot exist together.
func (d *driver) addChange(batch *cloudflareBatch, fence rota.Key, c rota.Change, name []rest.Record) {
	k, ttl := c.Key(), max(c.New.TTL, d.minTTL)
	var leaving []cloudflareRecord
	for _, e := range name {
		switch {
		case e.Key != k:
		case !slices.Contains(c.New.Data, e.Data):
			leaving = append(leaving, cloudflareRecord{ID: e.ID})
			d.remember(e)
		case !e.AnyTTL && e.TTL != ttl:
			batch.Patches = append(batch.Patches, cloudflareRecord{ID: e.ID, Name: k.Name.Short(), Type: provider.Mnemonic(k.Type), TTL: ttl})
		}
	}
	like := cloudflareExtrasLike(k, name)
	for _, data := range c.Added() {
		extras := d.extrasOf(k, data, like, name)
		extras.Direct = c.DerivedFrom != ""
		if r := d.record(k, ttl, data, extras); len(leaving) == 0 || k == fence {
			batch.Posts = append(batch.Posts, r)
		} else {
			r.ID, leaving = leaving[0].ID, leaving[1:]
			batch.Puts = append(batch.Puts, r)
		}
	}
	batch.Deletes = append(batch.Deletes, leaving...)
}

// addAnchor adds a record that can be created only once. A batch needs it if there is no fence record to delete,
// because otherwise it could be applied twice. If the record already exists, addAnchor replaces it. At the end of a trial it only removes it.
func (d *driver) addAnchor(batch *cloudflareBatch, b provider.Batch, index map[rota.Key][]rest.Record) {
	k := rota.Key{Name: rest.VersionBitName(b.Fence.Key().Name, 0), Type: rota.TypeTXT}
	for _, e := range index[k] {
		batch.Deletes = append(batch.Deletes, cloudflareRecord{ID: e.ID})
	}
	if !b.EndsTrial() {
		batch.Posts = append(batch.Posts, d.record(k, d.minTTL, `"-"`, cloudflareExtras{}))
	}
}

// record returns a new record with the same extras as the others of its name.
func (d *driver) record(k rota.Key, ttl uint32, data string, like cloudflareExtras) cloudflareRecord {
	r := cloudflareRecord{
		Name: strings.TrimSuffix(k.Name.String(), "."), Type: provider.Mnemonic(k.Type), TTL: max(ttl, d.minTTL), Content: data,
	}
	switch k.Type {
	case rota.TypeCNAME, rota.TypePTR:
		r.Content = strings.TrimSuffix(data, ".")
	case rota.TypeSRV, rota.TypeHTTPS:
		r.Content, r.Data = "", cloudflareData(k.Type, data)
	case rota.TypeTXT:
		return r
	}
	r.Comment, r.Tags = like.Comment, like.Tags
	on := proxiesNew(d.proxied, like.Proxied)
	if on = on && rest.IsAddressOrAlias(k.Type) && !like.Direct; on {
		r.TTL = cloudflareAuto
	}
	r.Proxied = &on
	r.setSettings(like)
	return r
}

// codeGone means that a listed record does not exist any more, or that a new one exists.
const codeGone provider.Code = "gone"

func explainCloudflare(a *rest.Answer) *provider.Reason {
	var body cloudflareAnswer[json.RawMessage]
	if json.Unmarshal(a.Body, &body) != nil || len(body.Errors) == 0 {
		return nil
	}
	e := body.Errors[0]
	r := &provider.Reason{Text: "Cloudflare says: " + strings.Join(wordsOf(body.Errors), "; ")}
	switch e.Code {
	case 81044, 81057, 81058:
		r.Code = codeGone
	case 81053, 81054, 81056:
		r.Code, r.Advice = provider.CodeOther, "remove the other records of the name, or take the service out of rota"
	case 10000, 9103, 9106, 9107, 9109, 6003, 6111:
		r.Code, r.Advice = provider.CodeDenied, "check the token: it needs Zone Read and DNS Edit for the zone"
	case 7000, 7003, 1001:
		r.Code, r.Advice = provider.CodeNoZone, "check that the zone is in this account; rota never creates zones"
	case 971, 10429:
		r.Code, r.Transient = provider.CodeRateLimited, true
	case 81045:
		r.Code, r.Advice = provider.CodeQuota, "the zone has as many records as its plan allows"
	case 9021, 9022:
		r.Code, r.Advice = provider.CodeUnsupported, "set min_ttl of the publisher to what the zone's plan allows"
	}
	return r
}
