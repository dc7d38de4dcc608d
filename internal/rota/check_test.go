package rota

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"
)

func TestCheckKey(t *testing.T) {
	base := Check{Kind: KindHTTPS, Port: 443, Timing: DefaultTiming()}
	if named := (Check{Name: "other", Kind: KindHTTPS, Port: 443, Timing: DefaultTiming()}); named.Key() != base.Key() {
		t.Errorf("the name is not part of the question: %s", named.Key())
	}
	said := base
	said.Path, said.Method, said.Verify, said.MaxBody, said.Count = "/", "GET", VerifyStrict, DefaultMaxBody, 1
	said.Status = []StatusRange{{200, 399}}
	if said.Key() != base.Key() {
		t.Errorf("a default that is said asks another question: %s, %s", said.Key(), base.Key())
	}
	keys := map[string]string{base.Key(): "base"}
	vary(t, reflect.TypeFor[Check](), nil, func(path []int, name string, value reflect.Value) {
		if name == "Name" {
			return
		}
		c := base
		reflect.ValueOf(&c).Elem().FieldByIndex(path).Set(value)
		if other, taken := keys[c.Key()]; taken {
			t.Errorf("a check that differs in %s has the key of %s: %s", name, other, c.Key())
		}
		keys[c.Key()] = name
	})
	forged := base
	forged.Path = `/#method="HEAD"`
	head := base
	head.Method = "HEAD"
	if forged.Key() == head.Key() {
		t.Errorf("a path passes for a method: %s", forged.Key())
	}
}

// Equal checks with the same name are stored once.
func TestCheckSet(t *testing.T) {
	var set CheckSet
	base := Check{Name: "web", Kind: KindHTTPS, Port: 443, Timing: DefaultTiming()}
	first := set.Share(base)
	if base.Name, base.Path = "other", "/"; first.Name != "web" || first.Path != "" {
		t.Errorf("whoever gave the check can still change it: %+v", first)
	}
	for _, c := range []struct {
		check Check
		same  bool
	}{
		{*first, true},
		{Check{Name: "web", Kind: KindHTTPS, Port: 443, Path: "/", Timing: DefaultTiming()}, true},
		{Check{Name: "shop", Kind: KindHTTPS, Port: 443, Timing: DefaultTiming()}, false},
		{Check{Name: "web", Kind: KindHTTPS, Port: 444, Timing: DefaultTiming()}, false},
	} {
		if got := set.Share(c.check); (got == first) != c.same || got.Key() != c.check.Key() || got.Name != c.check.Name {
			t.Errorf("%+v: got %+v", c.check, got)
		}
	}
}

// vary calls visit with another value for each field of a struct, also of embedded structs.
func vary(t *testing.T, typ reflect.Type, path []int, visit func([]int, string, reflect.Value)) {
	for i := range typ.NumField() {
		f := typ.Field(i)
		at := append(slices.Clone(path), i)
		v := reflect.New(f.Type).Elem()
		switch f.Type.Kind() {
		case reflect.Struct:
			vary(t, f.Type, at, visit)
			continue
		case reflect.String:
			v.SetString("other-" + f.Name)
		case reflect.Int, reflect.Int64:
			v.SetInt(7)
		case reflect.Uint8, reflect.Uint16:
			v.SetUint(2)
		case reflect.Float64:
			v.SetFloat(0.25)
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v = reflect.MakeSlice(f.Type, 1, 1)
			e := v.Index(0)
			if e.Kind() == reflect.Struct {
				e = e.Field(0)
			}
			e.Set(reflect.ValueOf(map[reflect.Kind]any{reflect.Int: 7, reflect.String: "x"}[e.Kind()]))
		default:
			t.Fatalf("field %s: a %s, which this test cannot vary", f.Name, f.Type)
		}
		visit(at, f.Name, v)
	}
}

func TestTargetID(t *testing.T) {
	c := Check{Kind: KindHTTP, Port: 8778, Path: "/{}", Timing: DefaultTiming()}
	for address, want := range map[string]TargetID{
		"192.0.2.1":    "http://192.0.2.1:8778/{}",
		"2001:db8::1":  "http://[2001:db8::1]:8778/{}",
		"fe80::1%eth0": "http://[fe80::1%eth0]:8778/{}",
	} {
		if got := NewTarget(netip.MustParseAddr(address), c).ID; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
