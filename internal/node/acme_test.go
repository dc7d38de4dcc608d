package node

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func freeAddress(t *testing.T) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(peers.FreePort(t)))
}

// withACME returns a configuration that takes updates, and has a certificate for name and *.name.
func withACME(t *testing.T, p *peers.Pebble, listen netip.AddrPort, name string) string {
	return fmt.Sprintf(`services: {'*.example.test': {endpoints: [127.0.0.1]}}
publish: {}
keys: {rota: {file: %q}}
dns: {listen: %q, zones: {example.test: {ns: ns.example.net, update: {key: rota}}, other.test: {ns: ns.example.net}}}
api: {listen: "127.0.0.1:0", tls: {acme: {directory: %q, ca: %q, email: ops@example.test, names: [%[5]s, "*.%[5]s"]}}}
`, peers.KeyFile(t), listen, p.Directory, p.CAFile, name)
}

// apiShows returns the certificate of the API, or nil if the client refuses it.
func apiShows(m *nodetest.Node, client *tls.Config) *x509.Certificate {
	c, err := tls.Dial("tcp", inside(m).PageAddress(), client)
	if err != nil {
		return nil
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0]
}

func runACMEClients(t *testing.T, p *peers.Pebble, server netip.AddrPort) {
	t.Helper()
	for _, c := range []*x509.Certificate{p.Lego(t, server, peers.DefaultKey(), "shop.example.test"), p.Certbot(t, server, peers.DefaultKey(), "shop.example.test")} {
		if slices.Sort(c.DNSNames); fmt.Sprint(c.DNSNames) != "[*.shop.example.test shop.example.test]" {
			t.Errorf("the certificate is for %v", c.DNSNames)
		}
	}
}

func TestACMEAlone(t *testing.T) {
	t.Parallel()
	at := freeAddress(t)
	p := peers.StartPebble(t, at)
	var text atomic.Value
	good := withACME(t, p, at, "api.other.test") + "cluster: {}"
	text.Store(strings.Replace(good, p.Directory, p.Directory+"-wrong", 1))
	c := nodetest.NewInRealTime(t)
	c.TextOf = func(int) string { return text.Load().(string) }
	m := c.Add()
	m.Start()
	reported := func() bool { return strings.Contains(fmt.Sprint(inside(m).clusterStatus().Trouble), "api.tls.acme") }
	testhelp.Until(t, "the status has the failure", reported)
	if err := inside(m).ready(); err != nil || apiShows(m, &tls.Config{InsecureSkipVerify: true}) == nil {
		t.Errorf("the node waits for the authority: %v", err)
	}

	text.Store(good)
	if err := inside(m).reload(t.Context(), "a test"); err != nil {
		t.Fatal(err)
	}
	runACMEClients(t, p, at)
	client := &tls.Config{RootCAs: p.Roots, ServerName: "n0.api.other.test"}
	testhelp.Until(t, "the API has its certificate", func() bool { return !reported() && apiShows(m, client) != nil })
	first := apiShows(m, client)
	m.End()
	text.Store(strings.Replace(good, at.String(), "127.0.0.1:0", 1)) // so the authority cannot give another one
	m.Start()
	if !first.Equal(apiShows(m, client)) {
		t.Error("after a restart the API has another certificate")
	}
}

// The first node leads, the authority asks the second, and updates go to the third. All nodes want the same names at the same time.
func TestACMEInCluster(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	at := []netip.AddrPort{freeAddress(t), freeAddress(t), freeAddress(t)}
	p := peers.StartPebble(t, at[1])
	var texts []string
	for _, listen := range at {
		texts = append(texts, withACME(t, p, listen, "api.example.test"))
	}
	var complete atomic.Bool
	c := nodetest.StartInRealTime(t, 3, func(i int) string {
		if before, _, _ := strings.Cut(texts[i], ", tls:"); !complete.Load() {
			return before + "}"
		}
		return texts[i]
	})
	complete.Store(true)
	for _, m := range c.Nodes {
		if err := inside(m).reload(t.Context(), "a test"); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range c.Nodes {
		testhelp.Until(t, m.Name+" has its certificate", func() bool {
			if err := inside(m).acme.Failure(); err != nil {
				t.Fatal(err)
			}
			return inside(m).acme.Certificate() != nil && apiShows(m, &tls.Config{RootCAs: p.Roots, ServerName: "api.example.test"}) != nil
		})
	}
	runACMEClients(t, p, at[2])
}
