package foundservices

import (
	"maps"
	"testing"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

// Held changes of DNS names count, too, not only those of the status.
func TestHeldChangesOfASource(t *testing.T) {
	held := func(n rota.Name) publish.HeldChange {
		s := rota.RRset{Name: n, Type: rota.TypeA}
		return publish.HeldChange{Change: rota.Change{Old: s, New: s}, Why: "too many"}
	}
	got := map[rota.Name]string{}
	addHeld(got, []publish.ZoneStatus{
		{Zone: "kubernetes.", Held: []publish.HeldChange{held("web.default.kubernetes.")}},
		{Zone: "example.org.", Held: []publish.HeldChange{held("web.example.org."), held("other.example.org.")}},
	}, func(n rota.Name) bool { return n != "other.example.org." })
	if want := (map[rota.Name]string{"web.default.kubernetes.": "too many", "web.example.org.": "too many"}); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
