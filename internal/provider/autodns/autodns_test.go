package autodns

import (
	"context"
	"encoding/json"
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
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) { providertest.Main(m) }

// fakeAutoDNS is AutoDNS as its documentation and its users describe it.
type fakeAutoDNS struct {
	*providertest.Front
	*providertest.Zone
	www   bool // wwwInclude
	loops bool // the list of zones begins again and again

	ofSubUsers  []map[string]any // zones that only a search with view.children lists
	isOfSubUser bool             // example.test is not among the user's own zones
}

const autoDNSSecret = "autodns-s3cret"

func newFakeAutoDNS(t testing.TB, lines ...string) *fakeAutoDNS {
	f := &fakeAutoDNS{Zone: providertest.NewZone(t, "example.test.", lines...)}
	f.Front = &providertest.Front{Handler: f, ZoneID: "a.ns14.net", Changes: func(r *http.Request, _ []byte) bool {
		return r.Method != http.MethodGet && !strings.HasSuffix(r.URL.Path, "/_search")
	}}
	return f
}

func (f *fakeAutoDNS) Backend(t testing.TB) provider.Backend {
	b, err := New(Options{URL: "https://api.autodns.test/v1", User: providertest.Secret(t.Name()), Password: providertest.Secret(autoDNSSecret), Rate: 1e6, Client: f.Front})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (f *fakeAutoDNS) Records(string) []string { return f.Zone.Records() }

func (f *fakeAutoDNS) Edit(_ string, add, remove []string) { f.Zone.Edit(add, remove) }

func (f *fakeAutoDNS) Secret() string { return autoDNSSecret }

func (f *fakeAutoDNS) Fail(fault providertest.Fault, n int) bool {
	if fault == providertest.FaultPartial || fault == providertest.FaultLoop {
		return false // an update is whole; only the list of zones has pages, see TestAutoDNSPages
	}
	f.Calm = f.Calm && fault == providertest.NoFault
	return f.Front.Fail(fault, n)
}

func (f *fakeAutoDNS) say(w http.ResponseWriter, code int, status, text, message string, data ...any) {
	out := map[string]any{
		"stid": "20261121-app1-1", "status": map[string]string{"code": "S0205", "text": text, "type": status}, "data": data,
	}
	if message != "" {
		out["messages"] = []any{map[string]any{"text": text, "code": message, "status": "ERROR"}}
	}
	w.Header().Set("Content-Type", "application/json;charset=UTF-8")
	w.WriteHeader(code)
	json.NewEncoder(w).Encode(out)
}

// wire writes a row as AutoDNS does: names in data relative to the zone where they can be, MX with its preference apart.
func (f *fakeAutoDNS) wire(r providertest.Record) map[string]any {
	out := map[string]any{"name": f.Rel(r.Name), "type": r.Type, "value": r.Data}
	if r.TTL != 86400 {
		out["ttl"] = r.TTL
	}
	switch r.Type {
	case "TXT":
		out["value"] = providertest.Unquoted(r.Data)
	case "CNAME", "NS":
		out["value"] = f.short(r.Data)
	case "MX", "SRV":
		pref, target, _ := strings.Cut(r.Data, " ")
		var n int
		fmt.Sscan(pref, &n)
		out["value"], out["pref"] = f.short(target), n
	}
	return out
}

func (f *fakeAutoDNS) short(target string) string {
	if s, ok := strings.CutSuffix(target, "."+f.Name); ok {
		return s
	}
	return target
}

// row reads a record of a request.
func (f *fakeAutoDNS) row(v struct {
	Name, Type, Value string
	TTL, Pref         int
},
) providertest.Record {
	r := providertest.Record{Name: f.Abs(v.Name), TTL: v.TTL, Type: v.Type, Data: v.Value}
	if r.TTL == 0 {
		r.TTL = 86400
	}
	switch v.Type {
	case "TXT":
		r.Data = providertest.Quoted(v.Value)
	case "CNAME", "NS":
		r.Data = f.Abs(v.Value)
	case "MX":
		r.Data = fmt.Sprintf("%d %s", v.Pref, f.Abs(v.Value))
	case "SRV":
		_, weight, port, target := providertest.SRVFields("0 " + v.Value)
		r.Data = fmt.Sprintf("%d %d %d %s", v.Pref, weight, port, f.Abs(target))
	}
	return r
}

func (f *fakeAutoDNS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	user, password, ok := r.BasicAuth()
	if !ok || user == "" || password != autoDNSSecret || r.Header.Get("X-Domainrobot-Context") != "4" {
		f.Zone.T.Errorf("%s %s without credentials", r.Method, r.URL)
	}
	body, _ := io.ReadAll(r.Body)
	path, ok := strings.CutPrefix(r.URL.Path, "/v1/zone/")
	if !ok {
		f.Zone.T.Errorf("a request for %s", r.URL)
	}
	switch zone, rest, _ := strings.Cut(path, "/"); {
	case zone == "_search":
		f.search(w, body)
	case zone != "example.test":
		f.say(w, 404, "ERROR", "Zone nicht gefunden", "EF00404")
	case r.Method == http.MethodGet && rest == "a.ns14.net":
		f.info(w)
	case r.Method == http.MethodPost && rest == "_stream":
		f.update(w, body, "adds", "rems")
	case r.Method == http.MethodPatch && rest == "a.ns14.net":
		f.update(w, body, "resourceRecordsAdd", "resourceRecordsRem")
	default:
		f.Zone.T.Errorf("no such request: %s %s", r.Method, r.URL)
		w.WriteHeader(500)
	}
}

func (f *fakeAutoDNS) search(w http.ResponseWriter, body []byte) {
	var in struct {
		Filters []struct{ Key, Value, Operator string }
		View    struct {
			Limit, Offset int
			Children      bool
		}
	}
	if err := json.Unmarshal(body, &in); err != nil || in.View.Limit == 0 {
		f.Zone.T.Errorf("a search of %s: %v", body, err)
	}
	zones := []any{
		map[string]any{"origin": providertest.UnicodeZone},
		map[string]any{"origin": providertest.UnreadableZone},
		map[string]any{"origin": "test", "virtualNameServer": "a.ns14.net"},
		map[string]any{"origin": "example.test", "virtualNameServer": "a.ns14.net"},
	}
	if f.isOfSubUser && !in.View.Children {
		zones = nil
	}
	for _, z := range f.ofSubUsers {
		if in.View.Children {
			zones = append(zones, z)
		}
	}
	if len(in.Filters) > 0 {
		zones = slices.DeleteFunc(zones, func(z any) bool { return z.(map[string]any)["origin"] != in.Filters[0].Value })
	}
	switch {
	case f.Playing(providertest.FaultEmpty):
		zones = nil
	case f.loops:
		for i := len(zones); i < in.View.Limit; i++ {
			zones = append(zones, map[string]any{"origin": fmt.Sprintf("z%d.test", i), "virtualNameServer": "a.ns14.net"})
		}
	default:
		zones = zones[min(in.View.Offset, len(zones)):]
	}
	f.say(w, 200, "SUCCESS", "", "", zones...)
}

func (f *fakeAutoDNS) info(w http.ResponseWriter) {
	rows := f.Listing(f.Playing(providertest.FaultStale))
	if f.Playing(providertest.FaultEmpty) {
		rows = nil
	}
	z := map[string]any{
		"origin": "example.test", "virtualNameServer": "a.ns14.net", "soa": map[string]any{"ttl": 86400}, "wwwInclude": f.www, "grants": nil,
		"nameServers": []any{map[string]any{"name": "a.ns14.net"}},
	}
	var records []any
	for _, r := range rows {
		if r.Note == "main" {
			z["main"] = map[string]any{"address": r.Data, "ttl": r.TTL}
		} else {
			records = append(records, f.wire(r))
		}
	}
	if f.Playing(providertest.FaultAlien) {
		records = append(records, map[string]any{"name": "", "type": "ALIAS", "value": "elsewhere.example"},
			map[string]any{"name": "a..b", "type": "A", "value": "192.0.2.1"}, map[string]any{"name": "x", "type": "A", "value": "no address"})
	}
	z["resourceRecords"] = records
	f.say(w, 200, "SUCCESS", "", "", z)
}

func (f *fakeAutoDNS) update(w http.ResponseWriter, body []byte, addsKey, remsKey string) {
	var in map[string]json.RawMessage
	type record = struct {
		Name, Type, Value string
		TTL, Pref         int
	}
	var adds, rems []record
	err := json.Unmarshal(body, &in)
	if err == nil {
		err = json.Unmarshal(in[addsKey], &adds)
	}
	if err == nil {
		err = json.Unmarshal(in[remsKey], &rems)
	}
	if err != nil || string(in[addsKey]) == "null" || string(in[remsKey]) == "null" {
		f.Zone.T.Errorf("an update with null or nonsense: %s", body)
		f.say(w, 500, "ERROR", "Interner Fehler", "EF00500")
		return
	}
	code := ""
	err = f.Change(func() error {
		for _, v := range rems {
			r := f.row(v)
			i := slices.IndexFunc(f.Rows, func(o providertest.Record) bool { return strings.EqualFold(o.Line(), r.Line()) && o.Note != "main" })
			if i < 0 {
				code = "EF02021"
				return fmt.Errorf("der Eintrag existiert nicht: %s", r.Line())
			}
			f.Rows = slices.Delete(f.Rows, i, i+1)
		}
		if raw, ok := in["main"]; ok {
			if string(in["wwwInclude"]) != "false" {
				f.Zone.T.Errorf("a PATCH that makes a www: %s", body)
			}
			var m struct {
				Address string
				TTL     int
			}
			json.Unmarshal(raw, &m)
			f.Rows = slices.DeleteFunc(f.Rows, func(o providertest.Record) bool { return o.Note == "main" })
			if m.Address != "" {
				f.Put(providertest.Record{Name: f.Name, TTL: m.TTL, Type: "A", Data: m.Address, Note: "main"})
			}
		}
		for _, v := range adds {
			r := f.row(v)
			if slices.ContainsFunc(f.Rows, func(o providertest.Record) bool { return o.Name == r.Name && o.Type == r.Type && o.Data == r.Data }) {
				code = "EF02022"
				return fmt.Errorf("der Zusatzeintrag wurde doppelt eingetragen: %s", r.Line())
			}
			if err := f.Conflict(r); err != nil {
				code = "EF02099"
				return err
			}
			f.Put(r)
		}
		return nil
	})
	if err != nil {
		f.say(w, 400, "ERROR", err.Error(), code)
		return
	}
	f.say(w, 200, "SUCCESS", "Die Zone wurde aktualisiert", "")
}

func TestAutoDNSApex(t *testing.T) {
	const apex = rota.Name("example.test.")
	cases := []struct {
		name string
		main string
		rows []string
		want rota.RRset
		then []string
		left string // in main
	}{
		{
			"several beside the main address", "192.0.2.1", nil, providertest.RRset("example.test.", rota.TypeA, 300, "192.0.2.1", "192.0.2.2"),
			[]string{"example.test. 300 IN A 192.0.2.1", "example.test. 300 IN A 192.0.2.2"},
			"192.0.2.1",
		},
		{
			"the main address goes and its heir is new", "192.0.2.1",
			[]string{"example.test. 300 IN A 192.0.2.2"},
			providertest.RRset("example.test.", rota.TypeA, 300, "192.0.2.2", "192.0.2.3"),
			[]string{"example.test. 300 IN A 192.0.2.2", "example.test. 300 IN A 192.0.2.3"},
			"192.0.2.3",
		},
		{
			"the main address goes and others stay", "192.0.2.1",
			[]string{"example.test. 300 IN A 192.0.2.2"},
			providertest.RRset("example.test.", rota.TypeA, 300, "192.0.2.2"),
			[]string{"example.test. 300 IN A 192.0.2.2"},
			"",
		},
		{
			"the TTL of the main address", "192.0.2.1", nil, providertest.RRset("example.test.", rota.TypeA, 60, "192.0.2.1"),
			[]string{"example.test. 60 IN A 192.0.2.1"},
			"192.0.2.1",
		},
		{"no main address", "", nil, providertest.RRset("example.test.", rota.TypeA, 60, "192.0.2.1"), []string{"example.test. 60 IN A 192.0.2.1"}, ""},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := newFakeAutoDNS(t)
			f.Edit("", c.rows, nil)
			if c.main != "" {
				f.Put(providertest.Record{Name: "example.test.", TTL: 300, Type: "A", Data: c.main, Note: "main"})
			}
			if err := providertest.Write(t, f.Backend(t), c.want); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.then, providertest.LinesOf(f.Records(""), "example.test.")); diff != "" {
				t.Error(diff)
			}
			left := ""
			for _, r := range f.Rows {
				if r.Note == "main" {
					left = r.Data
				}
			}
			if left != c.left {
				t.Errorf("the main address is %q, want %q", left, c.left)
			}
			have, err := f.Backend(t).Read(t.Context(), apex, []rota.Key{c.want.Key()})
			if err != nil || len(have.Sets) != 1 || !have.Sets[0].Equal(c.want) {
				t.Errorf("it reads %v, %v", have.Sets, err)
			}
		})
	}
}

// A www that AutoDNS makes of the main address is seen, said and left alone, and so is the address it is made of.
func TestAutoDNSWWWInclude(t *testing.T) {
	f := newFakeAutoDNS(t)
	f.www = true
	f.Put(providertest.Record{Name: "example.test.", TTL: 300, Type: "A", Data: "192.0.2.1", Note: "main"})
	have, err := f.Backend(t).Read(t.Context(), "example.test.", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}, {Name: "example.test.", Type: rota.TypeA}})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []rota.Name{"www.example.test.", "example.test."} {
		if r := have.Blocked[n]; r == nil || !strings.Contains(r.Error(), "wwwInclude") {
			t.Errorf("%s: %v", n, r)
		}
	}
}

// If an update does not match the present records, AutoDNS refuses all of it. This is ErrChanged and not a fault.
func TestAutoDNSMoved(t *testing.T) {
	f := newFakeAutoDNS(t, "www.example.test. 60 IN A 192.0.2.1")
	b := f.Backend(t)
	late := f.Hold()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-late.Caught
		cancel()
	}()
	_, err := b.Write(ctx, provider.Batch{
		Zone: "example.test.", Fence: rota.Change{Old: providertest.RRset("_rota.example.test.", rota.TypeTXT, 0), New: provider.Fence{Owner: "test", Epoch: 1, By: "old"}.RRset("example.test.")},
		Changes: []rota.Change{{Old: providertest.RRset("www.example.test.", rota.TypeA, 60, "192.0.2.1"), New: providertest.RRset("www.example.test.", rota.TypeA, 60, "192.0.2.9")}},
	})
	if err == nil || !provider.ReasonOf(err).InDoubt {
		t.Fatalf("a request that nobody answered: %v", err)
	}
	f.Foreign = nil
	if err := providertest.Write(t, f.Backend(t), providertest.RRset("www.example.test.", rota.TypeA, 60, "192.0.2.2")); err != nil {
		t.Fatal(err)
	}
	if code := late.Arrive(); code < 400 {
		t.Errorf("the late request was answered with %d", code)
	}
	if got := providertest.LinesOf(f.Records(""), "www.example.test."); !slices.Equal(got, []string{"www.example.test. 60 IN A 192.0.2.2"}) {
		t.Errorf("the late request left %v", got)
	}
}

// All publishers with one account together send three requests per second.
func TestAutoDNSPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeAutoDNS(t)
		var backends [2]provider.Backend
		for i := range backends {
			b, err := New(Options{URL: autoDNSURL, User: providertest.Secret(t.Name()), Password: providertest.Secret(autoDNSSecret), Client: f.Front})
			if err != nil {
				t.Fatal(err)
			}
			backends[i] = b
		}
		start := time.Now()
		done := make(chan error, 20)
		for i := range cap(done) {
			go func() {
				_, err := backends[i%2].(*rest.Backend).Driver.(*driver).search(t.Context(), "", onlyOwn)
				done <- err
			}()
		}
		for range cap(done) {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(start); took < 6*time.Second || took > 7*time.Second {
			t.Errorf("20 requests took %v", took)
		}
	})
}

// The time that a request waits for its turn does not count for its timeout.
func TestWaitingIsNotTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeAutoDNS(t)
		slow := &providertest.Front{Changes: f.Changes, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(10 * time.Second)
			f.ServeHTTP(w, r)
		})}
		b, err := New(Options{URL: autoDNSURL, User: providertest.Secret(t.Name()), Password: providertest.Secret(autoDNSSecret), Rate: 0.1, Client: slow})
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 3)
		for range cap(done) {
			go func() {
				_, err := b.(*rest.Backend).Driver.(*driver).search(t.Context(), "", onlyOwn)
				done <- err
			}()
		}
		var bad []error
		for range cap(done) {
			if err := <-done; err != nil {
				bad = append(bad, err)
			}
		}
		if len(bad) != 1 || provider.ReasonOf(bad[0]).Code != provider.CodeRateLimited {
			t.Errorf("of three, the third cannot wait: %v", bad)
		}
	})
}

func TestConformance(t *testing.T) {
	providertest.Conformance(t, true, func(t testing.TB) providertest.API { return newFakeAutoDNS(t, providertest.Foreign...) })
}

func TestAutoDNSPages(t *testing.T) {
	f := newFakeAutoDNS(t)
	f.loops = true
	if _, err := f.Backend(t).Zone(t.Context(), "www.example.test."); err == nil || provider.ReasonOf(err).Code != provider.CodeMalformed {
		t.Errorf("a list of zones without end: %v", err)
	}
}

func TestZonesOfSubUsers(t *testing.T) {
	for name, c := range map[string]struct {
		isOfSubUser bool
		others      []map[string]any
	}{
		"a sub-user has the zone":         {isOfSubUser: true},
		"a sub-user has a copy":           {others: []map[string]any{{"origin": "example.test", "virtualNameServer": "b.ns14.net"}}},
		"a sub-user has a zone inside it": {others: []map[string]any{{"origin": "www.example.test", "virtualNameServer": "a.ns14.net"}}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeAutoDNS(t, "www.example.test. 60 IN A 192.0.2.1")
			f.isOfSubUser, f.ofSubUsers = c.isOfSubUser, c.others
			b := f.Backend(t)
			www := rota.Key{Name: "www.example.test.", Type: rota.TypeA}
			zone, err := b.Zone(t.Context(), www.Name)
			if zone != "example.test." || err != nil {
				t.Fatalf("the zone is %q: %v", zone, err)
			}
			have, err := b.Read(t.Context(), zone, []rota.Key{www})
			if len(have.Sets) != 1 || err != nil {
				t.Errorf("the zone has %v: %v", have.Sets, err)
			}
		})
	}
}

func TestRequestsOfAnAccount(t *testing.T) {
	testhelp.Long(t)
	providertest.RequestLimits(t, providertest.Account{
		WriteTime: time.Second, Failover: 5 * time.Second, // the time is assumed; a few requests have all names
		Kind: Kind, PerChange: 4,
		Start: func(t testing.TB) (providertest.API, func(http.RoundTripper) (provider.Backend, error)) {
			f := newFakeAutoDNS(t, providertest.Foreign...)
			return f, func(c http.RoundTripper) (provider.Backend, error) {
				return New(Options{URL: autoDNSURL, User: providertest.Secret(t.Name()), Password: providertest.Secret(f.Secret()), Client: c})
			}
		},
		Limits: providertest.PerAccount(providertest.Limit{Most: 3, Per: time.Second}),
	})
}

func (f *fakeAutoDNS) AddWithoutTTL(name, address string) {
	f.Edit("", []string{name + " 86400 IN A " + address}, nil) // the TTL of the zone, which lists leave out
}

func TestAcceptance(t *testing.T) {
	providertest.Acceptance(t, providertest.Target{Kind: Kind, Start: providertest.OnAPI(providertest.WithForeign(newFakeAutoDNS))})
}
