package rest

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestNamesInUnicode(t *testing.T) {
	for text, want := range map[string]rota.Name{
		"Bücher": "xn--bcher-kva.test.", "*._tcp.faß": "*._tcp.xn--fa-hia.test.", "xn--bcher-kva": "xn--bcher-kva.test.", `b\195\188`: `b\195\188.test.`,
	} {
		if got, err := InZone("test.", text); got != want {
			t.Errorf("%s is %q, %v; want %s", text, got, err, want)
		}
	}
	if got, _ := ParseName("ｗｗｗ.test"); got == "www.test." {
		t.Error("a name that only looks like www is taken for it")
	}
}

func TestSplitZones(t *testing.T) {
	public := map[rota.Name]bool{".": false, "a.test.": true, "x.y.a.test.": false, "b.test.": false, "x.b.test.": true}
	shown, hidden := SplitZones(public, func(n rota.Name) bool { return public[n] })
	if got := fmt.Sprint(shown, hidden); got != "[. a.test. b.test. x.b.test.] [x.y.a.test.]" {
		t.Errorf("shown and hidden are %s", got)
	}
}
