package view

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

func TestMistypedDS(t *testing.T) {
	keys := []api.ZoneKeyView{{Tag: 7, Step: dnssec.KeyActive, DS: "7 13 2 AA"}}
	for ds, want := range map[string]string{"7 13 2 AB": "digest differs", "7 8 2 AA": "algorithm differs", "9 13 2 AB": "DS 9, TTL"} {
		if got := parentAnswer(api.ParentServerView{Trust: dnssec.TrustWrongDS, DS: []string{ds}}, keys); !strings.Contains(got, want) {
			t.Errorf("%s: %s", ds, got)
		}
	}
}
