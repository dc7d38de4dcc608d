package initconfig

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestInitAdvisesADelegationOnlyForAPrivateName(t *testing.T) {
	t.Parallel()
	for name, isPrivate := range map[rota.Name]bool{"www.example.org.": false, "app.home.arpa.": true} {
		advice := noZoneError(name).Error()
		if !strings.Contains(advice, "--resolver") || strings.Contains(advice, "--delegate") != isPrivate {
			t.Errorf("%s: %s", name, advice)
		}
	}
}
