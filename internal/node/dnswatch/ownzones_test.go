package dnswatch

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A parent zone need not delegate the root, a zone below another own zone, or one with `delegated: false`.
func TestToBeDelegated(t *testing.T) {
	cfg := &config.Config{DNS: &config.DNS{}}
	cfg.DNS.Zones = []config.Zone{{Name: "example.org."}, {Name: "lb.example.org."}, {Name: "example.net.", Undelegated: true}, {Name: "myexample.org."}}
	for zone, want := range map[rota.Name]bool{"example.org.": true, "lb.example.org.": false, "example.net.": false, "myexample.org.": true} {
		if got := evidence.ToBeDelegated(cfg, zone); got != want {
			t.Errorf("%s: %v", zone, got)
		}
	}
	cfg.DNS.Zones = append(cfg.DNS.Zones, config.Zone{Name: "."})
	for _, zone := range []rota.Name{".", "example.org."} {
		if evidence.ToBeDelegated(cfg, zone) {
			t.Errorf("%s in a private tree whose root is rota's", zone)
		}
	}
}

// After any changes, the keys are the same as if all services were looked at.
func TestOwnKeysFollowChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	check := &rota.Check{Name: "c", Kind: rota.KindTCP, Port: 1}
	service := func(i int) rota.Service {
		name := rota.Name(fmt.Sprintf("s%02d.%s", i, []string{"a.test.", "b.a.test.", "elsewhere."}[i%3]))
		v := rota.Service{Name: name, TTL: uint32(1 + r.IntN(2)), Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety()}
		if r.IntN(5) == 0 {
			v.Publish = []string{"other"}
		}
		if r.IntN(4) == 0 {
			v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "fallback.test."
		}
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Weight: 1, Priority: 1, Checks: []rota.Use{{Check: check}}})
		if r.IntN(2) == 0 {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 15: byte(i)}), Weight: 1, Priority: 1, Checks: []rota.Use{{Check: check}}})
		}
		return v
	}
	spec := rota.Spec{Vantages: []rota.Vantage{{Name: "n", Site: "n"}}, Quorum: rota.Quorum{}}
	st, kept, zones, changes := &state.State{}, ownKeys{}, []rota.Name{"a.test.", "b.a.test."}, 0
	for step := range 400 {
		e := state.Event{Index: st.Index() + 1, At: time.Unix(1e9+int64(step), 0)}
		if targets := st.Targets(); step%3 == 0 || len(targets) == 0 {
			spec.Services = slices.Clone(spec.Services)
			v := service(r.IntN(30))
			i, had := slices.BinarySearchFunc(spec.Services, v, func(a, b rota.Service) int { return cmp.Compare(a.Name, b.Name) })
			switch {
			case had && r.IntN(3) == 0:
				spec.Services = slices.Delete(spec.Services, i, i+1)
			case had:
				spec.Services[i] = v
			default:
				spec.Services = slices.Insert(spec.Services, i, v)
			}
			next := spec
			e.Kind, e.Spec = state.EventSpec, &next
		} else {
			status := []rota.Status{rota.Up, rota.Down}[r.IntN(2)]
			e.Kind = state.EventVerdicts
			e.Verdicts = []rota.Verdict{{Target: targets[r.IntN(len(targets))].ID, Status: status}}
		}
		next, err := st.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		st = next
		if r.IntN(3) == 0 { // not after each event
			continue
		}
		before := kept.byZone["a.test."]
		got, want := kept.update(st, zones), new(ownKeys).update(st, zones)
		for _, z := range zones {
			if len(got[z])+len(want[z]) > 0 && !reflect.DeepEqual(got[z], want[z]) {
				t.Fatalf("step %d, %s, zone %s:\n%v\nwant\n%v", step, e.Kind, z, got[z], want[z])
			}
		}
		if !slices.Equal(before, got["a.test."]) {
			changes++
		}
	}
	if changes < 20 {
		t.Errorf("the keys of a zone changed only %d times", changes)
	}
}

// The clients of one place get an address, and those of another an alias.
func TestOwnAnswerOfAllPlaces(t *testing.T) {
	v := rota.Service{
		Name: "www.example.org.", Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety(), Policy: rota.Policy{Place: rota.PlaceNearest},
		Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1, Site: "a"}},
		ByName:    []rota.Endpoint{{Name: "cdn.test.", Alias: true, Weight: 1, Site: "b"}},
	}
	sites := []rota.Site{{Name: "a", Areas: []rota.Area{rota.AreaDefault}}, {Name: "b", Areas: []rota.Area{"GB"}}}
	st, _ := new(state.State).Apply(state.Event{Index: 1, Kind: state.EventLead, Lead: &state.Lead{Node: "n", Term: 1, Format: rota.NewestFormat}})
	st, err := st.Apply(state.Event{Index: 2, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}, Sites: sites}})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, k := range answeredKeys(st, &v) {
		if e := ownAnswer(st, k); e.Some && e.OrOther {
			got = append(got, e.Data...)
		}
	}
	if want := []string{"192.0.2.1", "cdn.test."}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
