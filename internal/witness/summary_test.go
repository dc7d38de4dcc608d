package witness

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestSummary(t *testing.T) {
	agree := []rota.ServerView{{Agrees: true}}
	for i, c := range []struct {
		seen rota.Propagation
		want string
	}{
		{rota.Propagation{}, "NOT all"},
		{rota.Propagation{Everywhere: true}, "all name servers"},
		{rota.Propagation{Everywhere: true, Publisher: rota.Embedded, Notes: []string{"not delegated"}}, "rota's name server has"},
		{rota.Propagation{Views: agree}, "the name servers that answered"},
		{rota.Propagation{Views: agree, Publisher: rota.Embedded}, "this node has"},
		{rota.Propagation{Views: agree, Findings: []rota.ProofFinding{{Code: CodeMissingZone}}}, "NOT all"},
	} {
		if got := Summary(c.seen); !strings.HasPrefix(got, c.want) {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}
