package page

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

func TestPercentIsNeverRoundedUp(t *testing.T) {
	for percent, want := range map[float64]string{100: "100 %", 99.9999999: "99.999 %", 99.996: "99.99 %", 99.1: "99.10 %", 0: "0 %"} {
		if got := percentText(percent); got != want {
			t.Errorf("%v: got %s, want %s", percent, got, want)
		}
	}
}

func TestCaptionClaimsOnlyObservedTime(t *testing.T) {
	for observed, want := range map[time.Duration]string{
		5 * time.Minute:   "this name, 5 min observed",
		day - time.Minute: "this name, past 24 h",
	} {
		if got := dayCaption(api.Uptime{Observed: observed}); got != want {
			t.Errorf("%v: got %q, want %q", observed, got, want)
		}
	}
}
