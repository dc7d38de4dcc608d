package api

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// An override stays when its service is removed, so it must be possible to end it.
func TestLiftOverrideOfRemovedService(t *testing.T) {
	for match, want := range map[string]int{"www.example.org/198.51.100.10": 1, "www.example.org": 2, "www.example.org/198.51.100.12": 0} {
		x := statustest.NewCluster(t)
		x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10", "198.51.100.11")
		x.RemoveServices("www.example.org")
		s := serverOf(x)
		_, err := s.Writer.LiftOverride(t.Context(), LiftRequest{Match: match, Everyone: true})
		if lifted := 2 - len(s.Reader.View().State.Overrides()); lifted != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %d overrides ended, want %d; error %v", match, lifted, want, err)
		}
	}
}
