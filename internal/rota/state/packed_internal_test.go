package state

import (
	"fmt"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A packed service is read as it was, whatever it shares with others.
func TestPackedServices(t *testing.T) {
	testhelp.Long(t)
	checks := []*rota.Check{{Kind: rota.KindTCP, Port: 80}, {Kind: rota.KindTCP, Port: 80}, {Kind: rota.KindHTTP, Path: "/a"}, {Name: "other", Kind: rota.KindTCP, Port: 80}}
	shared := 0
	property.Check(t, func(t *rapid.T) {
		var b servicePacker
		var same definitions
		var all []rota.Service
		var packed []packedService
		endpoints := func(of string) []rota.Endpoint {
			out := rapid.SampledFrom([][]rota.Endpoint{nil, {}}).Draw(t, of)
			for range rapid.SampledFrom([]int{0, 0, 0, 1, 2}).Draw(t, "endpoints") {
				out = append(out, rota.Endpoint{
					Address: rapid.SampledFrom(oddAddresses).Draw(t, "address"), Monitor: rapid.SampledFrom(oddAddresses).Draw(t, "monitor"), Weight: 1,
					Checks: []rota.Use{{Check: rapid.SampledFrom(checks).Draw(t, "check"), Observe: rapid.Bool().Draw(t, "observe")}},
				})
			}
			return out
		}
		for i := range 10 {
			v := rota.Service{Name: rota.Name(fmt.Sprintf("s%d.example.org.", i)), TTL: uint32(rapid.IntRange(30, 31).Draw(t, "ttl")), Endpoints: endpoints("endpoints"), ByName: endpoints("by name")}
			var was *packedService
			if i > 0 && rapid.Bool().Draw(t, "with another one before") {
				other := packed[i-1]
				other.name = v.Name
				was = &other
			}
			p, err := b.pack(&v, was)
			if err != nil {
				t.Fatal(err)
			}
			for _, other := range packed {
				if other.kind == p.kind {
					shared++
				}
			}
			all, packed = append(all, v), append(packed, p)
		}
		for i := range all {
			got := packed[i].unpack()
			if !same.equal(got, &all[i]) {
				t.Fatalf("got %+v, want %+v", got, all[i])
			}
			for j, ids := range packed[i].asked() {
				var want []rota.TargetID
				for _, u := range all[i].Endpoints[j].Checks {
					if !u.Observe {
						want = append(want, all[i].Endpoints[j].Target(u).ID)
					}
				}
				if fmt.Sprint(ids) != fmt.Sprint(want) {
					t.Fatalf("endpoint %d asks %v, want %v", j, ids, want)
				}
			}
		}
	})
	if shared < 100 {
		t.Errorf("only %d services share memory", shared)
	}
}

// The address of a target stands in its id, whatever its check asks.
func TestAddressInTargetID(t *testing.T) {
	for _, c := range []rota.Check{{Kind: rota.KindTCP, Port: 80}, {Kind: rota.KindHTTP, Path: "5]"}, {Kind: rota.KindHTTP, Path: "/{}", Host: "[a]"}, {Kind: rota.KindICMP}, {Kind: rota.KindDNS, Query: "a.{}."}} {
		for _, a := range oddAddresses[1:] {
			if got := (&usedTarget{id: rota.NewTarget(a, c).ID, check: &keyedCheck{&c, c.Key()}}).target(); got.Address != a || got.ID != rota.NewTarget(a, c).ID {
				t.Errorf("%s: got %v, want %v", got.ID, got.Address, a)
			}
		}
	}
}

var oddAddresses = []netip.Addr{
	{},
	netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("::ffff:192.0.2.1"),
	netip.MustParseAddr("fe80::1%eth0"), netip.MustParseAddr("fe80::1%eth1"), netip.MustParseAddr("::"),
}

// When many targets fail, groups of them do so at the same time. Their verdicts share memory, also if others stand between them.
func TestVerdictsOfFailureShareMemory(t *testing.T) {
	const groups = 40 // several times as many as immutable.Alike compares one by one
	var packer verdictPacker
	different := map[*rota.Verdict]bool{}
	for i := range 3 * groups {
		vote := rota.Vote{Vantage: "a", Status: rota.Down, Since: epoch.Add(time.Duration(i%groups) * time.Millisecond)}
		different[packer.pack(&rota.Verdict{Status: rota.Down, Since: epoch.Add(time.Second), Need: 1, Votes: []rota.Vote{vote}})] = true
	}
	if len(different) != groups {
		t.Errorf("%d verdicts are kept, want %d", len(different), groups)
	}
}

var pool = []netip.Addr{
	netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.4"),
	netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::2"), netip.MustParseAddr("fe80::1%eth0"),
}

// Each field of a service, its endpoints and their checks is part of the definition, also fields that are added later.
func TestEachFieldIsPartOfTheDefinition(t *testing.T) {
	make := func() *rota.Service {
		check := rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Timing: rota.DefaultTiming()}
		return &rota.Service{
			Name: "www.example.org.", Labels: map[string]string{"a": "b"},
			Records:   &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{}, SRV: []rota.SRVRecord{{}}},
			Endpoints: []rota.Endpoint{{Address: pool[0], Labels: map[string]string{}, Checks: []rota.Use{{Check: &check}}}},
			ByName:    []rota.Endpoint{{Name: "host.example.org.", Checks: []rota.Use{}}},
		}
	}
	if !new(definitions).equal(make(), make()) {
		t.Fatal("a service differs from its copy")
	}
	fields := 0
	var visit func(path string, find func(*rota.Service) reflect.Value)
	visit = func(path string, find func(*rota.Service) reflect.Value) {
		sample := find(make())
		if sample.Kind() == reflect.Struct && sample.Type() != reflect.TypeFor[netip.Addr]() {
			for i := range sample.NumField() {
				visit(path+"."+sample.Type().Field(i).Name, func(v *rota.Service) reflect.Value { return find(v).Field(i) })
			}
			return
		}
		if sample.Kind() == reflect.Slice && sample.Len() > 0 {
			visit(path+"[0]", func(v *rota.Service) reflect.Value { return find(v).Index(0) })
		}
		if sample.Kind() == reflect.Pointer {
			visit(path, func(v *rota.Service) reflect.Value { return find(v).Elem() })
			return
		}
		fields++
		changed := make()
		f := find(changed)
		switch f.Kind() {
		case reflect.String:
			f.SetString(f.String() + "x")
		case reflect.Bool:
			f.SetBool(!f.Bool())
		case reflect.Int, reflect.Int64:
			f.SetInt(f.Int() + 1)
		case reflect.Uint8, reflect.Uint16, reflect.Uint32:
			f.SetUint(f.Uint() + 1)
		case reflect.Float64:
			f.SetFloat(f.Float() + 0.25)
		case reflect.Map:
			f.Set(reflect.ValueOf(map[string]string{"c": "d"}))
		case reflect.Slice:
			f.Set(reflect.Append(f, reflect.Zero(f.Type().Elem())))
		case reflect.Struct:
			f.Set(reflect.ValueOf(pool[1]))
		default:
			t.Fatalf("%s: the test cannot change a %v", path, f.Type())
		}
		if new(definitions).equal(make(), changed) || new(definitions).equal(changed, make()) {
			t.Errorf("another %s is no difference", path)
		}
	}
	visit("service", func(v *rota.Service) reflect.Value { return reflect.ValueOf(v).Elem() })
	if fields < 70 {
		t.Errorf("only %d fields were changed", fields)
	}
}
