// Package digitalocean publishes records to DigitalOcean, one record with each request. It is a small example of a
// provider with an HTTP API.
package digitalocean

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type digitalocean.
var Kind = settings.PublisherKind{
	Type: "digitalocean", MinTTL: digitalOceanMinTTL, ReadEvery: provider.APIReadEvery, Lacks: []rota.Type{rota.TypeHTTPS},
	New: func() settings.Publisher { return &Options{URL: digitalOceanURL} },
}

const (
	digitalOceanURL    = "https://api.digitalocean.com/v2"
	digitalOceanMinTTL = 30
)

// Options say how to reach one account of DigitalOcean (API v2). All but Proxy must be set.
type Options struct {
	URL    string
	Token  text.Secret       // with the scope to read and write domains
	Proxy  text.Secret       // see rest.UseProxy
	Client http.RoundTripper // nil: the network
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Token(&o.Token)
	k.Zones()
}

// Open returns the backend with these options.
func (o *Options) Open(provider.Common) (provider.Backend, error) { return New(*o) }

// driver calls the API. DigitalOcean changes one record a request.
type driver struct{ rest *rest.Client }

// New returns a Backend for the zones of an account.
func New(o Options) (provider.Backend, error) {
	token := o.Token.Reveal()
	if token == "" {
		return nil, fmt.Errorf("DigitalOcean needs a token that may read and write domains")
	}
	r, err := rest.NewClient(rest.Options{
		Proxy:     o.Proxy,
		BaseURL:   o.URL,
		Auth:      func(req *http.Request) { req.Header.Set("Authorization", "Bearer "+token) },
		Secrets:   []string{token},
		Explain:   explainDigitalOcean,
		Transport: o.Client,
	})
	if err != nil {
		return nil, err
	}
	r.SetLimits(token, rest.LimitedTo(rest.Limit{Most: 250, Per: time.Minute}, rest.Limit{Most: 5000, Per: time.Hour}))
	return rest.NewBackend(&driver{rest: r}, rest.DefaultSettle), nil
}

func (*driver) NamesAtOnce() int { return rest.UsualNamesAtOnce }

func (d *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{
		Fence: provider.FenceCompare, Batch: 25, MinTTL: digitalOceanMinTTL,
		Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypeSRV},
	}
}

func explainDigitalOcean(a *rest.Answer) *provider.Reason {
	var said struct {
		ID      string `json:"id"`
		Message string `json:"message"`
	}
	r := &provider.Reason{}
	if json.Unmarshal(a.Body, &said) == nil && said.Message != "" {
		r.Text = strings.TrimSpace(fmt.Sprintf("DigitalOcean says %q (%s, HTTP %d)", said.Message, said.ID, a.Status))
	}
	if a.Status == http.StatusTooManyRequests {
		r.Code, r.Transient = provider.CodeRateLimited, true
		r.Text = cmp.Or(r.Text, "DigitalOcean takes 250 requests a minute and 5,000 an hour, and says that it has had them")
	}
	if r.Text == "" {
		return nil
	}
	return r
}

// digitalOceanPage is the size of a page, which is the maximum of the API.
const digitalOceanPage = 200

// digitalOceanList is what every page says of the list.
type digitalOceanList struct {
	Links struct {
		Pages struct {
			Next string `json:"next"`
		} `json:"pages"`
	} `json:"links"`
	Meta struct {
		Total *int `json:"total"`
	} `json:"meta"`
}

// whole reads all pages of a list. If the list changes meanwhile, an element may be missing, so whole reads it again.
func (d *driver) whole(ctx context.Context, each func(ctx context.Context, query url.Values) (int, digitalOceanList, error)) error {
	sum, total := 0, -1
	err := rest.ReadPages(ctx, d.rest.Server, func(ctx context.Context, mark string) (string, int, error) {
		n, list, err := each(ctx, url.Values{"per_page": {strconv.Itoa(digitalOceanPage)}, "page": {cmp.Or(mark, "1")}})
		if err != nil {
			return "", 0, err
		}
		sum += n
		if list.Meta.Total != nil {
			total = *list.Meta.Total
		}
		if list.Links.Pages.Next == "" {
			return "", n, nil
		}
		// Use only the page number, not the URL of the API.
		next, err := url.Parse(list.Links.Pages.Next)
		if err != nil || next.Query().Get("page") == "" || next.Query().Get("page") == "1" {
			return "", 0, d.rest.Malformed(false, "the next page of a list has no number: %q", list.Links.Pages.Next)
		}
		return next.Query().Get("page"), n, nil
	})
	if err == nil && total >= 0 && sum != total {
		return &provider.Reason{
			Code: provider.CodeMoving, Transient: true, Server: d.rest.Server, Text: fmt.Sprintf("a list of %d has %d elements: it changed while it was read", total, sum),
			Advice: "it is read again",
		}
	}
	return err
}

func (d *driver) Zones(ctx context.Context) ([]rota.Name, error) {
	var out []rota.Name
	err := d.whole(ctx, func(ctx context.Context, query url.Values) (int, digitalOceanList, error) {
		var page struct {
			digitalOceanList
			Domains *[]struct {
				Name string `json:"name"`
			} `json:"domains"`
		}
		if err := d.rest.Get(ctx, "/domains", query, &page); err != nil {
			return 0, page.digitalOceanList, err
		}
		if page.Domains == nil {
			return 0, page.digitalOceanList, d.rest.Malformed(false, "the answer has no list of domains")
		}
		for _, z := range *page.Domains {
			if n, err := rest.ParseName(z.Name); err == nil {
				out = append(out, n)
			}
		}
		return len(*page.Domains), page.digitalOceanList, nil
	})
	return out, err
}

func digitalOceanPath(zone rota.Name) string {
	return "/domains/" + url.PathEscape(zone.Short()) + "/records"
}

func (d *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	var out []rest.Record
	err := d.whole(ctx, func(ctx context.Context, query url.Values) (int, digitalOceanList, error) {
		var page struct {
			digitalOceanList
			Records *[]struct {
				ID       int64  `json:"id"`
				Type     string `json:"type"`
				Name     string `json:"name"` // relative, @ at the apex
				Data     string `json:"data"`
				TTL      uint32 `json:"ttl"`
				Priority uint16 `json:"priority"`
				Weight   uint16 `json:"weight"`
				Port     uint16 `json:"port"`
			} `json:"domain_records"`
		}
		if err := d.rest.Get(ctx, digitalOceanPath(zone), query, &page); err != nil {
			return 0, page.digitalOceanList, err
		}
		if page.Records == nil {
			return 0, page.digitalOceanList, d.rest.Malformed(false, "the answer has no list of records")
		}
		for _, r := range *page.Records {
			name, err := rest.InZone(zone, r.Name)
			if err != nil {
				continue // not a name that rota writes
			}
			if r.Data == "@" && !strings.EqualFold(r.Type, "TXT") {
				r.Data = zone.String()
			}
			switch strings.ToUpper(r.Type) {
			case "MX":
				r.Data = fmt.Sprintf("%d %s", r.Priority, r.Data)
			case "SRV":
				r.Data = fmt.Sprintf("%d %d %d %s", r.Priority, r.Weight, r.Port, dns.Fqdn(r.Data))
			}
			e := rest.NewRecord(name, r.Type, r.TTL, r.Data)
			e.ID = strconv.FormatInt(r.ID, 10)
			out = append(out, e)
		}
		return len(*page.Records), page.digitalOceanList, nil
	})
	return out, err
}

func (d *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	return rest.Stepwise(ctx, d, rest.DefaultSettle, b, held)
}

func (d *driver) CheckLimit(ctx context.Context, zone rota.Name, n int) error {
	return d.rest.CheckLimit(ctx, http.MethodPost, digitalOceanPath(zone), n)
}

func (d *driver) Create(ctx context.Context, zone rota.Name, e rest.Record) error {
	in := map[string]any{"type": provider.Mnemonic(e.Key.Type), "name": cmp.Or(rest.Relative(zone, e.Key.Name), "@"), "data": e.Data, "ttl": e.TTL}
	rr, err := rest.ParseData(e.Key.Type, e.Data)
	switch rr := rr.(type) {
	case *dns.TXT:
		in["data"], err = provider.PlainTXT(e.Data)
	case *dns.SRV:
		in["priority"], in["weight"], in["port"], in["data"] = rr.Priority, rr.Weight, rr.Port, rr.Target
	}
	if err != nil {
		return &provider.Reason{Code: provider.CodeUnsupported, Name: e.Key.Name, Text: err.Error()}
	}
	var made struct {
		Record struct {
			ID int64 `json:"id"`
		} `json:"domain_record"`
	}
	if err := d.rest.Do(ctx, http.MethodPost, digitalOceanPath(zone), in, &made); err != nil {
		return err
	}
	if made.Record.ID == 0 {
		return d.rest.Malformed(true, "the answer to a new record does not have one")
	}
	return nil
}

func (d *driver) Retime(ctx context.Context, zone rota.Name, e rest.Record, ttl uint32) error {
	return d.rest.Do(ctx, http.MethodPatch, digitalOceanPath(zone)+"/"+e.ID, map[string]any{"type": provider.Mnemonic(e.Key.Type), "ttl": ttl}, nil)
}

// Remove removes a record by its id. It succeeds if the record does not exist.
func (d *driver) Remove(ctx context.Context, zone rota.Name, e rest.Record) error {
	err := d.rest.Do(ctx, http.MethodDelete, digitalOceanPath(zone)+"/"+e.ID, nil, nil)
	if err != nil && provider.ReasonOf(err).Code == provider.CodeNoZone {
		return nil
	}
	return err
}
