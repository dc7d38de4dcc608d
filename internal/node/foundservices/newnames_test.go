package foundservices

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

func TestOnlyTheWaitingFamilyDoesNotFailOver(t *testing.T) {
	for family, want := range map[rota.Type]bool{0: false, rota.TypeAAAA: true} {
		got := namesOf([]publish.Wait{{Name: "www.example.org.", Family: family}})
		if strings.Contains(got, "other address family still fails over") != want {
			t.Errorf("the family %v is described as %q", family, got)
		}
	}
}
