package state

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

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
