package desec

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) { providertest.Main(m) }

// fakeDeSEC is deSEC as its source tells: a PATCH of many RRsets is looked at whole, with what it deletes taken away first, and happens
// whole or not at all; no (subname, type) comes twice in it; lists come in pages with a cursor.
type fakeDeSEC struct {
	*providertest.Front
	t testing.TB

	mu          sync.Mutex // guards what follows
	stored      map[[2]string]desecSet
	listed      bool
	whole       bool // lists have one page
	minTTL      int  // of example.test
	domainLists int  // requests for the list of domains
	patches     int  // including the refused ones

	unpaced bool // its backends do not wait between the small pages
}

type desecSet struct {
	Created string   `json:"created"`
	Domain  string   `json:"domain"`
	Subname string   `json:"subname"`
	Name    string   `json:"name"`
	Type    string   `json:"type"`
	TTL     int      `json:"ttl"`
	Records []string `json:"records"`
	Touched string   `json:"touched"`
}

func newFakeDeSEC(t testing.TB) providertest.API {
	f := &fakeDeSEC{t: t, stored: map[[2]string]desecSet{}, minTTL: 900}
	f.Front = &providertest.Front{Handler: f, Changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	f.Edit("example.test.", providertest.Foreign, nil)
	return f
}

func newUnpacedDeSEC(t testing.TB) providertest.API {
	f := newFakeDeSEC(t).(*fakeDeSEC)
	f.unpaced = true
	return f
}

func (f *fakeDeSEC) Backend(t testing.TB) provider.Backend {
	b, err := New(Options{URL: deSECURL, Token: providertest.Secret(f.Secret()), Client: f.Front})
	if err != nil {
		t.Fatal(err)
	}
	var limits rest.RequestKinds
	if !f.unpaced {
		limits = rest.LimitedTo(rest.Limit{Most: 5, Per: time.Second}) // its lists have many pages here
	}
	b.(*rest.Backend).Driver.(*driver).rest.SetLimits("", limits)
	return b
}

func (f *fakeDeSEC) Secret() string { return "hush-this-is-the-desec-token" }

func (f *fakeDeSEC) Records(string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []string
	for _, s := range f.stored {
		for _, r := range s.Records {
			out = append(out, fmt.Sprintf("%s %d IN %s %s", s.Name, s.TTL, s.Type, r))
		}
	}
	slices.Sort(out)
	return out
}

func (f *fakeDeSEC) Edit(_ string, add, remove []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, line := range slices.Concat(remove, add) {
		p := strings.SplitN(line, " ", 5)
		sub := strings.TrimSuffix(strings.TrimSuffix(p[0], "example.test."), ".")
		k := [2]string{sub, p[3]}
		s := f.stored[k]
		if i < len(remove) {
			s.Records = slices.DeleteFunc(slices.Clone(s.Records), func(r string) bool { return r == p[4] })
		} else {
			ttl, err := strconv.Atoi(p[1])
			if err != nil {
				f.t.Fatal(err)
			}
			s = f.set(sub, p[3], ttl, append(slices.Clone(s.Records), p[4]))
		}
		f.stored[k] = s
		if len(s.Records) == 0 {
			delete(f.stored, k)
		}
	}
}

func (f *fakeDeSEC) set(sub, kind string, ttl int, records []string) desecSet {
	name := sub + ".example.test."
	if sub == "" {
		name = "example.test."
	}
	return desecSet{
		Created: "2026-01-01T00:00:00Z", Domain: "example.test", Subname: sub, Name: name, Type: kind, TTL: ttl, Records: records,
		Touched: "2026-01-01T00:00:00Z",
	}
}

func (f *fakeDeSEC) Fail(k providertest.Fault, n int) bool {
	switch k {
	case providertest.FaultStale, providertest.FaultPartial:
		return false // one database, and a PATCH is a transaction
	}
	return f.Front.Fail(k, n)
}

func (f *fakeDeSEC) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	if r.Header.Get("Authorization") != "Token hush-this-is-the-desec-token" {
		f.t.Errorf("a request without its token: %s", r.URL)
	}
	switch {
	case r.Method == http.MethodGet && r.URL.Path == "/api/v1/domains/":
		f.domainLists++
		servePage(f, w, r, []map[string]any{{"name": "example.test", "minimum_ttl": f.minTTL}, {"name": providertest.UnicodeZone}, {"name": providertest.UnreadableZone}, {"name": "other.test", "minimum_ttl": 60}})
	case r.Method == http.MethodGet && r.URL.Path == "/api/v1/domains/example.test/rrsets/":
		f.listed = true
		var all []desecSet
		for _, s := range f.stored {
			all = append(all, s)
		}
		slices.SortFunc(all, func(a, b desecSet) int { return strings.Compare(a.Name+a.Type, b.Name+b.Type) })
		if f.Playing(providertest.FaultAlien) {
			all = append(all, f.set("x", "QUANTUM", 3600, []string{"|0>"}), f.set("y", "HTTPS", 3600, []string{"1 . alpn=h9"}))
		}
		if f.Playing(providertest.FaultEmpty) {
			all = nil
		}
		servePage(f, w, r, all)
	case r.Method == http.MethodPatch && r.URL.Path == "/api/v1/domains/example.test/rrsets/":
		f.patches++
		f.patch(w, r)
	default:
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"detail":"Not found."}`)
	}
}

// servePage answers with one page of a list.
func servePage[T any](f *fakeDeSEC, w http.ResponseWriter, r *http.Request, all []T) {
	per := 4
	if len(all) > 100 || f.whole {
		per = 500
	}
	if !r.URL.Query().Has("cursor") && len(all) > per {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"detail":"Pagination required. You can query up to %d items at a time (%d total). Please use the `+"`first`"+` page link (see Link header)."}`, per, len(all))
		return
	}
	from, _ := strconv.Atoi(strings.TrimPrefix(r.URL.Query().Get("cursor"), ":c"))
	end := min(from+per, len(all))
	base := "https://desec.io" + r.URL.Path
	link := fmt.Sprintf(`<%s?cursor=>; rel="first"`, base)
	if f.Playing(providertest.FaultLoop) {
		link += fmt.Sprintf(`, <%s?cursor=%%3Ac%d>; rel="next"`, base, 4)
	} else if end < len(all) {
		link += fmt.Sprintf(`, <%s?cursor=%%3Ac%d>; rel="next"`, base, end)
	}
	w.Header().Set("Link", link)
	part := all[min(from, end):end]
	if part == nil {
		part = []T{}
	}
	json.NewEncoder(w).Encode(part)
}

func (f *fakeDeSEC) patch(w http.ResponseWriter, r *http.Request) {
	if !f.listed {
		f.t.Error("a write before a list")
	}
	var in []struct {
		Subname *string
		Type    string
		TTL     *int
		Records []string
	}
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"detail":"JSON parse error"}`)
		return
	}
	errs := make([]map[string][]string, len(in))
	bad := false
	say := func(i int, field, format string, args ...any) {
		errs[i][field] = append(errs[i][field], fmt.Sprintf(format, args...))
		bad = true
	}
	next := maps.Clone(f.stored)
	seen := map[[2]string]int{}
	for i, x := range in {
		errs[i] = map[string][]string{}
		if x.Subname == nil {
			say(i, "subname", "This field is required.")
			continue
		}
		k := [2]string{*x.Subname, x.Type}
		if j, twice := seen[k]; twice {
			say(i, "non_field_errors", "Same subname and type as in position(s) %d, but must be unique.", j)
		}
		seen[k] = i
		if len(x.Records) == 0 {
			delete(next, k)
			continue
		}
		if x.TTL == nil {
			say(i, "ttl", "This field is required.")
			continue
		}
		if *x.TTL < f.minTTL {
			say(i, "ttl", "Ensure this value is greater than or equal to %d.", f.minTTL)
		}
		next[k] = f.set(*x.Subname, x.Type, *x.TTL, x.Records)
	}
	for i, x := range in {
		if x.Subname == nil || len(x.Records) == 0 {
			continue
		}
		for k := range next {
			if k[0] == *x.Subname && (k[1] == "CNAME") != (x.Type == "CNAME") {
				say(i, "non_field_errors", "RRset with conflicting type present: database (%s). (No other RRsets are allowed alongside CNAME.)", k[1])
			}
		}
	}
	if bad {
		w.WriteHeader(http.StatusBadRequest)
		json.NewEncoder(w).Encode(errs)
		return
	}
	f.stored = next
	fmt.Fprint(w, `[]`)
}

func TestConformance(t *testing.T) { providertest.Conformance(t, true, newFakeDeSEC) }

func TestRequestsOfAnAccount(t *testing.T) {
	testhelp.Long(t)
	providertest.RequestLimits(t, providertest.Account{
		WriteTime: time.Second, Failover: 5 * time.Second, // the time is assumed; a few requests have all names
		Kind: Kind, Idle: 24 * time.Hour, PerChange: 4,
		Start: func(t testing.TB) (providertest.API, func(http.RoundTripper) (provider.Backend, error)) {
			f := newFakeDeSEC(t).(*fakeDeSEC)
			f.whole = true
			return f, func(c http.RoundTripper) (provider.Backend, error) {
				return New(Options{URL: deSECURL, Token: providertest.Secret(f.Secret()), Client: c})
			}
		},
		Limits: func(r *http.Request) map[string][]providertest.Limit {
			// https://desec.readthedocs.io/en/latest/rate-limits.html
			out := map[string][]providertest.Limit{"user": {{Most: 2000, Per: 24 * time.Hour}}}
			if r.Method == http.MethodGet {
				out["dns_api_cheap"] = []providertest.Limit{{Most: 10, Per: time.Second}, {Most: 50, Per: time.Minute}}
			} else {
				out[r.URL.Path] = []providertest.Limit{{Most: 2, Per: time.Second}, {Most: 15, Per: time.Minute}, {Most: 100, Per: time.Hour}, {Most: 300, Per: 24 * time.Hour}}
			}
			return out
		},
	})
}

func TestAcceptance(t *testing.T) {
	providertest.Acceptance(t, providertest.Target{Kind: Kind, Start: providertest.OnAPI(newUnpacedDeSEC), Without: providertest.EachHasTTL()})
}

// Routine requests leave a part of each limit, and too many writes to one domain do not stop the others.
func TestRequestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, f := restTo(t, func(http.ResponseWriter, *http.Request) {})
		r.SetLimits("", deSECLimits)
		send := func(ctx context.Context, method, domain string) *provider.Reason {
			if err := r.Do(ctx, method, "/domains/"+domain+"/rrsets/", nil, nil); err != nil {
				return provider.ReasonOf(err)
			}
			return nil
		}
		many := func(ctx context.Context, method, domain string, pause time.Duration) (int, *provider.Reason) {
			for n := 0; ; n++ {
				if why := send(ctx, method, domain); why != nil {
					return n, why
				}
				time.Sleep(pause)
			}
		}
		check := func(what string, n, want int, why *provider.Reason, text string, after time.Duration) {
			t.Helper()
			if n != want || why.Code != provider.CodeRateLimited || !why.Transient || why.InDoubt || !strings.Contains(why.Text, text) || why.After != after {
				t.Errorf("%s: %d requests, want %d; %+v", what, n, want, why)
			}
		}
		n, why := many(t.Context(), http.MethodPatch, "a.test", 30*time.Second)
		check("writes", n, 100, why, "the limit of 100 writes to a.test an hour is reached until 01:00:01 UTC", provider.MaxAfter)
		if why := send(t.Context(), http.MethodPatch, "b.test"); why != nil {
			t.Errorf("the neighbour: %v", why)
		}
		before := f.Requests()
		if err := r.CheckLimit(t.Context(), http.MethodPatch, "/domains/a.test/rrsets/", 1); err == nil || r.CheckLimit(t.Context(), http.MethodPatch, "/domains/b.test/rrsets/", 1) != nil {
			t.Errorf("room for a write: %v", err)
		}
		n, why = many(provider.WithPurpose(t.Context(), provider.PurposeRoutine), http.MethodGet, "a.test", 10*time.Second)
		check("looks", n, 1500-before, why, "most of 2000 requests a day are used, and the others are reserved for changes; the next check is at 2000-01-02 00:00:01 UTC", provider.MaxAfter)
		n, why = many(t.Context(), http.MethodGet, "a.test", 10*time.Second)
		check("reads for changes", n, 500, why, "the limit of 2000 requests a day is reached until 2000-01-02 00:00:01 UTC", provider.MaxAfter)
		time.Sleep(24 * time.Hour)
		if why := send(provider.WithPurpose(t.Context(), provider.PurposeRoutine), http.MethodGet, "a.test"); why != nil {
			t.Errorf("the next day: %v", why)
		}
		f.Fail(providertest.Fault429, 1) // somebody else wrote to the domain
		for _, c := range []struct {
			method, domain string
			refused        bool
		}{{http.MethodPatch, "a.test", true}, {http.MethodPatch, "b.test", false}, {http.MethodGet, "a.test", false}, {http.MethodPatch, "a.test", true}} {
			if why := send(t.Context(), c.method, c.domain); (why != nil) != c.refused {
				t.Errorf("after a refused write to a.test, %s %s: %v", c.method, c.domain, why)
			}
		}
	})
}

const restSecret = "hush-this-is-the-token"

// restTo returns a rest.Client for a handler, without a network.
func restTo(t *testing.T, h http.HandlerFunc, change ...func(*rest.Options)) (*rest.Client, *providertest.Front) {
	f := &providertest.Front{Handler: h, Changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	o := rest.Options{
		BaseURL: "https://api.example.test/v1/", Transport: f, Secrets: []string{restSecret}, Timeout: 2 * time.Second,
		Auth: func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+restSecret) },
	}
	for _, c := range change {
		c(&o)
	}
	r, err := rest.NewClient(o)
	if err != nil {
		t.Fatal(err)
	}
	return r, f
}
