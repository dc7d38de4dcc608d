package publish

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

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

var hetznerKind = settings.PublisherKind{
	Type: "hetzner", MinTTL: hetznerMinTTL, MaxRecords: 50, ReadEvery: providerReadEvery,
	New: func() settings.Publisher { return &HetznerOptions{URL: hetznerURL} },
}

const (
	hetznerURL      = "https://api.hetzner.cloud/v1"
	hetznerMinTTL   = 60
	hetznerFollowed = 25 // actions of a zone; they fit on one page
)

// HetznerOptions say how to reach one project of Hetzner's Cloud API (https://docs.hetzner.cloud/reference/cloud). All but Proxy must be set.
type HetznerOptions struct {
	URL    string
	Token  text.Secret       // with the permission Read & Write
	Proxy  text.Secret       // see useProxy
	Client http.RoundTripper // nil: the network
}

// Keys names the keys of the configuration.
func (o *HetznerOptions) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Token(&o.Token)
	k.Zones()
}

func (o *HetznerOptions) backend(Common) (Backend, error) { return NewHetzner(*o) }

// hetzner is the driver. It adds and removes single records: set_records has no condition, so two writers could not see each other's fences, and it
// would drop the comments of records that stay.
type hetzner struct {
	rest *restClient

	mu      sync.Mutex             // guards what follows
	running map[rota.Name][]string // by zone, the ids of the newest actions whose end is not known
}

// NewHetzner returns a Backend for the primary zones of a project.
func NewHetzner(o HetznerOptions) (Backend, error) {
	token := o.Token.Reveal()
	if token == "" {
		return nil, errors.New("hetzner needs a token of the project with the permission Read & Write")
	}
	r, err := newREST(restOptions{
		proxy:   o.Proxy,
		base:    o.URL,
		auth:    func(req *http.Request) { req.Header.Set("Authorization", "Bearer "+token) },
		secrets: []string{token},
		explain: explainHetzner,
		believe: func(_ *http.Request, a *restAnswer) *Reason {
			// Hetzner names the time when all requests are available again, up to an hour ahead. But one more is available each second.
			a.header.Set("RateLimit-Reset", "1")
			return nil
		},
		client: o.Client,
	})
	if err != nil {
		return nil, err
	}
	r.setLimits(token, limitedTo(requestLimit{3600, time.Hour}))
	return newAPIBackend(&hetzner{rest: r, running: map[rota.Name][]string{}}, settleFor), nil
}

func (h *hetzner) capabilities() Capabilities {
	return Capabilities{
		Fence: FenceCompare, Batch: 25, MinTTL: hetznerMinTTL,
		Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeSRV, rota.TypeHTTPS},
	}
}

// hetznerError is the error of a request or of an action.
type hetznerError struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (e hetznerError) String() string { return fmt.Sprintf("Hetzner says %q (%s)", e.Message, e.Code) }

func explainHetzner(a *restAnswer) *Reason {
	var said struct {
		Error hetznerError `json:"error"`
	}
	if json.Unmarshal(a.body, &said) != nil || said.Error.Code == "" {
		return nil
	}
	r := &Reason{Text: said.Error.String()}
	switch said.Error.Code {
	case "unauthorized":
		r.Advice = "use a token of the project in the Hetzner Console; those of the former DNS Console do not work"
	case "conflict", "locked":
		r.Code, r.Transient, r.Advice = CodeMoving, true, "another change of the zone is running; rota tries again"
	case "protected":
		r.Code, r.Advice = CodeDenied, "switch off the protection of these records in the Hetzner Console"
	case "resource_limit_exceeded":
		r.Code, r.Advice = CodeQuota, "remove records, or ask Hetzner for a higher limit"
	case "incorrect_zone_mode":
		r.Code, r.Advice = CodeNoZone, "Hetzner is a secondary for this zone: publish to its primary"
	}
	return r
}

// hetznerPage is a page of zones or of RRsets.
type hetznerPage struct {
	Zones []struct {
		Name string `json:"name"`
	} `json:"zones"`
	RRsets []struct {
		Name    string         `json:"name"` // relative, @ at the apex
		Type    string         `json:"type"`
		TTL     uint32         `json:"ttl"` // 0: the default of the zone
		Records []hetznerValue `json:"records"`
	} `json:"rrsets"`
	Meta struct {
		Pagination *struct {
			Next  int `json:"next_page"`
			Total int `json:"total_entries"` // 0: may be unknown
		} `json:"pagination"`
	} `json:"meta"`
}

type hetznerValue struct {
	Value string `json:"value"`
}

// pages calls each for all pages of a list.
func (h *hetzner) pages(ctx context.Context, path string, query url.Values, each func(*hetznerPage)) error {
	total := 0
	return readPages(ctx, h.rest.server, func(ctx context.Context, mark string) (next string, n int, _ error) {
		query.Set("page", cmp.Or(mark, "1"))
		var page hetznerPage
		if err := h.rest.get(ctx, path, query, &page); err != nil {
			return "", 0, err
		}
		at := page.Meta.Pagination
		switch {
		case at == nil || page.Zones == nil && page.RRsets == nil:
			return "", 0, h.rest.malformed(false, "the answer is no page of a list")
		case mark != "" && at.Total != total:
			return "", 0, changedBetweenPages(h.rest.server)
		case at.Next > 0:
			next = strconv.Itoa(at.Next)
		}
		total = at.Total
		each(&page)
		return next, len(page.Zones) + len(page.RRsets), nil
	})
}

func (h *hetzner) zones(ctx context.Context) (out []rota.Name, _ error) {
	err := h.pages(ctx, "/zones", url.Values{"per_page": {"50"}, "mode": {"primary"}}, func(page *hetznerPage) {
		for _, z := range page.Zones {
			if n, err := rota.ParseName(z.Name); err == nil {
				out = append(out, n)
			}
		}
	})
	return out, err
}

func hetznerPath(zone rota.Name) string { return "/zones/" + url.PathEscape(zone.Short()) + "/rrsets" }

func (h *hetzner) list(ctx context.Context, zone rota.Name, _ []rota.Name) (out []providerRecord, _ error) {
	err := h.pages(ctx, hetznerPath(zone), url.Values{"per_page": {"100"}}, func(page *hetznerPage) {
		for _, set := range page.RRsets {
			name, err := inZone(zone, set.Name)
			if err != nil {
				continue // not a name that rota writes
			}
			for _, r := range set.Records {
				e := newProviderRecord(name, set.Type, set.TTL, completeAlias(zone, set.Type, r.Value))
				e.ID = r.Value
				out = append(out, e)
			}
		}
	})
	return out, err
}

func (h *hetzner) checkLimit(ctx context.Context, zone rota.Name, n int) error {
	return h.rest.checkLimit(ctx, http.MethodPost, hetznerPath(zone), n)
}

func (h *hetzner) commit(ctx context.Context, b Batch, held []providerRecord) error {
	w := hetznerWrite{h, map[rota.Key]uint32{}, map[rota.Key]int{}}
	for _, e := range held {
		w.ttl[e.Key] = e.TTL
		w.records[e.Key]++
	}
	return stepwise(ctx, w, settleFor, b, held)
}

// hetznerWrite is the recordEditor of one batch. It follows the RRsets, because each has one TTL, and refuses a record with another one.
type hetznerWrite struct {
	*hetzner
	ttl     map[rota.Key]uint32
	records map[rota.Key]int // an RRset exists while it has some
}

func (w hetznerWrite) create(ctx context.Context, zone rota.Name, e providerRecord) error {
	if err := w.retime(ctx, zone, e, e.TTL); err != nil {
		return err
	}
	if err := w.act(ctx, zone, e.Key, "add_records", hetznerChange{e.TTL, []hetznerValue{{e.Data}}}); err != nil {
		return err
	}
	w.records[e.Key]++
	return nil
}

func (w hetznerWrite) retime(ctx context.Context, zone rota.Name, e providerRecord, ttl uint32) error {
	if w.records[e.Key] > 0 && w.ttl[e.Key] != ttl {
		if err := w.act(ctx, zone, e.Key, "change_ttl", hetznerChange{TTL: ttl}); err != nil {
			return err
		}
	}
	w.ttl[e.Key] = ttl
	return nil
}

func (w hetznerWrite) remove(ctx context.Context, zone rota.Name, e providerRecord) error {
	err := w.act(ctx, zone, e.Key, "remove_records", hetznerChange{Records: []hetznerValue{{e.ID}}})
	if err != nil && ReasonOf(err).Code != CodeNoZone {
		return err
	}
	w.records[e.Key]--
	return nil
}

type hetznerChange struct {
	TTL     uint32         `json:"ttl,omitempty"`
	Records []hetznerValue `json:"records,omitempty"`
}

type hetznerAction struct {
	ID     json.Number  `json:"id"`
	Status string       `json:"status"`
	Error  hetznerError `json:"error"`
}

func (h *hetzner) failure(zone rota.Name, a hetznerAction) *Reason {
	return &Reason{
		Code: CodeServfail, Transient: true, InDoubt: true, Server: h.rest.server, Zone: zone,
		Text: h.rest.clean("a write was accepted and then failed: " + a.Error.String()), Advice: "see the zone in the Hetzner Console",
	}
}

// act starts an action on an RRset. It does not wait for its end, which would delay a failover once for each record. Lists show the change while the
// action runs, and followWrites learns how it ends.
func (h *hetzner) act(ctx context.Context, zone rota.Name, k rota.Key, action string, in hetznerChange) error {
	name := strings.ReplaceAll(url.PathEscape(cmp.Or(relative(zone, k.Name), "@")), "%2A", "*") // as Hetzner's own client sends it
	var out struct {
		Action hetznerAction `json:"action"`
	}
	if err := h.rest.do(ctx, http.MethodPost, hetznerPath(zone)+"/"+name+"/"+mnemonic(k.Type)+"/actions/"+action, in, &out); err != nil {
		return err
	}
	switch out.Action.Status {
	case "running":
		h.mu.Lock()
		defer h.mu.Unlock()
		ids := append(h.running[zone], out.Action.ID.String())
		h.running[zone] = ids[max(0, len(ids)-hetznerFollowed):]
		return nil
	case "success":
		return nil
	case "error":
		return h.failure(zone, out.Action)
	}
	return h.rest.malformed(true, "the answer to %s has no action", action)
}

// followWrites asks for the running actions only in routine reads, so that no change needs a further request. After an error the next one asks again.
func (h *hetzner) followWrites(ctx context.Context, zone rota.Name) (pending bool, failed *Reason) {
	h.mu.Lock()
	asked := slices.Clone(h.running[zone])
	h.mu.Unlock()
	var out struct {
		Actions []hetznerAction `json:"actions"`
	}
	if len(asked) == 0 || !isRoutine(ctx) || h.rest.get(ctx, "/actions", url.Values{"id": asked}, &out) != nil {
		return len(asked) > 0, nil
	}
	runs := map[string]bool{}
	for _, a := range out.Actions {
		if runs[a.ID.String()] = a.Status == "running"; a.Status == "error" {
			failed = h.failure(zone, a)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running[zone] = slices.DeleteFunc(h.running[zone], func(id string) bool { return slices.Contains(asked, id) && !runs[id] })
	return len(h.running[zone]) > 0 || failed != nil, failed // the list may be older than the failure
}
