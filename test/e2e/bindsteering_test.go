//go:build linux

package e2e

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// With manual failback BIND keeps the standby when the primary has returned, also after a restart, until a person says so. The hints follow.
func TestBindManualFailback(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	servers := startThree(t, port)
	b := startBind(t, "")
	n := newNode(t, strings.Replace(published(b, port, ""), "[127.0.0.2, 127.0.0.3, 127.0.0.4]", `[127.0.0.2, {address: 127.0.0.3, priority: 2}]
    policy: {failback: manual}
    records: {https: {alpn: [h2], hints: true}, srv: {name: _sip._tcp, port: 5060}}`, 1))
	n.start()
	eventually(t, "the primary is published", answers(b.Addr(), service, dns.TypeA, three[0]))
	servers[0].Kill()
	eventually(t, "the standby is published", answers(b.Addr(), service, dns.TypeA, three[1]))
	w := watch(t, b.Addr(), service, three...)
	w.ban(three[0])
	servers[0].Restart()
	waits := func() bool { return strings.Contains(n.rota("explain", service), "waits for `rota failback") }
	eventually(t, "the primary waits", waits)
	n.kill()
	n.start()
	eventually(t, "the node is in step again", func() bool {
		return strings.Contains(strings.ToLower(n.rota("get", "publishers")), "in-step") && waits()
	})
	w.ban("")
	n.rota("failback", service, "--reason", "repaired")
	eventually(t, "the primary is back", answers(b.Addr(), service, dns.TypeA, three[0]))
	if got := strings.Join(b.Lookup(service+".", dns.TypeHTTPS), " "); got != `1 . alpn="h2" ipv4hint="127.0.0.2"` {
		t.Errorf("the HTTPS record is %s", got)
	}
}
