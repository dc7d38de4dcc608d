package api

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/status/statustest"
)

// A node may have lost its leader before its status says so.
func TestUnconfirmedDefinitionsAreMarked(t *testing.T) {
	for err, missing := range map[error]int{nil: http.StatusNotFound, ErrNoLeader: http.StatusServiceUnavailable} {
		o := options(t, statustest.Night(t))
		o.AwaitConfirmed = func(context.Context) error { return err }
		s := server(t, o)
		if w := get(s, DefinitionsPath); w.Code != http.StatusOK || (w.Header().Get(staleHeader) != "") != (err != nil) {
			t.Errorf("%v: the list has %d, %v", err, w.Code, w.Header())
		}
		if w := get(s, DefinitionsPath+"/new.example.org"); w.Code != missing {
			t.Errorf("%v: an unknown service has %d", err, w.Code)
		}
	}
}

// The tags of a field are read the same when each has a line of its own.
func FuzzEntityTags(f *testing.F) {
	for _, seed := range []string{``, `*`, `"1"`, `W/"1" ,, "a,b",`, `"1" "2"`, `"1", *`, `1`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, field string) {
		tags, err := entityTags(http.Header{"If-Match": {field}}, "If-Match")
		again, _ := entityTags(http.Header{"If-Match": tags}, "If-Match")
		if (err == nil) == (tags == nil) || !slices.Equal(tags, again) {
			t.Errorf("%q, then %q: %v", tags, again, err)
		}
	})
}
