package rota

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestQuorumVotes(t *testing.T) {
	for _, tt := range []struct {
		need string
		want []int // of 1, 2, 3, 4, 5; 0: refused
	}{
		{"", []int{1, 2, 2, 3, 3}},
		{"majority", []int{1, 2, 2, 3, 3}},
		{"any", []int{1, 1, 1, 1, 1}},
		{"all", []int{1, 2, 3, 4, 5}},
		{"1", []int{1, 1, 1, 1, 1}},
		{"60%", []int{1, 2, 2, 3, 3}},
		{"100%", []int{1, 2, 3, 4, 5}},
		{"1%", []int{1, 1, 1, 1, 1}},
		{"66.7%", []int{1, 2, 3, 3, 4}},
		{"0", make([]int, 5)},
		{"-1", make([]int, 5)},
		{"0%", make([]int, 5)},
		{"101%", make([]int, 5)},
		{"NaN%", make([]int, 5)},
		{"most", make([]int, 5)},
	} {
		for i, want := range tt.want {
			got, err := Quorum{Need: tt.need}.Needed(i + 1)
			if got != want || (err == nil) != (want != 0) {
				t.Errorf("%q of %d: got %d, %v; want %d", tt.need, i+1, got, err, want)
			}
		}
	}
	if got, err := (Quorum{Need: "2"}).Needed(1); got != 2 || !errors.Is(err, ErrTooFewVantages) {
		t.Errorf("2 of 1: got %d, %v", got, err)
	}
	if _, err := (Quorum{}).Needed(0); err == nil {
		t.Error("a quorum of nobody")
	}
}

func TestQuorumDecides(t *testing.T) {
	votes := func(s string) []Vote { // "ams:up", "ams:up/50"
		var out []Vote
		for i, f := range strings.Fields(s) {
			site, status, _ := strings.Cut(f, ":")
			word, weight := sayingOf(status)
			out = append(out, Vote{Vantage: fmt.Sprint(i), Site: site, Status: word, Weight: weight})
		}
		return out
	}
	for _, tt := range []struct {
		q           Quorum
		last, votes string
		want        string // with the weight, if there is one
	}{
		{Quorum{}, "up", "a:draining b:draining c:up", "draining"},
		{Quorum{}, "up", "a:draining b:down c:up", "down"}, // two votes against up, but only one for draining
		{Quorum{}, "up", "a:draining b:up c:unknown", "up"},
		{Quorum{}, "down", "a:draining b:draining c:down", "draining"},
		{Quorum{}, "draining", "a:draining b:down c:unknown", "down"},
		{Quorum{}, "draining", "a:up b:up c:draining", "up"},
		{Quorum{Need: "any"}, "up", "a:draining b:up", "up"},
		{Quorum{Need: "any"}, "up", "a:draining b:down", "draining"},
		{Quorum{Of: "sites"}, "up", "a:draining a:down b:down c:up", "down"},
		{Quorum{Of: "sites"}, "up", "a:draining a:draining a:up b:draining c:up", "draining"},
		{Quorum{Of: "sites"}, "up", "a:draining a:up b:draining c:up", "up"},

		{Quorum{}, "up", "a:up/50 b:up/60 c:up/70", "up/60"},
		{Quorum{}, "up", "a:up/50 b:up/60 c:up", "up/50"},
		{Quorum{}, "up", "a:up/50 b:up c:unknown", "up"},             // one vote
		{Quorum{}, "up/30", "a:up/50 b:up c:unknown", "up/30"},       // no quorum for a weight or for none
		{Quorum{}, "up/30", "a:up b:up c:up/30", "up"},               // a quorum for no weight
		{Quorum{}, "up/30", "a:up/90 b:down/90 c:up", "up/30"},       // votes for down do not count for the weight
		{Quorum{}, "up/30", "a:up/30 b:up/30 c:up/30", "up/30"},      // no change
		{Quorum{}, "unknown", "a:up/40 b:up/40 c:unknown", "up/40"},  // with the first verdict
		{Quorum{}, "up/30", "a:down b:down c:up/50", "down/30"},      // the weight stays until the target is up again
		{Quorum{}, "up", "a:up/200 b:up/255 c:up/200", "up/100"},     // more than 100 is 100
		{Quorum{Need: "any"}, "up", "a:up/50 b:up/60 c:up", "up/50"}, // a quorum for a weight and for none: the weight counts
		{Quorum{Of: "sites"}, "up", "a:up/10 a:up/10 a:up/10 b:up/80 c:up/90", "up/80"},
		{Quorum{Of: "sites"}, "up", "a:up/10 a:up/30 a:up b:up/80 c:up", "up/10"},
		{Quorum{Of: "sites"}, "up", "a:up/10 a:up b:up/80 c:up", "up"}, // the vantages of a disagree

		{Quorum{}, "up", "a:down b:down c:up", "down"},
		{Quorum{}, "up", "a:down b:unknown c:unknown", "up"},
		{Quorum{}, "up", "a:down b:up", "up"},
		{Quorum{}, "unknown", "a:down b:unknown", "unknown"},
		{Quorum{}, "down", "a:unknown b:unknown c:unknown", "down"},
		{Quorum{Need: "any"}, "up", "a:down b:up c:up", "up"}, // both have a quorum, so nothing changes
		{Quorum{Need: "any"}, "up", "a:down b:unknown", "down"},
		{Quorum{Of: "sites"}, "up", "a:down a:down a:down b:up c:up", "up"},
		{Quorum{Of: "sites"}, "up", "a:down a:up b:down c:up", "up"}, // the vantages of a disagree
		{Quorum{Of: "sites"}, "up", "a:down a:down b:down c:up", "down"},
	} {
		vs := votes(tt.votes)
		var vantages []Vantage
		for _, v := range vs {
			vantages = append(vantages, Vantage{Name: v.Vantage, Site: v.Site})
		}
		var last Verdict
		last.Status, last.Weight = sayingOf(tt.last)
		got, changed := tt.q.decide(last, vs, tt.q.VotesOf(vantages), NewestFormat, epoch)
		text := got.Status.String()
		if got.Weight != 0 {
			text += fmt.Sprint("/", got.Weight)
		}
		if text != tt.want || changed != (tt.want != tt.last) {
			t.Errorf("%+v: %s then %s: got %s %v, want %s", tt.q, tt.last, tt.votes, text, changed, tt.want)
		}
		if changed && (got.Since.Equal(epoch) != (got.Status != last.Status) || len(got.Votes) != len(vs)) {
			t.Errorf("%s: the verdict forgets its evidence: %+v", tt.votes, got)
		}
	}
}

// With need: any, up and down can both have a quorum. Then the last verdict stays.
func TestQuorumOfBoth(t *testing.T) {
	votes := []Vote{{Vantage: "a", Status: Up}, {Vantage: "b", Status: Down}}
	for _, last := range []Status{Unknown, Up, Down} {
		if v, changed := (Quorum{Need: "any"}).decide(Verdict{Status: last}, votes, 2, NewestFormat, epoch); changed {
			t.Errorf("%v became %v", last, v.Status)
		}
	}
}

// Verdicts with equal votes share one slice, also after a restart.
func TestVotesAreShared(t *testing.T) {
	a, b, c := NewTarget(netip.MustParseAddr("192.0.2.1"), testCheck), NewTarget(netip.MustParseAddr("192.0.2.2"), testCheck), NewTarget(netip.MustParseAddr("192.0.2.3"), testCheck)
	v := Service{Name: "www.example.org.", TTL: 30, Safety: DefaultSafety()}
	for _, x := range []Target{a, b, c} {
		v.Endpoints = append(v.Endpoints, Endpoint{Address: x.Address, Weight: 1, Checks: []Use{{Check: &testCheck}}})
	}
	st, err := (&State{}).Apply(Event{Index: 1, At: epoch, Kind: EventSpec, Spec: &Spec{Services: []Service{v}}})
	if err != nil {
		t.Fatal(err)
	}
	verdicts := []Verdict{testVerdict(a.ID, Up, epoch), testVerdict(b.ID, Up, epoch), testVerdict(c.ID, Down, epoch)}
	if st, err = st.Apply(Event{Index: 2, At: epoch, Kind: EventVerdicts, Verdicts: verdicts}); err != nil {
		t.Fatal(err)
	}
	again, err := Restore(st.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*State{st, again} {
		if x, y, z := s.Verdict(a.ID).Votes, s.Verdict(b.ID).Votes, s.Verdict(c.ID).Votes; &x[0] != &y[0] || &x[0] == &z[0] || z[0].Status != Down {
			t.Errorf("votes at %p, %p and %p: %v", x, y, z, z)
		}
	}
}
