package reportwire

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/util/text"
)

// An agent, or a node of an earlier release, does not know which parts of a check come from a secret variable.
func TestUnpackedReasonsHideSecretVariables(t *testing.T) {
	table := testTable(1)
	report := reportWith(table, func(i int) rota.Opinion {
		return failedAt(i, rota.ClassBody, `body has "wrong code marigold", which body_not excludes`)
	})
	packed := packAs(table, report, Plain)
	text.RememberText("/health/marigold", "marigold")

	got := mustUnpack(t, new(Unpacker), table, packed, statetest.Epoch).Opinions[0].Reason
	if want := `body has "wrong code ***", which body_not excludes`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
