// Package autodns publishes records through the JSON API of InterNetX AutoDNS. One update of the zone has the fence and
// all changes.
package autodns

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type autodns.
var Kind = settings.PublisherKind{
	Type: "autodns", MinTTL: autoDNSMinTTL, ReadEvery: provider.APIReadEvery, Lacks: []rota.Type{rota.TypeHTTPS},
	New: func() settings.Publisher { return &Options{URL: autoDNSURL, Context: autoDNSLive} },
}

const (
	autoDNSURL    = "https://api.autodns.com/v1"
	autoDNSMinTTL = 1 // no TTL means the default of the zone
	autoDNSLive   = 4 // the context that is AutoDNS itself
)

// Options configure one account of AutoDNS (InterNetX, Domainrobot JSON API). URL, User and Password are
// required.
type Options struct {
	URL      string
	User     text.Secret
	Password text.Secret
	Context  int               // of the account, X-Domainrobot-Context; 0: autoDNSLive
	Rate     float64           // requests per second of this process to the account; 0: 3, which is the limit of the API
	Proxy    text.Secret       // see rest.UseProxy
	Client   http.RoundTripper // nil: the network
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Account(&o.User, "user", settings.Required, "Name of the user.")
	k.Secret(&o.Password, "password", settings.Required, "Of the user.")
	k.Number(&o.Context, "context", 0, math.MaxInt32, "4 (default): live; resellers have a number of their own.")
	k.Zones()
}

// Open returns the backend with these options.
func (o *Options) Open(provider.Common) (provider.Backend, error) { return New(*o) }

// driver calls the API. A batch is one update of the zone with all added and removed records, also those of the
// fence. AutoDNS applies it completely or not at all.
type driver struct {
	rest *rest.Client

	mu  sync.Mutex // guards what follows
	vns map[rota.Name]string
}

// New returns a Backend for the zones of an account.
func New(o Options) (provider.Backend, error) {
	user, password := o.User.Reveal(), o.Password.Reveal()
	if user == "" || password == "" {
		return nil, fmt.Errorf("AutoDNS needs a user and a password")
	}
	o.Context = cmp.Or(o.Context, autoDNSLive)
	r, err := rest.NewClient(rest.Options{
		Proxy:   o.Proxy,
		BaseURL: o.URL,
		Auth: func(req *http.Request) {
			req.SetBasicAuth(user, password)
			req.Header.Set("X-Domainrobot-Context", strconv.Itoa(o.Context))
		},
		Secrets:   []string{password, base64.StdEncoding.EncodeToString([]byte(user + ":" + password))},
		Explain:   explainAutoDNS,
		Transport: o.Client,
	})
	if err != nil {
		return nil, err
	}
	r.SetLimits(fmt.Sprintf("%s %d", user, o.Context), rest.LimitedTo(rest.PerSecond(cmp.Or(o.Rate, 3))))
	return rest.NewBackend(&driver{rest: r, vns: map[rota.Name]string{}}, rest.DefaultSettle), nil
}

func (a *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{
		Fence: provider.FenceCompare, Atomic: true, MinTTL: autoDNSMinTTL,
		Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeMX, rota.TypePTR, rota.TypeTXT, rota.TypeSRV},
	}
}

// autoDNSAnswer is the common part of all answers.
type autoDNSAnswer struct {
	Status struct {
		Type string `json:"type"` // SUCCESS, NOTIFY, NOTICE, ERROR
		Code string `json:"code"`
		Text string `json:"text"`
	} `json:"status"`
	Messages []struct {
		Text string `json:"text"`
		Code string `json:"code"`
	} `json:"messages"`
	Data []autoDNSZone `json:"data"`
}

type autoDNSZone struct {
	Origin string `json:"origin"`
	VNS    string `json:"virtualNameServer"`
	SOA    struct {
		TTL uint32 `json:"ttl"`
	} `json:"soa"`
	Main    autoDNSMain     `json:"main"`
	WWW     bool            `json:"wwwInclude"`
	Records []autoDNSRecord `json:"resourceRecords"`
}

// autoDNSMain is the A record of the apex. It is not in the list of records.
type autoDNSMain struct {
	Address string `json:"address"`
	TTL     uint32 `json:"ttl,omitempty"` // absent: the zone's
}

type autoDNSRecord struct {
	Name  string `json:"name"` // empty at the apex
	TTL   uint32 `json:"ttl,omitempty"`
	Type  string `json:"type"`
	Value string `json:"value"`
	Pref  *int   `json:"pref,omitempty"` // the first number of MX and SRV
}

// Codes of AutoDNS for an update that adds an existing record or removes a missing one.
const (
	autoDNSDouble = "EF02022"
	autoDNSAbsent = "EF02021"
)

// said returns the messages of the API.
func (a *autoDNSAnswer) said() string {
	var parts []string
	for _, m := range a.Messages {
		parts = append(parts, strings.TrimSpace(m.Text+" "+m.Code))
	}
	if a.Status.Text != "" || len(parts) == 0 {
		parts = append(parts, strings.TrimSpace(a.Status.Text+" "+a.Status.Code))
	}
	return strings.TrimSpace(strings.Join(parts, "; "))
}

func (a *autoDNSAnswer) has(code string) bool {
	for _, m := range a.Messages {
		if m.Code == code {
			return true
		}
	}
	return false
}

// autoDNSMoved is the code of a Reason that means ErrChanged. It is used only in this file.
const autoDNSMoved provider.Code = "autodns-moved"

func explainAutoDNS(answer *rest.Answer) *provider.Reason {
	var a autoDNSAnswer
	if json.Unmarshal(answer.Body, &a) != nil || a.said() == "" {
		return nil
	}
	r := &provider.Reason{Text: fmt.Sprintf("AutoDNS says %q (HTTP %d)", a.said(), answer.Status)}
	if a.has(autoDNSDouble) || a.has(autoDNSAbsent) {
		r.Code = autoDNSMoved
	}
	return r
}

// call sends a request and checks the status inside the answer, which may be an error although HTTP says 200.
func (a *driver) call(ctx context.Context, method, path string, in any) ([]autoDNSZone, error) {
	var out autoDNSAnswer
	err := a.rest.Do(ctx, method, path, in, &out)
	changes := method != http.MethodGet && !strings.HasSuffix(path, "/_search")
	switch {
	case err != nil:
		if r := provider.ReasonOf(err); r.Code == autoDNSMoved {
			return nil, provider.ErrChanged
		} else if !changes {
			r.InDoubt = false
		}
		return nil, err
	case out.Status.Type == "ERROR":
		if out.has(autoDNSDouble) || out.has(autoDNSAbsent) {
			return nil, provider.ErrChanged
		}
		return nil, &provider.Reason{
			Code: provider.CodeRefused, Server: a.rest.Server, Text: a.rest.Clean(fmt.Sprintf("AutoDNS says %q", out.said())), Advice: "see what the API says",
		}
	case out.Status.Type == "":
		return nil, a.rest.Malformed(changes, "the answer has no status")
	}
	return out.Data, nil
}

// autoDNSPage is the number of zones on one page.
const autoDNSPage = 1000

// searchScope says whose zones a search lists.
type searchScope bool

const (
	onlyOwn      searchScope = false
	withSubUsers searchScope = true
)

// search lists the zones with one name, or all zones.
func (a *driver) search(ctx context.Context, origin string, scope searchScope) ([]autoDNSZone, error) {
	type filter struct {
		Key      string `json:"key"`
		Value    string `json:"value"`
		Operator string `json:"operator"`
	}
	type view struct {
		Limit    int  `json:"limit"`
		Offset   int  `json:"offset"`
		Children bool `json:"children"`
	}
	in := struct {
		Filters []filter `json:"filters"`
		View    view     `json:"view"`
	}{Filters: []filter{}, View: view{Limit: autoDNSPage, Children: scope == withSubUsers}}
	if origin != "" {
		in.Filters = append(in.Filters, filter{"name", origin, "EQUAL"})
	}
	var out []autoDNSZone
	seen := map[string]bool{}
	err := rest.ReadPages(ctx, a.rest.Server, func(ctx context.Context, _ string) (string, int, error) {
		in.View.Offset = len(out)
		page, err := a.call(ctx, http.MethodPost, "/zone/_search", in)
		if err != nil {
			return "", 0, err
		}
		for _, z := range page {
			id := z.Origin + " " + z.VNS
			if seen[id] {
				return "", 0, a.rest.Malformed(false, "the pages of the list of zones repeat themselves")
			}
			seen[id] = true
		}
		out = append(out, page...)
		if len(page) < autoDNSPage {
			return "", len(page), nil
		}
		return strconv.Itoa(len(out)), len(page), nil
	})
	return out, err
}

// Zones leaves out a zone of a sub-user that lies inside one of the user's own zones. Any sub-user can create such a
// zone, and must not take over the user's names with it.
func (a *driver) Zones(ctx context.Context) ([]rota.Name, error) {
	own, err := a.zoneNames(ctx, onlyOwn)
	if err != nil {
		return nil, err
	}
	all, err := a.zoneNames(ctx, withSubUsers)
	if err != nil {
		return nil, err
	}
	isInOwnZone := func(n rota.Name) bool { return slices.ContainsFunc(own, n.In) }
	return append(own, slices.DeleteFunc(all, isInOwnZone)...), nil
}

func (a *driver) zoneNames(ctx context.Context, scope searchScope) ([]rota.Name, error) {
	list, err := a.search(ctx, "", scope)
	if err != nil {
		return nil, err
	}
	var out []rota.Name
	for _, z := range list {
		if n, err := rest.ParseName(z.Origin); err == nil && !slices.Contains(out, n) {
			out = append(out, n)
		}
	}
	return out, nil
}

// server returns the name server that identifies a zone in the API.
func (a *driver) server(ctx context.Context, zone rota.Name) (string, error) {
	a.mu.Lock()
	vns := a.vns[zone]
	a.mu.Unlock()
	if vns != "" {
		return vns, nil
	}
	list, err := a.search(ctx, zone.Short(), onlyOwn)
	if err == nil && len(list) == 0 { // The user's own zone has precedence over that of a sub-user.
		list, err = a.search(ctx, zone.Short(), withSubUsers)
	}
	if err != nil {
		return "", err
	}
	for _, z := range list {
		n, err := rest.ParseName(z.Origin)
		switch {
		case err != nil || n != zone || z.VNS == "":
		case vns != "":
			return "", &provider.Reason{
				Code: provider.CodeNoZone, Zone: zone, Server: a.rest.Server,
				Text:   text.CleanReason("the account holds the zone twice, at %s and %s", vns, z.VNS),
				Advice: "use a user who can see only one of them",
			}
		default:
			vns = z.VNS
		}
	}
	if vns == "" {
		return "", &provider.Reason{
			Code: provider.CodeNoZone, Zone: zone, Server: a.rest.Server, Text: "the account does not hold the zone",
			Advice: "check the zone, the user and the context; rota never creates zones",
		}
	}
	a.mu.Lock()
	a.vns[zone] = vns
	a.mu.Unlock()
	return vns, nil
}

func (a *driver) Forget(zone rota.Name) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.vns, zone)
}

// mainID marks the entry of the main address.
const mainID = "main"

func (a *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	vns, err := a.server(ctx, zone)
	if err != nil {
		return nil, err
	}
	data, err := a.call(ctx, http.MethodGet, "/zone/"+url.PathEscape(zone.Short())+"/"+url.PathEscape(vns), nil)
	if err != nil {
		return nil, err
	}
	if len(data) != 1 {
		return nil, a.rest.Malformed(false, "the answer holds %d zones, not one", len(data))
	}
	z := data[0]
	if n, err := rest.ParseName(z.Origin); err != nil || n != zone {
		return nil, a.rest.Malformed(false, "the answer is about the zone %q", z.Origin)
	}
	var out []rest.Record
	for _, r := range z.Records {
		name, err := rest.InZone(zone, r.Name)
		if err != nil {
			continue // not a name that rota writes
		}
		e := rest.NewRecord(name, r.Type, cmp.Or(r.TTL, z.SOA.TTL), autoDNSText(zone, r))
		verbatim, err := json.Marshal(r)
		if err != nil {
			return nil, a.rest.Malformed(false, "a record cannot be kept: %v", err)
		}
		e.ID = string(verbatim)
		out = append(out, e)
	}
	if z.Main.Address != "" {
		e := rest.NewRecord(zone, "A", cmp.Or(z.Main.TTL, z.SOA.TTL), z.Main.Address)
		e.ID = mainID
		if z.WWW {
			e.Locked = "is the zone's main address, which wwwInclude gives to www as well; to keep it, switch wwwInclude off there and make www a record of its own"
			www := e
			www.Key.Name = "www." + zone
			www.Locked = "is made of the zone's main address by wwwInclude; to keep it, switch wwwInclude off there and make www a record of its own"
			out = append(out, www)
		}
		out = append(out, e)
	}
	return out, nil
}

// autoDNSText returns the data of a record. In the API, names in it are relative to the zone and the preference is a
// separate field.
func autoDNSText(zone rota.Name, r autoDNSRecord) string {
	pref := *cmp.Or(r.Pref, new(0))
	switch strings.ToUpper(r.Type) {
	case "CNAME", "NS", "PTR", "DNAME", "MX":
		target, err := rest.InZone(zone, r.Value)
		if err != nil {
			return r.Value // which locks the name
		}
		if strings.EqualFold(r.Type, "MX") {
			return fmt.Sprintf("%d %s", pref, target)
		}
		return target.String()
	case "SRV":
		if f := strings.Fields(r.Value); len(f) == 3 {
			if target, err := rest.InZone(zone, f[2]); err == nil {
				return fmt.Sprintf("%d %s %s %s", pref, f[0], f[1], target)
			}
		}
	}
	return r.Value
}

// autoDNSNative converts data in the format of rota.RRset into a record of the API.
func autoDNSNative(zone rota.Name, k rota.Key, ttl uint32, data string) (autoDNSRecord, error) {
	r := autoDNSRecord{Name: rest.Relative(zone, k.Name), TTL: ttl, Type: provider.Mnemonic(k.Type), Value: data}
	switch k.Type {
	case rota.TypeTXT:
		text, err := provider.PlainTXT(data)
		if err != nil {
			return r, err
		}
		r.Value = text
	case rota.TypeMX, rota.TypeSRV:
		pref, rest, _ := strings.Cut(data, " ")
		n, err := strconv.ParseUint(pref, 10, 16)
		if err != nil {
			return r, fmt.Errorf("%q is not the data of an %s record", data, k.Type)
		}
		r.Pref, r.Value = new(int(n)), rest
	}
	return r, nil
}

// Commit writes the batch with one request. It uses _stream, or PATCH if the A record of the apex changes.
func (a *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	plan := autoDNSPlan{zone: b.Zone, held: map[rota.Key][]rest.Record{}, adds: []autoDNSRecord{}, rems: []autoDNSRecord{}}
	for _, e := range held {
		plan.held[e.Key] = append(plan.held[e.Key], e)
	}
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		if err := plan.change(c); err != nil {
			return &provider.Reason{Code: provider.CodeUnsupported, Zone: b.Zone, Name: c.Key().Name, Text: text.CleanReason("%v", err)}
		}
	}
	zone := "/zone/" + url.PathEscape(b.Zone.Short())
	if plan.main == nil {
		_, err := a.call(ctx, http.MethodPost, zone+"/_stream", struct {
			Adds []autoDNSRecord `json:"adds"`
			Rems []autoDNSRecord `json:"rems"`
		}{plan.adds, plan.rems})
		return err
	}
	vns, err := a.server(ctx, b.Zone)
	if err != nil {
		return err
	}
	_, err = a.call(ctx, http.MethodPatch, zone+"/"+url.PathEscape(vns), struct {
		Origin string          `json:"origin"`
		Main   autoDNSMain     `json:"main"`
		WWW    bool            `json:"wwwInclude"`
		Adds   []autoDNSRecord `json:"resourceRecordsAdd"`
		Rems   []autoDNSRecord `json:"resourceRecordsRem"`
	}{b.Zone.Short(), *plan.main, false, plan.adds, plan.rems})
	return err
}

// autoDNSPlan collects the records to add and to remove. Its lists are never nil, because the API does not accept
// null.
type autoDNSPlan struct {
	zone       rota.Name
	held       map[rota.Key][]rest.Record
	adds, rems []autoDNSRecord
	main       *autoDNSMain // new A record of the apex; nil: unchanged
}

func (p *autoDNSPlan) change(c rota.Change) error {
	adds := c.Added()
	vacant := false // the A record of the apex is removed
	for _, e := range p.held[c.Key()] {
		stays := slices.Contains(c.New.Data, e.Data)
		if stays && e.TTL == c.New.TTL {
			continue
		}
		if e.ID == mainID {
			if stays {
				p.main = &autoDNSMain{Address: e.Data, TTL: c.New.TTL}
			} else {
				vacant = true
			}
			continue
		}
		var r autoDNSRecord
		if err := json.Unmarshal([]byte(e.ID), &r); err != nil {
			return err
		}
		p.rems = append(p.rems, r)
		if stays && !slices.Contains(adds, e.Data) {
			adds = append(adds, e.Data)
		}
	}
	if vacant {
		p.main = &autoDNSMain{}
		if len(adds) > 0 { // replace it, so that the apex always has an address
			p.main = &autoDNSMain{Address: adds[0], TTL: c.New.TTL}
			adds = adds[1:]
		}
	}
	for _, data := range adds {
		r, err := autoDNSNative(p.zone, c.Key(), c.New.TTL, data)
		if err != nil {
			return err
		}
		p.adds = append(p.adds, r)
	}
	return nil
}
