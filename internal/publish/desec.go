package publish

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// deSEC takes 2,000 requests a day from an account, and 15 writes a minute to a zone.
var deSECKind = settings.PublisherKind{
	Type: "desec", MinTTL: deSECMinTTL, MaxTTL: 86400, ReadEvery: 15 * time.Minute, MinGap: 5 * time.Second,
	New: func() settings.Publisher { return &DeSECOptions{URL: deSECURL} },
}

const (
	deSECURL    = "https://desec.io/api/v1"
	deSECMinTTL = 3600 // which new accounts have
)

// DeSECOptions say how deSEC's API is reached. URL and Token must be set.
type DeSECOptions struct {
	URL     string
	Token   text.Secret   // of the account
	MinTTL  uint32        // seconds, the least that the account's domains may have; 0: deSECMinTTL
	Timeout time.Duration // of one request; 0: 15 seconds
	Proxy   text.Secret   // see useProxy

	client http.RoundTripper
}

// Keys names the keys of the configuration.
func (o *DeSECOptions) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Token(&o.Token)
	k.MinTTL(&o.MinTTL, "The least TTL that the account's domains may have.")
	k.Zones()
}

func (o *DeSECOptions) backend(Common) (Backend, error) { return NewDeSEC(*o) }

// NewDeSEC returns a Backend for deSEC. One PATCH of several RRsets is one transaction, and version bits make sure
// that it is applied at most once.
func NewDeSEC(o DeSECOptions) (Backend, error) {
	token := o.Token.Reveal()
	if token == "" {
		return nil, errors.New("deSEC needs a token")
	}
	r, err := newREST(restOptions{
		base: o.URL, secrets: []string{token}, timeout: o.Timeout, client: o.client, proxy: o.Proxy,
		explain: explainDeSEC,
		auth:    func(r *http.Request) { r.Header.Set("Authorization", "Token "+token) },
	})
	if err != nil {
		return nil, err
	}
	r.setLimits(token, deSECLimits)
	return newAPIBackend(&deSEC{rest: r, minTTL: cmp.Or(o.MinTTL, deSECMinTTL)}, 0), nil
}

// deSECLimits returns the documented limits: for all requests of an account, for its reads, and for its writes to
// each domain.
func deSECLimits(r *http.Request) []requestKind {
	all := requestKind{"requests", []requestLimit{{2000, 24 * time.Hour}}}
	if r.Method == http.MethodGet {
		return []requestKind{all, {"reads", []requestLimit{{10, time.Second}, {50, time.Minute}}}}
	}
	_, domain, _ := strings.Cut(r.URL.Path, "/domains/")
	domain, _, _ = strings.Cut(domain, "/")
	return []requestKind{all, {"writes to " + domain, []requestLimit{{2, time.Second}, {15, time.Minute}, {100, time.Hour}, {300, 24 * time.Hour}}}}
}

// deSEC is a driver. It keeps nothing.
type deSEC struct {
	rest   *restClient
	minTTL uint32
}

type deSECDomain struct {
	Name string `json:"name"`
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

func (p *deSECPage[T]) readHeader(h http.Header) { p.link = h.Get("Link") }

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
func deSECList[T any](ctx context.Context, r *restClient, path string) ([]T, error) {
	var all []T
	err := readPages(ctx, r.server, func(ctx context.Context, mark string) (string, int, error) {
		var p deSECPage[T]
		if err := r.get(ctx, path, url.Values{"cursor": {mark}}, &p); err != nil {
			return "", 0, err
		}
		if p.items == nil {
			return "", 0, r.malformed(false, "the answer is no list")
		}
		all = append(all, p.items...)
		return p.next(), len(p.items), nil
	})
	return all, err
}

func (d *deSEC) capabilities() Capabilities {
	return Capabilities{Fence: FenceServer, Atomic: true, Batch: 500, MinTTL: d.minTTL}
}

func (d *deSEC) zones(ctx context.Context) ([]rota.Name, error) {
	domains, err := deSECList[deSECDomain](ctx, d.rest, "/domains/")
	if err != nil {
		return nil, err
	}
	var out []rota.Name
	for _, z := range domains {
		n, err := rota.ParseName(z.Name)
		if err != nil {
			return nil, d.rest.malformed(false, "a domain without a name: %v", err)
		}
		out = append(out, n)
	}
	return out, nil
}

func (d *deSEC) list(ctx context.Context, zone rota.Name, _ []rota.Name) ([]providerRecord, error) {
	sets, err := deSECList[deSECRRset](ctx, d.rest, deSECPath(zone))
	if err != nil {
		return nil, err
	}
	var out []providerRecord
	for _, s := range sets {
		n := zone
		if s.Subname != "" {
			if n, err = rota.ParseName(s.Subname + "." + zone.String()); err != nil {
				return nil, d.rest.malformed(false, "a record without a name: %v", err)
			}
		}
		if s.Type == "" {
			return nil, d.rest.malformed(false, "a record without a type")
		}
		for _, data := range s.Records {
			out = append(out, newProviderRecord(n, s.Type, s.TTL, data))
		}
	}
	return out, nil
}

func (d *deSEC) commit(ctx context.Context, b Batch, held []providerRecord) error {
	var sets []deSECRRset
	for _, c := range withVersionBits(b, held) {
		s := deSECRRset{Subname: relative(b.Zone, c.Key().Name), Type: mnemonic(c.Key().Type), Records: []string{}}
		if len(c.New.Data) > 0 {
			s.TTL, s.Records = max(c.New.TTL, d.minTTL), c.New.Data
		}
		sets = append(sets, s)
	}
	return asErrChanged(d.rest.do(ctx, http.MethodPatch, deSECPath(b.Zone), sets, nil))
}

func (d *deSEC) checkLimit(ctx context.Context, zone rota.Name, n int) error {
	return d.rest.checkLimit(ctx, http.MethodPatch, deSECPath(zone), n)
}

func deSECPath(zone rota.Name) string {
	return "/domains/" + url.PathEscape(strings.TrimSuffix(zone.String(), ".")) + "/rrsets/"
}

// deSECSaid limits how many sentences of an error are shown.
const deSECSaid = 3

func explainDeSEC(a *restAnswer) *Reason {
	said := deSECSentences(a.body)
	if len(said) == 0 {
		return nil
	}
	r := &Reason{Text: "deSEC says: " + strings.Join(said[:min(len(said), deSECSaid)], " ")}
	if a.status != http.StatusBadRequest {
		return r
	}
	all := strings.Join(said, " ")
	switch {
	case strings.Contains(all, "conflicting type present"):
		r.Code = codeCNAMEConflict
	case strings.Contains(all, "greater than or equal to"):
		r.Code, r.Advice = CodeUnsupported, "set min_ttl of the publisher to what deSEC allows the domain"
	}
	return r
}

// deSECSentences collects every text of an error: deSEC answers with one object, or with one for each RRset of the request.
func deSECSentences(body []byte) []string {
	var any any
	if json.Unmarshal(body, &any) != nil {
		return nil
	}
	return collect(any, nil)
}

// collect adds the texts in a JSON value to out, those of an object in the order of its keys.
func collect(v any, out []string) []string {
	switch v := v.(type) {
	case string:
		out = append(out, v)
	case []any:
		for _, x := range v {
			out = collect(x, out)
		}
	case map[string]any:
		for _, k := range slices.Sorted(maps.Keys(v)) {
			out = collect(v[k], out)
		}
	}
	return out
}
