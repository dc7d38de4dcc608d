package publish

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

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

var digitalOceanKind = settings.PublisherKind{
	Type: "digitalocean", MinTTL: digitalOceanMinTTL, ReadEvery: providerReadEvery, Lacks: []rota.Type{rota.TypeHTTPS},
	New: func() settings.Publisher { return &DigitalOceanOptions{URL: digitalOceanURL} },
}

const (
	digitalOceanURL    = "https://api.digitalocean.com/v2"
	digitalOceanMinTTL = 30
)

// DigitalOceanOptions say how to reach one account of DigitalOcean (API v2). All but Proxy must be set.
type DigitalOceanOptions struct {
	URL    string
	Token  text.Secret       // with the scope to read and write domains
	Proxy  text.Secret       // see useProxy
	Client http.RoundTripper // nil: the network
}

// Keys names the keys of the configuration.
func (o *DigitalOceanOptions) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Token(&o.Token)
	k.Zones()
}

func (o *DigitalOceanOptions) backend(Common) (Backend, error) { return NewDigitalOcean(*o) }

// digitalOcean is the driver. DigitalOcean changes one record a request.
type digitalOcean struct{ rest *restClient }

// NewDigitalOcean returns a Backend for the zones of an account.
func NewDigitalOcean(o DigitalOceanOptions) (Backend, error) {
	token := o.Token.Reveal()
	if token == "" {
		return nil, fmt.Errorf("DigitalOcean needs a token that may read and write domains")
	}
	r, err := newREST(restOptions{
		proxy:   o.Proxy,
		base:    o.URL,
		auth:    func(req *http.Request) { req.Header.Set("Authorization", "Bearer "+token) },
		secrets: []string{token},
		explain: explainDigitalOcean,
		client:  o.Client,
	})
	if err != nil {
		return nil, err
	}
	r.setLimits(token, limitedTo(requestLimit{250, time.Minute}, requestLimit{5000, time.Hour}))
	return newAPIBackend(&digitalOcean{rest: r}, settleFor), nil
}

func (d *digitalOcean) capabilities() Capabilities {
	return Capabilities{
		Fence: FenceCompare, Batch: 25, MinTTL: digitalOceanMinTTL,
		Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypeSRV},
	}
}

func explainDigitalOcean(a *restAnswer) *Reason {
	var said struct {
		ID      string `json:"id"`
		Message string `json:"message"`
	}
	r := &Reason{}
	if json.Unmarshal(a.body, &said) == nil && said.Message != "" {
		r.Text = strings.TrimSpace(fmt.Sprintf("DigitalOcean says %q (%s, HTTP %d)", said.Message, said.ID, a.status))
	}
	if a.status == http.StatusTooManyRequests {
		r.Code, r.Transient = CodeRateLimited, true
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
func (d *digitalOcean) whole(ctx context.Context, each func(ctx context.Context, query url.Values) (int, digitalOceanList, error)) error {
	sum, total := 0, -1
	err := readPages(ctx, d.rest.server, func(ctx context.Context, mark string) (string, int, error) {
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
			return "", 0, d.rest.malformed(false, "the next page of a list has no number: %q", list.Links.Pages.Next)
		}
		return next.Query().Get("page"), n, nil
	})
	if err == nil && total >= 0 && sum != total {
		return &Reason{
			Code: CodeMoving, Transient: true, Server: d.rest.server, Text: fmt.Sprintf("a list of %d has %d elements: it changed while it was read", total, sum),
			Advice: "it is read again",
		}
	}
	return err
}

func (d *digitalOcean) zones(ctx context.Context) ([]rota.Name, error) {
	var out []rota.Name
	err := d.whole(ctx, func(ctx context.Context, query url.Values) (int, digitalOceanList, error) {
		var page struct {
			digitalOceanList
			Domains *[]struct {
				Name string `json:"name"`
			} `json:"domains"`
		}
		if err := d.rest.get(ctx, "/domains", query, &page); err != nil {
			return 0, page.digitalOceanList, err
		}
		if page.Domains == nil {
			return 0, page.digitalOceanList, d.rest.malformed(false, "the answer has no list of domains")
		}
		for _, z := range *page.Domains {
			if n, err := rota.ParseName(z.Name); err == nil {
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

func (d *digitalOcean) list(ctx context.Context, zone rota.Name, _ []rota.Name) ([]providerRecord, error) {
	var out []providerRecord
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
		if err := d.rest.get(ctx, digitalOceanPath(zone), query, &page); err != nil {
			return 0, page.digitalOceanList, err
		}
		if page.Records == nil {
			return 0, page.digitalOceanList, d.rest.malformed(false, "the answer has no list of records")
		}
		for _, r := range *page.Records {
			name, err := inZone(zone, r.Name)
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
			e := newProviderRecord(name, r.Type, r.TTL, r.Data)
			e.ID = strconv.FormatInt(r.ID, 10)
			out = append(out, e)
		}
		return len(*page.Records), page.digitalOceanList, nil
	})
	return out, err
}

func (d *digitalOcean) commit(ctx context.Context, b Batch, held []providerRecord) error {
	return stepwise(ctx, d, settleFor, b, held)
}

func (d *digitalOcean) checkLimit(ctx context.Context, zone rota.Name, n int) error {
	return d.rest.checkLimit(ctx, http.MethodPost, digitalOceanPath(zone), n)
}

func (d *digitalOcean) create(ctx context.Context, zone rota.Name, e providerRecord) error {
	in := map[string]any{"type": mnemonic(e.Key.Type), "name": cmp.Or(relative(zone, e.Key.Name), "@"), "data": e.Data, "ttl": e.TTL}
	rr, err := parseData(e.Key.Type, e.Data)
	switch rr := rr.(type) {
	case *dns.TXT:
		in["data"], err = plainTXT(e.Data)
	case *dns.SRV:
		in["priority"], in["weight"], in["port"], in["data"] = rr.Priority, rr.Weight, rr.Port, rr.Target
	}
	if err != nil {
		return &Reason{Code: CodeUnsupported, Name: e.Key.Name, Text: err.Error()}
	}
	var made struct {
		Record struct {
			ID int64 `json:"id"`
		} `json:"domain_record"`
	}
	if err := d.rest.do(ctx, http.MethodPost, digitalOceanPath(zone), in, &made); err != nil {
		return err
	}
	if made.Record.ID == 0 {
		return d.rest.malformed(true, "the answer to a new record does not have one")
	}
	return nil
}

func (d *digitalOcean) retime(ctx context.Context, zone rota.Name, e providerRecord, ttl uint32) error {
	return d.rest.do(ctx, http.MethodPatch, digitalOceanPath(zone)+"/"+e.ID, map[string]any{"type": mnemonic(e.Key.Type), "ttl": ttl}, nil)
}

// remove removes a record by its id. It succeeds if the record does not exist.
func (d *digitalOcean) remove(ctx context.Context, zone rota.Name, e providerRecord) error {
	err := d.rest.do(ctx, http.MethodDelete, digitalOceanPath(zone)+"/"+e.ID, nil, nil)
	if err != nil && ReasonOf(err).Code == CodeNoZone {
		return nil
	}
	return err
}
