package discover

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestSRV(t *testing.T) {
	t.Parallel()
	zone := `web 60 SRV 1 5 81 a
web 60 SRV 1 5 80 a
web 60 SRV 0 0 82 b
web 60 SRV 2 1 0 elsewhere.test.
local 0 SRV 1 1 80 a
local 0 SRV 1 1 80 lo
root 9999 SRV 0 0 0 .
a 60 A 192.0.2.1
b 60 AAAA 2001:db8::2
lo 60 A 127.0.0.1
`
	for i := range 90 {
		zone += fmt.Sprintf("many 60 SRV 1 1 80 h%d\n", i)
	}
	server := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "x.test.", Text: zone}}}).Addr()
	r := Resolver{Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server)
	}}
	for _, c := range []struct {
		names, server, want, says string
		again                     time.Duration
	}{
		{"web.x.test", server, "2001:db8::2 0/0 82, 192.0.2.1 5/1 80, elsewhere.test 1/2", "", time.Minute},
		{"web.x.test", "", "b.x.test 0/0, a.x.test 5/1, elsewhere.test 1/2", "", time.Minute},
		{"local.x.test", server, "192.0.2.1 1/1 80", `target "127.0.0.1:80": address 127.0.0.1 cannot be reached`, leastWait},
		{"none.x.test local.x.test", server, "192.0.2.1 1/1 80", "none.x.test: no SRV record, says " + server, leastWait},
		{"root.x.test", server, "", "no SRV record has a target", longestWait},
		{"example.net", server, "", "REFUSED", leastWait},
	} {
		from := &rota.FileSource{SRV: true, Paths: strings.Fields(c.names), Server: c.server, ServiceName: "www.test"}
		files, again := NewSRVReader(from, r.Lookup).Read(t.Context(), &state.State{})
		services, troubles := Services(from, files, parse, nil)
		got, says := strings.TrimPrefix(written(services), "www.test: "), strings.Join(troubles.All(), "\n")
		if got != c.want || again != c.again || !strings.Contains(says, c.says) || c.says == "" && says != "" {
			t.Errorf("%s at %q: %q, again in %v, %q", c.names, c.server, got, again, says)
		}
	}
	if a, err := r.Lookup(t.Context(), "srv", "many.x.test."); len(a.SRV) != 90 {
		t.Errorf("an answer too long for UDP has %d records: %v", len(a.SRV), err)
	}
}
