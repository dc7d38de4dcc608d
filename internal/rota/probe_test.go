package rota

import (
	"testing"
	"time"
)

func TestProbeTimeSteps(t *testing.T) {
	for _, c := range []struct{ took, want time.Duration }{
		{0, 50 * time.Microsecond},
		{56 * time.Microsecond, 50 * time.Microsecond},
		{57 * time.Microsecond, 63 * time.Microsecond},
		{time.Millisecond, time.Millisecond},
		{1100 * time.Microsecond, time.Millisecond},
		{1130 * time.Microsecond, 1250 * time.Microsecond},
		{3 * time.Second, 3150 * time.Millisecond},
		{80 * time.Second, 80 * time.Second},
		{time.Hour, 80 * time.Second},
	} {
		if got := ProbeTimeOf(c.took); got == 0 || got.Duration() != c.want {
			t.Errorf("%v is %v, want %v", c.took, got.Duration(), c.want)
		}
	}
	for p := ProbeTime(1); p <= MaxProbeTime; p++ {
		if got := ProbeTimeOf(p.Duration()); got != p {
			t.Errorf("step %d, %v, is step %d", p, p.Duration(), got)
		}
	}
	if ProbeTime(0).Duration() != 0 || ProbeTime(255).Duration() != 80*time.Second {
		t.Error("an unknown or too large step has another time")
	}
}
