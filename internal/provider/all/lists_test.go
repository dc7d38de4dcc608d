package all

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/autodns"
	"github.com/rota-dns/rota/internal/provider/cloudflare"
	"github.com/rota-dns/rota/internal/provider/desec"
	"github.com/rota-dns/rota/internal/provider/digitalocean"
	"github.com/rota-dns/rota/internal/provider/dynu"
	"github.com/rota-dns/rota/internal/provider/powerdns"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/provider/route53"
	"github.com/rota-dns/rota/internal/provider/script"
	"github.com/rota-dns/rota/internal/rota"
)

var www = rota.Key{Name: "www.example.test.", Type: rota.TypeA}

// An endless list of a provider is an error, and the reason names the provider and the limit.
func TestEndlessLists(t *testing.T) {
	const set = `<ResourceRecordSet><Name>a.example.test.</Name><Type>A</Type><ResourceRecords><ResourceRecord/><ResourceRecord/></ResourceRecords></ResourceRecordSet>`
	for _, c := range []struct {
		name, server string
		backend      func(http.RoundTripper) (provider.Backend, error)
		page         func(w http.ResponseWriter, r *http.Request, n int)
	}{
		{"cloudflare", "cloudflare.test", func(c http.RoundTripper) (provider.Backend, error) {
			return cloudflare.New(cloudflare.Options{URL: "https://cloudflare.test", Token: providertest.Secret(rand.Text()), Client: c})
		}, func(w http.ResponseWriter, r *http.Request, n int) {
			if strings.HasSuffix(r.URL.Path, "/zones") {
				io.WriteString(w, `{"success": true, "result": [{"id": "0123", "name": "example.test", "status": "active"}], "result_info": {"page": 1, "total_pages": 1}}`)
				return
			}
			fmt.Fprintf(w, `{"success": true, "result": [{}, {}], "result_info": {"page": %s, "total_pages": 1000000}}`, r.URL.Query().Get("page"))
		}},
		{
			"desec", "desec.test", func(c http.RoundTripper) (provider.Backend, error) {
				return desec.New(desec.Options{URL: "https://desec.test", Token: providertest.Secret(rand.Text()), Client: c})
			},
			func(w http.ResponseWriter, _ *http.Request, n int) {
				w.Header().Set("Link", fmt.Sprintf(`<https://desec.test/api/v1/?cursor=%d>; rel="next"`, n))
				io.WriteString(w, "[{}, {}]")
			},
		},
		{"digitalocean", "digitalocean.test", func(c http.RoundTripper) (provider.Backend, error) {
			return digitalocean.New(digitalocean.Options{URL: "https://digitalocean.test", Token: providertest.Secret(rand.Text()), Client: c})
		}, func(w http.ResponseWriter, _ *http.Request, n int) {
			fmt.Fprintf(w, `{"domain_records": [{}, {}], "links": {"pages": {"next": "https://digitalocean.test/v2/?page=%d"}}}`, n+1)
		}},
		{"route53", "route53", func(c http.RoundTripper) (provider.Backend, error) {
			return route53.New(route53.Options{AccessKey: providertest.Secret(rand.Text()), SecretKey: providertest.Secret("s"), Client: c})
		}, func(w http.ResponseWriter, r *http.Request, n int) {
			w.Header().Set("Content-Type", "text/xml")
			if strings.HasSuffix(strings.TrimSuffix(r.URL.Path, "/"), "/hostedzone") {
				io.WriteString(w, `<ListHostedZonesResponse><HostedZones><HostedZone><Id>/hostedzone/Z1</Id><Name>example.test.</Name></HostedZone></HostedZones>`+
					`<IsTruncated>false</IsTruncated><MaxItems>100</MaxItems></ListHostedZonesResponse>`)
				return
			}
			fmt.Fprintf(w, `<ListResourceRecordSetsResponse><ResourceRecordSets>%s</ResourceRecordSets><IsTruncated>true</IsTruncated>`+
				`<NextRecordName>%d.example.test.</NextRecordName><NextRecordType>A</NextRecordType><MaxItems>300</MaxItems></ListResourceRecordSetsResponse>`, set, n)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &providertest.Front{Changes: func(*http.Request, []byte) bool { return false }}
				f.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.page(w, r, f.Requests()) })
				b, err := c.backend(f)
				if err != nil {
					t.Fatal(err)
				}
				var keys []rota.Key
				for _, n := range []rota.Name{"a.example.test.", "b.example.test.", "c.example.test.", "d.example.test."} {
					keys = append(keys, rota.Key{Name: n, Type: rota.TypeA})
				}
				for limit, nearly := range map[string]func(context.Context){"1000000 entries": nearlyAllEntries, "512 MiB": nearlyAllOctets} {
					ctx, _ := rest.WithListSize(t.Context())
					nearly(ctx)
					time.Sleep(time.Minute) // for the limits of requests
					_, err = b.Read(ctx, "example.test.", keys)
					if r := provider.ReasonOf(err); r.Code != provider.CodeTooLarge || r.Zone != "example.test." || r.Server != c.server || !strings.Contains(r.Text, limit) {
						t.Errorf("after %d requests: %v", f.Requests(), err)
					}
				}
			})
		})
	}
}

// nearlyAllEntries makes the list of ctx so long that a few more entries are too many.
func nearlyAllEntries(ctx context.Context) {
	rest.ReadPages(ctx, "", func(context.Context, string) (string, int, error) { return "", 1_000_000 - 5, nil })
}

// nearlyAllOctets does so with its bytes.
func nearlyAllOctets(ctx context.Context) {
	_, size := rest.WithListSize(ctx)
	block := make([]byte, 1<<20)
	for range 511 {
		size.Write(block)
	}
	size.Write(block[20:])
}

// An answer without a list, or with null, does not mean that there are no records.
func TestNoListIsNotEmpty(t *testing.T) {
	zone := rota.Name("example.test.")
	for name, tt := range map[string]struct {
		make    func(http.RoundTripper) (provider.Backend, error)
		answers map[string][]string // by the end of a path
	}{
		"Cloudflare": {
			func(c http.RoundTripper) (provider.Backend, error) {
				return cloudflare.New(cloudflare.Options{URL: "https://cloudflare.test", Token: providertest.Secret("t"), Client: c})
			},
			map[string][]string{
				"/zones":       {`{"success": true, "result": [{"id": "z", "name": "example.test"}], "result_info": {"page": 1, "total_pages": 1}}`},
				"/dns_records": {`{"success": true, "result": null, "result_info": {"page": 1}}`, `{"success": true, "result_info": {"page": 1}}`},
			},
		},
		"PowerDNS": {
			func(c http.RoundTripper) (provider.Backend, error) {
				return powerdns.New(powerdns.Options{URL: "http://127.0.0.1:8081", Key: providertest.Secret("k"), Client: c})
			},
			map[string][]string{"/example.test.": {`{"name": "example.test.", "kind": "Native"}`, `{"name": "example.test.", "rrsets": null}`}},
		},
		"deSEC": {
			func(c http.RoundTripper) (provider.Backend, error) {
				return desec.New(desec.Options{URL: "https://desec.test", Token: providertest.Secret("t"), Client: c})
			},
			map[string][]string{"/rrsets/": {`null`}},
		},
		"AutoDNS": {
			func(c http.RoundTripper) (provider.Backend, error) {
				return autodns.New(autodns.Options{URL: "https://autodns.test", User: providertest.Secret("u"), Password: providertest.Secret("p"), Rate: 1e9, Client: c})
			},
			map[string][]string{
				"/_search":         {`{"status": {"type": "SUCCESS"}, "data": [{"origin": "example.test", "virtualNameServer": "ns"}]}`},
				"/example.test/ns": {`{"status": {"type": "SUCCESS"}, "data": null}`},
			},
		},
		"Dynu": {
			func(c http.RoundTripper) (provider.Backend, error) {
				return dynu.New(dynu.Options{URL: "https://dynu.test", Token: providertest.Secret("t"), Client: c})
			},
			map[string][]string{
				"/dns":    {`{"statusCode": 200, "domains": [{"id": 1, "name": "example.test"}]}`},
				"/record": {`{"statusCode": 200}`, `{"statusCode": 200, "dnsRecords": null}`},
			},
		},
		"DigitalOcean": {
			func(c http.RoundTripper) (provider.Backend, error) {
				return digitalocean.New(digitalocean.Options{URL: "https://digitalocean.test", Token: providertest.Secret("t"), Client: c})
			},
			map[string][]string{"/records": {`{}`, `{"domain_records": null}`}},
		},
		"webhook": {
			func(c http.RoundTripper) (provider.Backend, error) {
				return script.NewWebhook(script.WebhookOptions{URL: "https://hook.example.test/x", Secret: providertest.Secret(strings.Repeat("s", 16)), Client: c})
			},
			map[string][]string{"/x": {`{}`, `{"rrsets": null}`}},
		},
	} {
		last := 0
		for i := 0; i <= last; i++ {
			asked := ""
			b, err := tt.make(providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
				for end, bodies := range tt.answers {
					if strings.HasSuffix(r.URL.Path, end) {
						last = max(last, len(bodies)-1)
						asked = bodies[min(i, len(bodies)-1)]
						return providertest.Response(r, 200, "application/json", asked), nil
					}
				}
				t.Errorf("%s: asked for %s", name, r.URL)
				return nil, errors.New("no")
			}))
			if err != nil {
				t.Fatal(err)
			}
			have, err := b.Read(t.Context(), zone, []rota.Key{www, provider.FenceKey(zone)})
			if err == nil || provider.ReasonOf(err).Code != provider.CodeMalformed {
				t.Errorf("%s: %s is read as %v, %v", name, asked, have.Sets, err)
			}
		}
	}
}
