package leader_test

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota/leader"
)

func TestReachesMore(t *testing.T) {
	for _, c := range []struct {
		there, here string
		want        bool
	}{{"", "a", true}, {"a", "a b", true}, {"a", "a", false}, {"a b", "a b", false}, {"b", "a", false}, {"", "", false}, {"c", "a b", false}} {
		if got := leader.ReachesMore(strings.Fields(c.there), strings.Fields(c.here)); got != c.want {
			t.Errorf("%q is out of reach there and %q here: %v", c.there, c.here, got)
		}
	}
}
