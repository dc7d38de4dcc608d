package publish

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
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

// Each backend takes over SRV and HTTPS records that a person has written, changes and removes them, and reads exactly what it has written.
func TestSRVAndHTTPS(t *testing.T) {
	t.Parallel()
	for _, target := range acceptanceTargets {
		t.Run(strings.TrimSpace(target.kind+" "+target.name), func(t *testing.T) {
			t.Parallel()
			if target.real {
				target.writeSRVAndHTTPS(t)
				return
			}
			synctest.Test(t, target.writeSRVAndHTTPS)
		})
	}
}

func (target acceptanceTarget) writeSRVAndHTTPS(t *testing.T) {
	const zone, name, srvName = "example.test.", "app.example.test.", "_sip._tcp.app.example.test."
	const one, two = "0 1 5060 192-0-2-9." + name, "2 300 5060 2001-db8--1." + name
	d := target.start(t)
	b := d.backend()
	kind := Kinds()[slices.IndexFunc(Kinds(), func(k settings.PublisherKind) bool { return k.Type == target.kind })]
	for typ, byHand := range map[rota.Type]string{
		rota.TypeSRV:   srvName + " 3600 IN SRV 5 5 5060 Old.example.net.",
		rota.TypeHTTPS: name + " 3600 IN HTTPS 1 . alpn=h2 ipv4hint=192.0.2.2,192.0.2.1",
	} {
		switch takes := b.Capabilities().Takes(typ); {
		case takes == slices.Contains(kind.Lacks, typ):
			t.Fatalf("the backend takes %v, but its kind lacks %v", b.Capabilities().Types, kind.Lacks)
		case takes:
			d.edit([]string{byHand}, nil)
		}
	}
	if !b.Capabilities().Takes(rota.TypeSRV) {
		return
	}
	read := func(sets []rota.RRset) []rota.RRset {
		keys := []rota.Key{FenceKey(zone)}
		for _, s := range sets {
			keys = append(keys, s.Key())
		}
		have, err := b.Read(t.Context(), zone, keys)
		if err != nil || len(have.Blocked) > 0 {
			t.Fatalf("read: %v, blocked: %v", err, have.Blocked)
		}
		return have.Sets
	}
	fence := Fence{Owner: "test", Epoch: 1, By: "00"}
	all := []string{"1 . alpn=h3,http/1.1 port=8443 ipv4hint=192.0.2.9,192.0.2.10 ipv6hint=2001:db8::1"}
	for _, step := range []struct {
		what                 string
		ttl                  uint32
		a, cname, https, srv []string
	}{
		{what: "take over", ttl: 3600, a: []string{addr1}, https: all, srv: []string{one, two}},
		{what: "another TTL and one target less", ttl: 7200, a: []string{addr1}, https: all, srv: []string{one}},
		{what: "a CNAME", ttl: 7200, cname: []string{"sorry.example.net."}},
		{what: "no parameters and no target", ttl: 7200, a: []string{addr1}, https: []string{"1 ."}, srv: []string{"0 0 5060 ."}},
		{what: "other parameters and another TTL", ttl: 3600, a: []string{addr1}, https: []string{"1 . alpn=h2"}, srv: []string{"0 0 5060 ."}},
	} {
		want := slices.DeleteFunc([]rota.RRset{
			{Name: name, Type: rota.TypeA, TTL: step.ttl, Data: step.a},
			{Name: name, Type: rota.TypeCNAME, TTL: step.ttl, Data: step.cname},
			{Name: name, Type: rota.TypeHTTPS, TTL: step.ttl, Data: step.https},
			{Name: srvName, Type: rota.TypeSRV, TTL: step.ttl, Data: step.srv},
		}, func(s rota.RRset) bool { return slices.Contains(kind.Lacks, s.Type) })
		have := read(want)
		fence = fence.Next()
		batch := Batch{Zone: zone, Fence: rota.Diff(have, []rota.RRset{fence.RRset(zone)})[0], Changes: rota.Diff(have, want)}
		if n, err := b.Write(t.Context(), batch); err != nil || n != len(batch.Changes) {
			t.Fatalf("%s: wrote %d of %v: %v", step.what, n, batch.Changes, err)
		}
		if left := rota.Diff(read(want), want); len(left) > 0 {
			t.Fatalf("%s: rota would write again: %v", step.what, left)
		}
		var stored, lines []string
		for _, line := range d.records() {
			if strings.HasSuffix(strings.Fields(line)[0], name) {
				stored = append(stored, flat(t, line))
			}
		}
		for _, s := range want {
			for _, data := range s.Data {
				lines = append(lines, fmt.Sprintf("%s %d IN %s %s", s.Name, s.TTL, s.Type, data))
			}
		}
		if len(without(stored, lines))+len(without(lines, stored)) > 0 {
			t.Fatalf("%s: the zone has %q, want %q", step.what, stored, lines)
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
			changes := rota.Diff(reading(zone, []rota.Key{held[0].Key}, held).Sets, []rota.RRset{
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
