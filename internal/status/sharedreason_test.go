package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestSharedFailureIsTheSameCause(t *testing.T) {
	problems := func(secondReason string) string {
		x := statustest.NewCluster(t)
		x.Fail(time.Minute, "198.51.100.10", statustest.Refused, "ams", "fra", "nyc")
		x.Fail(time.Minute, "198.51.100.11", secondReason, "ams", "fra", "nyc")
		return x.List()
	}
	got, want := problems(explain.SharedReason(statustest.Refused)), problems(statustest.Refused)
	if got != want || want == "" {
		t.Errorf("the problems are\n%swant\n%s", got, want)
	}
}
