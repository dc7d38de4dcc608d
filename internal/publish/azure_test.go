package publish

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// fakeAzure follows the specification of Azure DNS 2018-05-01. The note of a record is the metadata of its set, and a set
// without records is a record that is off.
type fakeAzure struct {
	fakeCloud
	group  string
	refuse []string // types that cannot be written
}

func newFakeAzure(t testing.TB, lines ...string) *fakeAzure {
	f := &fakeAzure{group: rand.Text()}
	f.fakeCloud = newFakeCloud(t, f, lines)
	return f
}

func (f *fakeAzure) options(c http.RoundTripper) AzureOptions {
	return AzureOptions{
		URL: "https://api.test", Subscription: "s", ResourceGroup: f.group, ClientID: "c", ClientSecret: hide("hush"), TokenURL: "https://issuer.test/token",
		Timeout: 2 * time.Second, client: withIssuer(c, nil),
	}
}

func (f *fakeAzure) backend(t testing.TB) Backend { return unlimitedAzure(t, f.options(f)) }

var fakeAzureFields = map[string]string{"A": "ipv4Address", "AAAA": "ipv6Address", "CNAME": "cname", "NS": "nsdname", "PTR": "ptrdname", "MX": "exchange"}

func (f *fakeAzure) etag(set []fakeRecord) (out string) {
	for _, r := range set {
		out += fmt.Sprint("e", r.id)
	}
	return out
}

func (f *fakeAzure) encode(set []fakeRecord) any {
	records := []any{}
	for _, r := range set {
		switch {
		case r.off:
		case r.typ == "TXT":
			records = append(records, map[string]any{"value": []string{bare(r.data)}})
		case r.typ == "SRV":
			priority, weight, port, target := srvFields(r.data)
			records = append(records, map[string]any{"priority": priority, "weight": weight, "port": port, "target": target})
		default:
			records = append(records, map[string]any{fakeAzureFields[r.typ]: strings.TrimSuffix(r.data, ".")})
		}
	}
	r := set[0]
	p := map[string]any{"TTL": r.ttl, "targetResource": struct{}{}, "metadata": json.RawMessage(cmp.Or(r.note, "null"))}
	if r.typ == "CNAME" {
		p["CNAMERecord"] = records[0]
	} else {
		p[r.typ+"Records"] = records
	}
	return map[string]any{"name": cmp.Or(f.zone.rel(r.name), "@"), "type": "Microsoft.Network/dnszones/" + r.typ, "etag": f.etag(set), "properties": p}
}

func (f *fakeAzure) decode(r *http.Request, name, typ string) (set []fakeRecord) {
	var in map[string]map[string]any
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		f.t.Error(err)
	}
	p := in["properties"]
	records, _ := p[typ+"Records"].([]any)
	if typ == "CNAME" {
		records = []any{p["CNAMERecord"]}
	}
	note, _ := json.Marshal(p["metadata"])
	for _, record := range records {
		x := record.(map[string]any)
		data, _ := x[fakeAzureFields[typ]].(string)
		switch typ {
		case "TXT":
			data = quoted(x["value"].([]any)[0].(string))
		case "SRV":
			data = fmt.Sprintf("%v %v %v %v", x["priority"], x["weight"], x["port"], x["target"])
		}
		set = append(set, fakeRecord{name: name, typ: typ, ttl: int(p["TTL"].(float64)), data: data, note: string(note)})
	}
	return set
}

func (f *fakeAzure) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int) error {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"code": "No", "message": %q}`, http.StatusText(status))
		return errors.New("refused")
	}
	_, path, known := strings.Cut(r.URL.Path, "/providers/Microsoft.Network/dnsZones")
	below, ours := strings.CutPrefix(path, "/example.test/")
	typ, name, _ := strings.Cut(below, "/")
	switch {
	case !known || r.FormValue("api-version") != "2018-05-01":
		f.t.Error(r.URL, refuse(400))
	case path == "":
		fmt.Fprint(w, `{"value": [{"name": "example.test"}, {"name": "other.test"}]}`)
	case !ours:
		refuse(404)
	case below == "recordsets":
		sets, next := f.page(r.FormValue("$skipToken"), f.encode)
		if next != "" {
			next = "https://elsewhere.test" + r.URL.Path + "?api-version=2018-05-01&$skipToken=" + next
		}
		json.NewEncoder(w).Encode(map[string]any{"value": sets, "nextLink": next})
	case r.Method == http.MethodGet:
		json.NewEncoder(w).Encode(f.encode(slices.DeleteFunc(f.zone.listing(false), func(r fakeRecord) bool { return r.name != f.zone.abs(name) || r.typ != typ })))
	default:
		f.zone.change(func() error {
			old, match := f.takeSet(f.zone.abs(name), typ), r.Header.Get("If-Match")
			if match == "" && r.Header.Get("If-None-Match") != "*" {
				f.t.Errorf("a write without a condition: %s", r.URL)
			}
			if match != f.etag(old) {
				return refuse(412)
			}
			if r.Method == http.MethodDelete {
				return nil
			}
			for _, record := range f.decode(r, f.zone.abs(name), typ) {
				if slices.Contains(f.refuse, typ) || f.zone.conflict(record) != nil {
					return refuse(409)
				}
				f.zone.put(record)
			}
			fmt.Fprint(w, "{}")
			return nil
		})
	}
}

// lead takes the fence as a new process, and writes the sets with it.
func (f *fakeAzure) lead(t *testing.T, term uint64, want ...rota.RRset) error {
	const zone = "example.test."
	b := f.backend(t)
	have, err := b.Read(t.Context(), zone, []rota.Key{FenceKey(zone), appSet(rota.TypeA).Key(), appSet(rota.TypePTR).Key()})
	if err != nil {
		t.Fatal(err)
	}
	fence := rota.Diff(have.Sets, []rota.RRset{Fence{}.take("test", term).RRset(zone)})[0]
	_, err = b.Write(t.Context(), Batch{Zone: zone, Fence: fence, Changes: rota.Diff(have.Sets, want)})
	return err
}

func appSet(typ rota.Type, data ...string) rota.RRset {
	return rota.RRset{Name: "app.example.test.", Type: typ, TTL: 60, Data: data}
}

func TestAzure(t *testing.T) { apiConformance(t, true, withForeign(newFakeAzure)) }

// The former leader has written its fence, and its next request is delayed. The new leader has no reason to change that set.
func TestAzureRefusesLateRequests(t *testing.T) {
	for _, late := range []rota.RRset{appSet(rota.TypeA, addr2), appSet(rota.TypeA)} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeAzure(t, "app.example.test. 60 IN A "+addr1)
			var held *heldRequest
			f.watch(func() { held, f.after = f.hold(), nil })
			if err := f.lead(t, 1, late); err == nil || !ReasonOf(err).InDoubt {
				t.Errorf("the former leader: %v", err)
			}
			if err := f.lead(t, 2); err != nil {
				t.Error(err)
			}
			if status := held.arrive(); status != http.StatusPreconditionFailed {
				t.Errorf("the late request gets %d", status)
			}
		})
	}
}

func TestAzureSets(t *testing.T) {
	const metadata = `{"team":"web"}`
	fallback := []rota.RRset{appSet(rota.TypeA), appSet(rota.TypeCNAME, "sorry.example.net.")}
	for what, c := range map[string]struct {
		had   fakeRecord
		write []rota.RRset
		want  string
		code  Code
	}{
		"metadata stays":        {fakeRecord{typ: "A", data: addr1}, []rota.RRset{appSet(rota.TypeA, addr2)}, addr2, ""},
		"a set without records": {fakeRecord{typ: "A", off: true}, []rota.RRset{appSet(rota.TypeA, addr2)}, addr2, ""},
		"PTR":                   {fakeRecord{typ: "PTR", data: "a.test."}, []rota.RRset{appSet(rota.TypePTR, "b.test.")}, "b.test.", ""},
		"a refused CNAME":       {fakeRecord{typ: "A", data: addr1}, fallback, addr1, CodeUnsupported},
		"a refused new family":  {fakeRecord{typ: "A", data: addr1}, []rota.RRset{appSet(rota.TypeA), appSet(rota.TypeAAAA, "2001:db8::1")}, addr1, CodeUnsupported},
		"a CNAME beside MX":     {fakeRecord{typ: "MX", data: "a.test."}, fallback, "a.test.", CodeOther},
	} {
		f := newFakeAzure(t)
		f.refuse, c.had.name, c.had.note = []string{"CNAME", "AAAA"}, "app.example.test.", metadata
		f.zone.put(c.had)
		if err := f.lead(t, 1, c.write...); (err != nil || c.code != "") && ReasonOf(err).Code != c.code {
			t.Errorf("%s: %v", what, err)
		}
		if set := f.takeSet(c.had.name, c.had.typ); len(set) != 1 || set[0].data != c.want || set[0].note != metadata {
			t.Errorf("%s: the name has %+v", what, set)
		}
	}
}

// A set that somebody creates after the list is not taken for one without records.
func TestAzureKeepsANewSet(t *testing.T) {
	f := newFakeAzure(t, "app.example.test. 60 IN A "+addr1)
	f.zone.listing(false) // the fake wants a list before a write
	w := azureWrite{azure: f.backend(t).(*apiBackend).driver.(*azure), zone: "example.test."}
	if err := w.name(t.Context(), rota.Diff(nil, []rota.RRset{appSet(rota.TypeA, addr2)})); err == nil || ReasonOf(err).Code != CodeMoving {
		t.Errorf("%v: %q", err, f.records(""))
	}
}

func TestAzureLeavesAliases(t *testing.T) {
	f := newFakeAzure(t)
	f.also = []any{json.RawMessage(`{"name": "app", "type": "Microsoft.Network/dnszones/A", "etag": "e", "properties": {"targetResource": {"id": "/x"}}}`)}
	wantBlocked(t, f.backend(t))
}

func TestAzureCredentials(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("jwt\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AZURE_FEDERATED_TOKEN_FILE", file)
	t.Setenv("AZURE_AUTHORITY_HOST", "https://issuer.test/")
	t.Setenv("AZURE_TENANT_ID", "t")
	t.Setenv("AZURE_CLIENT_ID", "pod")
	const grant = " grant_type:[client_credentials] scope:[https://api.test/.default]] "
	for identity, want := range map[string]string{
		"":               "POST /token map[client_id:[c] client_secret:[hush]" + grant,
		machineIdentity:  "GET /token map[api-version:[2018-02-01] client_id:[c] resource:[https://api.test/]] true",
		workloadIdentity: "POST /t/oauth2/v2.0/token map[client_assertion:[jwt] client_assertion_type:[urn:ietf:params:oauth:client-assertion-type:jwt-bearer] client_id:[pod]" + grant,
	} {
		f := newFakeAzure(t)
		o, got := f.options(f), ""
		if o.Identity = identity; identity == workloadIdentity {
			o.TokenURL, o.ClientID = "", ""
		}
		o.client = withIssuer(f, func(r *http.Request) {
			r.ParseForm()
			got = fmt.Sprintf("%s %s %v %s", r.Method, r.URL.Path, r.Form, r.Header.Get("Metadata"))
		})
		if _, err := unlimitedAzure(t, o).Zone(t.Context(), "example.test."); err != nil || got != want {
			t.Errorf("%v\n got %s\nwant %s", err, got, want)
		}
	}
}

// unlimitedAzure returns a backend without limits of requests: the tests make more changes in a minute than users in a year.
func unlimitedAzure(t testing.TB, o AzureOptions) Backend {
	t.Helper()
	b, err := NewAzure(o)
	if err != nil {
		t.Fatal(err)
	}
	b.(*apiBackend).driver.(*azure).rest.setLimits("", nil)
	return b
}

// If another writer takes the fence between list and write, the publisher has to learn that it must read again.
func TestAzureLosesTheFence(t *testing.T) {
	const zone = "example.test."
	d := newFakeAzure(t).backend(t).(*apiBackend).driver
	held, err := d.list(t.Context(), zone, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []error{nil, ErrChanged} {
		fence := rota.Diff(nil, []rota.RRset{Fence{}.take("test", 1).RRset(zone)})[0]
		if err := d.commit(t.Context(), Batch{Zone: zone, Fence: fence}, held); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
}

func TestAzureSecretNeedsEncryption(t *testing.T) {
	_, err := NewAzure(AzureOptions{URL: "https://api.test", ClientSecret: hide("hush"), TokenURL: "http://issuer.test"})
	if err == nil || !strings.Contains(err.Error(), "without encryption") || strings.Contains(err.Error(), "hush") {
		t.Errorf("the error is %v", err)
	}
}

func TestAzureRequests(t *testing.T) {
	requestsOfAnAccount(t, accountTarget{
		Kind: azureKind, PerChange: 5,
		Start: func(t testing.TB) (fakeAPI, func(http.RoundTripper) (Backend, error)) {
			f := newFakeAzure(t, apiForeign...)
			return f, func(c http.RoundTripper) (Backend, error) { return NewAzure(f.options(c)) }
		},
		Limits: func(r *http.Request) map[string][]apiLimit {
			if r.Method == http.MethodGet {
				return map[string][]apiLimit{r.URL.Path: {{60, time.Minute}}}
			}
			return map[string][]apiLimit{r.Method: {{200, time.Minute}}}
		},
	})
}

func TestAzureAcceptance(t *testing.T) {
	accept(t, acceptanceTarget{kind: azureKind, start: onAPI(withForeign(newFakeAzure))})
}
