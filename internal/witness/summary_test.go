package witness

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestSummary(t *testing.T) {
	agree := []ServerView{{Agrees: true}}
	for i, c := range []struct {
		seen Propagation
		want string
	}{
		{Propagation{}, "NOT all"},
		{Propagation{Everywhere: true}, "all name servers"},
		{Propagation{Everywhere: true, Publisher: rota.Embedded, Notes: []string{"not delegated"}}, "rota's name server has"},
		{Propagation{Views: agree}, "the name servers that answered"},
		{Propagation{Views: agree, Publisher: rota.Embedded}, "this node has"},
		{Propagation{Views: agree, Findings: []ProofFinding{{Code: CodeMissingZone}}}, "NOT all"},
	} {
		if got := Summary(c.seen); !strings.HasPrefix(got, c.want) {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}
