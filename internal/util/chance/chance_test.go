package chance

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlySeededNumbersRepeat(t *testing.T) {
	draw := func(s Seed, key uint64, after time.Duration) (number float64) {
		synctest.Test(t, func(*testing.T) {
			time.Sleep(after)
			number = s.Float64(key)
		})
		return number
	}
	first := draw(1, 1, time.Second)
	if again := draw(1, 1, time.Second); again != first {
		t.Errorf("the same seed, key and time gave %v and %v", first, again)
	}
	for what, other := range map[string]float64{
		"seed": draw(2, 1, time.Second), "key": draw(1, 2, time.Second), "time": draw(1, 1, 2*time.Second),
	} {
		if other == first {
			t.Errorf("another %s gave the same number", what)
		}
	}
	if one, other := draw(0, 1, time.Second), draw(0, 1, time.Second); one == other {
		t.Error("the numbers repeat without a seed")
	}
}
