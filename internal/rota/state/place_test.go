package state_test

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
)

// answersOf returns all records of each place of a service.
func answersOf(s *state.State, v *rota.Service) (out [][]rota.RRset) {
	for p := range s.Catalog().SiteMap().Places() {
		records := s.RecordsFor(v.Name, p)
		sets := selection.DerivedRecords(v, records, s.SelectionFor(v.Name, p))
		for _, set := range records {
			if len(set.RRs) > 0 {
				sets = append(sets, rota.RRset{Type: set.Type, Data: set.Data()})
			}
		}
		out = append(out, sets)
	}
	return slices.CompactFunc(out, func(a, b []rota.RRset) bool { return reflect.DeepEqual(a, b) })
}

func TestEachPlaceHasAnAnswer(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		before := &state.State{}
		randomstate.WalkSteered(t, func(s *state.State) {
			changed := slices.Collect(state.ChangedServices(before, s))
			for _, v := range s.ServiceList().Services() {
				if s.Selection(v.Name) == nil {
					continue
				}
				checkPlaces(t, s, &v)
				if was := before.Service(v.Name); was != nil && !s.Selection(v.Name).WarmingUp() && !reflect.DeepEqual(answersOf(before, was), answersOf(s, &v)) {
					if !slices.Contains(changed, v.Name) || s.Serial() == before.Serial() {
						t.Fatalf("%s changed from %v to %v without a new serial, or is not in %v", v.Name, answersOf(before, was), answersOf(s, &v), changed)
					}
				}
			}
			before = s
		})
		text, err := json.Marshal(before.Snapshot())
		var snapshot state.Snapshot
		if err != nil || json.Unmarshal(text, &snapshot) != nil {
			t.Fatal("the snapshot is no JSON", err)
		}
		restored, err := state.Restore(snapshot)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range before.ServiceList().Services() {
			if got, want := answersOf(restored, &v), answersOf(before, &v); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(restored.Routes(v.Name), before.Routes(v.Name)) {
				t.Fatalf("after a restart %s has other routes, or %v in place of %v", v.Name, got, want)
			}
		}
	})
}

func checkPlaces(t *rapid.T, s *state.State, v *rota.Service) {
	all, aliasIDs := s.Records(v.Name), netip.MustParsePrefix("100::/64")
	usable := v.HasAliases() || slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address.Zone() == "" })
	edited := false // until its new alias is up, a place keeps its old IPv4 addresses, whatever types the others have
	for p := range s.Catalog().SiteMap().Places() {
		edited = edited || v.HasAliases() && len(s.SelectionFor(v.Name, p).Replaced()) > 0
	}
	for p := range s.Catalog().SiteMap().Places() {
		records := s.RecordsFor(v.Name, p)
		alias, addresses := records.Alias() != "", len(records.Addresses()) > 0
		if alias && addresses || !alias && !addresses && usable && v.Safety.OnAllDown != rota.OnAllDownNone {
			t.Fatalf("%s, place %d: want a CNAME or addresses, got %+v", v.Name, p, records)
		}
		for _, typ := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
			if !alias && !edited && (len(records.Of(typ).RRs) == 0) != (len(all.Of(typ).RRs) == 0) {
				t.Fatalf("%s, place %d has no %v, and others have: %+v", v.Name, p, typ, s.SelectionFor(v.Name, p))
			}
			x, _ := explain.AnswerFor(s, v.Name, typ, p)
			for _, e := range x.Endpoints {
				if aliasIDs.Contains(e.Address) || e.Why == "" {
					t.Fatalf("%s, place %d: %+v", v.Name, p, e)
				}
			}
		}
		for _, a := range records.Addresses() {
			if m := s.SelectionFor(v.Name, p).Candidate(a); m == nil || !m.Serves() || m.Alias != "" || !slices.Contains(all.Addresses(), a) {
				t.Fatalf("%s, place %d gets %v, which is %+v", v.Name, p, a, m)
			}
		}
	}
}
