package progress

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

func TestMissingResult(t *testing.T) {
	for name, c := range map[string]struct {
		outcome             rota.Status
		class               rota.Class
		isSilent, isMissing bool
	}{
		"a success":        {outcome: rota.Up},
		"a silent page":    {outcome: rota.Up, isSilent: true, isMissing: true},
		"no permission":    {outcome: rota.Unknown, class: rota.ClassPermission},
		"no route for now": {outcome: rota.Unknown, class: rota.ClassUnroutable, isMissing: true},
	} {
		var p status.Probe
		p.Status, p.Class, p.Evidence.PageWasSilent = c.outcome, c.class, c.isSilent
		if got := MissingResult(p); (got != "") != c.isMissing {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
