package hetzner

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) { providertest.Main(m) }

// fakeHetzner is the part of Hetzner's Cloud API for zones, as its reference describes it.
type fakeHetzner struct {
	*providertest.Front
	*providertest.Zone
	token  string
	delay  time.Duration // until an action has its effect
	status atomic.Value  // of all actions when they are asked for; not set: success

	protected atomic.Value // the name and type of an RRset that lists show as protected
}

func newFakeHetzner(t testing.TB, lines ...string) *fakeHetzner {
	f := &fakeHetzner{Zone: providertest.NewZone(t, "example.test.", lines...), token: "s3cret" + t.Name()}
	f.Front = &providertest.Front{Handler: f, Changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	return f
}

func (f *fakeHetzner) connect(c http.RoundTripper) (provider.Backend, error) {
	return New(Options{URL: "https://api.hetzner.test/v1", Token: providertest.Secret(f.token), Client: c})
}

func (f *fakeHetzner) Backend(t testing.TB) provider.Backend {
	b, err := f.connect(f.Front)
	if err != nil {
		t.Fatal(err)
	}
	b.(*rest.Backend).Driver.(*driver).rest.SetLimits("", nil) // the tests make more changes in a minute than users in a year
	return b
}

func (f *fakeHetzner) Records(string) []string { return f.Zone.Records() }

func (f *fakeHetzner) Edit(_ string, add, remove []string) { f.Zone.Edit(add, remove) }

func (f *fakeHetzner) Secret() string { return f.token }

func (f *fakeHetzner) Fail(fault providertest.Fault, n int) bool {
	f.Calm = f.Calm && fault == providertest.NoFault
	return f.Front.Fail(fault, n)
}

func (f *fakeHetzner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "Bearer "+f.token {
		f.T.Errorf("%s %s without credentials", r.Method, r.URL)
	}
	rest, known := strings.CutPrefix(r.URL.EscapedPath(), "/v1/zones/example.test/rrsets")
	switch parts := strings.Split(rest, "/"); {
	case r.URL.Path == "/v1/zones":
		f.list(w, r, "zones", 50, []map[string]any{{"name": providertest.UnicodeZone}, {"name": providertest.UnreadableZone}, {"name": "example.test"}})
	case r.URL.Path == "/v1/zones/example.test":
		fmt.Fprintf(w, `{"zone": {"name": "example.test", "ttl": %d}}`, providertest.ZoneTTL)
	case r.URL.Path == "/v1/actions":
		fmt.Fprintf(w, `{"actions": [{"id": %s, "status": %q, "error": {"message": "Action failed"}}]}`, r.FormValue("id"), cmp.Or(f.status.Load(), "success"))
	case known && rest == "":
		f.list(w, r, "rrsets", 100, f.rrsets())
	case known && len(parts) == 5 && parts[3] == "actions" && r.Method == http.MethodPost:
		f.act(w, r, providertest.Record{Name: f.Abs(parts[1]), Type: parts[2]}, parts[4])
	default:
		f.T.Errorf("no such request: %s %s", r.Method, r.URL)
	}
}

func (f *fakeHetzner) rrsets() (out []map[string]any) {
	rows := f.Listing(f.Playing(providertest.FaultStale))
	if f.Playing(providertest.FaultAlien) {
		rows = append(rows, providertest.Record{Name: "new." + f.Name, Type: "WALLET", Data: "x"}, providertest.Record{Name: "a..b." + f.Name, Type: "A", Data: providertest.Addr1})
	}
	sets := map[[2]string]map[string]any{}
	for _, r := range rows {
		set := sets[[2]string{r.Name, r.Type}]
		if set == nil {
			set = map[string]any{"name": cmp.Or(f.Rel(r.Name), "@"), "type": r.Type, "ttl": r.TTL, "records": []any{}}
			set["protection"] = map[string]bool{"change": f.protected.Load() == r.Name+" "+r.Type}
			sets[[2]string{r.Name, r.Type}], out = set, append(out, set)
		}
		set["records"] = append(set["records"].([]any), map[string]string{"value": r.Data})
	}
	return out
}

func (f *fakeHetzner) list(w http.ResponseWriter, r *http.Request, key string, most int, all []map[string]any) {
	per, _ := strconv.Atoi(r.FormValue("per_page"))
	page, _ := strconv.Atoi(r.FormValue("page"))
	if per < 1 || per > most || page < 1 {
		f.T.Errorf("no such page: %s", r.URL)
		return
	}
	if all == nil || f.Playing(providertest.FaultEmpty) {
		all = []map[string]any{}
	}
	at := map[string]any{"next_page": nil, "total_entries": len(all)}
	if f.Playing(providertest.FaultLoop) {
		at["next_page"] = 2
	} else if page*per < len(all) {
		at["next_page"] = page + 1
	}
	json.NewEncoder(w).Encode(map[string]any{key: all[min((page-1)*per, len(all)):min(page*per, len(all))], "meta": map[string]any{"pagination": at}})
}

func (f *fakeHetzner) act(w http.ResponseWriter, r *http.Request, row providertest.Record, action string) {
	var in struct {
		TTL     int
		Records [1]struct{ Value string }
	}
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		f.T.Error(err)
	}
	row.TTL, row.Data = in.TTL, in.Records[0].Value
	inSet := func(o providertest.Record) bool { return o.Name == row.Name && o.Type == row.Type }
	same := func(o providertest.Record) bool { return inSet(o) && o.Data == row.Data }
	apply := func() error {
		switch first := slices.IndexFunc(f.Rows, inSet); {
		case action != "add_records" && first < 0:
			return errors.New("not_found")
		case action == "remove_records":
			f.Rows = slices.DeleteFunc(f.Rows, same)
		case row.TTL < 60:
			return errors.New("invalid_input")
		case action == "change_ttl":
			for i := range f.Rows {
				if inSet(f.Rows[i]) {
					f.Rows[i].TTL = row.TTL
				}
			}
		case action != "add_records" || f.Conflict(row) != nil || first >= 0 && f.Rows[first].TTL != row.TTL:
			return errors.New("invalid_input")
		case !slices.ContainsFunc(f.Rows, same):
			f.Put(row)
		}
		return nil
	}
	status, body := 201, `{"action": {"id": 590729811149985, "status": "running", "error": null}}`
	if f.Playing(providertest.FaultPartial) && providertest.AddressLike(row.Type) {
		body = `{"action": {"id": 1, "status": "error", "error": {"code": "action_failed", "message": "Action failed"}}}`
	} else if f.delay > 0 {
		time.AfterFunc(f.delay, func() { f.Change(apply) })
	} else if err := f.Change(apply); err != nil {
		status, body = map[string]int{"not_found": 404, "invalid_input": 422}[err.Error()], fmt.Sprintf(`{"error": {"code": %q, "message": "no"}}`, err)
	}
	w.WriteHeader(status)
	fmt.Fprint(w, body)
}

func TestConformance(t *testing.T) {
	providertest.Conformance(t, true, providertest.WithForeign(newFakeHetzner))
}

// replaceOnlyRecord gives a name one record with the TTL 60 in place of the one that it has, in a zone without a fence.
func replaceOnlyRecord(t *testing.T, b provider.Backend, name rota.Name, typ rota.Type, was, data string) error {
	const zone = "example.test."
	_, err := b.Write(t.Context(), provider.Batch{
		Zone: zone, Fence: rota.Change{Old: rota.RRset{Name: provider.FenceKey(zone).Name, Type: rota.TypeTXT}, New: provider.Fence{}.Take("test", 1).RRset(zone)},
		Changes: []rota.Change{{
			Old: rota.RRset{Name: name, Type: typ, Data: []string{was}}, New: rota.RRset{Name: name, Type: typ, TTL: 60, Data: []string{data}},
		}},
	})
	return err
}

func TestHetznerReplaces(t *testing.T) {
	for what, c := range map[string]struct {
		has       string
		typ       rota.Type
		was, data string
		delay     time.Duration
	}{
		"an address and its TTL": {"3600 IN A " + providertest.Addr1, rota.TypeA, providertest.Addr1, providertest.Addr2, 0},
		"a relative alias":       {"3600 IN CNAME mail", rota.TypeCNAME, "mail.example.test.", "example.net.", 0},
		"with slow actions":      {"60 IN A " + providertest.Addr1, rota.TypeA, providertest.Addr1, providertest.Addr2, 8 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			const name = "*.example.test."
			f := newFakeHetzner(t)
			f.delay = c.delay
			f.Edit("", []string{name + " " + c.has}, nil)
			err := replaceOnlyRecord(t, f.Backend(t), name, c.typ, c.was, c.data)
			if got := providertest.LinesOf(f.Records(""), name); err != nil || !slices.Equal(got, []string{name + " 60 IN " + provider.Mnemonic(c.typ) + " " + c.data}) {
				t.Errorf("%s: %q, %v", what, got, err)
			}
		})
	}
}

// If other programs have used all requests of the project, a change waits for the next few, and not for the hour that the header names.
func TestHetznerWithoutRequestsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeHetzner(t)
		f.Edit("", []string{"www.example.test. 60 IN A " + providertest.Addr1}, nil)
		f.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("RateLimit-Remaining", "0")
			w.Header().Set("RateLimit-Reset", fmt.Sprint(time.Now().Add(time.Hour).Unix()))
			f.ServeHTTP(w, r)
		})
		begun := time.Now()
		err := replaceOnlyRecord(t, f.Backend(t), "www.example.test.", rota.TypeA, providertest.Addr1, providertest.Addr2)
		if took := time.Since(begun); err != nil || took != time.Duration(f.Requests()-1)*time.Second {
			t.Errorf("%d requests in %v: %v", f.Requests(), took, err)
		}
	})
}

// An action that fails after it was listed leaves the name empty. That is repaired long before read_every, and people are told.
func TestHetznerActionFailsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "app.example.test."
		f := newFakeHetzner(t, providertest.Foreign...)
		w := publishtest.NewSource(t, providertest.Service("app.example.test", providertest.Addr1, providertest.Addr2)).Up(providertest.Addr1, providertest.Addr2)
		o := providertest.DefaultOptions(w, f.Backend(t))
		o.ReadEvery = time.Hour
		p := providertest.Run(t, o, 1)
		time.Sleep(10 * time.Minute)
		f.status.Store("running")
		w.Down(providertest.Addr1)
		time.Sleep(40 * time.Second)
		f.status.Store("error")
		f.Edit("", nil, providertest.LinesOf(f.Records(""), name))
		time.Sleep(20 * time.Second)
		got, told := providertest.AddressesIn(providertest.LinesOf(f.Records(""), name)), p.Status().Zones[0].Damage
		if !slices.Equal(got, []string{providertest.Addr2}) || told == nil || !strings.Contains(told.Text, "Action failed") {
			t.Errorf("the name has %q, and the status %v", got, told)
		}
	})
}

func TestRequestsOfAnAccount(t *testing.T) {
	testhelp.Long(t)
	providertest.RequestLimits(t, providertest.Account{
		WriteTime: 150 * time.Millisecond, // a write and a list take 0.18 s in the recordings of dns-lexicon
		Failover:  30 * time.Second,       // the limit allows all at once
		Kind:      Kind, PerChange: 7,
		Start: func(t testing.TB) (providertest.API, func(http.RoundTripper) (provider.Backend, error)) {
			f := newFakeHetzner(t, providertest.Foreign...)
			return f, f.connect
		},
		Limits: providertest.PerAccount(providertest.Limit{Most: 3600, Per: time.Hour}),
	})
}

func (f *fakeHetzner) AddWithoutTTL(name, address string) {
	f.Edit("", []string{name + " 0 IN A " + address}, nil)
}

func TestAcceptance(t *testing.T) {
	providertest.Acceptance(t, providertest.Target{Kind: Kind, Start: providertest.OnAPI(providertest.WithForeign(newFakeHetzner))})
}

// If a record is removed between two pages, another one moves to the page that was read, and would seem to be missing.
func TestRemovalBetweenPages(t *testing.T) {
	var lines []string
	for i := range 450 {
		lines = append(lines, fmt.Sprintf("h%d.example.test. 60 IN A 192.0.2.1", i))
	}
	f := newFakeHetzner(t, lines...)
	f.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.Requests() == 2 {
			f.Edit("", nil, lines[:1])
		}
		f.ServeHTTP(w, r)
	})
	if _, err := f.Backend(t).Read(t.Context(), "example.test.", []rota.Key{{Name: "h1.example.test.", Type: rota.TypeA}}); provider.ReasonOf(err).Code != provider.CodeMoving {
		t.Errorf("the error is %v", err)
	}
}
