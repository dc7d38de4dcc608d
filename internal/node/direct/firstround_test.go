package direct

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

func TestUnreadProtectionsAreNoWarning(t *testing.T) {
	plan := publish.ZonePlan{Zone: "example.org.", ProtectionsNotTried: &provider.Reason{Text: "AccessDenied"}}
	if got := zonePlanFindings("r53", plan, nil); len(got) != 1 || got[0].Label() != "not tried" {
		t.Errorf("got %+v, want one finding that was not tried", got)
	}
}

func TestForeseenRefusalIsAFinding(t *testing.T) {
	plan := publish.ZonePlan{Foreseen: map[rota.Name]*provider.Reason{"example.org.": {Text: "the apex takes no CNAME"}}}
	if got := zonePlanFindings("bind", plan, nil); len(got) != 1 || !strings.Contains(got[0].Text, "takes no CNAME") {
		t.Errorf("got %+v, want the refusal", got)
	}
}
