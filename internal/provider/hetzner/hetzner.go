// Package hetzner publishes records to the DNS of Hetzner. It adds and removes single records, and follows the actions
// that carry out these writes.
package hetzner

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

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type hetzner.
var Kind = settings.PublisherKind{
	Type: "hetzner", MinTTL: hetznerMinTTL, MaxRecords: 50, ReadEvery: provider.APIReadEvery,
	New: func() settings.Publisher { return &Options{URL: hetznerURL} },
}

const (
	hetznerURL      = "https://api.hetzner.cloud/v1"
	hetznerMinTTL   = 60
	hetznerFollowed = 25 // actions of a zone; they fit on one page
)

const protectionAdvice = "switch off the protection of these records in the Hetzner Console"

// Options say how to reach one project of Hetzner's Cloud API (https://docs.hetzner.cloud/reference/cloud). All but Proxy must be set.
type Options struct {
	URL    string
	Token  text.Secret       // with the permission Read & Write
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

// driver calls the API. It adds and removes single records: set_records has no condition, so two writers could not see each other's fences, and it
// would drop the comments of records that stay.
type driver struct {
	rest *rest.Client

	mu        sync.Mutex                                  // guards what follows
	running   map[rota.Name][]string                      // by zone, the ids of the newest actions whose end is not known
	protected map[rota.Name]map[rota.Key]*provider.Reason // by zone, as of the last list
}

// New returns a Backend for the primary zones of a project.
func New(o Options) (provider.Backend, error) {
	token := o.Token.Reveal()
	if token == "" {
		return nil, errors.New("hetzner needs a token of the project with the permission Read & Write")
	}
	r, err := rest.NewClient(rest.Options{
		Proxy:   o.Proxy,
		BaseURL: o.URL,
		Auth:    func(req *http.Request) { req.Header.Set("Authorization", "Bearer "+token) },
		Secrets: []string{token},
		Explain: explainHetzner,
		Verify: func(_ *http.Request, a *rest.Answer) *provider.Reason {
			// Hetzner names the time when all requests are available again, up to an hour ahead. But one more is available each second.
			a.Header.Set("RateLimit-Reset", "1")
			return nil
		},
		Transport: o.Client,
	})
	if err != nil {
		return nil, err
	}
	r.SetLimits(token, rest.LimitedTo(rest.Limit{Most: 3600, Per: time.Hour}))
	d := &driver{rest: r, running: map[rota.Name][]string{}, protected: map[rota.Name]map[rota.Key]*provider.Reason{}}
	return rest.NewBackend(d, rest.DefaultSettle), nil
}

func (*driver) NamesAtOnce() int { return rest.UsualNamesAtOnce }

func (h *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{
		Fence: provider.FenceCompare, Batch: 25, MinTTL: hetznerMinTTL,
		Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeSRV, rota.TypeHTTPS},
	}
}

// hetznerError is the error of a request or of an action.
type hetznerError struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (e hetznerError) String() string { return fmt.Sprintf("Hetzner says %q (%s)", e.Message, e.Code) }

// explainHetzner follows the table of error codes in the API reference. Codes that mean what their HTTP status says have no case.
func explainHetzner(a *rest.Answer) *provider.Reason {
	var said struct {
		Error hetznerError `json:"error"`
	}
	if json.Unmarshal(a.Body, &said) != nil || said.Error.Code == "" {
		return nil
	}
	r := &provider.Reason{Text: said.Error.String()}
	switch said.Error.Code {
	case "unauthorized":
		r.Advice = "use a token of the project in the Hetzner Console; those of the former DNS Console do not work"
	case "forbidden", "token_readonly":
		r.Advice = "use a token with the permission Read & Write"
	case "maintenance": // HTTP 403
		return rest.TemporaryFault(r.Text, "Hetzner is doing maintenance")
	case "resource_unavailable", "service_error": // HTTP 412 and 422
		return rest.TemporaryFault(r.Text, "the fault is on Hetzner's side")
	case "resource_locked":
		r.Advice = "Hetzner has locked the zone: contact its support"
	case "deprecated_api_endpoint":
		r.Advice = "Hetzner has removed this part of its API: upgrade rota"
	case "conflict", "locked":
		r.Code, r.Transient, r.Advice = provider.CodeMoving, true, "another change of the zone is running; rota tries again"
	case "protected":
		r.Code, r.Advice = provider.CodeDenied, protectionAdvice
	case "resource_limit_exceeded":
		r.Code, r.Advice = provider.CodeQuota, "remove records, or ask Hetzner for a higher limit"
	case "incorrect_zone_mode":
		r.Code, r.Advice = provider.CodeNoZone, "Hetzner is a secondary for this zone: publish to its primary"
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

		Protection struct {
			Change bool `json:"change"`
		} `json:"protection"`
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
func (h *driver) pages(ctx context.Context, path string, query url.Values, each func(*hetznerPage)) error {
	total := 0
	return rest.ReadPages(ctx, h.rest.Server, func(ctx context.Context, mark string) (next string, n int, _ error) {
		query.Set("page", cmp.Or(mark, "1"))
		var page hetznerPage
		if err := h.rest.Get(ctx, path, query, &page); err != nil {
			return "", 0, err
		}
		at := page.Meta.Pagination
		switch {
		case at == nil || page.Zones == nil && page.RRsets == nil:
			return "", 0, h.rest.Malformed(false, "the answer is no page of a list")
		case mark != "" && at.Total != total:
			return "", 0, rest.ChangedBetweenPages(h.rest.Server)
		case at.Next > 0:
			next = strconv.Itoa(at.Next)
		}
		total = at.Total
		each(&page)
		return next, len(page.Zones) + len(page.RRsets), nil
	})
}

func (h *driver) Zones(ctx context.Context) (out []rota.Name, _ error) {
	err := h.pages(ctx, "/zones", url.Values{"per_page": {"50"}, "mode": {"primary"}}, func(page *hetznerPage) {
		for _, z := range page.Zones {
			if n, err := rest.ParseName(z.Name); err == nil {
				out = append(out, n)
			}
		}
	})
	return out, err
}

func hetznerPath(zone rota.Name) string { return "/zones/" + url.PathEscape(zone.Short()) + "/rrsets" }

func (h *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) (out []rest.Record, _ error) {
	protected := map[rota.Key]*provider.Reason{}
	err := h.pages(ctx, hetznerPath(zone), url.Values{"per_page": {"100"}}, func(page *hetznerPage) {
		for _, set := range page.RRsets {
			name, err := rest.InZone(zone, set.Name)
			if err != nil {
				continue // not a name that rota writes
			}
			for _, r := range set.Records {
				e := rest.NewRecord(name, set.Type, set.TTL, rest.CompleteAlias(zone, set.Type, r.Value))
				e.ID = r.Value
				out = append(out, e)
				if set.Protection.Change {
					protected[e.Key] = &provider.Reason{
						Code: provider.CodeDenied, Zone: zone, Name: name, Advice: protectionAdvice,
						Text: fmt.Sprintf("Hetzner protects its %s records against changes", e.Key.Type),
					}
				}
			}
		}
	})
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.protected[zone] = protected
	return out, nil
}

// Protections makes this a rest.ProtectingDriver. It needs no request, because every list shows the protections.
func (h *driver) Protections(_ context.Context, zone rota.Name) provider.Protections {
	h.mu.Lock()
	defer h.mu.Unlock()
	return provider.Protections{NoChange: h.protected[zone]}
}

func (h *driver) DefaultTTL(ctx context.Context, zone rota.Name) (uint32, error) {
	var out struct {
		Zone struct {
			TTL uint32 `json:"ttl"`
		} `json:"zone"`
	}
	err := h.rest.Get(ctx, "/zones/"+url.PathEscape(zone.Short()), nil, &out)
	return out.Zone.TTL, err
}

func (h *driver) CheckLimit(ctx context.Context, zone rota.Name, n int) error {
	return h.rest.CheckLimit(ctx, http.MethodPost, hetznerPath(zone), n)
}

func (h *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	w := hetznerWrite{h, map[rota.Key]*hetznerSet{b.Fence.Key(): {}}}
	for _, c := range b.Changes {
		w.sets[c.Key()] = &hetznerSet{}
	}
	for _, e := range held {
		if set := w.sets[e.Key]; set != nil {
			set.ttl = e.TTL
			set.records++
		}
	}
	return rest.Stepwise(ctx, w, rest.DefaultSettle, b, held)
}

// hetznerWrite is the rest.RecordEditor of one batch. It follows the RRsets, because each has one TTL, and refuses a record with another one.
type hetznerWrite struct {
	*driver
	sets map[rota.Key]*hetznerSet // all of the batch; the map never changes, so names can be written at the same time
}

type hetznerSet struct {
	ttl     uint32
	records int // an RRset exists while it has some
}

func (w hetznerWrite) Create(ctx context.Context, zone rota.Name, e rest.Record) error {
	if err := w.Retime(ctx, zone, e, e.TTL); err != nil {
		return err
	}
	if err := w.act(ctx, zone, e.Key, "add_records", hetznerChange{e.TTL, []hetznerValue{{e.Data}}}); err != nil {
		return err
	}
	w.sets[e.Key].records++
	return nil
}

func (w hetznerWrite) Retime(ctx context.Context, zone rota.Name, e rest.Record, ttl uint32) error {
	if w.sets[e.Key].records > 0 && w.sets[e.Key].ttl != ttl {
		if err := w.act(ctx, zone, e.Key, "change_ttl", hetznerChange{TTL: ttl}); err != nil {
			return err
		}
	}
	w.sets[e.Key].ttl = ttl
	return nil
}

func (w hetznerWrite) Remove(ctx context.Context, zone rota.Name, e rest.Record) error {
	err := w.act(ctx, zone, e.Key, "remove_records", hetznerChange{Records: []hetznerValue{{e.ID}}})
	if err != nil && provider.ReasonOf(err).Code != provider.CodeNoZone {
		return err
	}
	w.sets[e.Key].records--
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

func (h *driver) failure(zone rota.Name, a hetznerAction) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeServfail, Transient: true, InDoubt: true, Server: h.rest.Server, Zone: zone,
		Text: h.rest.Clean("a write was accepted and then failed: " + a.Error.String()), Advice: "see the zone in the Hetzner Console",
	}
}

// act starts an action on an RRset. It does not wait for its end, which would delay a failover once for each record. Lists show the change while the
// action runs, and FollowWrites learns how it ends.
func (h *driver) act(ctx context.Context, zone rota.Name, k rota.Key, action string, in hetznerChange) error {
	name := strings.ReplaceAll(url.PathEscape(cmp.Or(rest.Relative(zone, k.Name), "@")), "%2A", "*") // as Hetzner's own client sends it
	var out struct {
		Action hetznerAction `json:"action"`
	}
	if err := h.rest.Do(ctx, http.MethodPost, hetznerPath(zone)+"/"+name+"/"+provider.Mnemonic(k.Type)+"/actions/"+action, in, &out); err != nil {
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
	return h.rest.Malformed(true, "the answer to %s has no action", action)
}

// FollowWrites asks for the running actions only in routine reads, so that no change needs a further request. After an error the next one asks again.
func (h *driver) FollowWrites(ctx context.Context, zone rota.Name) (pending bool, failed *provider.Reason) {
	h.mu.Lock()
	asked := slices.Clone(h.running[zone])
	h.mu.Unlock()
	var out struct {
		Actions []hetznerAction `json:"actions"`
	}
	if len(asked) == 0 || !provider.UrgencyOf(ctx).IsRoutine() || h.rest.Get(ctx, "/actions", url.Values{"id": asked}, &out) != nil {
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
