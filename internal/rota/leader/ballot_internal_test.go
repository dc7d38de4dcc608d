package leader

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

//rota:norace the package has no goroutines

func TestQuorumDecides(t *testing.T) {
	votes := func(s string) []rota.Vote { // "ams:up", "ams:up/50"
		var out []rota.Vote
		for i, f := range strings.Fields(s) {
			site, status, _ := strings.Cut(f, ":")
			word, weight := sayingOf(status)
			out = append(out, rota.Vote{Vantage: fmt.Sprint(i), Site: site, Status: word, Weight: weight})
		}
		return out
	}
	for _, tt := range []struct {
		q           rota.Quorum
		last, votes string
		want        string // with the weight, if there is one
	}{
		{rota.Quorum{}, "up", "a:draining b:draining c:up", "draining"},
		{rota.Quorum{}, "up", "a:draining b:down c:up", "down"}, // two votes against up, but only one for draining
		{rota.Quorum{}, "up", "a:draining b:up c:unknown", "up"},
		{rota.Quorum{}, "down", "a:draining b:draining c:down", "draining"},
		{rota.Quorum{}, "draining", "a:draining b:down c:unknown", "down"},
		{rota.Quorum{}, "draining", "a:up b:up c:draining", "up"},
		{rota.Quorum{Need: "any"}, "up", "a:draining b:up", "up"},
		{rota.Quorum{Need: "any"}, "up", "a:draining b:down", "draining"},
		{rota.Quorum{Of: "sites"}, "up", "a:draining a:down b:down c:up", "down"},
		{rota.Quorum{Of: "sites"}, "up", "a:draining a:draining a:up b:draining c:up", "draining"},
		{rota.Quorum{Of: "sites"}, "up", "a:draining a:up b:draining c:up", "up"},

		{rota.Quorum{}, "up", "a:up/50 b:up/60 c:up/70", "up/60"},
		{rota.Quorum{}, "up", "a:up/50 b:up/60 c:up", "up/50"},
		{rota.Quorum{}, "up", "a:up/50 b:up c:unknown", "up"},             // one vote
		{rota.Quorum{}, "up/30", "a:up/50 b:up c:unknown", "up/30"},       // no quorum for a weight or for none
		{rota.Quorum{}, "up/30", "a:up b:up c:up/30", "up"},               // a quorum for no weight
		{rota.Quorum{}, "up/30", "a:up/90 b:down/90 c:up", "up/30"},       // votes for down do not count for the weight
		{rota.Quorum{}, "up/30", "a:up/30 b:up/30 c:up/30", "up/30"},      // no change
		{rota.Quorum{}, "unknown", "a:up/40 b:up/40 c:unknown", "up/40"},  // with the first verdict
		{rota.Quorum{}, "up/30", "a:down b:down c:up/50", "down/30"},      // the weight stays until the target is up again
		{rota.Quorum{}, "up", "a:up/200 b:up/255 c:up/200", "up/100"},     // more than 100 is 100
		{rota.Quorum{Need: "any"}, "up", "a:up/50 b:up/60 c:up", "up/50"}, // a quorum for a weight and for none: the weight counts
		{rota.Quorum{Of: "sites"}, "up", "a:up/10 a:up/10 a:up/10 b:up/80 c:up/90", "up/80"},
		{rota.Quorum{Of: "sites"}, "up", "a:up/10 a:up/30 a:up b:up/80 c:up", "up/10"},
		{rota.Quorum{Of: "sites"}, "up", "a:up/10 a:up b:up/80 c:up", "up"}, // the vantages of a disagree

		{rota.Quorum{}, "up", "a:down b:down c:up", "down"},
		{rota.Quorum{}, "up", "a:down b:unknown c:unknown", "up"},
		{rota.Quorum{}, "up", "a:down b:up", "up"},
		{rota.Quorum{}, "unknown", "a:down b:unknown", "unknown"},
		{rota.Quorum{}, "down", "a:unknown b:unknown c:unknown", "down"},
		{rota.Quorum{Need: "any"}, "up", "a:down b:up c:up", "up"}, // both have a quorum, so nothing changes
		{rota.Quorum{Need: "any"}, "up", "a:down b:unknown", "down"},
		{rota.Quorum{Of: "sites"}, "up", "a:down a:down a:down b:up c:up", "up"},
		{rota.Quorum{Of: "sites"}, "up", "a:down a:up b:down c:up", "up"}, // the vantages of a disagree
		{rota.Quorum{Of: "sites"}, "up", "a:down a:down b:down c:up", "down"},
	} {
		vs := votes(tt.votes)
		var vantages []rota.Vantage
		for _, v := range vs {
			vantages = append(vantages, rota.Vantage{Name: v.Vantage, Site: v.Site})
		}
		var last rota.Verdict
		last.Status, last.Weight = sayingOf(tt.last)
		got, changed := decide(tt.q, last, vs, tt.q.VotesOf(vantages), statetest.Epoch)
		text := got.Status.String()
		if got.Weight != 0 {
			text += fmt.Sprint("/", got.Weight)
		}
		if text != tt.want || changed != (tt.want != tt.last) {
			t.Errorf("%+v: %s then %s: got %s %v, want %s", tt.q, tt.last, tt.votes, text, changed, tt.want)
		}
		if changed && (got.Since.Equal(statetest.Epoch) != (got.Status != last.Status) || len(got.Votes) != len(vs)) {
			t.Errorf("%s: the verdict forgets its evidence: %+v", tt.votes, got)
		}
	}
}

// With need: any, up and down can both have a quorum. Then the last verdict stays.
func TestQuorumOfBoth(t *testing.T) {
	votes := []rota.Vote{{Vantage: "a", Status: rota.Up}, {Vantage: "b", Status: rota.Down}}
	for _, last := range []rota.Status{rota.Unknown, rota.Up, rota.Down} {
		if v, changed := decide((rota.Quorum{Need: "any"}), rota.Verdict{Status: last}, votes, 2, statetest.Epoch); changed {
			t.Errorf("%v became %v", last, v.Status)
		}
	}
}

// sayingOf reads a status with a weight, such as up/50.
func sayingOf(text string) (s rota.Status, weight uint8) {
	word, percent, _ := strings.Cut(text, "/")
	_ = s.UnmarshalText([]byte(word))
	n, _ := strconv.Atoi(percent)
	return s, uint8(n)
}
