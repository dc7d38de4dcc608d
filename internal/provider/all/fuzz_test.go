package all

import (
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/autodns"
	"github.com/rota-dns/rota/internal/provider/cloudflare"
	"github.com/rota-dns/rota/internal/provider/desec"
	"github.com/rota-dns/rota/internal/provider/digitalocean"
	"github.com/rota-dns/rota/internal/provider/dynu"
	"github.com/rota-dns/rota/internal/provider/externaldns"
	"github.com/rota-dns/rota/internal/provider/powerdns"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/script"
	"github.com/rota-dns/rota/internal/rota"
)

// fuzzedAPIs make backends for a transport. Each has an account of its own, so that no input waits for the requests of others.
var fuzzedAPIs = []func(http.RoundTripper) (provider.Backend, error){
	func(c http.RoundTripper) (provider.Backend, error) {
		return autodns.New(autodns.Options{URL: "https://autodns.test", User: providertest.Secret(rand.Text()), Password: providertest.Secret("p"), Rate: 1e9, Client: c})
	},
	func(c http.RoundTripper) (provider.Backend, error) {
		return dynu.New(dynu.Options{URL: "https://dynu.test", Token: providertest.Secret(rand.Text()), Client: c})
	},
	func(c http.RoundTripper) (provider.Backend, error) {
		return digitalocean.New(digitalocean.Options{URL: "https://digitalocean.test", Token: providertest.Secret(rand.Text()), Client: c})
	},
	func(c http.RoundTripper) (provider.Backend, error) {
		return externaldns.New(externaldns.Options{URL: "http://127.0.0.1:8888", Client: c})
	},
	func(c http.RoundTripper) (provider.Backend, error) {
		return cloudflare.New(cloudflare.Options{URL: "https://cloudflare.test", Token: providertest.Secret(rand.Text()), Client: c})
	},
	func(c http.RoundTripper) (provider.Backend, error) {
		return powerdns.New(powerdns.Options{URL: "http://127.0.0.1:8081", Key: providertest.Secret("k"), Client: c})
	},
	func(c http.RoundTripper) (provider.Backend, error) {
		return desec.New(desec.Options{URL: "https://desec.test", Token: providertest.Secret(rand.Text()), Client: c})
	},
	func(c http.RoundTripper) (provider.Backend, error) {
		return script.NewWebhook(script.WebhookOptions{URL: "https://hook.example.test", Secret: providertest.Secret(strings.Repeat("s", 16)), Client: c})
	},
}

// FuzzAPIAnswer sends the same random answer to each request of a Backend. The result must be a Reason or a reading.
// Until the lists can be read, the Backend must send only reads.
func FuzzAPIAnswer(f *testing.F) {
	for _, s := range []string{
		``, `null`, `[]`, `{}`, `{"statusCode":200,"domains":[{"id":1,"name":"example.test"}],"dnsRecords":[{"nodeName":"www","recordType":"A","state":true}]}`,
		`{"status":{"type":"SUCCESS"},"data":[{"origin":"example.test","virtualNameServer":"a","main":{"address":"x"},"wwwInclude":true,"resourceRecords":[{"type":"MX"}]}]}`,
		`{"domains":[{"name":"example.test"}],"domain_records":[{"type":"MX","name":"@"}],"links":{"pages":{"next":"::"}},"meta":{"total":1}}`,
		`[{"dnsName":"www.example.test","recordType":"A","targets":["192.0.2.1"],"recordTTL":-1}]`, `{"include":["example.test"]}`,
		`{"success":true,"result":[{"id":"1","name":"example.test","type":"A","content":"x"}],"result_info":{"page":1,"total_pages":9}}`,
		`[{"name":"example.test.","subname":"www","type":"A","records":["x"]}]`, `{"name":"example.test.","kind":"Native","rrsets":[{"name":"www.example.test."}]}`,
		`{"zones":["example.test."],"rrsets":[{"name":"www.example.test.","type":"A","data":["192.0.2.1"]}]}`,
	} {
		for i := range fuzzedAPIs {
			f.Add(uint8(i), []byte(s))
		}
	}
	f.Fuzz(func(t *testing.T, which uint8, body []byte) {
		synctest.Test(t, func(t *testing.T) { // limits of requests take no time
			const zone = "example.test."
			sent := 0
			b, err := fuzzedAPIs[int(which)%len(fuzzedAPIs)](providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
				if sent++; sent > 50 || r.Method == http.MethodDelete || r.Method == http.MethodPatch {
					t.Errorf("request %d: %s %s", sent, r.Method, r.URL)
				}
				return providertest.Response(r, 200, "application/external.dns.webhook+json;version=1", string(body)), nil
			}))
			if err != nil {
				t.Fatal(err)
			}
			_, err = b.Zone(t.Context(), www.Name)
			if _, ok := errors.AsType[*provider.Reason](err); err != nil && !ok {
				t.Errorf("no reason: %v", err)
			}
			if have, err := b.Read(t.Context(), zone, []rota.Key{www, provider.FenceKey(zone)}); err != nil {
				if _, ok := errors.AsType[*provider.Reason](err); !ok {
					t.Errorf("no reason: %v", err)
				}
			} else {
				for _, s := range have.Sets {
					if s.Key().Name != www.Name && s.Key() != provider.FenceKey(zone) && s.Key().Name != provider.FenceKey(zone).Name {
						t.Errorf("it reads %v", s)
					}
				}
			}
		})
	})
}

// The text of an error of an API can be anything.
func FuzzExplain(f *testing.F) {
	f.Add(uint8(22), []byte(`{"error": "RRset a. IN CNAME: Conflicts with pre-existing RRset"}`))
	f.Add(uint8(0), []byte(`[{}, {"non_field_errors": ["RRset with conflicting type present: database (TXT)."]}]`))
	f.Add(uint8(4), []byte(`{"success": false, "errors": [{"code": 81044, "message": "Record does not exist."}]}`))
	f.Fuzz(func(t *testing.T, status uint8, body []byte) {
		synctest.Test(t, func(t *testing.T) {
			for i, connect := range fuzzedAPIs {
				b, err := connect(providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
					return providertest.Response(r, 400+int(status)%200, "application/json", string(body)), nil
				}))
				if err != nil {
					t.Fatal(err)
				}
				if _, err := b.Zone(t.Context(), www.Name); err == nil || provider.ReasonOf(err).Text == "" {
					t.Errorf("API %d: %q is explained by nothing: %v", i, body, err)
				}
			}
		})
	})
}
