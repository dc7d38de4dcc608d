package rota

import (
	"testing"
	"time"
)

//rota:norace the package has no goroutines

func TestCutOff(t *testing.T) {
	for _, c := range []struct {
		down, checks, need int
		want               AbstainCause
	}{{0, 3, 2, ""}, {1, 3, 2, ""}, {2, 3, 2, AbstainUplink}, {3, 3, 1, AbstainUplink}, {0, 0, 0, ""}} {
		got := CutOff(c.down, c.checks, c.need, "http://192.0.2.1/")
		if got.Cause != c.want || (got.Text != "") != (c.want != "") {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestUnable(t *testing.T) {
	lame := Abstention{AbstainResource, "812 of 1000 targets cannot be probed from here: no descriptor left here"}
	for name, c := range map[string]struct {
		last            Abstention
		class           Class
		unable, targets int
		want            Abstention
	}{
		"none":                           {Abstention{}, ClassNone, 0, 0, Abstention{}},
		"fewer than half":                {Abstention{}, ClassResource, 499, 1000, Abstention{}},
		"more than half":                 {Abstention{}, ClassResource, 812, 1000, lame},
		"says the same while it goes on": {lame, ClassResource, 250, 1000, lame},
		"less than half of that share":   {lame, ClassResource, 249, 1000, Abstention{}},
		"another cause, too few":         {lame, ClassPermission, 300, 1000, Abstention{}},
		"routes to a few are left":       {Abstention{}, ClassUnroutable, 9, 10, Abstention{}},
		"all of two":                     {Abstention{}, ClassUnroutable, 2, 2, Abstention{}},
	} {
		if got := CannotProbe(c.last, c.class, c.unable, c.targets, "no descriptor left here"); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestAfterStop(t *testing.T) {
	slow := []Target{{Check: &Check{Timing: Timing{Interval: 10 * time.Second, Timeout: 3 * time.Second}}}, {Check: &Check{}}}
	rare := []Target{{Check: &Check{Timing: Timing{Interval: time.Hour}}}}
	for _, c := range []struct {
		stopped time.Duration
		targets []Target
		want    time.Duration
	}{{4 * time.Second, slow, 0}, {5 * time.Second, slow, 13 * time.Second}, {time.Hour, nil, AbstainLeast}, {time.Hour, rare, time.Minute}} {
		got, long := AfterStop(c.stopped, c.targets)
		if long != c.want || (got.Cause == AbstainStopped) != (c.want > 0) {
			t.Errorf("stopped for %v: %+v for %v, want %v", c.stopped, got, long, c.want)
		}
	}
	for step, want := range map[time.Duration]time.Duration{59 * time.Minute: 0, time.Hour: 5 * time.Minute, -24 * time.Hour: 5 * time.Minute} {
		if got, long := AfterClockStep(step); long != want || (got.Cause == AbstainClock) != (want > 0) {
			t.Errorf("the clock was set by %v: %+v for %v, want %v", step, got, long, want)
		}
	}
}

// V3. A vantage that was cut off has no vote before it has looked again at what fell meanwhile, a minute at most.
func TestV3_Recheck(t *testing.T) {
	start := time.Now()
	var r Recheck
	none, cut, lame := Abstention{}, Abstention{AbstainUplink, "cut off"}, Abstention{AbstainResource, "no descriptor"}
	for _, c := range []struct {
		at       int // seconds
		is       Abstention
		leftover bool
		want     AbstainCause
		from, to int // what is asked about; 0: nothing is
		again    int // what fell since then is to be probed again; 0: nothing is
	}{
		{0, none, true, "", 0, 0, 0},
		{1, lame, true, AbstainResource, 0, 0, 0},
		{2, none, true, "", 0, 0, 0}, // what it could not see has not fallen
		{13, cut, true, AbstainUplink, 0, 0, 0},
		{19, cut, true, AbstainUplink, 0, 0, 0},
		{20, none, true, AbstainUplink, 8, 20, 8}, // also what fell before the fault was noticed
		{21, cut, true, AbstainUplink, 0, 0, 0},   // once more
		{22, lame, true, AbstainResource, 0, 0, 0},
		{30, none, true, AbstainUplink, 8, 30, 8},
		{40, none, true, AbstainUplink, 8, 30, 0},
		{41, none, false, "", 8, 30, 0},
		{42, none, true, "", 0, 0, 0},
		{43, cut, true, AbstainUplink, 0, 0, 0},
		{44, none, false, "", 38, 44, 38}, // what is in flight may fall yet
		{50, Abstention{AbstainUplink, "cut off"}, true, AbstainUplink, 0, 0, 0},
		{60, none, true, AbstainUplink, 45, 60, 45},
		{119, none, true, AbstainUplink, 45, 60, 0},
		{120, none, true, "", 0, 0, 0},
	} {
		var from, to int
		got, since := r.Next(start.Add(time.Duration(c.at)*time.Second), c.is, func(f, t time.Time) bool {
			from, to = int(f.Sub(start).Seconds()), int(t.Sub(start).Seconds())
			return c.leftover
		})
		again := 0
		if !since.IsZero() {
			again = int(since.Sub(start).Seconds())
		}
		if got.Cause != c.want || from != c.from || to != c.to || again != c.again {
			t.Errorf("at %d: %+v, asked about %d to %d, again %d; want %q, %d to %d, %d", c.at, got, from, to, again, c.want, c.from, c.to, c.again)
		}
	}
}
