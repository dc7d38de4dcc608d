package rest

import (
	"fmt"
	"maps"
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// strictZone is a zone that refuses a request with a CNAME beside other records, as PowerDNS and deSEC do.
type strictZone map[rota.Key]rota.RRset

func (z strictZone) entries() []Record {
	var out []Record
	for k, s := range z {
		for _, d := range s.Data {
			out = append(out, Record{Key: k, TTL: s.TTL, Data: d})
		}
	}
	return out
}

// apply applies a request, or refuses it.
func (z strictZone) apply(changes []rota.Change) error {
	next := maps.Clone(z)
	asked := map[string]bool{}
	for _, c := range changes {
		if asked[c.Key().String()] {
			return fmt.Errorf("%s comes twice", c.Key())
		}
		asked[c.Key().String()] = true
		delete(next, c.Key())
		if len(c.New.Data) > 0 {
			next[c.Key()] = c.New
		}
	}
	for k := range next {
		if _, both := next[rota.Key{Name: k.Name, Type: rota.TypeCNAME}]; both && k.Type != rota.TypeCNAME {
			return fmt.Errorf("%s stands beside a CNAME", k)
		}
	}
	clear(z)
	maps.Copy(z, next)
	return nil
}

// A request is applied if the zone is still as it was read, and refused after one or more other requests.
func TestVersionBitsRefuseLateRequests(t *testing.T) {
	const zone = rota.Name("example.test.")
	for between := range 12 {
		for range 10 {
			z := strictZone{}
			for range between % 3 {
				if err := z.apply(versionBitChanges("_rota."+zone, z.entries())); err != nil {
					t.Fatal(err)
				}
			}
			late := versionBitChanges("_rota."+zone, z.entries())
			for range between {
				if err := z.apply(versionBitChanges("_rota."+zone, z.entries())); err != nil {
					t.Fatalf("a request planned on what is there: %v", err)
				}
			}
			switch err := z.apply(late); {
			case between == 0 && err != nil:
				t.Fatalf("nothing was in between: %v", err)
			case between > 0 && err == nil:
				t.Fatalf("a request passed after %d others", between)
			}
		}
	}
}

// The number of version bits stays the same after many writes. If somebody removes one, it is added again.
func TestVersionBitsKeepTheirNumber(t *testing.T) {
	const zone = rota.Name("example.test.")
	z := strictZone{}
	for i := range 200 {
		if i%50 == 49 {
			for k := range z {
				delete(z, k)
				break
			}
		}
		if err := z.apply(versionBitChanges("_rota."+zone, z.entries())); err != nil {
			t.Fatal(err)
		}
		if len(z) != versionBits {
			t.Fatalf("%d records after %d writes, want %d", len(z), i+1, versionBits)
		}
	}
	names := map[rota.Name]bool{}
	for k := range z {
		names[k.Name] = true
		if !k.Name.In(provider.FenceKey(zone).Name) {
			t.Errorf("%s is not below the fence", k.Name)
		}
	}
	if len(names) != versionBits || !names[VersionBitName("_rota."+zone, versionBits-1)] {
		t.Errorf("the names are %v", names)
	}
}
