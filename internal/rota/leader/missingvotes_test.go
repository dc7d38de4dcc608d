package leader_test

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestLacksVotes(t *testing.T) {
	for _, c := range []struct {
		name, need, opinions, unheard string
		want                          bool
	}{
		{"the last reports of unheard nodes are no help", "", "u u u", "b c", true},
		{"two votes are enough, also in a tie", "", "u t u", "c", false},
		{"one is unheard, and one silent", "", "u", "b", true},
		{"silent vantages are no stall", "", "u", "", false},
		{"the unheard node would not complete the quorum", "all", "u u", "b", false},
	} {
		s, reports := reportsOf(t, c.need, strings.Fields(c.opinions)...)
		if got := leader.LacksVotes(s, reports, strings.Fields(c.unheard), statetest.Epoch); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
