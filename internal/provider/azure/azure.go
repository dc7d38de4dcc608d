// Package azure publishes records to Azure DNS. Each request replaces one record set, and only if it still has the ETag
// that was listed.
package azure

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type azure.
var Kind = settings.PublisherKind{
	Type: "azure", MinTTL: 1, MaxRecords: 20, ReadEvery: provider.APIReadEvery, Lacks: []rota.Type{rota.TypeHTTPS},
	MinGap: 4 * time.Second, // a change needs three of the 60 lists a minute
	New:    func() settings.Publisher { return &Options{URL: azureURL} },
}

const (
	azureURL         = "https://management.azure.com"
	azureLoginURL    = "https://login.microsoftonline.com"
	azureMetadataURL = "http://169.254.169.254/metadata/identity/oauth2/token"
	azureVersion     = "api-version=2018-05-01"
)

// Options configure the public zones of Azure DNS. URL, Subscription and ResourceGroup must be set, and ClientSecret or Identity.
type Options struct {
	URL           string
	Subscription  string
	ResourceGroup string
	Tenant        string
	ClientID      string
	ClientSecret  text.Secret
	Identity      string        // rest.MachineIdentity, rest.WorkloadIdentity, or empty
	TokenURL      string        // empty: Azure's for these credentials
	Timeout       time.Duration // of one request; 0: 15 seconds
	Proxy         text.Secret   // see rest.UseProxy

	client http.RoundTripper
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Text(&o.Subscription, "subscription", settings.Required, "Id of the subscription.")
	k.Text(&o.ResourceGroup, "resource_group", settings.Required, "The resource group that has the zones.")
	k.Text(&o.Tenant, "tenant", settings.Optional, "Id of the service principal's directory.")
	k.Text(&o.ClientID, "client_id", settings.Optional, "Of the service principal (appId), or of one of the machine's identities.")
	k.Secret(&o.ClientSecret, "client_secret", settings.Optional, "The password of the service principal.")
	k.Word(&o.Identity, "identity", []string{rest.MachineIdentity, rest.WorkloadIdentity},
		"Instead of client_secret: the managed identity of this virtual machine, or the workload identity of this pod.")
	rest.TokenURLKey(k, &o.TokenURL)
	k.Zones()
	k.Check(func() {
		switch {
		case k.Has("client_secret") == k.Has("identity"):
			k.Refuse("", "write client_secret: {file: PATH}, identity: machine or identity: workload", "needs exactly one of client_secret and identity")
		case k.Has("client_secret") && (!k.Has("tenant") || !k.Has("client_id")):
			k.Refuse("client_secret", "", "client_secret needs tenant and client_id")
		}
	})
}

// Open returns the backend with these options.
func (o *Options) Open(provider.Common) (provider.Backend, error) { return New(*o) }

// New returns a Backend for Azure DNS. Each request replaces one record set, and only if that still has the listed ETag.
func New(o Options) (provider.Backend, error) {
	group := "/subscriptions/" + url.PathEscape(o.Subscription) + "/resourceGroups/" + url.PathEscape(o.ResourceGroup)
	r, err := rest.NewOAuthClient(rest.Options{
		BaseURL: strings.TrimSuffix(o.URL, "/") + group + "/providers/Microsoft.Network/dnsZones",
		Secrets: []string{o.ClientSecret.Reveal()}, Timeout: o.Timeout, Transport: o.client, Proxy: o.Proxy, Explain: explainAzure,
	}, o.tokenRequest())
	if err != nil {
		return nil, err
	}
	r.SetLimits(group, azureLimits)
	return rest.NewBackend(&driver{r}, rest.DefaultSettle), nil
}

func (o *Options) tokenRequest() rest.TokenRequest {
	resource := strings.TrimSuffix(o.URL, "/") + "/"
	if o.Identity == rest.MachineIdentity {
		query := url.Values{"api-version": {"2018-02-01"}, "resource": {resource}}
		if o.ClientID != "" {
			query.Set("client_id", o.ClientID)
		}
		return rest.TokenRequest{
			URL: cmp.Or(o.TokenURL, azureMetadataURL), Header: http.Header{"Metadata": {"true"}}, Query: query,
			Maintenance: []int{http.StatusNotFound, http.StatusGone},
		}
	}
	login, tenant, client := azureLoginURL, o.Tenant, o.ClientID
	if o.Identity == rest.WorkloadIdentity { // AKS gives the pod these variables
		login = strings.TrimSuffix(cmp.Or(os.Getenv("AZURE_AUTHORITY_HOST"), login), "/")
		tenant, client = cmp.Or(tenant, os.Getenv("AZURE_TENANT_ID")), cmp.Or(client, os.Getenv("AZURE_CLIENT_ID"))
	}
	return rest.TokenRequest{URL: cmp.Or(o.TokenURL, login+"/"+url.PathEscape(tenant)+"/oauth2/v2.0/token"), Form: func() (url.Values, error) {
		form := url.Values{"grant_type": {"client_credentials"}, "client_id": {client}, "scope": {resource + ".default"}}
		if o.Identity != rest.WorkloadIdentity {
			form.Set("client_secret", o.ClientSecret.Reveal())
			return form, nil
		}
		file := os.Getenv("AZURE_FEDERATED_TOKEN_FILE")
		if file == "" {
			return nil, errors.New(`AZURE_FEDERATED_TOKEN_FILE is not set: the pod needs the label azure.workload.identity/use: "true"`)
		}
		assertion, err := os.ReadFile(file) // each time, because the kubelet replaces it
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		form.Set("client_assertion", strings.TrimSpace(string(assertion)))
		return form, err
	}}
}

// azureLimits returns the documented limits, which count for each zone.
func azureLimits(r *http.Request) []rest.RequestKind {
	_, below, _ := strings.Cut(r.URL.Path, "/Microsoft.Network/dnsZones/")
	zone, _, _ := strings.Cut(below, "/")
	if r.Method == http.MethodGet {
		return []rest.RequestKind{{Name: "reads of " + cmp.Or(zone, "the zones"), Limits: []rest.Limit{{Most: 60, Per: time.Minute}}}}
	}
	return []rest.RequestKind{{Name: "writes to " + zone, Limits: []rest.Limit{{Most: 200, Per: time.Minute}}}}
}

// driver calls the API. The ID of a record is the ETag of its set, and Tag has the properties of the set as JSON.
type driver struct{ rest *rest.Client }

// azureResource is a zone or a record set.
type azureResource struct {
	Name       string          `json:"name"`
	Type       string          `json:"type"` // as in Microsoft.Network/dnszones/A
	ETag       string          `json:"etag"`
	Properties json.RawMessage `json:"properties"`
}

// azureSet has the properties of a record set.
type azureSet struct {
	etag string // empty: the set does not exist

	TTL      uint32              `json:"TTL"`
	Metadata map[string]string   `json:"metadata,omitempty"`
	Alias    struct{ ID string } `json:"targetResource,omitzero"`
	A        []azureRecord       `json:"ARecords,omitempty"`
	AAAA     []azureRecord       `json:"AAAARecords,omitempty"`
	CNAME    azureRecord         `json:"CNAMERecord,omitzero"`
	NS       []azureRecord       `json:"NSRecords,omitempty"`
	PTR      []azureRecord       `json:"PTRRecords,omitempty"`
	TXT      []azureRecord       `json:"TXTRecords,omitempty"`
	SRV      []azureSRV          `json:"SRVRecords,omitempty"`
}

// azureRecord has one of its fields, by the type of its set.
type azureRecord struct {
	A     string   `json:"ipv4Address,omitempty"`
	AAAA  string   `json:"ipv6Address,omitempty"`
	CNAME string   `json:"cname,omitempty"`
	NS    string   `json:"nsdname,omitempty"`
	PTR   string   `json:"ptrdname,omitempty"`
	TXT   []string `json:"value,omitempty"`
}

type azureSRV struct {
	Priority int    `json:"priority"`
	Weight   int    `json:"weight"`
	Port     int    `json:"port"`
	Target   string `json:"target"`
}

// data returns the records as in a zone file.
func (s *azureSet) data() (out []string) {
	for _, r := range slices.Concat(s.A, s.AAAA, []azureRecord{s.CNAME}, s.NS, s.PTR, s.TXT) {
		var texts []string
		for _, text := range r.TXT {
			texts = append(texts, provider.QuoteTXT(text))
		}
		if data := cmp.Or(r.A, r.AAAA, r.CNAME, r.NS, r.PTR, strings.Join(texts, " ")); data != "" {
			out = append(out, data)
		}
	}
	for _, r := range s.SRV {
		out = append(out, fmt.Sprintf("%d %d %d %s", r.Priority, r.Weight, r.Port, r.Target))
	}
	return out
}

// add is the reverse of data for one record.
func (s *azureSet) add(t rota.Type, data string) (err error) {
	switch t {
	case rota.TypeA:
		s.A = append(s.A, azureRecord{A: data})
	case rota.TypeAAAA:
		s.AAAA = append(s.AAAA, azureRecord{AAAA: data})
	case rota.TypeCNAME:
		s.CNAME.CNAME = data
	case rota.TypePTR:
		s.PTR = append(s.PTR, azureRecord{PTR: data})
	case rota.TypeSRV:
		var r azureSRV
		_, err = fmt.Sscan(data, &r.Priority, &r.Weight, &r.Port, &r.Target)
		s.SRV = append(s.SRV, r)
	case rota.TypeTXT:
		var r azureRecord
		r.TXT, err = provider.StringsOfTXT(data)
		s.TXT = append(s.TXT, r)
	}
	return err
}

func (a *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{
		Fence: provider.FenceCompare, Batch: 25, MinTTL: 1, RefusesStarInLabel: true,
		Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeSRV},
	}
}

func azureZonePath(zone rota.Name) string {
	return "/" + url.PathEscape(strings.TrimSuffix(zone.String(), "."))
}

func azureSetPath(zone rota.Name, k rota.Key) string {
	return azureZonePath(zone) + "/" + provider.Mnemonic(k.Type) + "/" + url.PathEscape(cmp.Or(rest.Relative(zone, k.Name), "@")) + "?" + azureVersion
}

// readList reads all pages. Of the link to the next one it uses only the query, so the token goes to no other server.
func (a *driver) readList(ctx context.Context, path string) (all []azureResource, _ error) {
	err := rest.ReadPages(ctx, a.rest.Server, func(ctx context.Context, mark string) (string, int, error) {
		var p struct {
			Value    []azureResource
			NextLink string
		}
		if err := a.rest.Get(ctx, path+"?"+cmp.Or(mark, azureVersion+"&$top=1000"), nil, &p); err != nil {
			return "", 0, err
		}
		_, next, _ := strings.Cut(p.NextLink, "?")
		if p.Value == nil || p.NextLink != "" && next == "" {
			return "", 0, a.rest.Malformed(false, "the answer is no list")
		}
		all = append(all, p.Value...)
		return next, len(p.Value), nil
	})
	return all, err
}

func (a *driver) Zones(ctx context.Context) ([]rota.Name, error) {
	all, err := a.readList(ctx, "")
	if err != nil {
		return nil, err
	}
	var out []rota.Name
	for _, z := range all {
		if n, err := rest.ParseName(z.Name); err == nil {
			out = append(out, n)
		}
	}
	return out, nil
}

func (a *driver) Forget(rota.Name) { a.rest.RenewToken() }

func (a *driver) List(ctx context.Context, zone rota.Name, _ []rota.Name) ([]rest.Record, error) {
	all, err := a.readList(ctx, azureZonePath(zone)+"/recordsets")
	if err != nil {
		return nil, err
	}
	var out []rest.Record
	for _, r := range all {
		var s azureSet
		if json.Unmarshal(r.Properties, &s) != nil || r.Name == "" || r.ETag == "" {
			return nil, a.rest.Malformed(false, "the record set %q lacks its name, ETag or properties", r.Name)
		}
		n, err := rest.InZone(zone, r.Name)
		if err != nil {
			continue // no service can have such a name
		}
		kind, records := path.Base(r.Type), s.data()
		if s.Alias.ID != "" {
			out = append(out, rest.Record{Key: rota.Key{Name: n}, Locked: "is an alias of an Azure resource"})
			continue
		}
		if len(records) == 0 {
			// Of other types, such as MX, rota only has to know that they exist.
			if k := rest.NewRecord(n, kind, s.TTL, "").Key; !a.Capabilities().Takes(k.Type) {
				out = append(out, rest.Record{Key: k, TTL: s.TTL})
			}
		}
		properties := string(r.Properties)
		for _, data := range records {
			e := rest.NewRecord(n, kind, s.TTL, data)
			e.ID, e.Tag = r.ETag, properties
			out = append(out, e)
		}
	}
	return out, nil
}

func (a *driver) CheckLimit(ctx context.Context, zone rota.Name, n int) error {
	return a.rest.CheckLimit(ctx, http.MethodPut, azureZonePath(zone), n)
}

// azureReplaces is the key in the metadata of the fence that lists the ETags which its writer is about to replace.
const azureReplaces = "rota_replaces"

// shortETag keeps that list short. If two ETags get the same text, this costs one request that changes nothing.
func shortETag(etag string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(etag))) }

// Commit writes the fence, and then the names. In between it gives new ETags to the sets that the previous writer has
// announced and not written, so that Azure refuses its requests if they still arrive.
func (a *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	w := azureWrite{a, b.Zone, map[rota.Key]rest.Record{}}
	for _, e := range held {
		w.held[e.Key] = e
	}
	others := maps.Clone(w.held)
	var replaces []string
	for _, c := range b.Changes {
		if e, ok := w.held[c.Key()]; ok {
			replaces = append(replaces, shortETag(e.ID))
			delete(others, c.Key())
		}
	}
	fence := w.listed(b.Fence.Key())
	announced := strings.Fields(fence.Metadata[azureReplaces])
	if fence.Metadata = nil; len(replaces) > 0 {
		fence.Metadata = map[string]string{azureReplaces: strings.Join(replaces, " ")}
	}
	if err := w.change(ctx, b.Fence, fence); err != nil {
		if provider.ReasonOf(err).Code == provider.CodeMoving {
			return provider.ErrChanged
		}
		return err
	}
	for k, e := range others {
		if a.Capabilities().Takes(k.Type) && slices.Contains(announced, shortETag(e.ID)) {
			_ = w.send(ctx, k, w.listed(k)) // a set that nobody may write, such as a locked one, must not stop the others
		}
	}
	// No interruption: the next write would first have to renew the ETags of the names that were left out.
	refused, failed := rest.EachName(azureNamesAtOnce, b.BySubject(), nil, nil, func(changes []rota.Change) error { return w.name(ctx, changes) })
	if failed != nil {
		return provider.InDoubt(failed)
	}
	return refused.OrNil()
}

// azureNamesAtOnce uses up the limit of writes, although each takes more than a second.
const azureNamesAtOnce = 9

// azureWrite is one batch that is being written.
type azureWrite struct {
	*driver
	zone rota.Name
	held map[rota.Key]rest.Record // one record of each set
}

func (w azureWrite) listed(k rota.Key) azureSet {
	s := azureSet{etag: w.held[k].ID}
	_ = json.Unmarshal([]byte(w.held[k].Tag), &s) // list has checked it; a set that was not listed stays empty
	return s
}

// name writes the changes of one name, deletions last. But a CNAME cannot be beside addresses, so there the name has no
// records between two requests. Then it continues even if ctx ends, and restores the old sets after an error.
func (w azureWrite) name(ctx context.Context, changes []rota.Change) error {
	write := func(ctx context.Context, first, then []rota.Change) error {
		return rest.DoEach(slices.Concat(first, then), func(c rota.Change) error { return w.change(ctx, c, w.listed(c.Key())) })
	}
	stay := slices.DeleteFunc(slices.Clone(changes), func(c rota.Change) bool { return len(c.New.Data) == 0 })
	leave := slices.DeleteFunc(slices.Clone(changes), func(c rota.Change) bool { return len(c.New.Data) > 0 })
	if len(stay) == 0 || !slices.ContainsFunc(changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeCNAME }) {
		return write(ctx, stay, leave)
	}
	if err := cmp.Or(ctx.Err(), w.CheckLimit(ctx, w.zone, azureNamesAtOnce*(len(changes)+len(leave)))); err != nil { // other names write meanwhile
		return err
	}
	replacing, cancel := context.WithTimeout(context.WithoutCancel(ctx), rest.ReplaceCNAMEWithin)
	defer cancel()
	err := write(replacing, leave, stay)
	if err != nil {
		restoring, cancel := context.WithTimeout(context.WithoutCancel(ctx), rest.ReplaceCNAMEWithin)
		defer cancel()
		for _, c := range leave {
			old := w.listed(c.Key())
			old.etag = ""
			_ = w.send(restoring, c.Key(), old) // Azure refuses this if the name has the old set or a new one
		}
	}
	return err
}

// change gives the set old the records of c, and keeps its metadata.
func (w azureWrite) change(ctx context.Context, c rota.Change, old azureSet) error {
	s := azureSet{etag: old.etag, Metadata: old.Metadata, TTL: c.New.TTL}
	for _, data := range c.New.Data {
		if err := s.add(c.Key().Type, data); err != nil {
			return &provider.Reason{Code: provider.CodeUnsupported, Zone: w.zone, Text: err.Error()}
		}
	}
	err := w.send(ctx, c.Key(), s)
	if err == nil || s.etag != "" || provider.ReasonOf(err).Code != provider.CodeMoving {
		return err
	}
	// A set can exist without records. Then list has not returned its ETag.
	var now struct {
		ETag       string
		Properties azureSet
	}
	if w.rest.Get(ctx, azureSetPath(w.zone, c.Key()), nil, &now) != nil || len(now.Properties.data()) > 0 || now.Properties.Alias.ID != "" {
		return err
	}
	s.etag, s.Metadata = now.ETag, now.Properties.Metadata
	return w.send(ctx, c.Key(), s)
}

// send stores a set, or deletes it if it has no records. If the stored one has another ETag, the error has CodeMoving.
func (w azureWrite) send(ctx context.Context, k rota.Key, s azureSet) error {
	method, body := http.MethodPut, any(map[string]azureSet{"properties": s})
	if len(s.data()) == 0 {
		if s.etag == "" {
			return nil // this deletion would have no condition
		}
		method, body = http.MethodDelete, nil
	}
	req, err := w.rest.NewRequest(method, azureSetPath(w.zone, k), body)
	if err != nil {
		return err
	}
	if s.etag == "" {
		req.Header.Set("If-None-Match", "*")
	} else {
		req.Header.Set("If-Match", s.etag)
	}
	return w.rest.Send(ctx, req, true, nil)
}

func explainAzure(a *rest.Answer) *provider.Reason {
	if a.Status == http.StatusPreconditionFailed {
		return &provider.Reason{Code: provider.CodeMoving, Transient: true, Text: "somebody else has changed the record set since rota read it", Advice: "rota reads it again"}
	}
	var body struct { // Azure DNS has the error at the top, the Resource Manager below error
		Code, Message string
		Error         struct{ Code, Message string }
	}
	if json.Unmarshal(a.Body, &body) != nil || body.Message+body.Error.Message == "" {
		return nil
	}
	code, message := cmp.Or(body.Error.Code, body.Code), cmp.Or(body.Error.Message, body.Message)
	// The code Conflict also stands for lasting refusals, such as a CNAME beside other records. Only the message differs.
	pending := code == "Conflict" && strings.HasPrefix(message, "Another operation is pending")
	r := &provider.Reason{Text: "Azure says: " + message}
	switch {
	case pending || code == "AnotherOperationInProgress":
		return rest.TemporaryFault(r.Text, "Azure has not finished an earlier change")
	case code == "ScopeLocked":
		r.Advice = "remove the resource lock that Azure names"
	case code == "RequestDisallowedByPolicy":
		r.Advice = "exempt the zone from the policy that Azure names"
	case a.Status == http.StatusForbidden:
		r.Advice = "assign the role DNS Zone Contributor for the resource group; if it is for single zones, name these in zones"
	}
	return r
}
