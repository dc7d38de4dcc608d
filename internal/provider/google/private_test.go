package google

import (
	"cmp"
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/rota"
)

func TestPrivateZoneInsideAPublicOne(t *testing.T) {
	const (
		public, private = "example.test.", "www.example.test."
		host            = `{"name": "www.example.test.", "type": "A", "rrdatas": ["10.0.0.1"]}`
		written         = host + `, {"name": "_rota.www.example.test.", "type": "TXT", "rrdatas": ["owner=test"]}`
	)
	for what, c := range map[string]struct {
		inner  string
		status int
		once   bool // has the answer that status
		outer  []string
		key    bool // private
		want   rota.Name
	}{
		"of somebody else":             {inner: host, want: public},
		"may not be read":              {status: 403, want: public},
		"cannot be read now":           {status: 503},
		"is refused once":              {inner: written, status: 403, once: true, want: private},
		"is asked for":                 {inner: host, key: true, want: private},
		"written before an upgrade":    {inner: written, want: private},
		"written by another publisher": {inner: written, outer: []string{private + " 60 IN A 192.0.2.1"}, want: public},
	} {
		f := newFakeGoogle(t, c.outer...)
		o := f.options(providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
			if strings.HasSuffix(r.URL.Path, "/www/rrsets") {
				status := cmp.Or(c.status, 200)
				if c.once {
					c.status = 0
				}
				return providertest.Response(r, status, "application/json", `{"rrsets": [`+c.inner+`]}`), nil
			}
			return f.RoundTrip(r)
		}))
		o.Private = c.key
		if zone, err := unlimitedGoogle(t, o).Zone(t.Context(), private); zone != c.want {
			t.Errorf("%s: the zone is %q, %v; want %q", what, zone, err, c.want)
		}
	}
}
