package discover

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// foundFor returns the addresses of an endpoint web.test. In says, a name without its last dot is one in the search domains.
func foundFor(t *testing.T, alias bool, says map[string]string) (got string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.says = says
		v := rota.Service{Name: "www.test.", TTL: 30, Safety: rota.DefaultSafety(), ByName: []rota.Endpoint{{Name: "web.test.", Weight: 1, Alias: alias}}}
		if err := w.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}}); err != nil {
			t.Fatal(err)
		}
		found, _ := Once(t.Context(), w.lookup, w.state)
		got = fmt.Sprint(rota.ResolvedNames(found).AddressesOf("web.test."))
	})
	return got
}

func TestSearchDomains(t *testing.T) {
	for _, c := range []struct {
		name, absolute, wildcard string
		alias                    bool
		want                     string
	}{
		{"only there", "", "", false, "[192.0.2.2]"},
		{"one family as written", "2001:db8::1", "", false, "[2001:db8::1]"},
		{"the resolver fails", "fails", "", false, "[]"},
		{"a wildcard", "", "192.0.2.2", false, "[]"},
		{"perhaps a wildcard", "", "fails", false, "[]"},
		{"an alias", "", "", true, "[]"},
	} {
		if got := foundFor(t, c.alias, map[string]string{"web.test.": c.absolute, "web.test": "192.0.2.2", noHost + "test": c.wildcard}); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestFailureEndsSearch(t *testing.T) {
	asked := 0
	r := Resolver{Dial: func(context.Context, string, string) (net.Conn, error) {
		asked++
		return nil, net.ErrClosed
	}}
	conf := &dns.ClientConfig{Servers: []string{"127.0.0.1"}, Search: []string{"prod.test", "staging.test"}, Ndots: 5}
	if _, err := r.queryBy(t.Context(), conf, "srv", "_web._tcp"); err == nil || notFound(err) || asked != 1 {
		t.Errorf("%d queries: %v", asked, err)
	}
}
