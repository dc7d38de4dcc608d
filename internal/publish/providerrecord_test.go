package publish

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/rota"
)

func TestCanonicalSRVAndHTTPS(t *testing.T) {
	for _, c := range []struct{ kind, text, want string }{
		{"SRV", "1  02 5060 A.Example.Test", "1 2 5060 a.example.test."},
		{"SRV", "0 0 0 .", "0 0 0 ."},
		{"HTTPS", "1 . ", "1 ."},
		{"HTTPS", `1 . port="8443" alpn="h3,h2"`, "1 . alpn=h3,h2 port=8443"},
		{"HTTPS", "1 . ipv6hint=2001:DB8::10,2001:db8:0::9 ipv4hint=192.0.2.10,192.0.2.9", "1 . ipv4hint=192.0.2.9,192.0.2.10 ipv6hint=2001:db8::9,2001:db8::10"},
		{"TYPE65", `\# 10 00010000010003026832`, "1 . alpn=h2"},
		{"HTTPS", `2 cdn.example.net key700="a (b)" no-default-alpn="" alpn=h3`, `2 cdn.example.net. alpn=h3 no-default-alpn key700="a\ (b)"`},
		{"HTTPS", "1 . ipv4hint=auto", "1 . ipv4hint=auto"}, // of PowerDNS
	} {
		for _, text := range []string{c.text, c.want} {
			if e := newProviderRecord("www.example.test.", c.kind, 30, text); e.Data != c.want || e.Locked != "" {
				t.Errorf("%s %s is read as %+v, want %s", c.kind, text, e, c.want)
			}
		}
	}
}

// Cloudflare refuses a proxied HTTPS record, and with it the whole batch.
func TestCloudflareProxiesOnlyAddresses(t *testing.T) {
	d := cloudflare{proxied: ProxiedOn}
	if r := d.record(rota.Key{Name: "www.example.test.", Type: rota.TypeHTTPS}, 60, "1 .", cloudflareExtras{Proxied: true}); *r.Proxied || r.TTL != 60 {
		t.Errorf("the record is %+v", r)
	}
}

// ignoresAddresses reports success for new addresses, and does not add them.
type ignoresAddresses struct{ recordEditor }

func (d ignoresAddresses) create(ctx context.Context, zone rota.Name, e providerRecord) error {
	if e.Key.Type == rota.TypeA {
		return nil
	}
	return d.recordEditor.create(ctx, zone, e)
}

func TestStepwiseLeavesNoNameWithOnlyHTTPS(t *testing.T) {
	const zone, name = "example.test.", "app.example.test."
	for _, old := range []string{name + " 60 IN A " + addr1, name + " 60 IN CNAME sorry.example.net."} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeDynu(t)
			f.edit(zone, []string{old}, nil)
			f.calm = false
			d := f.backend(t).(*apiBackend).driver.(recordEditor)
			held, err := d.list(t.Context(), zone, nil)
			if err != nil {
				t.Fatal(err)
			}
			have, err := f.backend(t).Read(t.Context(), zone, []rota.Key{held[0].Key})
			if err != nil {
				t.Fatal(err)
			}
			changes := rota.Diff(have.Sets, []rota.RRset{
				Fence{Owner: "test", Epoch: 1, By: "00"}.RRset(zone),
				{Name: name, Type: rota.TypeA, TTL: 60, Data: []string{addr2}},
				{Name: name, Type: rota.TypeCNAME},
				{Name: name, Type: rota.TypeHTTPS, TTL: 60, Data: []string{"1 . alpn=h2"}},
			})
			err = stepwise(t.Context(), ignoresAddresses{d}, settleFor, Batch{Zone: zone, Fence: changes[0], Changes: changes[1:]}, held)
			if err != nil || !slices.Contains(f.records(zone), old) {
				t.Errorf("%v: the zone has %q, want %q to stay", err, f.records(zone), old)
			}
		})
	}
}
