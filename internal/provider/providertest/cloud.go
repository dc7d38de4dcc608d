package providertest

import (
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// AccessToken is the token that WithIssuer gives out.
const AccessToken = "hush-this-is-the-access-token"

// WithIssuer answers the requests to issuer.test with a token after check, which may be nil, and passes the others to api.
func WithIssuer(api http.RoundTripper, check func(*http.Request)) http.RoundTripper {
	return RoundTripFunc(func(r *http.Request) (*http.Response, error) {
		if r.URL.Host != "issuer.test" {
			return api.RoundTrip(r)
		}
		if check != nil {
			check(r)
		}
		return Response(r, 200, "application/json", `{"expires_in": "3599", "access_token": "`+AccessToken+`"}`), nil
	})
}

// Cloud is what the fakes of Google and Azure share: whole RRsets, in pages, behind an access token.
type Cloud struct {
	*Front
	T    testing.TB
	Zone *Zone
	Also []any // further elements of the list of RRsets
}

// NewCloud returns a fake with these records. h gets its requests after their token was checked.
func NewCloud(t testing.TB, h http.Handler, lines []string) Cloud {
	front := &Front{Changes: func(r *http.Request, _ []byte) bool { return r.Method != http.MethodGet }}
	front.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "api.test" || r.Header.Get("Authorization") != "Bearer "+AccessToken {
			t.Errorf("a request without its token, or to another server: %s", r.URL)
		}
		w.Header().Set("Content-Type", "application/json")
		h.ServeHTTP(w, r)
	})
	return Cloud{Front: front, T: t, Zone: NewZone(t, "example.test.", lines...)}
}

// Secret returns the access token.
func (f *Cloud) Secret() string { return AccessToken }

// Records returns the records of the only zone.
func (f *Cloud) Records(string) []string { return f.Zone.Records() }

// Edit changes the records of the only zone.
func (f *Cloud) Edit(_ string, add, remove []string) { f.Zone.Edit(add, remove) }

// Fail plays every fault except FaultPartial.
func (f *Cloud) Fail(k Fault, n int) bool {
	return k != FaultPartial && f.Front.Fail(k, n) // each request is atomic
}

// Page returns the RRsets from mark on, and the mark of the next page.
func (f *Cloud) Page(mark string, encode func([]Record) any) (out []any, next string) {
	rows := f.Zone.Listing(f.Playing(FaultStale))
	if f.Playing(FaultAlien) {
		rows = append(rows, Record{Name: "x.example.test.", TTL: 60, Type: "QUANTUM", Data: "|0>"})
	}
	if f.Playing(FaultEmpty) {
		rows = nil
	}
	var keys []string
	sets := map[string][]Record{}
	for _, r := range rows {
		if sets[r.Name+r.Type] = append(sets[r.Name+r.Type], r); len(sets) > len(keys) {
			keys = append(keys, r.Name+r.Type)
		}
	}
	from, _ := strconv.Atoi(mark)
	end := min(from+500, len(keys))
	out = append([]any{}, f.Also...)
	for _, k := range keys[from:end] {
		out = append(out, encode(sets[k]))
	}
	if end < len(keys) || f.Playing(FaultLoop) {
		next = strconv.Itoa(end)
	}
	return out, next
}

// TakeSet removes an RRset and returns it. Call it in Zone.Change.
func (f *Cloud) TakeSet(name, typ string) (set []Record) {
	inSet := func(r Record) bool { return r.Name == name && r.Type == typ }
	for _, r := range f.Zone.Rows {
		if inSet(r) {
			set = append(set, r)
		}
	}
	f.Zone.Rows = slices.DeleteFunc(f.Zone.Rows, inSet)
	return set
}

// WantBlocked checks that rota does not write app.example.test.
func WantBlocked(t *testing.T, b provider.Backend) {
	t.Helper()
	k := rota.Key{Name: "app.example.test.", Type: rota.TypeA}
	if have, err := b.Read(t.Context(), "example.test.", []rota.Key{k}); err != nil || have.Blocked[k.Name] == nil {
		t.Errorf("the name is not blocked: %+v, %v", have, err)
	}
}

// WantNewToken checks that a backend asks for one new access token after HTTP 403.
func (f *Cloud) WantNewToken(t *testing.T, open func(http.RoundTripper) provider.Backend) {
	tokens := 0
	b := open(WithIssuer(f, func(*http.Request) { tokens++ }))
	f.Fail(Fault403, 1)
	for i, want := range []int{1, 2, 2} {
		if _, err := b.Read(t.Context(), "example.test.", nil); tokens != want || (err != nil) != (i == 0) {
			t.Errorf("read %d: %v; %d tokens, want %d", i, err, tokens, want)
		}
	}
}
