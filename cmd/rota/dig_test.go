package main

import (
	"strings"
	"testing"

	"github.com/miekg/dns"
)

func TestScopeLine(t *testing.T) {
	for _, c := range []struct {
		subnet string
		scope  int // -1: the reply has no option
		want   string
	}{
		{"1.2.3.0/24", -1, "dns.ecs: true"},
		{"1.2.3.0/24", 0, "to all clients\n"},
		{"10.1.1.0/24", 8, "rota ignored the subnet"},
		{"1.2.0.0/16", 23, "the answer for 1.2.0.0/23; other parts"},
		{"2001:db8:1::1", 32, "all clients in 2001:db8::/32"},
	} {
		q, _, err := digQuestion([]string{"example.org"}, c.subnet)
		if err != nil {
			t.Fatal(err)
		}
		r := new(dns.Msg)
		if c.scope >= 0 {
			r = q.Copy()
			subnetOption(r).SourceScope = uint8(c.scope)
		}
		if got := scopeLine(q, r); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
