// Package desec publishes records to deSEC, within its limits for requests. One PATCH is one transaction, which version
// bits protect.
package desec

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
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

// deSEC takes 2,000 requests a day from an account, and 15 writes a minute to a zone.
var Kind = settings.PublisherKind{
	Type: "desec", MinTTL: deSECMinTTL, MaxTTL: 86400, ReadEvery: 15 * time.Minute, MinGap: 5 * time.Second,
	AloneReadGap: 3 * time.Minute, // two nodes use half of the 2,000 requests a day
	New:          func() settings.Publisher { return &Options{URL: deSECURL} },
}

const (
	deSECURL    = "https://desec.io/api/v1"
	deSECMinTTL = 900 // which new domains have
)

// Options say how deSEC's API is reached. URL and Token must be set.
type Options struct {
	URL     string
	Token   text.Secret   // of the account
	MinTTL  uint32        // seconds, the least that rota writes, even if a domain allows less; 0: deSECMinTTL
	Timeout time.Duration // of one request; 0: 15 seconds
	Proxy   text.Secret   // see rest.UseProxy

	Client http.RoundTripper
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Token(&o.Token)
	k.MinTTL(&o.MinTTL, "The least TTL that rota writes. A domain with a higher minimum gets that minimum.")
	k.Zones()
}

// Open returns the backend with these options.
func (o *Options) Open(provider.Common) (provider.Backend, error) { return New(*o) }

// New returns a Backend for deSEC. One PATCH of several RRsets is one transaction, and version bits make sure
// that it is applied at most once.
func New(o Options) (provider.Backend, error) {
	token := o.Token.Reveal()
	if token == "" {
		return nil, errors.New("deSEC needs a token")
	}
	r, err := rest.NewClient(rest.Options{
		BaseURL: o.URL, Secrets: []string{token}, Timeout: o.Timeout, Transport: o.Client, Proxy: o.Proxy,
		Explain: explainDeSEC,
		Auth:    func(r *http.Request) { r.Header.Set("Authorization", "Token "+token) },
	})
	if err != nil {
		return nil, err
	}
	r.SetLimits(token, deSECLimits)
	d := &driver{rest: r, minTTL: cmp.Or(o.MinTTL, deSECMinTTL), minTTLs: map[rota.Name]uint32{}}
	return rest.NewBackend(d, 0), nil
}

// deSECLimits returns the documented limits: for all requests of an account, for its reads, and for its writes to
// each domain.
func deSECLimits(r *http.Request) []rest.RequestKind {
	all := rest.RequestKind{Name: "requests", Limits: []rest.Limit{{Most: 2000, Per: 24 * time.Hour}}}
	if r.Method == http.MethodGet {
		return []rest.RequestKind{all, {Name: "reads", Limits: []rest.Limit{{Most: 10, Per: time.Second}, {Most: 50, Per: time.Minute}}}}
	}
	_, domain, _ := strings.Cut(r.URL.Path, "/domains/")
	domain, _, _ = strings.Cut(domain, "/")
	return []rest.RequestKind{all, {Name: "writes to " + domain, Limits: []rest.Limit{{Most: 2, Per: time.Second}, {Most: 15, Per: time.Minute}, {Most: 100, Per: time.Hour}, {Most: 300, Per: 24 * time.Hour}}}}
}

// driver calls the API.
type driver struct {
	rest   *rest.Client
	minTTL uint32 // of all domains, from the configuration

	mu           sync.Mutex           // guards what follows
	minTTLs      map[rota.Name]uint32 // by domain
	domainsAsked time.Time
	mustAsk      bool // a write would probably be refused without a new list of domains
}

type deSECDomain struct {
	Name   string `json:"name"`
	MinTTL uint32 `json:"minimum_ttl"`
}

type deSECRRset struct {
	Subname string   `json:"subname"` // relative to the domain; empty: its apex
	Type    string   `json:"type"`
	TTL     uint32   `json:"ttl,omitempty"`
	Records []string `json:"records"` // none: the RRset goes
}

// deSECPage is one page of a list, with the Link header for the next one.
type deSECPage[T any] struct {
	items []T
	link  string
}

// UnmarshalJSON reads the items; the rest of a page is in its header.
func (p *deSECPage[T]) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &p.items) }

func (p *deSECPage[T]) ReadHeader(h http.Header) { p.link = h.Get("Link") }

// next returns the cursor of the next page, as the Link header has it (RFC 8288 §3).
func (p *deSECPage[T]) next() string {
	for link := range strings.SplitSeq(p.link, ",") {
		target, params, _ := strings.Cut(link, ";")
		if !strings.Contains(params, `rel="next"`) {
			continue
		}
		u, err := url.Parse(strings.Trim(strings.TrimSpace(target), "<>"))
		if err != nil {
			continue
		}
		return u.Query().Get("cursor")
	}
	return ""
}

// deSECList reads all pages of a list.
func deSECList[T any](ctx context.Context, r *rest.Client, path string) ([]T, error) {
	var all []T
	err := rest.ReadPages(ctx, r.Server, func(ctx context.Context, mark string) (string, int, error) {
		var p deSECPage[T]
		if err := r.Get(ctx, path, url.Values{"cursor": {mark}}, &p); err != nil {
			return "", 0, err
		}
		if p.items == nil {
			return "", 0, r.Malformed(false, "the answer is no list")
		}
		all = append(all, p.items...)
		return p.next(), len(p.items), nil
	})
	return all, err
}

func (d *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{
		Fence: provider.FenceServer, Atomic: true, Batch: 500, MinTTL: d.minTTL, RefusesStarInLabel: true,
	}
}

func (d *driver) Zones(ctx context.Context) ([]rota.Name, error) {
	domains, err := deSECList[deSECDomain](ctx, d.rest, "/domains/")
	if err != nil {
		d.noteDomains(nil)
		return nil, err
	}
	var out []rota.Name
	minTTLs := map[rota.Name]uint32{}
	for _, z := range domains {
		n, err := rest.ParseName(z.Name)
		if err != nil {
			continue // no service can have such a name
		}
		out = append(out, n)
		minTTLs[n] = z.MinTTL
	}
	d.noteDomains(minTTLs)
	return out, nil
}

func (d *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	sets, err := deSECList[deSECRRset](ctx, d.rest, deSECPath(zone))
	if err != nil {
		return nil, err
	}
	var out []rest.Record
	for _, s := range sets {
		n := zone
		if s.Subname != "" {
			if n, err = rest.ParseName(s.Subname + "." + zone.String()); err != nil {
				continue // no service can have such a name
			}
		}
		if s.Type == "" {
			return nil, d.rest.Malformed(false, "a record without a type")
		}
		for _, data := range s.Records {
			out = append(out, rest.NewRecord(n, s.Type, s.TTL, data))
		}
	}
	d.learnMinTTL(ctx, zone, out)
	return out, nil
}

func (d *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	minTTL := max(d.minTTL, d.MinTTL(b.Zone))
	var sets []deSECRRset
	for _, c := range rest.WithVersionBits(b, held) {
		s := deSECRRset{Subname: rest.Relative(b.Zone, c.Key().Name), Type: provider.Mnemonic(c.Key().Type), Records: []string{}}
		if len(c.New.Data) > 0 {
			s.TTL, s.Records = max(c.New.TTL, minTTL), c.New.Data
		}
		sets = append(sets, s)
	}
	return rest.AsErrChanged(d.rest.Do(ctx, http.MethodPatch, deSECPath(b.Zone), sets, nil))
}

func (d *driver) CheckLimit(ctx context.Context, zone rota.Name, n int) error {
	return d.rest.CheckLimit(ctx, http.MethodPatch, deSECPath(zone), n)
}

func deSECPath(zone rota.Name) string {
	return "/domains/" + url.PathEscape(strings.TrimSuffix(zone.String(), ".")) + "/rrsets/"
}

// deSECSaid limits how many sentences of an error are shown.
const deSECSaid = 3

func explainDeSEC(a *rest.Answer) *provider.Reason {
	said := deSECSentences(a.Body)
	if len(said) == 0 {
		return nil
	}
	r := &provider.Reason{Text: "deSEC says: " + strings.Join(said[:min(len(said), deSECSaid)], " ")}
	if a.Status == http.StatusConflict { // the request was valid, and then violated a constraint of the database
		return rest.TemporaryFault(r.Text, "another request has changed the domain at the same time")
	}
	if a.Status != http.StatusBadRequest {
		return r
	}
	all := strings.Join(said, " ")
	switch {
	case strings.Contains(all, "conflicting type present"):
		r.Code = rest.CodeCNAMEConflict
	case strings.Contains(all, "greater than or equal to"):
		r.Code, r.Advice = provider.CodeUnsupported, "set min_ttl of the publisher to what deSEC allows the domain"
	}
	return r
}

// deSECSentences collects every text of an error: deSEC answers with one object, or with one for each RRset of the request.
func deSECSentences(body []byte) []string {
	var any any
	if json.Unmarshal(body, &any) != nil {
		return nil
	}
	return rest.AppendStrings(any, nil)
}
