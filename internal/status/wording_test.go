package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// A plain `rota ready` ends only the caller's own overrides.
func TestEndCommandSuitsTheAuthor(t *testing.T) {
	for author, want := range map[string]string{
		"tom":               "rota ready 192.0.2.20",
		rota.FailoverAuthor: "rota failover 192.0.2.20 --back",
		rota.RebootAuthor:   "rota ready 192.0.2.20 --reboot",
	} {
		if got := status.EndCommand(&rota.Override{Kind: rota.OverrideKindOf(author), Match: "192.0.2.20"}); got != want {
			t.Errorf("%s: got %q, want %q", author, got, want)
		}
	}
}

func TestPanicAdvisesTheCommandOfTheAuthor(t *testing.T) {
	x := statustest.WithPolicy(t, rota.Policy{})
	x.Override(time.Minute, rota.RebootAuthor, "the server reboots", rota.ActionDrain, statustest.API, "192.0.2.20", "192.0.2.21", "192.0.2.22")
	statustest.Mentions(t, x.List(), "[rota ready api.example.org --reboot]")
}
