package view

import (
	"encoding/json"
	"testing"

	"github.com/rota-dns/rota/internal/status"
)

func TestFailsOnTrial(t *testing.T) {
	for sent, want := range map[string]bool{
		`{"status": "up", "on_trial": ["web"], "failing": ["in other words"], "fails_on_trial": true}`: true,
		// from an older node
		`{"status": "up", "on_trial": ["web"], "failing": ["192.0.2.10: down (on trial)"]}`:       true,
		`{"status": "degraded", "on_trial": ["web"], "failing": ["192.0.2.10: down (on trial)"]}`: false,
		`{"status": "up", "on_trial": ["web"]}`:                                                   false,
	} {
		var s status.ServiceView
		if err := json.Unmarshal([]byte(sent), &s); err != nil || failsOnTrial(s) != want {
			t.Errorf("%s: want %v (%v)", sent, want, err)
		}
	}
}
