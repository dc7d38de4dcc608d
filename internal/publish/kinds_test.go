package publish

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestKinds(t *testing.T) {
	seen := map[string]bool{}
	for _, k := range Kinds() {
		if k.Type == "" || seen[k.Type] {
			t.Errorf("the type %q is there twice, or has no name", k.Type)
		}
		if seen[k.Type] = true; k.New == nil {
			continue // not supported yet
		}
		s, ok := k.New().(Settings)
		if !ok {
			t.Errorf("%s: %T has no method backend(Common) (Backend, error)", k.Type, k.New())
			continue
		}
		if again := k.New().(Settings); again == s && reflect.TypeOf(s).Elem().Size() > 0 { // pointers to empty structs may be equal
			t.Errorf("%s: two publishers share their settings", k.Type)
		}
	}
}

// A publisher with configured zones uses only these, except for those that ask a DNS server.
func TestOpenKeepsToItsZones(t *testing.T) {
	b, err := Open(&DynuOptions{URL: "https://dynu.test", Token: hide("t")}, Common{Zones: []rota.Name{"example.test.", "sub.example.test."}})
	if err != nil {
		t.Fatal(err)
	}
	if z, err := b.Zone(t.Context(), "www.sub.example.test."); err != nil || z != "sub.example.test." {
		t.Errorf("%s, %v", z, err)
	}
	if _, err := b.Zone(t.Context(), "www.example.net."); err == nil || ReasonOf(err).Code != CodeNoZone {
		t.Errorf("another zone: %v", err)
	}
}

func TestSecretsOfAPIsAreHidden(t *testing.T) {
	for _, o := range []any{
		AutoDNSOptions{URL: "https://autodns.test", User: hide("u"), Password: hide("s3cret")},
		DynuOptions{URL: "https://dynu.test", Token: hide("s3cret")},
		DigitalOceanOptions{URL: "https://digitalocean.test", Token: hide("s3cret")},
		CloudflareOptions{URL: "https://cloudflare.test", Token: hide("s3cret")},
		PowerDNSOptions{URL: "https://127.0.0.1", Key: hide("s3cret")},
		DeSECOptions{URL: "https://desec.test", Token: hide("s3cret")},
		Route53Options{AccessKey: hide("s3cret"), SecretKey: hide("s3cret")},
		WebhookOptions{Name: "x", Secret: hide("s3cret")},
		&WebhookOptions{Name: "x", Secret: hide("s3cret")},
		RFC2136Options{Key: &Key{Name: "k", Secret: "s3cret"}, OldKey: &Key{Name: "k", Secret: "s3cret"}},
		NSUpdateOptions{Servers: RFC2136Options{Key: &Key{Name: "k", Secret: "s3cret"}}},
		LibDNSOptions{Name: "x", Provider: struct{ Token string }{"s3cret"}, Secrets: []string{"s3cret"}},
	} {
		for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
			if got := fmt.Sprintf(verb, o); strings.Contains(got, "s3cret") {
				t.Errorf("%T as %s: %s", o, verb, got)
			}
		}
	}
}
