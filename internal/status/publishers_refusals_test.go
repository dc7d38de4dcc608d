package status

import (
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

func TestEachNameHasItsOwnReason(t *testing.T) {
	reasons := []*provider.Reason{
		provider.Delegated("b.lb.example.org.", "lb.example.org.", ""),
		{Code: provider.CodeRefused, Name: "my_app.example.org.", Zone: "example.org.", Text: "refused"},
		provider.Delegated("a.lb.example.org.", "lb.example.org.", ""),
	}
	z := PublishedZone{Zone: "example.org.", State: ZoneFailing, Error: reasons[0].Error(), Refusals: provider.GroupByCause(reasons)}
	for _, r := range reasons {
		if got := z.errorAt(r.Name); got != r.Error() {
			t.Errorf("%s has the reason %q", r.Name, got)
		}
	}
	const other rota.Name = "www.example.org."
	if got := z.errorAt(other); got != "" {
		t.Errorf("a name that can be written has the reason %q", got)
	}
	const want = "a.lb.example.org and b.lb.example.org: lb.example.org is delegated to other name servers. " +
		"my_app.example.org: refused"
	if got := z.Errors(); got != want {
		t.Errorf("the zone has %q", got)
	}
	if z.Refusals = nil; z.errorAt(other) != z.Error {
		t.Error("a fault of the whole zone does not count for each name")
	}
}
