package reboot

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/client"
)

func machineWithoutAddresses() (Machine, error) { return Machine{}, nil }

func TestWarningOfUndrainedEndpoints(t *testing.T) {
	const ipv4 = `{"service": "www.example.org", "endpoint": "192.0.2.10"}`
	const ipv6 = `{"service": "www.example.org", "endpoint": "2001:db8::10"}`
	const shop = `{"service": "shop.example.org", "endpoint": "192.0.2.10"}`
	endpoints := map[string]string{
		"127.0.0.1":       `{"service": "test.example.org", "endpoint": "127.0.0.1"}`,
		"192.0.2.10":      ipv4 + "," + shop,
		"2001:db8::10":    ipv6,
		"label:host=web1": ipv4 + "," + ipv6,
	}
	var addresses []netip.Addr
	for _, a := range []string{"127.0.0.1", "10.0.0.1", "192.0.2.10", "2001:db8::10"} {
		addresses = append(addresses, netip.MustParseAddr(a))
	}
	for matches, want := range map[string]string{
		"192.0.2.10 2001:db8::10":    "",
		"192.0.2.10 label:host=web1": "",
		"192.0.2.10 192.0.2.99":      "drains www.example.org/2001:db8::10 on this machine",
		"label:host=web1":            "drains shop.example.org/192.0.2.10 on this machine",
		"192.0.2.10 denied":          "were not checked",
	} {
		synctest.Test(t, func(t *testing.T) {
			server, _ := serverWithNode(t, func(w http.ResponseWriter, r *http.Request) {
				match := r.URL.Query().Get("match")
				if match == "denied" {
					w.WriteHeader(http.StatusForbidden)
				} else if endpoints[match] == "" {
					w.WriteHeader(http.StatusNotFound)
				}
				fmt.Fprintf(w, `{"items": [%s]}`, endpoints[match])
			})
			unit := Unit{
				Connect:     func() (*client.Client, error) { return server.Client, nil },
				ReadMachine: func() (Machine, error) { return Machine{addresses, strings.Fields(matches)}, nil },
			}
			if got := unit.checkUndrained(t.Context()); !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("with the instances %s, the warning is %q, want %q", matches, got, want)
			}
		})
	}
}
