package publish

import (
	"crypto/sha1"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

// fakeOVH is /domain/zone of OVH's API, as its specification describes it. records shows each change at once, because anybody may refresh the zone.
type fakeOVH struct {
	*apiFront
	*fakeZone
	consumer  string
	ahead     time.Duration // of its clock
	noRefresh atomic.Bool
	served    atomic.Value // the records at the last refresh
}

func newFakeOVH(t testing.TB, lines ...string) *fakeOVH {
	f := &fakeOVH{fakeZone: newFakeZone(t, "example.test.", lines...), consumer: "s3cret" + t.Name()}
	f.apiFront = &apiFront{handler: f, changes: func(r *http.Request, _ []byte) bool {
		return r.Method != http.MethodGet && !strings.HasSuffix(r.URL.Path, "/refresh")
	}}
	return f
}

func (f *fakeOVH) connect(c http.RoundTripper) (Backend, error) {
	return NewOVH(OVHOptions{URL: "https://api.ovh.test/1.0", ApplicationKey: hide("app"), ApplicationSecret: hide("signs"), ConsumerKey: hide(f.consumer), Client: c})
}

func (f *fakeOVH) backend(t testing.TB) Backend {
	b, err := f.connect(f.apiFront)
	if err != nil {
		t.Fatal(err)
	}
	b.(*apiBackend).driver.(*ovh).rest.setLimits("", nil) // the tests make more changes in a minute than users in a year
	return b
}

func (f *fakeOVH) records(string) []string             { return f.fakeZone.records() }
func (f *fakeOVH) edit(_ string, add, remove []string) { f.fakeZone.edit(add, remove) }
func (f *fakeOVH) secret() string                      { return f.consumer }
func (f *fakeOVH) fail(fault apiFault, n int) bool {
	f.calm = f.calm && fault == apiFine
	return f.apiFront.fail(fault, n)
}

func (f *fakeOVH) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	stamp := r.Header.Get("X-Ovh-Timestamp")
	sum := sha1.Sum([]byte(strings.Join([]string{"signs", f.consumer, r.Method, "https://api.ovh.test" + r.RequestURI, string(body), stamp}, "+")))
	if r.Header.Get("X-Ovh-Signature") != fmt.Sprintf("$1$%x", sum) || r.Header.Get("X-Ovh-Application") != "app" || r.Header.Get("X-Ovh-Consumer") != f.consumer {
		f.t.Errorf("%s %s without credentials", r.Method, r.URL)
	}
	now := time.Now().Add(f.ahead)
	w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
	signed, _ := strconv.ParseInt(stamp, 10, 64)
	switch call := r.Method + " " + strings.TrimPrefix(r.URL.Path, "/1.0/domain/zone/example.test"); {
	case now.Sub(time.Unix(signed, 0)).Abs() > 3*time.Minute:
		http.Error(w, `{"errorCode": "QUERY_TIME_OUT", "message": "Query out of time"}`, http.StatusBadRequest)
	case call == "GET /1.0/domain/zone":
		fmt.Fprint(w, `["example.test"]`)
	case call == "GET /record":
		f.list(w, r)
	case call == "POST /refresh" && f.noRefresh.Load():
		http.Error(w, `{"message": "Internal server error"}`, http.StatusInternalServerError)
	case call == "POST /refresh":
		f.served.Store(f.records(""))
	default:
		f.write(w, call, body)
	}
}

func (f *fakeOVH) list(w http.ResponseWriter, r *http.Request) {
	const per = 400 // fewer than rota asks for
	page, _ := strconv.Atoi(r.Header.Get("X-Pagination-Number"))
	if r.Header.Get("X-Pagination-Mode") != "CachedObjectList-Pages" || r.Header.Get("Pragma") != "no-cache" || page < 1 {
		f.t.Errorf("a list with the header %v", r.Header)
		return
	}
	rows, more := f.listing(f.playing(apiStale)), 0
	switch {
	case f.playing(apiEmpty):
		rows = nil
	case f.playing(apiAlien):
		rows = append(rows, fakeRecord{id: 1, name: "_dmarc." + f.zone, typ: "DMARC", data: "v=DMARC1"}, fakeRecord{id: 2, name: f.zone, typ: "SPF", data: "v=spf1"})
	case f.playing(apiLoop):
		page, more = 1, per
	}
	out := []any{}
	for _, r := range rows[min((page-1)*per, len(rows)):min(page*per, len(rows))] {
		out = append(out, map[string]any{"id": r.id, "fieldType": r.typ, "subDomain": f.rel(r.name), "target": r.data, "ttl": r.ttl})
	}
	w.Header().Set("X-Pagination-Elements", strconv.Itoa(len(rows)+more))
	json.NewEncoder(w).Encode(out)
}

func (f *fakeOVH) write(w http.ResponseWriter, call string, body []byte) {
	var in struct {
		FieldType, SubDomain, Target string
		TTL                          int
	}
	json.Unmarshal(body, &in)
	row := fakeRecord{name: f.abs(in.SubDomain), ttl: in.TTL, typ: in.FieldType, data: in.Target}
	method, number, _ := strings.Cut(call, " /record/")
	id, _ := strconv.Atoi(number)
	status := http.StatusBadRequest
	err := f.change(func() error {
		switch i := f.find(id); {
		case method != "DELETE" && in.TTL < 60, f.playing(apiPartial) && addressLike(row.typ):
			return errors.New("invalid")
		case call == "POST /record":
			f.put(row)
			return f.conflict(row)
		case i < 0:
			status = http.StatusNotFound
			return errors.New("no such record")
		case method == "PUT" && in.FieldType == "":
			f.rows[i].name, f.rows[i].data, f.rows[i].ttl = row.name, row.data, row.ttl
		case method == "DELETE":
			f.rows = slices.Delete(f.rows, i, i+1)
		default:
			f.t.Errorf("no such request: %s %s", call, body)
		}
		return nil
	})
	if err != nil {
		http.Error(w, fmt.Sprintf(`{"message": %q}`, err), status)
	}
}

func TestOVHConformance(t *testing.T) { apiConformance(t, true, withForeign(newFakeOVH)) }

// A zone is failing until its name servers have the change, although the list is right. A wrong clock does no harm.
func TestOVHRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeOVH(t, apiForeign...)
		f.ahead = time.Hour
		w := newTestState(t, apiService("app.example.test", addr1, addr2)).up(addr1, addr2)
		p := run(t, defaultOptions(w, f.backend(t)), 1)
		expect := func(code Code, addrs ...string) {
			t.Helper()
			time.Sleep(2 * time.Minute)
			served, _ := f.served.Load().([]string)
			if got := addressesIn(linesOf(served, "app.example.test.")); !slices.Equal(got, addrs) || reasonCode(p.Publisher) != code {
				t.Fatalf("the name servers have %q, want %q; the reason is %q, want %q", got, addrs, reasonCode(p.Publisher), code)
			}
		}
		expect("", addr1, addr2)
		f.noRefresh.Store(true)
		w.down(addr1)
		expect(CodeServfail, addr1, addr2)
		f.noRefresh.Store(false)
		expect("", addr2)
	})
}

func TestOVHRequests(t *testing.T) {
	requestsOfAnAccount(t, accountTarget{
		Kind: ovhKind, PerChange: 8,
		Start: func(t testing.TB) (fakeAPI, func(http.RoundTripper) (Backend, error)) {
			f := newFakeOVH(t, apiForeign...)
			return f, f.connect
		},
		Limits: perAccount(apiLimit{20, time.Second}),
	})
}

func TestOVHAcceptance(t *testing.T) {
	accept(t, acceptanceTarget{kind: ovhKind, start: onAPI(withForeign(newFakeOVH))})
}

// If a record is removed between two pages, another one moves to the page that was read, and would seem to be missing.
func TestOVHRemovalBetweenPages(t *testing.T) {
	var lines []string
	for i := range 450 {
		lines = append(lines, fmt.Sprintf("h%d.example.test. 60 IN A 192.0.2.1", i))
	}
	f := newFakeOVH(t, lines...)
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
