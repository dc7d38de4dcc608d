package publish

import (
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// fakeCloud is what the fakes of Google and Azure share: whole RRsets, in pages, behind an access token.
type fakeCloud struct {
	*apiFront
	t    testing.TB
	zone *fakeZone
	also []any // further elements of the list of RRsets
}

func newFakeCloud(t testing.TB, h http.Handler, lines []string) fakeCloud {
	front := &apiFront{changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	front.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "api.test" || r.Header.Get("Authorization") != "Bearer "+fakeAccessToken {
			t.Errorf("a request without its token, or to another server: %s", r.URL)
		}
		w.Header().Set("Content-Type", "application/json")
		h.ServeHTTP(w, r)
	})
	return fakeCloud{apiFront: front, t: t, zone: newFakeZone(t, "example.test.", lines...)}
}

func (f *fakeCloud) secret() string                      { return fakeAccessToken }
func (f *fakeCloud) records(string) []string             { return f.zone.records() }
func (f *fakeCloud) edit(_ string, add, remove []string) { f.zone.edit(add, remove) }

func (f *fakeCloud) fail(k apiFault, n int) bool {
	return k != apiPartial && f.apiFront.fail(k, n) // each request is atomic
}

// page returns the RRsets from mark on, and the mark of the next page.
func (f *fakeCloud) page(mark string, encode func([]fakeRecord) any) (out []any, next string) {
	rows := f.zone.listing(f.playing(apiStale))
	if f.playing(apiAlien) {
		rows = append(rows, fakeRecord{name: "x.example.test.", ttl: 60, typ: "QUANTUM", data: "|0>"})
	}
	if f.playing(apiEmpty) {
		rows = nil
	}
	var keys []string
	sets := map[string][]fakeRecord{}
	for _, r := range rows {
		if sets[r.name+r.typ] = append(sets[r.name+r.typ], r); len(sets) > len(keys) {
			keys = append(keys, r.name+r.typ)
		}
	}
	from, _ := strconv.Atoi(mark)
	end := min(from+500, len(keys))
	out = append([]any{}, f.also...)
	for _, k := range keys[from:end] {
		out = append(out, encode(sets[k]))
	}
	if end < len(keys) || f.playing(apiLoop) {
		next = strconv.Itoa(end)
	}
	return out, next
}

// takeSet removes an RRset and returns it. Call it in fakeZone.change.
func (f *fakeCloud) takeSet(name, typ string) (set []fakeRecord) {
	inSet := func(r fakeRecord) bool { return r.name == name && r.typ == typ }
	for _, r := range f.zone.rows {
		if inSet(r) {
			set = append(set, r)
		}
	}
	f.zone.rows = slices.DeleteFunc(f.zone.rows, inSet)
	return set
}

// wantBlocked checks that rota does not write app.example.test.
func wantBlocked(t *testing.T, b Backend) {
	t.Helper()
	k := rota.Key{Name: "app.example.test.", Type: rota.TypeA}
	if have, err := b.Read(t.Context(), "example.test.", []rota.Key{k}); err != nil || have.Blocked[k.Name] == nil {
		t.Errorf("the name is not blocked: %+v, %v", have, err)
	}
}
