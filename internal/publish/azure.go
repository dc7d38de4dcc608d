package publish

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

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

var azureKind = settings.PublisherKind{
	Type: "azure", MinTTL: 1, MaxRecords: 20, ReadEvery: providerReadEvery, Lacks: []rota.Type{rota.TypeHTTPS},
	MinGap: 4 * time.Second, // a change needs three of the 60 lists a minute
	New:    func() settings.Publisher { return &AzureOptions{URL: azureURL} },
}

const (
	azureURL         = "https://management.azure.com"
	azureLoginURL    = "https://login.microsoftonline.com"
	azureMetadataURL = "http://169.254.169.254/metadata/identity/oauth2/token"
	azureVersion     = "api-version=2018-05-01"
)

// AzureOptions configure the public zones of Azure DNS. URL, Subscription and ResourceGroup must be set, and ClientSecret or Identity.
type AzureOptions struct {
	URL           string
	Subscription  string
	ResourceGroup string
	Tenant        string
	ClientID      string
	ClientSecret  text.Secret
	Identity      string        // machineIdentity, workloadIdentity, or empty
	TokenURL      string        // empty: Azure's for these credentials
	Timeout       time.Duration // of one request; 0: 15 seconds
	Proxy         text.Secret   // see useProxy

	client http.RoundTripper
}

// Keys names the keys of the configuration.
func (o *AzureOptions) Keys(k settings.PublisherKeys) {
	k.API(&o.URL, &o.Proxy)
	k.Text(&o.Subscription, "subscription", settings.Required, "Id of the subscription.")
	k.Text(&o.ResourceGroup, "resource_group", settings.Required, "The resource group that has the zones.")
	k.Text(&o.Tenant, "tenant", settings.Optional, "Id of the service principal's directory.")
	k.Text(&o.ClientID, "client_id", settings.Optional, "Of the service principal (appId), or of one of the machine's identities.")
	k.Secret(&o.ClientSecret, "client_secret", settings.Optional, "The password of the service principal.")
	k.Word(&o.Identity, "identity", []string{machineIdentity, workloadIdentity},
		"Instead of client_secret: the managed identity of this virtual machine, or the workload identity of this pod.")
	tokenURLKey(k, &o.TokenURL)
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

func (o *AzureOptions) backend(Common) (Backend, error) { return NewAzure(*o) }

// NewAzure returns a Backend for Azure DNS. Each request replaces one record set, and only if that still has the listed ETag.
func NewAzure(o AzureOptions) (Backend, error) {
	group := "/subscriptions/" + url.PathEscape(o.Subscription) + "/resourceGroups/" + url.PathEscape(o.ResourceGroup)
	r, err := newOAuthREST(restOptions{
		base:    strings.TrimSuffix(o.URL, "/") + group + "/providers/Microsoft.Network/dnsZones",
		secrets: []string{o.ClientSecret.Reveal()}, timeout: o.Timeout, client: o.client, proxy: o.Proxy, explain: explainAzure,
	}, o.tokenRequest())
	if err != nil {
		return nil, err
	}
	r.setLimits(group, azureLimits)
	return newAPIBackend(&azure{r}, settleFor), nil
}

func (o *AzureOptions) tokenRequest() tokenRequest {
	resource := strings.TrimSuffix(o.URL, "/") + "/"
	if o.Identity == machineIdentity {
		query := url.Values{"api-version": {"2018-02-01"}, "resource": {resource}}
		if o.ClientID != "" {
			query.Set("client_id", o.ClientID)
		}
		return tokenRequest{url: cmp.Or(o.TokenURL, azureMetadataURL), header: http.Header{"Metadata": {"true"}}, query: query}
	}
	login, tenant, client := azureLoginURL, o.Tenant, o.ClientID
	if o.Identity == workloadIdentity { // AKS gives the pod these variables
		login = strings.TrimSuffix(cmp.Or(os.Getenv("AZURE_AUTHORITY_HOST"), login), "/")
		tenant, client = cmp.Or(tenant, os.Getenv("AZURE_TENANT_ID")), cmp.Or(client, os.Getenv("AZURE_CLIENT_ID"))
	}
	return tokenRequest{url: cmp.Or(o.TokenURL, login+"/"+url.PathEscape(tenant)+"/oauth2/v2.0/token"), form: func() (url.Values, error) {
		form := url.Values{"grant_type": {"client_credentials"}, "client_id": {client}, "scope": {resource + ".default"}}
		if o.Identity != workloadIdentity {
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
func azureLimits(r *http.Request) []requestKind {
	_, below, _ := strings.Cut(r.URL.Path, "/Microsoft.Network/dnsZones/")
	zone, _, _ := strings.Cut(below, "/")
	if r.Method == http.MethodGet {
		return []requestKind{{"reads of " + cmp.Or(zone, "the zones"), []requestLimit{{60, time.Minute}}}}
	}
	return []requestKind{{"writes to " + zone, []requestLimit{{200, time.Minute}}}}
}

// azure is a driver. The ID of a record is the ETag of its set, and Tag has the properties of the set as JSON.
type azure struct{ rest *restClient }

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
			texts = append(texts, quoteTXT(text))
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
		r.TXT, err = stringsOfTXT(data)
		s.TXT = append(s.TXT, r)
	}
	return err
}

func (a *azure) capabilities() Capabilities {
	return Capabilities{
		Fence: FenceCompare, Batch: 25, MinTTL: 1,
		Types: []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeSRV},
	}
}

func azureZonePath(zone rota.Name) string {
	return "/" + url.PathEscape(strings.TrimSuffix(zone.String(), "."))
}

func azureSetPath(zone rota.Name, k rota.Key) string {
	return azureZonePath(zone) + "/" + mnemonic(k.Type) + "/" + url.PathEscape(cmp.Or(relative(zone, k.Name), "@")) + "?" + azureVersion
}

// readList reads all pages. Of the link to the next one it uses only the query, so the token goes to no other server.
func (a *azure) readList(ctx context.Context, path string) (all []azureResource, _ error) {
	err := readPages(ctx, a.rest.server, func(ctx context.Context, mark string) (string, int, error) {
		var p struct {
			Value    []azureResource
			NextLink string
		}
		if err := a.rest.get(ctx, path+"?"+cmp.Or(mark, azureVersion+"&$top=1000"), nil, &p); err != nil {
			return "", 0, err
		}
		_, next, _ := strings.Cut(p.NextLink, "?")
		if p.Value == nil || p.NextLink != "" && next == "" {
			return "", 0, a.rest.malformed(false, "the answer is no list")
		}
		all = append(all, p.Value...)
		return next, len(p.Value), nil
	})
	return all, err
}

func (a *azure) zones(ctx context.Context) ([]rota.Name, error) {
	all, err := a.readList(ctx, "")
	if err != nil {
		return nil, err
	}
	out := make([]rota.Name, len(all))
	for i, z := range all {
		if out[i], err = rota.ParseName(z.Name); err != nil {
			return nil, a.rest.malformed(false, "a zone without a name: %v", err)
		}
	}
	return out, nil
}

func (a *azure) list(ctx context.Context, zone rota.Name, _ []rota.Name) ([]providerRecord, error) {
	all, err := a.readList(ctx, azureZonePath(zone)+"/recordsets")
	if err != nil {
		return nil, err
	}
	var out []providerRecord
	for _, r := range all {
		var s azureSet
		if json.Unmarshal(r.Properties, &s) != nil || r.Name == "" || r.ETag == "" {
			return nil, a.rest.malformed(false, "the record set %q lacks its name, ETag or properties", r.Name)
		}
		n, err := inZone(zone, r.Name)
		if err != nil {
			continue // no service can have such a name
		}
		kind, records := path.Base(r.Type), s.data()
		if s.Alias.ID != "" {
			out = append(out, providerRecord{Key: rota.Key{Name: n}, Locked: "is an alias of an Azure resource"})
			continue
		}
		if len(records) == 0 {
			// Of other types, such as MX, rota only has to know that they exist.
			if k := newProviderRecord(n, kind, s.TTL, "").Key; !a.capabilities().Takes(k.Type) {
				out = append(out, providerRecord{Key: k, TTL: s.TTL})
			}
		}
		properties := string(r.Properties)
		for _, data := range records {
			e := newProviderRecord(n, kind, s.TTL, data)
			e.ID, e.Tag = r.ETag, properties
			out = append(out, e)
		}
	}
	return out, nil
}

func (a *azure) checkLimit(ctx context.Context, zone rota.Name, n int) error {
	return a.rest.checkLimit(ctx, http.MethodPut, azureZonePath(zone), n)
}

// azureReplaces is the key in the metadata of the fence that lists the ETags which its writer is about to replace.
const azureReplaces = "rota_replaces"

// shortETag keeps that list short. If two ETags get the same text, this costs one request that changes nothing.
func shortETag(etag string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(etag))) }

// commit writes the fence, and then name by name. In between it gives new ETags to the sets that the previous writer has
// announced and not written, so that Azure refuses its requests if they still arrive.
func (a *azure) commit(ctx context.Context, b Batch, held []providerRecord) error {
	w := azureWrite{a, b.Zone, map[rota.Key]providerRecord{}}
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
		if ReasonOf(err).Code == CodeMoving {
			return ErrChanged
		}
		return err
	}
	for k, e := range others {
		if a.capabilities().Takes(k.Type) && slices.Contains(announced, shortETag(e.ID)) {
			_ = w.send(ctx, k, w.listed(k)) // a set that nobody may write, such as a locked one, must not stop the others
		}
	}
	for changes := range byName(b.Changes) {
		if err := w.name(ctx, changes); err != nil {
			return inDoubt(err)
		}
	}
	return nil
}

// azureWrite is one batch that is being written.
type azureWrite struct {
	*azure
	zone rota.Name
	held map[rota.Key]providerRecord // one record of each set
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
		return doEach(slices.Concat(first, then), func(c rota.Change) error { return w.change(ctx, c, w.listed(c.Key())) })
	}
	stay := slices.DeleteFunc(slices.Clone(changes), func(c rota.Change) bool { return len(c.New.Data) == 0 })
	leave := slices.DeleteFunc(slices.Clone(changes), func(c rota.Change) bool { return len(c.New.Data) > 0 })
	if len(stay) == 0 || !slices.ContainsFunc(changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeCNAME }) {
		return write(ctx, stay, leave)
	}
	if err := cmp.Or(ctx.Err(), w.checkLimit(ctx, w.zone, len(changes)+len(leave))); err != nil {
		return err
	}
	replacing, cancel := context.WithTimeout(context.WithoutCancel(ctx), replaceCNAMEWithin)
	defer cancel()
	err := write(replacing, leave, stay)
	if err != nil {
		restoring, cancel := context.WithTimeout(context.WithoutCancel(ctx), replaceCNAMEWithin)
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
			return &Reason{Code: CodeUnsupported, Zone: w.zone, Text: err.Error()}
		}
	}
	err := w.send(ctx, c.Key(), s)
	if err == nil || s.etag != "" || ReasonOf(err).Code != CodeMoving {
		return err
	}
	// A set can exist without records. Then list has not returned its ETag.
	var now struct {
		ETag       string
		Properties azureSet
	}
	if w.rest.get(ctx, azureSetPath(w.zone, c.Key()), nil, &now) != nil || len(now.Properties.data()) > 0 || now.Properties.Alias.ID != "" {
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
	req, err := w.rest.request(method, azureSetPath(w.zone, k), body)
	if err != nil {
		return err
	}
	if s.etag == "" {
		req.Header.Set("If-None-Match", "*")
	} else {
		req.Header.Set("If-Match", s.etag)
	}
	return w.rest.send(ctx, req, true, nil)
}

func explainAzure(a *restAnswer) *Reason {
	if a.status == http.StatusPreconditionFailed {
		return &Reason{Code: CodeMoving, Transient: true, Text: "somebody else has changed the record set since rota read it", Advice: "rota reads it again"}
	}
	var body struct { // Azure DNS has the message at the top, the Resource Manager below error
		Message string
		Error   struct{ Message string }
	}
	if json.Unmarshal(a.body, &body) != nil || body.Message+body.Error.Message == "" {
		return nil
	}
	r := &Reason{Text: "Azure says: " + cmp.Or(body.Error.Message, body.Message)}
	if a.status == http.StatusForbidden {
		r.Advice = "assign the role DNS Zone Contributor for the resource group; if it is for single zones, name these in zones"
	}
	return r
}
