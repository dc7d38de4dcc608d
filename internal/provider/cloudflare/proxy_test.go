package cloudflare

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestAliasOfAProxiedNameIsProxied(t *testing.T) {
	cases := []struct {
		record cfRecord
		want   bool
	}{
		{cfRecord{Name: "edge.example.test", Type: "A", Content: "192.0.2.1", Proxied: true}, true},
		{cfRecord{Name: "www.example.test", Type: "CNAME", Content: "edge.example.test"}, true},
		{cfRecord{Name: "chain.example.test", Type: "CNAME", Content: "WWW.example.test"}, true},
		{cfRecord{Name: "origin.example.test", Type: "A", Content: "192.0.2.1"}, false},
		{cfRecord{Name: "front.example.test", Type: "CNAME", Content: "origin.example.test", Proxied: true}, true},
		{cfRecord{Name: "direct.example.test", Type: "CNAME", Content: "origin.example.test"}, false},
		{cfRecord{Name: "outside.example.test", Type: "CNAME", Content: "edge.example.net"}, false},
		{cfRecord{Name: "loop.example.test", Type: "CNAME", Content: "loop.example.test"}, false},
	}
	f := newFakeCloudflare(t).(*fakeCloudflare)
	for _, c := range cases {
		c.record.TTL = cloudflareAuto
		f.put(f.stored, c.record)
	}
	backend := f.Backend(t)
	for _, c := range cases {
		key := rota.Key{Name: rota.Name(c.record.Name + "."), Type: rota.TypeCNAME}
		got, err := backend.Read(t.Context(), "example.test.", []rota.Key{key})
		if err != nil {
			t.Fatal(err)
		}
		if got.Proxied[key.Name] != c.want {
			t.Errorf("%s: proxied is %t, want %t", key.Name, !c.want, c.want)
		}
		if got.AnyTTL[key] && !c.record.Proxied {
			t.Errorf("%s: rota would no longer set the TTL of a record that is not proxied itself", key.Name)
		}
	}
}
