//go:build linux

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Two machines have the same configuration and different data directories, and a release without ids wrote their zone. One of them publishes.
// The other names the owner and the time, ends `rota status` with 3, and takes the zone after the command that it prints. Then its host is
// renamed, and it continues.
func TestTwoCopiesOfOneConfiguration(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	servers := startThree(t, port)
	b := startBind(t, `_rota 60 IN TXT "owner=e2e epoch=7 seq=3 by=0011223344556677"`+"\n")
	config := published(b, port, "")
	first, second := newNode(t, config), newNode(t, config)
	first.start()
	eventually(t, "all three are published", answers(b.Addr(), service, dns.TypeA, three...))
	second.start()
	in := func(n *node) func() bool {
		return func() bool { _, err := n.try("status", "--detailed-exitcode"); return err == nil }
	}
	var command []string
	eventually(t, "the second says who has the zone, and how to take it", func() bool {
		out, err := second.try("status", "--detailed-exitcode")
		says := regexp.MustCompile(`is written since 20\S+ \S+ UTC by another installation that is called "e2e", too.*(rota import .* --reason \w+)`).FindStringSubmatch(out)
		if says == nil || err == nil || !strings.Contains(err.Error(), "exit status 3") {
			return false
		}
		command = strings.Fields(says[1])
		return true
	})
	eventually(t, "the first is in step", in(first))
	second.rota(append(command[1:], "--yes")...)
	eventually(t, "the second is in step", in(second))
	eventually(t, "the first says that it lost the zone", func() bool {
		out, _ := first.try("status")
		return strings.Contains(out, "by another installation")
	})

	second.stop()
	second.write(strings.Replace(config, "name: e2e", "name: renamed", 1))
	second.start()
	servers[1].Kill()
	eventually(t, "the renamed one keeps the zone true", answers(b.Addr(), service, dns.TypeA, three[0], three[2]))
}
