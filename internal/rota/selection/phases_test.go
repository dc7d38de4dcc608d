package selection

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/util/text"
)

// The fallback replaces both address families, so it answers only if clients would reach no endpoint at all, or with families: together if one family is
// dead. A dead family has no address while the other one serves.
func TestFallbackWithTwoFamilies(t *testing.T) {
	const sorry = "sorry.example.net."
	for _, x := range []struct {
		v4, v6             string // a letter for each endpoint: u up, d down, r draining, ? unknown
		separate, together string
	}{
		{"uu", "uu", "4.1 4.2 6.1 6.2", "4.1 4.2 6.1 6.2"},
		{"dd", "uu", "6.1 6.2", sorry},
		{"uu", "dd", "4.1 4.2", sorry},
		{"ud", "dd", "4.1", sorry},
		{"dd", "dd", sorry, sorry},
		{"dr", "uu", "4.1 4.2 6.1 6.2", "4.1 4.2 6.1 6.2"}, // one that drains still works, so the last good answer stays
		{"dd", "", sorry, sorry},
		{"uu", "", "4.1 4.2", "4.1 4.2"},
		{"dd", "??", "4.1 4.2 6.1 6.2", "4.1 4.2 6.1 6.2"}, // nobody knows yet that the other one serves
	} {
		for _, c := range []struct {
			families rota.Families
			want     string
		}{{rota.FamiliesSeparate, x.separate}, {rota.FamiliesTogether, x.together}} {
			v := &rota.Service{Name: "www.example.org.", Safety: rota.DefaultSafety(), Policy: rota.Policy{Families: c.families}}
			v.Safety.OnAllDown, v.Safety.Fallback, v.Safety.MinHold = rota.OnAllDownFallback, sorry, 0
			var good, now []EndpointState
			for prefix, letters := range map[string]string{"192.0.2.": x.v4, "2001:db8::": x.v6} {
				for i, l := range letters {
					e := &rota.Endpoint{Address: netip.MustParseAddr(prefix + string(rune('1'+i))), Weight: 1}
					good = append(good, EndpointState{Family: rota.AddressType(e.Address), Endpoint: e, Address: e.Address, Health: rota.Up})
					now = append(now, EndpointState{Family: rota.AddressType(e.Address), Endpoint: e, Address: e.Address, Health: map[rune]rota.Status{'u': rota.Up, 'd': rota.Down, 'r': rota.Draining}[l]})
					if l == '?' {
						good[len(good)-1].Health = rota.Unknown
					}
				}
			}
			sel := choose(v, now, choose(v, good, nil, Decision{Now: epoch, Index: 1}), Decision{Now: epoch, Index: 2})
			got := strings.Join(append(text.Strings(sel.V4.Serving()), text.Strings(sel.V6.Serving())...), " ")
			if sel.Fallback() {
				got += string(v.Safety.Fallback)
			}
			if got = strings.NewReplacer("192.0.2.", "4.", "2001:db8::", "6.").Replace(got); got != c.want {
				t.Errorf("IPv4 %q, IPv6 %q, families %s: the answer is %s, want %s", x.v4, x.v6, c.families, got, c.want)
			}
		}
	}
}

// The endpoints of one priority are counted together, wherever they stand in the list.
func TestPrioritiesInAnyOrder(t *testing.T) {
	held := epoch.Add(-time.Second)
	candidates := []Candidate{
		{Priority: 7, Health: rota.Up, Left: held},
		{Priority: 7, Health: rota.Up},
		{Priority: 7, Health: rota.Down},
		{Priority: 2, Health: rota.Up},
		{Priority: 2, Health: rota.Down},
		{Priority: 2, Health: rota.Down},
		{Priority: 5, Health: rota.Unknown},
	}
	want := []priorityState{{priority: 2, up: 1, down: 2}, {priority: 5}, {priority: 7, up: 2, down: 1, enough: true}}
	f := family{safety: rota.Safety{FailOpenBelow: 0.5, MinHold: time.Minute}, Decision: &Decision{Now: epoch}}
	f.service = new(rota.Service)
	f.endpoints = slices.Repeat([]*EndpointState{{Endpoint: &rota.Endpoint{}}}, len(candidates))
	property.Check(t, func(t *rapid.T) {
		f.candidates = rapid.Permutation(candidates).Draw(t, "order")
		f.assessPriorities()
		if got := f.priorities; !slices.Equal(got, want) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	})
}

// With a limit of one answer, many services use three endpoints as often as their weights say.
func TestLimitSpreadsByWeight(t *testing.T) {
	count := map[string]int{}
	for i := range 6000 {
		v := &rota.Service{Name: rota.MustParseName(fmt.Sprintf("s%d.example.org", i)), Policy: rota.Policy{Answers: 1}}
		var stand []EndpointState
		for j, w := range []uint32{1, 2, 3} {
			e := &rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(j)}), Weight: w}
			stand = append(stand, EndpointState{Family: rota.TypeA, Endpoint: e, Address: e.Address, Health: rota.Up})
		}
		count[choose(v, stand, nil, Decision{Now: epoch, Index: 1}).V4.Published()[0].String()]++
	}
	for a, want := range map[string]int{"192.0.2.0": 1000, "192.0.2.1": 2000, "192.0.2.2": 3000} {
		if got := count[a]; got < want*9/10 || got > want*11/10 {
			t.Errorf("%s was picked %d times, want about %d", a, got, want)
		}
	}
}

// epoch is the time at which every scenario begins.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// The main site has both families, and the standby only IPv4 unless a step has four letters.
func TestHoldOfAFamilyWithoutStandby(t *testing.T) {
	type step struct {
		health   string // of 4.1, 6.1 and the standby 4.2, 6.2
		failback bool
		want     string
	}
	for name, steps := range map[string][]step{
		"the main site returns":                {{"ddu", false, "4.2"}, {"uuu", false, "4.2"}, {"uuu", false, "4.2"}, {"uuu", true, "4.1 6.1"}},
		"then the standby fails":               {{"ddu", false, "4.2"}, {"uuu", false, "4.2"}, {"uud", false, "4.1 6.1"}},
		"only IPv4 of it has failed":           {{"duu", false, "4.2 6.1"}, {"uuu", false, "4.2 6.1"}, {"uuu", true, "4.1 6.1"}},
		"only IPv6 of it has failed":           {{"udu", false, "4.1 6.1"}, {"uuu", false, "4.1 6.1"}},
		"the standby has both, and loses IPv4": {{"dduu", false, "4.2 6.2"}, {"uuuu", false, "4.2 6.2"}, {"uudu", false, "4.1 BOTH"}},
	} {
		for _, families := range []rota.Families{rota.FamiliesSeparate, rota.FamiliesTogether} {
			v := &rota.Service{Name: "www.example.org.", Safety: rota.DefaultSafety(), Policy: rota.Policy{Families: families, Failback: rota.FailbackManual}}
			v.Safety.OnAllDown = rota.OnAllDownWrittenKeep // so that only the hold removes a dead IPv6 address
			var sel *Selection
			for i, s := range append([]step{{"uuuu", false, "4.1 6.1"}}, steps...) {
				var all []EndpointState
				for j, text := range []string{"192.0.2.1", "2001:db8::1", "192.0.2.2", "2001:db8::2"}[:len(steps[0].health)] {
					e := &rota.Endpoint{Address: netip.MustParseAddr(text), Weight: 1, Priority: uint16(1 + j/2)}
					health := map[byte]rota.Status{'u': rota.Up, 'd': rota.Down}[s.health[j]]
					all = append(all, EndpointState{Family: rota.AddressType(e.Address), Endpoint: e, Address: e.Address, Priority: e.Priority, Health: health})
				}
				sel = choose(v, all, sel, Decision{Now: epoch.Add(time.Duration(i) * time.Hour), Failback: s.failback})
				records := sel.RecordsOf(v, false)
				got := strings.NewReplacer("192.0.2.", "4.", "2001:db8::", "6.").Replace(strings.Join(text.Strings(records.Addresses()), " "))
				s.want = strings.Replace(s.want, "BOTH", map[rota.Families]string{rota.FamiliesSeparate: "6.2", rota.FamiliesTogether: "6.1"}[families], 1)
				if v6 := records.Of(rota.TypeAAAA); got != s.want || (len(v6.RRs) == 0) != (v6.Empty == EmptyReplaced) {
					t.Errorf("%s, families %q, step %d: %s, want %s; %+v", name, families, i, got, s.want, v6)
				}
			}
		}
	}
}
