package signals

import "testing"

func TestDaemon(t *testing.T) {
	for line, want := range map[string]bool{"run": true, "agent": true, "status": false} {
		if got := isDaemon([]string{"rota", "--config", "rota.yaml", line}); got != want {
			t.Errorf("%s: %v, want %v", line, got, want)
		}
	}
}
