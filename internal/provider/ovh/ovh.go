// Package ovh publishes records to OVHcloud. It changes the records one by one, and then refreshes the zone, so that
// the name servers get them.
package ovh

import (
	"cmp"
	"context"
	"crypto/sha1"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type ovh.
var Kind = settings.PublisherKind{
	Type: "ovh", MinTTL: ovhMinTTL, ReadEvery: provider.APIReadEvery,
	New: func() settings.Publisher { return &Options{URL: ovhURL} },
}

const (
	ovhURL      = "https://api.eu.ovhcloud.com/1.0"
	ovhMinTTL   = 60
	ovhPageSize = 5000
)

// Options say how to reach one account of OVHcloud (API v1, /domain/zone). All but Proxy must be set.
type Options struct {
	URL               string
	ApplicationKey    text.Secret
	ApplicationSecret text.Secret
	ConsumerKey       text.Secret
	Proxy             text.Secret       // see rest.UseProxy
	Client            http.RoundTripper // nil: the network
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Account(&o.ApplicationKey, "application_key", settings.Required, "Names the application.")
	k.Secret(&o.ApplicationSecret, "application_secret", settings.Required, "Signs the requests.")
	k.Secret(&o.ConsumerKey, "consumer_key", settings.Required, "With GET, POST, PUT and DELETE for /domain/zone*.")
	k.Zones()
}

// Open returns the backend with these options.
func (o *Options) Open(provider.Common) (provider.Backend, error) { return New(*o) }

// driver calls the API. OVH changes one record a request, and its name servers get the changes only after a refresh of the zone.
type driver struct {
	rest        *rest.Client
	ahead       atomic.Int64 // seconds by which the clock of the API is ahead
	unrefreshed sync.Map     // has the zones whose name servers may lack what a list shows
}

// New returns a Backend for the zones of an account.
func New(o Options) (provider.Backend, error) {
	if o.ApplicationKey.Reveal() == "" || o.ApplicationSecret.Reveal() == "" || o.ConsumerKey.Reveal() == "" {
		return nil, errors.New("OVH needs application_key, application_secret and consumer_key")
	}
	d := &driver{}
	var err error
	d.rest, err = rest.NewClient(rest.Options{
		Proxy:   o.Proxy,
		BaseURL: o.URL,
		Auth:    func(req *http.Request) { o.sign(req, time.Now().Unix()+d.ahead.Load()) },
		Secrets: []string{o.ApplicationSecret.Reveal(), o.ConsumerKey.Reveal()},
		Explain: explainOVH,
		Verify: func(_ *http.Request, a *rest.Answer) *provider.Reason {
			if at, err := http.ParseTime(a.Header.Get("Date")); err == nil { // a signature must have the time of the API
				d.ahead.Store(at.Unix() - time.Now().Unix())
			}
			return nil
		},
		Transport: o.Client,
	})
	if err != nil {
		return nil, err
	}
	d.rest.SetLimits(o.ConsumerKey.Reveal(), rest.LimitedTo(rest.PerSecond(20))) // OVH's specification names no limit
	return rest.NewBackend(d, rest.DefaultSettle), nil
}

// sign adds the credentials to a request. at is a Unix time. The API knows no other hash than SHA-1.
func (o *Options) sign(req *http.Request, at int64) {
	var body []byte
	if req.GetBody != nil {
		r, _ := req.GetBody() // it is in memory
		body, _ = io.ReadAll(r)
	}
	sum := sha1.Sum(fmt.Appendf(nil, "%s+%s+%s+%s+%s+%d", o.ApplicationSecret.Reveal(), o.ConsumerKey.Reveal(), req.Method, req.URL, body, at))
	req.Header.Set("X-Ovh-Application", o.ApplicationKey.Reveal())
	req.Header.Set("X-Ovh-Consumer", o.ConsumerKey.Reveal())
	req.Header.Set("X-Ovh-Timestamp", strconv.FormatInt(at, 10))
	req.Header.Set("X-Ovh-Signature", fmt.Sprintf("$1$%x", sum))
}

func (*driver) NamesAtOnce() int { return rest.UsualNamesAtOnce }

func (d *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{
		Fence: provider.FenceCompare, Batch: 25, MinTTL: ovhMinTTL,
		Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeSRV, rota.TypeHTTPS},
	}
}

func explainOVH(a *rest.Answer) *provider.Reason {
	var said struct {
		Message string `json:"message"`
	}
	if json.Unmarshal(a.Body, &said) != nil || said.Message == "" {
		return nil
	}
	r := &provider.Reason{Text: fmt.Sprintf("OVH says %q (HTTP %d)", said.Message, a.Status)}
	switch {
	case said.Message == "Query out of time":
		r.Code, r.Transient, r.Advice = provider.CodeBadTime, true, "set the clock of this machine; rota tries again with the time of the API"
	case said.Message == "Invalid signature":
		r.Code, r.Advice = provider.CodeDenied, "check application_secret"
	case a.Status == http.StatusForbidden:
		r.Advice = "check that url is of the account's region, and that the keys are valid and allow GET, POST, PUT and DELETE for /domain/zone*"
	}
	return r
}

func (d *driver) Zones(ctx context.Context) (out []rota.Name, _ error) {
	var names []string
	err := d.rest.Get(ctx, "/domain/zone", nil, &names)
	for _, name := range names {
		if n, err := rest.ParseName(name); err == nil {
			out = append(out, n)
		}
	}
	return out, err
}

func ovhPath(zone rota.Name) string { return "/domain/zone/" + url.PathEscape(zone.Short()) }

type ovhRecord struct {
	ID     int64  `json:"id,omitempty"`
	Type   string `json:"fieldType,omitempty"`
	Name   string `json:"subDomain"` // relative, empty at the apex
	Target string `json:"target"`
	TTL    uint32 `json:"ttl"` // 0: the default of the zone
}

type ovhPage struct {
	records []ovhRecord
	total   int // of all pages; 0: this is the only one
}

func (p *ovhPage) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &p.records) }

func (p *ovhPage) ReadHeader(h http.Header) {
	p.total, _ = strconv.Atoi(h.Get("X-Pagination-Elements"))
}

// page reads records in the expanded form. The plain list has only ids, and would need a request for each record.
func (d *driver) page(ctx context.Context, zone rota.Name, number int) (page ovhPage, _ error) {
	req, err := d.rest.NewRequest(http.MethodGet, ovhPath(zone)+"/record", nil)
	if err != nil {
		return page, err
	}
	req.Header.Set("X-Pagination-Mode", "CachedObjectList-Pages")
	req.Header.Set("X-Pagination-Size", strconv.Itoa(ovhPageSize))
	req.Header.Set("X-Pagination-Number", strconv.Itoa(number))
	req.Header.Set("Pragma", "no-cache")
	if err = d.rest.Send(ctx, req, false, &page); err == nil && page.records == nil {
		err = d.rest.Malformed(false, "the answer has no list of records")
	}
	return page, err
}

// List also repeats a refresh that is owed, and fails if that fails. Otherwise the zone would look right while its name servers have old records.
func (d *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) (out []rest.Record, _ error) {
	seen, number, total := map[int64]bool{}, 0, 0
	err := rest.ReadPages(ctx, d.rest.Server, func(ctx context.Context, _ string) (next string, n int, _ error) {
		number++
		page, err := d.page(ctx, zone, number)
		if err != nil {
			return "", 0, err
		}
		if number > 1 && page.total != total {
			return "", 0, rest.ChangedBetweenPages(d.rest.Server)
		}
		for _, r := range page.records {
			if r.ID == 0 || seen[r.ID] {
				return "", 0, d.rest.Malformed(false, "the list has a record twice, or one without an id")
			}
			seen[r.ID] = true
			if name, err := rest.InZone(zone, r.Name); err == nil {
				e := rest.NewRecord(name, r.Type, r.TTL, rest.CompleteAlias(zone, r.Type, r.Target))
				e.ID = strconv.FormatInt(r.ID, 10)
				out = append(out, e)
			}
		}
		if total = page.total; len(seen) < total {
			next = strconv.Itoa(len(seen)) // after an empty page it repeats, which is an error
		}
		return next, len(page.records), nil
	})
	if _, owed := d.unrefreshed.Load(zone); owed && err == nil {
		if err = d.refresh(ctx, zone); err == nil {
			d.unrefreshed.Delete(zone)
		}
	}
	return out, err
}

// DefaultTTL reads the TTL of the SOA, which the control panel shows as the default.
func (d *driver) DefaultTTL(ctx context.Context, zone rota.Name) (uint32, error) {
	var soa struct {
		TTL uint32 `json:"ttl"`
	}
	err := d.rest.Get(ctx, ovhPath(zone)+"/soa", nil, &soa)
	return soa.TTL, err
}

// Commit refreshes the zone also after an error, because other names may be written. Then another refresh is owed, because the failed request may still
// be applied.
func (d *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	err := rest.Stepwise(ctx, d, rest.DefaultSettle, b, held)
	if failed := d.refresh(ctx, b.Zone); failed != nil {
		err = cmp.Or[error](err, provider.InDoubt(failed))
	}
	if err != nil {
		d.unrefreshed.Store(b.Zone, true)
	}
	return err
}

func (d *driver) refresh(ctx context.Context, zone rota.Name) error {
	return d.rest.Do(ctx, http.MethodPost, ovhPath(zone)+"/refresh", nil, nil)
}

func (d *driver) Create(ctx context.Context, zone rota.Name, e rest.Record) error {
	in := ovhRecord{Type: provider.Mnemonic(e.Key.Type), Name: rest.Relative(zone, e.Key.Name), Target: e.Data, TTL: e.TTL}
	return d.rest.Do(ctx, http.MethodPost, ovhPath(zone)+"/record", in, nil)
}

func (d *driver) Retime(ctx context.Context, zone rota.Name, e rest.Record, ttl uint32) error {
	return d.rest.Do(ctx, http.MethodPut, ovhPath(zone)+"/record/"+e.ID, ovhRecord{Name: rest.Relative(zone, e.Key.Name), Target: e.Data, TTL: ttl}, nil)
}

func (d *driver) Remove(ctx context.Context, zone rota.Name, e rest.Record) error {
	err := d.rest.Do(ctx, http.MethodDelete, ovhPath(zone)+"/record/"+e.ID, nil, nil)
	if err != nil && provider.ReasonOf(err).Code == provider.CodeNoZone {
		return nil
	}
	return err
}
