package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

// machine has a wall clock that can be set, and can be suspended, under synctest.
type machine struct {
	*Clock
	off, suspended time.Duration
}

func newMachine(wrong time.Duration) *machine {
	m := &machine{off: wrong}
	start := time.Now()
	m.Clock = newClock(start.Add(wrong), func() (time.Time, time.Duration) {
		now := time.Now()
		return now.Add(m.off).Round(0), now.Sub(start)
	}, func() time.Duration { return m.suspended })
	return m
}

// run lets time pass with a FollowWallClock every half second. Now must advance evenly.
func (m *machine) run(t *testing.T, d time.Duration) (last WallClock) {
	t.Helper()
	const tick = 500 * time.Millisecond
	for range int(d / tick) {
		before := m.Now()
		time.Sleep(tick)
		if seen := m.FollowWallClock(); seen.Step != 0 || seen.Suspended != 0 {
			t.Errorf("the wall clock did not change, but FollowWallClock returned %+v", seen)
		} else {
			last = seen
		}
		if went := m.Now().Sub(before); went < tick-tick/slewRatio || went > tick+tick/slewRatio {
			t.Fatalf("%v passed, but this clock advanced by %v", tick, went)
		}
	}
	return last
}

func TestClock(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	for _, c := range []struct {
		name  string
		step  time.Duration
		after time.Duration // time since the step
		off   time.Duration // wall clock minus this clock
		lost  bool
	}{
		{"still", 0, time.Hour, 0, false},
		{"a leap second", -time.Second, time.Minute, 0, false},
		{"a correction", 3 * time.Second, 59 * time.Second, 3*time.Second - 59*time.Second/slewRatio, false},
		{"a correction, in the end", 3 * time.Second, 61 * time.Second, 0, false},
		{"back by minutes", -4 * time.Minute, 40 * time.Minute, -2 * time.Minute, false},
		{"an hour", time.Hour, day, time.Hour, true},
		{"25 years", 25 * year, day, 25 * year, true},
		{"back by 50 years", -50 * year, day, -50 * year, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(30 * year) // 2030: synctest begins in 2000
				m.run(t, time.Minute)
				before := m.Now()
				m.off += c.step
				seen := m.FollowWallClock()
				if want := c.step; seen.Step != want || seen.Ahead != want || seen.Ignored != c.lost || seen.Suspended != 0 {
					t.Errorf("after the step: %+v", seen)
				}
				if now := m.Now(); !now.Equal(before) || now.Round(0) != before.Round(0) {
					t.Errorf("the step of the wall clock changed this clock by %v", now.Sub(before))
				}
				seen = m.run(t, c.after)
				if d := seen.Ahead - c.off; d < -time.Millisecond || d > time.Millisecond || seen.Ignored != c.lost {
					t.Errorf("%v later: %+v, want off by %v", c.after, seen, c.off)
				}
				m.off -= c.step
				if seen := m.FollowWallClock(); seen.Step != -c.step || seen.Ignored {
					t.Errorf("set right again: %+v", seen)
				}
			})
		})
	}
}

// Time in which the machine was suspended has passed. It is not a step of the clock.
func TestSuspendedMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(30 * 365 * 24 * time.Hour)
		before := m.Now()
		m.suspended += 8 * time.Hour
		m.off += 8 * time.Hour
		if seen := m.FollowWallClock(); seen != (WallClock{Suspended: 8 * time.Hour}) {
			t.Errorf("after the machine was suspended: %+v", seen)
		}
		if d := m.Now().Sub(before); d != 8*time.Hour {
			t.Errorf("this clock advanced by %v", d)
		}
	})
}

// A wall clock without a valid time is followed when it is set for the first time, and only then.
func TestWallClockSetForTheFirstTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const years = 50 * 365 * 24 * time.Hour
		m := newMachine(-20 * 365 * 24 * time.Hour)
		m.run(t, time.Minute)
		m.off += years
		if seen := m.FollowWallClock(); seen.Step != years || seen.Ahead != 0 || seen.Ignored {
			t.Errorf("set for the first time: %+v", seen)
		}
		m.off += time.Hour
		if seen := m.FollowWallClock(); seen.Ahead != time.Hour || !seen.Ignored {
			t.Errorf("set again: %+v", seen)
		}
	})
}

// The real clocks can be read and agree.
func TestNew(t *testing.T) {
	c := New()
	if seen := c.FollowWallClock(); seen.Ignored || seen.Step != 0 || seen.Suspended != 0 {
		t.Errorf("right after New: %+v", seen)
	}
	if d := time.Until(c.Now()); d < -time.Minute || d > time.Minute {
		t.Errorf("this clock starts %v away from the wall clock", d)
	}
}
