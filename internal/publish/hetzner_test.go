package publish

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

	"github.com/rota-dns/rota/internal/rota"
)

// fakeHetzner is the part of Hetzner's Cloud API for zones, as its reference describes it.
type fakeHetzner struct {
	*apiFront
	*fakeZone
	token  string
	delay  time.Duration // until an action has its effect
	status atomic.Value  // of all actions when they are asked for; not set: success
}

func newFakeHetzner(t testing.TB, lines ...string) *fakeHetzner {
	f := &fakeHetzner{fakeZone: newFakeZone(t, "example.test.", lines...), token: "s3cret" + t.Name()}
	f.apiFront = &apiFront{handler: f, changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	return f
}

func (f *fakeHetzner) connect(c http.RoundTripper) (Backend, error) {
	return NewHetzner(HetznerOptions{URL: "https://api.hetzner.test/v1", Token: hide(f.token), Client: c})
}

func (f *fakeHetzner) backend(t testing.TB) Backend {
	b, err := f.connect(f.apiFront)
	if err != nil {
		t.Fatal(err)
	}
	b.(*apiBackend).driver.(*hetzner).rest.setLimits("", nil) // the tests make more changes in a minute than users in a year
	return b
}

func (f *fakeHetzner) records(string) []string             { return f.fakeZone.records() }
func (f *fakeHetzner) edit(_ string, add, remove []string) { f.fakeZone.edit(add, remove) }
func (f *fakeHetzner) secret() string                      { return f.token }
func (f *fakeHetzner) fail(fault apiFault, n int) bool {
	f.calm = f.calm && fault == apiFine
	return f.apiFront.fail(fault, n)
}

func (f *fakeHetzner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "Bearer "+f.token {
		f.t.Errorf("%s %s without credentials", r.Method, r.URL)
	}
	rest, known := strings.CutPrefix(r.URL.EscapedPath(), "/v1/zones/example.test/rrsets")
	switch parts := strings.Split(rest, "/"); {
	case r.URL.Path == "/v1/zones":
		f.list(w, r, "zones", 50, []map[string]any{{"name": "example.test"}})
	case r.URL.Path == "/v1/actions":
		fmt.Fprintf(w, `{"actions": [{"id": %s, "status": %q, "error": {"message": "Action failed"}}]}`, r.FormValue("id"), cmp.Or(f.status.Load(), "success"))
	case known && rest == "":
		f.list(w, r, "rrsets", 100, f.rrsets())
	case known && len(parts) == 5 && parts[3] == "actions" && r.Method == http.MethodPost:
		f.act(w, r, fakeRecord{name: f.abs(parts[1]), typ: parts[2]}, parts[4])
	default:
		f.t.Errorf("no such request: %s %s", r.Method, r.URL)
	}
}

func (f *fakeHetzner) rrsets() (out []map[string]any) {
	rows := f.listing(f.playing(apiStale))
	if f.playing(apiAlien) {
		rows = append(rows, fakeRecord{name: "new." + f.zone, typ: "WALLET", data: "x"}, fakeRecord{name: "a..b." + f.zone, typ: "A", data: addr1})
	}
	sets := map[[2]string]map[string]any{}
	for _, r := range rows {
		set := sets[[2]string{r.name, r.typ}]
		if set == nil {
			set = map[string]any{"name": cmp.Or(f.rel(r.name), "@"), "type": r.typ, "ttl": r.ttl, "records": []any{}}
			sets[[2]string{r.name, r.typ}], out = set, append(out, set)
		}
		set["records"] = append(set["records"].([]any), map[string]string{"value": r.data})
	}
	return out
}

func (f *fakeHetzner) list(w http.ResponseWriter, r *http.Request, key string, most int, all []map[string]any) {
	per, _ := strconv.Atoi(r.FormValue("per_page"))
	page, _ := strconv.Atoi(r.FormValue("page"))
	if per < 1 || per > most || page < 1 {
		f.t.Errorf("no such page: %s", r.URL)
		return
	}
	if all == nil || f.playing(apiEmpty) {
		all = []map[string]any{}
	}
	at := map[string]any{"next_page": nil, "total_entries": len(all)}
	if f.playing(apiLoop) {
		at["next_page"] = 2
	} else if page*per < len(all) {
		at["next_page"] = page + 1
	}
	json.NewEncoder(w).Encode(map[string]any{key: all[min((page-1)*per, len(all)):min(page*per, len(all))], "meta": map[string]any{"pagination": at}})
}

func (f *fakeHetzner) act(w http.ResponseWriter, r *http.Request, row fakeRecord, action string) {
	var in struct {
		TTL     int
		Records [1]struct{ Value string }
	}
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		f.t.Error(err)
	}
	row.ttl, row.data = in.TTL, in.Records[0].Value
	inSet := func(o fakeRecord) bool { return o.name == row.name && o.typ == row.typ }
	same := func(o fakeRecord) bool { return inSet(o) && o.data == row.data }
	apply := func() error {
		switch first := slices.IndexFunc(f.rows, inSet); {
		case action != "add_records" && first < 0:
			return errors.New("not_found")
		case action == "remove_records":
			f.rows = slices.DeleteFunc(f.rows, same)
		case row.ttl < 60:
			return errors.New("invalid_input")
		case action == "change_ttl":
			for i := range f.rows {
				if inSet(f.rows[i]) {
					f.rows[i].ttl = row.ttl
				}
			}
		case action != "add_records" || f.conflict(row) != nil || first >= 0 && f.rows[first].ttl != row.ttl:
			return errors.New("invalid_input")
		case !slices.ContainsFunc(f.rows, same):
			f.put(row)
		}
		return nil
	}
	status, body := 201, `{"action": {"id": 590729811149985, "status": "running", "error": null}}`
	if f.playing(apiPartial) && addressLike(row.typ) {
		body = `{"action": {"id": 1, "status": "error", "error": {"code": "action_failed", "message": "Action failed"}}}`
	} else if f.delay > 0 {
		time.AfterFunc(f.delay, func() { f.change(apply) })
	} else if err := f.change(apply); err != nil {
		status, body = map[string]int{"not_found": 404, "invalid_input": 422}[err.Error()], fmt.Sprintf(`{"error": {"code": %q, "message": "no"}}`, err)
	}
	w.WriteHeader(status)
	fmt.Fprint(w, body)
}

func TestHetznerConformance(t *testing.T) { apiConformance(t, true, withForeign(newFakeHetzner)) }

// replaceOnlyRecord gives a name one record with the TTL 60 in place of the one that it has, in a zone without a fence.
func replaceOnlyRecord(t *testing.T, b Backend, name rota.Name, typ rota.Type, was, data string) error {
	const zone = "example.test."
	_, err := b.Write(t.Context(), Batch{
		Zone: zone, Fence: rota.Change{Old: rota.RRset{Name: FenceKey(zone).Name, Type: rota.TypeTXT}, New: Fence{}.take("test", 1).RRset(zone)},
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
		"an address and its TTL": {"3600 IN A " + addr1, rota.TypeA, addr1, addr2, 0},
		"a relative alias":       {"3600 IN CNAME mail", rota.TypeCNAME, "mail.example.test.", "example.net.", 0},
		"with slow actions":      {"60 IN A " + addr1, rota.TypeA, addr1, addr2, 8 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			const name = "*.example.test."
			f := newFakeHetzner(t)
			f.delay = c.delay
			f.edit("", []string{name + " " + c.has}, nil)
			err := replaceOnlyRecord(t, f.backend(t), name, c.typ, c.was, c.data)
			if got := linesOf(f.records(""), name); err != nil || !slices.Equal(got, []string{name + " 60 IN " + mnemonic(c.typ) + " " + c.data}) {
				t.Errorf("%s: %q, %v", what, got, err)
			}
		})
	}
}

// If other programs have used all requests of the project, a change waits for the next few, and not for the hour that the header names.
func TestHetznerWithoutRequestsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeHetzner(t)
		f.edit("", []string{"www.example.test. 60 IN A " + addr1}, nil)
		f.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("RateLimit-Remaining", "0")
			w.Header().Set("RateLimit-Reset", fmt.Sprint(time.Now().Add(time.Hour).Unix()))
			f.ServeHTTP(w, r)
		})
		begun := time.Now()
		err := replaceOnlyRecord(t, f.backend(t), "www.example.test.", rota.TypeA, addr1, addr2)
		if took := time.Since(begun); err != nil || took != time.Duration(f.requests()-1)*time.Second {
			t.Errorf("%d requests in %v: %v", f.requests(), took, err)
		}
	})
}

// An action that fails after it was listed leaves the name empty. That is repaired long before read_every, and people are told.
func TestHetznerActionFailsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "app.example.test."
		f := newFakeHetzner(t, apiForeign...)
		w := newTestState(t, apiService("app.example.test", addr1, addr2)).up(addr1, addr2)
		o := defaultOptions(w, f.backend(t))
		o.ReadEvery = time.Hour
		p := run(t, o, 1)
		time.Sleep(10 * time.Minute)
		f.status.Store("running")
		w.down(addr1)
		time.Sleep(40 * time.Second)
		f.status.Store("error")
		f.edit("", nil, linesOf(f.records(""), name))
		time.Sleep(20 * time.Second)
		got, told := addressesIn(linesOf(f.records(""), name)), p.Status().Zones[0].Damage
		if !slices.Equal(got, []string{addr2}) || told == nil || !strings.Contains(told.Text, "Action failed") {
			t.Errorf("the name has %q, and the status %v", got, told)
		}
	})
}

func TestHetznerRequests(t *testing.T) {
	requestsOfAnAccount(t, accountTarget{
		Kind: hetznerKind, PerChange: 7,
		Start: func(t testing.TB) (fakeAPI, func(http.RoundTripper) (Backend, error)) {
			f := newFakeHetzner(t, apiForeign...)
			return f, f.connect
		},
		Limits: perAccount(apiLimit{3600, time.Hour}),
	})
}

func TestHetznerAcceptance(t *testing.T) {
	accept(t, acceptanceTarget{kind: hetznerKind, start: onAPI(withForeign(newFakeHetzner))})
}

// If a record is removed between two pages, another one moves to the page that was read, and would seem to be missing.
func TestHetznerRemovalBetweenPages(t *testing.T) {
	var lines []string
	for i := range 450 {
		lines = append(lines, fmt.Sprintf("h%d.example.test. 60 IN A 192.0.2.1", i))
	}
	f := newFakeHetzner(t, lines...)
	f.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.requests() == 2 {
			f.edit("", nil, lines[:1])
		}
		f.ServeHTTP(w, r)
	})
	if _, err := f.backend(t).Read(t.Context(), "example.test.", []rota.Key{{Name: "h1.example.test.", Type: rota.TypeA}}); ReasonOf(err).Code != CodeMoving {
		t.Errorf("the error is %v", err)
	}
}
