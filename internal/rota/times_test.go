package rota

import (
	"testing"
	"time"
)

func TestEarlierAndLater(t *testing.T) {
	var zero time.Time
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	evening, noonElsewhere := noon.Add(6*time.Hour), noon.In(time.FixedZone("east", 3600))
	for _, c := range []struct {
		name                 string
		a, b, earlier, later time.Time
	}{
		{"ascending", noon, evening, noon, evening},
		{"descending", evening, noon, noon, evening},
		{"zero first", zero, noon, zero, noon},
		{"zero second", noon, zero, zero, noon},
		{"same instant", noonElsewhere, noon, noonElsewhere, noonElsewhere},
	} {
		if got := Earlier(c.a, c.b); !got.Equal(c.earlier) || got.Location() != c.earlier.Location() {
			t.Errorf("%s: Earlier returns %v, want %v", c.name, got, c.earlier)
		}
		if got := Later(c.a, c.b); !got.Equal(c.later) || got.Location() != c.later.Location() {
			t.Errorf("%s: Later returns %v, want %v", c.name, got, c.later)
		}
	}
}
