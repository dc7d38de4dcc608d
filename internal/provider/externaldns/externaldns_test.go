package externaldns

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

func TestMain(m *testing.M) { providertest.Main(m) }

var www = rota.Key{Name: "www.example.test.", Type: rota.TypeA}

func at(k rota.Key, data ...string) rota.RRset {
	return rota.RRset{Name: k.Name, Type: k.Type, TTL: 60, Data: data}
}

// fakeWebhook is a webhook provider of external-dns as the protocol's reference server with its provider in memory: it creates only
// what is not there, and updates and deletes only what is. It speaks of RRsets, and all that goes wrong is 500.
type fakeWebhook struct {
	*providertest.Front
	*providertest.Zone
	filter map[string]any
	least  int // TTL that the provider sets as least when it adjusts
	media  string
	// eachRecord makes it a provider that lists an endpoint for each record, and deletes in this way.
	eachRecord webhookDeletion
}

// webhookDeletion says which records a provider removes.
type webhookDeletion string

const (
	byNameAndType       webhookDeletion = "delete takes all of a name and type" // as external-dns' providers for Linode and Civo
	byValueAfterUpdates webhookDeletion = "delete takes its targets after the updates"
	byValueOfUpdateOld  webhookDeletion = "an update removes only the targets of updateOld"
)

func newFakeWebhook(t testing.TB, lines ...string) *fakeWebhook {
	f := &fakeWebhook{
		Zone: providertest.NewZone(t, "example.test.", lines...), filter: map[string]any{"include": []string{"test", "example.test", providertest.UnicodeZone, providertest.UnreadableZone, ".below.test"}}, media: externalDNSMedia,
	}
	f.Front = &providertest.Front{Handler: f, Changes: func(r *http.Request, _ []byte) bool { return r.Method == http.MethodPost && r.URL.Path == "/records" }}
	return f
}

func (f *fakeWebhook) Backend(t testing.TB) provider.Backend {
	b, err := New(Options{URL: "http://webhook.test:8888", Client: f.Front})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (f *fakeWebhook) Records(string) []string { return f.Zone.Records() }

func (f *fakeWebhook) Edit(_ string, add, remove []string) { f.Zone.Edit(add, remove) }

func (f *fakeWebhook) Secret() string { return "there is none" }

func (f *fakeWebhook) Fail(fault providertest.Fault, n int) bool {
	if slices.Contains([]providertest.Fault{providertest.FaultLoop}, fault) {
		return false // there are no pages
	}
	f.Calm = f.Calm && fault == providertest.NoFault
	return f.Front.Fail(fault, n)
}

type webhookEndpoint struct {
	DNSName          string              `json:"dnsName,omitempty"`
	Targets          []string            `json:"targets,omitempty"`
	RecordType       string              `json:"recordType,omitempty"`
	SetIdentifier    string              `json:"setIdentifier,omitempty"`
	RecordTTL        int                 `json:"recordTTL,omitempty"`
	Labels           map[string]string   `json:"labels,omitempty"`
	ProviderSpecific []map[string]string `json:"providerSpecific,omitempty"`
}

// endpoints gathers the rows into RRsets.
func (f *fakeWebhook) endpoints(rows []providertest.Record) []webhookEndpoint {
	var out []webhookEndpoint
	for _, r := range rows {
		name := strings.TrimSuffix(r.Name, ".")
		data := r.Data
		if r.Type == "CNAME" || r.Type == "NS" {
			data = strings.TrimSuffix(data, ".")
		}
		i := slices.IndexFunc(out, func(e webhookEndpoint) bool { return e.DNSName == name && e.RecordType == r.Type })
		if i < 0 || f.eachRecord != "" {
			i = len(out)
			out = append(out, webhookEndpoint{DNSName: name, RecordType: r.Type, RecordTTL: r.TTL, SetIdentifier: r.Note, Labels: map[string]string{"of": name}})
		}
		out[i].Targets = append(out[i].Targets, data)
	}
	return out
}

func (f *fakeWebhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Accept") != externalDNSMedia || r.Method == http.MethodPost && r.Header.Get("Content-Type") != externalDNSMedia {
		f.Zone.T.Errorf("%s %s with %v", r.Method, r.URL, r.Header)
	}
	body, _ := io.ReadAll(r.Body)
	say := func(out any) {
		w.Header().Set("Content-Type", f.media)
		w.Header().Set("Vary", "Content-Type")
		json.NewEncoder(w).Encode(out)
	}
	switch r.Method + " " + r.URL.Path {
	case "GET /":
		say(f.filter)
	case "GET /records":
		list := f.endpoints(f.Listing(f.Playing(providertest.FaultStale)))
		if f.Playing(providertest.FaultEmpty) {
			list = nil
		}
		if f.Playing(providertest.FaultAlien) {
			list = append(list, webhookEndpoint{DNSName: "example.test", RecordType: "SITE", Targets: []string{"elsewhere.example"}},
				webhookEndpoint{DNSName: "a..b", RecordType: "A", Targets: []string{"x"}}, webhookEndpoint{DNSName: "x.example.test", RecordType: "A"})
		}
		say(list)
	case "POST /adjustendpoints":
		var in []webhookEndpoint
		if err := json.Unmarshal(body, &in); err != nil {
			f.Zone.T.Errorf("%s: %v", body, err)
		}
		for i := range in {
			in[i].RecordTTL = max(in[i].RecordTTL, f.least)
		}
		slices.Reverse(in)
		say(slices.DeleteFunc(in, func(e webhookEndpoint) bool { return strings.HasPrefix(e.DNSName, "never") }))
	case "POST /records":
		f.apply(w, body)
	default:
		f.Zone.T.Errorf("no such request: %s %s", r.Method, r.URL)
	}
}

func (f *fakeWebhook) apply(w http.ResponseWriter, body []byte) {
	var in struct{ Create, UpdateOld, UpdateNew, Delete []webhookEndpoint }
	if err := json.Unmarshal(body, &in); err != nil || len(in.UpdateOld) != len(in.UpdateNew) {
		f.Zone.T.Errorf("%s: %v", body, err)
	}
	err := f.Change(func() error {
		is := func(e webhookEndpoint) func(providertest.Record) bool {
			return func(r providertest.Record) bool {
				return r.Name == e.DNSName+"." && r.Type == e.RecordType && r.Note == e.SetIdentifier
			}
		}
		for _, e := range slices.Concat(in.UpdateOld, in.Delete) {
			if !slices.ContainsFunc(f.Rows, is(e)) {
				return fmt.Errorf("record not found: %s", e.DNSName)
			}
		}
		for _, e := range in.UpdateNew {
			if e.Labels["of"] != e.DNSName {
				f.Zone.T.Errorf("the labels of %s are lost: %v", e.DNSName, e.Labels)
			}
		}
		if f.eachRecord != "" {
			f.applyToRecords(in.Create, in.UpdateOld, in.UpdateNew, in.Delete, is)
			return nil
		}
		for _, e := range in.Delete {
			f.Rows = slices.DeleteFunc(f.Rows, is(e))
		}
		if f.Playing(providertest.FaultPartial) && len(in.Delete) > 0 {
			return nil
		}
		for _, e := range in.UpdateOld {
			f.Rows = slices.DeleteFunc(f.Rows, is(e))
		}
		for _, e := range slices.Concat(in.Create, in.UpdateNew) {
			if slices.ContainsFunc(f.Rows, is(e)) {
				return fmt.Errorf("record already exists: %s", e.DNSName)
			}
			for _, target := range e.Targets {
				r := providertest.Record{Name: e.DNSName + ".", TTL: e.RecordTTL, Type: e.RecordType, Data: target, Note: e.SetIdentifier}
				if r.Type == "CNAME" {
					r.Data += "."
				}
				if err := f.Conflict(r); err != nil {
					return err
				}
				f.Put(r)
			}
		}
		return nil
	})
	if err != nil || f.Playing(providertest.FaultPartial) {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// applyToRecords applies changes as a provider with eachRecord does. is tells the records of the name and type of an endpoint.
func (f *fakeWebhook) applyToRecords(create, old, next, deleted []webhookEndpoint, is func(webhookEndpoint) func(providertest.Record) bool) {
	remove := func(endpoints []webhookEndpoint, byValue bool) {
		for _, e := range endpoints {
			f.Rows = slices.DeleteFunc(f.Rows, func(r providertest.Record) bool {
				return is(e)(r) && (!byValue || r.Type == "CNAME" || slices.Contains(e.Targets, r.Data))
			})
		}
	}
	remove(old, f.eachRecord == byValueOfUpdateOld)
	for _, e := range slices.Concat(create, next) {
		for _, target := range e.Targets {
			if e.RecordType == "CNAME" {
				target += "."
			}
			f.Put(providertest.Record{Name: e.DNSName + ".", TTL: e.RecordTTL, Type: e.RecordType, Data: target})
		}
	}
	remove(deleted, f.eachRecord != byNameAndType)
}

func TestExternalDNSZones(t *testing.T) {
	f := newFakeWebhook(t)
	b := f.Backend(t)
	if z, err := b.Zone(t.Context(), "a.example.test."); err != nil || z != "example.test." {
		t.Errorf("%s, %v", z, err)
	}
	if _, err := b.Zone(t.Context(), "a.example.org."); err == nil || provider.ReasonOf(err).Code != provider.CodeNoZone {
		t.Errorf("a foreign name: %v", err)
	}
	f.filter = map[string]any{"regexInclude": "test$"}
	if _, err := f.Backend(t).Zone(t.Context(), "a.example.test."); err == nil || !strings.Contains(err.Error(), "name them") {
		t.Errorf("a filter that names no zone: %v", err)
	}
	b, err := New(Options{URL: "http://webhook.test:8888", Zones: []rota.Name{"example.test."}, Client: f.Front})
	if err != nil {
		t.Fatal(err)
	}
	if z, err := b.Zone(t.Context(), "a.example.test."); err != nil || z != "example.test." {
		t.Errorf("%s, %v", z, err)
	}
	for _, media := range []string{"application/json", "application/external.dns.webhook+json;version=2", ""} {
		f.media = media
		if _, err := f.Backend(t).Zone(t.Context(), "a.example.test."); err == nil || provider.ReasonOf(err).Code != provider.CodeMalformed {
			t.Errorf("a provider that says %q: %v", media, err)
		}
	}
	f.media = "application/external.dns.webhook+json; version=1"
	if _, err := f.Backend(t).Read(t.Context(), "example.test.", nil); err != nil {
		t.Errorf("a space in the media type: %v", err)
	}
}

func TestExternalDNSLocks(t *testing.T) {
	f := newFakeWebhook(t)
	for _, r := range []providertest.Record{
		{Name: "geo.example.test.", TTL: 60, Type: "A", Data: "192.0.2.1", Note: "europe"},
		{Name: "two.example.test.", TTL: 60, Type: "CNAME", Data: "a.example."},
		{Name: "two.example.test.", TTL: 60, Type: "CNAME", Data: "b.example."},
		{Name: "free.example.test.", TTL: 0, Type: "A", Data: "192.0.2.1"},
	} {
		f.Put(r)
	}
	var keys []rota.Key
	for _, n := range []rota.Name{"geo.example.test.", "two.example.test.", "free.example.test."} {
		keys = append(keys, rota.Key{Name: n, Type: rota.TypeA})
	}
	have, err := f.Backend(t).Read(t.Context(), "example.test.", keys)
	if err != nil || have.Blocked["geo.example.test."] == nil || have.Blocked["two.example.test."] == nil || have.Blocked["free.example.test."] != nil {
		t.Errorf("%v, %v", have.Blocked, err)
	}
	if !have.AnyTTL[keys[2]] {
		t.Errorf("a TTL that the provider chooses counts")
	}
}

// What the provider makes of our records is asked before: another TTL is borne, another answer is not.
func TestExternalDNSAdjust(t *testing.T) {
	f := newFakeWebhook(t, `www.example.test. 300 IN A 192.0.2.1`)
	f.Foreign, f.least = nil, 300
	b := f.Backend(t)
	set := providertest.RRset("www.example.test.", rota.TypeA, 30, "192.0.2.1", "192.0.2.2")
	if err := providertest.Write(t, b, set, providertest.RRset("cname.example.test.", rota.TypeCNAME, 30, "www.example.test.")); err != nil {
		t.Fatal(err)
	}
	want := []string{"www.example.test. 300 IN A 192.0.2.1", "www.example.test. 300 IN A 192.0.2.2"}
	if diff := cmp.Diff(want, providertest.LinesOf(f.Records(""), "www.example.test.")); diff != "" {
		t.Error(diff)
	}
	if got := providertest.LinesOf(f.Records(""), "cname.example.test."); !slices.Equal(got, []string{"cname.example.test. 300 IN CNAME www.example.test."}) {
		t.Errorf("%q", got)
	}
	have, err := b.Read(t.Context(), "example.test.", []rota.Key{set.Key()})
	if err != nil || !have.AnyTTL[set.Key()] {
		t.Errorf("the provider's TTL is not borne: %+v, %v", have, err)
	}
	writes := f.Writes()
	err = providertest.Write(t, b, providertest.RRset("never.example.test.", rota.TypeA, 30, "192.0.2.1"))
	if err == nil || provider.ReasonOf(err).Code != provider.CodeUnsupported || provider.ReasonOf(err).InDoubt || f.Writes() != writes {
		t.Errorf("a record that the provider leaves out: %v", err)
	}
	if err := providertest.Write(t, b, providertest.RRset("www.example.test.", rota.TypeA, 30), providertest.RRset("cname.example.test.", rota.TypeCNAME, 30)); err != nil {
		t.Fatal(err)
	}
	if got := f.Records(""); len(got) != 1 {
		t.Errorf("%q", got)
	}
}

// The fence is looked at before anything else is written: whoever finds another one there, or the old one, goes no further.
func TestExternalDNSFence(t *testing.T) { synctest.Test(t, externalDNSFence) }

func externalDNSFence(t *testing.T) {
	zone := rota.Name("example.test.")
	first := provider.Fence{Owner: "test", Epoch: 1, By: "00"}
	for name, tt := range map[string]struct {
		shows provider.Fence // after the fence was written
		moved bool
		posts int
		lag   time.Duration
	}{
		"ours":        {first.Next(), false, 2, 0},
		"ours, late":  {first.Next(), false, 2, 5 * time.Second},
		"the old one": {first, false, 1, 0},
		"another":     {first.Take("test", 7), true, 1, 0},
	} {
		posts, start := 0, time.Now()
		b, err := New(Options{URL: "http://127.0.0.1:8888", Client: providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Path == "/adjustendpoints":
				text, err := io.ReadAll(r.Body)
				return providertest.Response(r, 200, externalDNSMedia, string(text)), err
			case r.Method == http.MethodPost:
				posts++
				return providertest.Response(r, 204, "", ""), nil
			}
			fence := first
			if posts > 0 && time.Since(start) >= tt.lag {
				fence = tt.shows
			}
			list, err := json.Marshal([]externalDNSEndpoint{{Name: "_rota.example.test", Type: "TXT", TTL: 60, Targets: fence.RRset(zone).Data}})
			return providertest.Response(r, 200, externalDNSMedia, string(list)), err
		})})
		if err != nil {
			t.Fatal(err)
		}
		_, err = b.Write(t.Context(), provider.Batch{
			Zone: zone, Fence: rota.Change{Old: first.RRset(zone), New: first.Next().RRset(zone)}, Changes: []rota.Change{{Old: at(www), New: at(www, "192.0.2.1")}},
		})
		if errors.Is(err, provider.ErrChanged) != tt.moved || posts != tt.posts || (err == nil) != (tt.posts == 2) {
			t.Errorf("%s: %v after %d requests", name, err, posts)
		}
	}
}

func TestConformance(t *testing.T) {
	providertest.Conformance(t, true, func(t testing.TB) providertest.API { return newFakeWebhook(t, providertest.Foreign...) })
}

var notInTheProtocol = map[string]string{providertest.DefaultTTL: "the protocol has no request for the default TTL of a provider"}

// Case 5: providers of external-dns that list an endpoint for each record pass all cases, however they delete.
func TestAcceptanceOfEachRecord(t *testing.T) {
	t.Parallel()
	for _, deletes := range []webhookDeletion{byNameAndType, byValueAfterUpdates, byValueOfUpdateOld} {
		t.Run(string(deletes), func(t *testing.T) {
			providertest.Acceptance(t, providertest.Target{Kind: Kind, Without: notInTheProtocol, Start: providertest.OnAPI(func(t testing.TB) providertest.API {
				f := newFakeWebhook(t, providertest.Foreign...)
				f.eachRecord = deletes
				return f
			})})
		})
	}
}

// Case 9: ten zones behind one provider of external-dns need one list in read_every, and each still notices a change
// by somebody else in this time.
func TestAcceptanceOfTenZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeWebhook(t)
		w := publishtest.NewSource(t, publishtest.InTenZones(providertest.Addr1, providertest.Addr2)...).Up(providertest.Addr1, providertest.Addr2)
		p := providertest.Run(t, providertest.DefaultOptions(w, f.Backend(t)), 1)
		for i, v := range w.Spec.Services {
			time.Sleep(7 * time.Second) // so that the zones were last read at different times
			w.ChangeSpec(func(s *rota.Spec) { s.Services[i].TTL = v.TTL + 1 })
		}
		time.Sleep(5 * time.Minute)
		synctest.Wait() // a list is due at both ends of the hour, and only one of them belongs to it
		before := f.Requests()
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := f.Requests() - before; n > 60 {
			t.Errorf("%d requests in an hour, want at most 60", n)
		}
		for i, v := range w.Spec.Services {
			time.Sleep(13 * time.Second)
			record := fmt.Sprintf("%s 31 IN A %s", v.Name, providertest.Addr1)
			f.Edit("", nil, []string{record})
			time.Sleep(time.Minute + time.Second)
			if !slices.Contains(f.Records(""), record) {
				t.Errorf("%s is not repaired within read_every: %+v", v.Name, p.Status().Zones[i])
			}
		}
	})
}

func (f *fakeWebhook) AddWithoutTTL(name, address string) {
	f.Edit("", []string{name + " 0 IN A " + address}, nil)
}

func TestAcceptance(t *testing.T) {
	providertest.Acceptance(t, providertest.Target{Kind: Kind, Without: notInTheProtocol, Start: providertest.OnAPI(providertest.WithForeign(newFakeWebhook))})
}
