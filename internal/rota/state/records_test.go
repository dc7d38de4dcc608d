package state_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

//rota:norace the package has no goroutines

// allUp returns the state of a service with n endpoints, all up.
func allUp(t *testing.T, n int, change func(*rota.Service)) *state.State {
	t.Helper()
	check := &rota.Check{Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
	v := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{"bind"}}
	v.Safety.MinHold = 0
	for i := range n {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Weight: 1, Checks: []rota.Use{{Check: check}}})
	}
	if change != nil {
		change(&v)
	}
	s, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		s = judged(t, s, i, rota.Up)
	}
	return s
}

// judged returns the state after a verdict on endpoint i.
func judged(t *testing.T, s *state.State, i int, is rota.Status) *state.State {
	t.Helper()
	e := &s.ServiceList().Services()[0].Endpoints[i]
	s, err := s.Apply(state.Event{Index: s.Index() + 1, At: s.At().Add(time.Second), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: e.Target(e.Checks[0]).ID, Status: is}}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Other name servers get at most MaxAnswer addresses. They stay the same until one of them is removed; then one other replaces it until it
// returns.
func TestLimitedPickIsStable(t *testing.T) {
	s := allUp(t, 150, nil)
	told := func() []string { return slices.Collect(s.Wants("bind"))[0].Set.Data }
	rnd := rand.New(rand.NewPCG(7, 7))
	before := told()
	if len(before) != rota.MaxAnswer {
		t.Fatalf("%d addresses are told, want %d", len(before), rota.MaxAnswer)
	}
	moved := 0
	for range 60 {
		i := rnd.IntN(150)
		a := s.ServiceList().Services()[0].Endpoints[i].Address.String()
		s = judged(t, s, i, rota.Down)
		now, want := told(), 0
		if slices.Contains(before, a) {
			want = 1
			moved++
		}
		if gone := missingIn(before, now); len(gone) != want || len(now) != rota.MaxAnswer || slices.Contains(now, a) {
			t.Fatalf("when %s went, %d addresses are told and %v left", a, len(now), gone)
		}
		if s = judged(t, s, i, rota.Up); !slices.Equal(told(), before) {
			t.Fatalf("when %s is back, %v are told that were not before", a, missingIn(told(), before))
		}
	}
	if moved == 0 || moved == 60 {
		t.Errorf("%d of 60 were told: the test shows half of it", moved)
	}
}

// An explanation says how many of the serving endpoints one answer has.
func TestTurnsAreExplained(t *testing.T) {
	for _, x := range []struct {
		endpoints, answers int
		publish            string
		want               string // after the number of endpoints that are up
		limited            int    // endpoints that an explanation says are over the limit
	}{
		{72, 0, "dns", "", 0},
		{73, 0, "dns", "; each answer holds 72 of the 73 addresses, in rotation", 0},
		{150, 200, "dns", "; each answer holds 100 of the 150 addresses, in rotation", 0},
		{3, 2, "dns", "; each answer holds 2 of the 3 addresses, in rotation", 1},
		{100, 0, "bind", "", 0},
		{150, 0, "bind", "; other name servers get 100 of 150 addresses, and keep these while they serve", 50},
		{150, 0, "dns bind", "; each answer holds 72 of the 150 addresses, in rotation; other name servers get 100 of 150 addresses, and keep these while they serve", 50},
	} {
		s := allUp(t, x.endpoints, func(v *rota.Service) { v.Policy.Answers, v.Publish = x.answers, strings.Fields(x.publish) })
		got, _ := explain.Answer(s, "www.example.org.", rota.TypeA)
		limited := 0
		for _, e := range got.Endpoints {
			if e.Cause == selection.CauseOverLimit {
				limited++
			}
		}
		if want := fmt.Sprintf("%d of %d up%s", x.endpoints, x.endpoints, x.want); got.Summary != want || limited != x.limited {
			t.Errorf("%d endpoints, answers %d, publish %s: %q and %d over the limit, want %q and %d", x.endpoints, x.answers, x.publish, got.Summary, limited, want, x.limited)
		}
	}
}

// missingIn returns the elements of a that b lacks.
func missingIn(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(x string) bool { return slices.Contains(b, x) })
}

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
