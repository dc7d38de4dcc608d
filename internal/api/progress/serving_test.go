package progress

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

func TestMissingResult(t *testing.T) {
	const timeout = 3 * time.Second
	for name, c := range map[string]struct {
		outcome             rota.Status
		class               rota.Class
		pageTook            time.Duration
		sawHTTPS, isMissing bool
	}{
		"a quick page":     {outcome: rota.Up, sawHTTPS: true},
		"a slow page":      {outcome: rota.Up, pageTook: 2 * time.Second, sawHTTPS: true},
		"no handshake":     {outcome: rota.Up, pageTook: timeout / 3},
		"a silent page":    {outcome: rota.Up, pageTook: timeout, isMissing: true},
		"no permission":    {outcome: rota.Unknown, class: rota.ClassPermission},
		"no route for now": {outcome: rota.Unknown, class: rota.ClassUnroutable, isMissing: true},
	} {
		p := status.Probe{Steps: []rota.ProbeStep{{Name: "https", Took: c.pageTook}}}
		p.Status, p.Class, p.Evidence.SawHTTPS = c.outcome, c.class, c.sawHTTPS
		if got := MissingResult(p, timeout); (got != "") != c.isMissing {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
