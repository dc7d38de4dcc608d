package initconfig

import (
	"context"
	"net/netip"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
)

// TestCheckForOriginCA in cmd/rota tries the choice itself, with real certificates.
func TestProxyDecidesTheCheckForOriginCA(t *testing.T) {
	t.Parallel()
	once := func(_ context.Context, _ *config.Config, target rota.Target) status.Probe {
		p := status.Probe{Observation: rota.Observation{Status: rota.Up}}
		if target.Check.Kind == rota.KindHTTPS && target.Check.Verify != rota.VerifyNone {
			p.Status, p.Class = rota.Down, rota.ClassCertificate
			p.Evidence.Certificate.Fault = readiness.CertificateUnknownIssuer
			p.TLS = &rota.ProbeTLS{Chain: []rota.ProbeCertificate{{Issuer: "OU=CloudFlare Origin SSL Certificate Authority"}}}
		}
		return p
	}
	for name, c := range map[string]struct {
		proxied     bool
		given, want string
	}{
		"with the proxy":    {proxied: true, want: "{type: https, verify: none}"},
		"a given check":     {proxied: true, given: "https://{}/health", want: `{type: https, path: "/health", verify: none}`},
		"without the proxy": {want: "http://{}/"},
	} {
		r := run{Options: Options{Note: func(string) error { return nil }, Once: once, Check: c.given}}
		found := &direct.NameInDNS{Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}}
		s := firststeps.Service{Name: "www.example.org."}
		err := r.chooseEndpoints(t.Context(), &s, wantedName{name: s.Name, asked: s.Name, found: found, proxied: c.proxied})
		if err != nil || s.Check != c.want {
			t.Errorf("%s: %+v, %v; want %s", name, s.Choice, err, c.want)
		}
	}
}
