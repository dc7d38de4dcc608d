package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status"
)

func TestUnreadableDNSHasNoIdleStandby(t *testing.T) {
	for dead, want := range map[string]bool{first: true, second: false} {
		x := withLayout(t, withBackup)
		x.Sources.Publishers = nil
		x.Publisher("cf", status.PublishedZone{Zone: "example.org.", State: "failing", Error: "SERVFAIL"})
		x.FailAll(time.Minute, dead)
		if s := viewOfAPI(x).Served; s.Gets.IsOutage() != want {
			t.Errorf("%s is dead: got %+v", dead, s)
		}
	}
}
