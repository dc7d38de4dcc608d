package probe

import (
	"fmt"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// If 100,000 targets fail, entries are most of the prober's memory.
func TestEntryIsSmall(t *testing.T) {
	if n := unsafe.Sizeof(entry{}); n > 112 {
		t.Errorf("an entry has %d bytes; 112 are what the allocator gives it", n)
	}
}

// An entry stores less than rota.Streak and must count the same.
func TestEntryCountsLikeStreak(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		few := rapid.IntRange(1, 4)
		plan := newCheckPlan(rota.Check{Kind: rota.KindTCP, Port: 80, Timing: rota.Timing{
			Interval: 10 * time.Second, FastInterval: time.Second, SlowInterval: 30 * time.Second,
			Fall: few.Draw(t, "fall"), Rise: few.Draw(t, "rise"), OK: few.Draw(t, "ok"),
		}})
		now := time.Now()
		c := timeBase{base: now}
		e := &entry{}
		e.reset(rota.Target{}, plan)
		whole, opinion := rota.Streak{}, e.opinion
		for range rapid.IntRange(1, 40).Draw(t, "probes") {
			now = now.Add(rapid.SampledFrom([]time.Duration{1, time.Second, 10*time.Second + 1, time.Minute, 11 * time.Minute}).Draw(t, "gap"))
			c.now = now
			o := rota.Observation{
				Status: rapid.SampledFrom([]rota.Status{rota.Up, rota.Up, rota.Down, rota.Down, rota.Draining, rota.Unknown}).Draw(t, "status"),
				Reason: "some reason", Sure: rapid.IntRange(0, 9).Draw(t, "sure") == 0, At: now, Took: time.Millisecond,
			}
			was := e.streak(c)
			if got := was.Slow(); got != whole.Slow() {
				t.Fatalf("slow is %v, want %v", got, whole.Slow())
			}
			if got, want := was.Pending(plan.check.Timing), whole.Pending(plan.check.Timing); got != want {
				t.Fatalf("pending is %v, want %v", got, want)
			}
			is, want := was.Observe(o, plan.check.Timing), whole.Observe(o, plan.check.Timing)
			if is != want { // with monotonic readings
				t.Fatalf("%+v, want %+v", is, want)
			}
			e.setStreak(c, is)
			e.opinion, opinion = e.opinion.Next(was, is), opinion.Next(whole, want)
			if *e.opinion != *opinion {
				t.Fatalf("opinion %+v, want %+v", e.opinion, opinion)
			}
			whole = want
		}
	})
}

// An entry can count as far as a check may ask.
func TestEntryCountsToMaximum(t *testing.T) {
	plan := newCheckPlan(rota.Check{Kind: rota.KindTCP, Port: 80, Timing: rota.Timing{Fall: 1 << 20, Rise: 1 << 20, OK: 1 << 20}})
	if c := plan.check; c.Fall != maxCount || c.Rise != maxCount || c.OK != maxCount {
		t.Errorf("fall %d, rise %d, ok %d", c.Fall, c.Rise, c.OK)
	}
	now := time.Now()
	c := timeBase{now, now}
	e := &entry{}
	e.reset(rota.Target{}, plan)
	e.setStreak(c, rota.Streak{Failures: maxCount, Successes: maxCount})
	if s := e.streak(c); s.Failures != maxCount || s.Successes != maxCount || !s.Seen.IsZero() || !s.Last.At.IsZero() {
		t.Errorf("%+v", s)
	}
}

func TestTimeBase(t *testing.T) {
	base := time.Now()
	m := timeBase{base, base}.offset(base.Add(20 * time.Second))
	if got := (timeBase{base, base.Add(time.Hour)}).time(m); got != base.Add(20*time.Second) {
		t.Errorf("%v, want %v", got, base.Add(20*time.Second))
	}
	c := timeBase{base, base}
	if c.offset(time.Time{}) != 0 || !c.time(0).IsZero() {
		t.Error("never is a moment")
	}
	if m := c.offset(base); m != 1 {
		t.Errorf("the beginning is moment %d, want one that is not never", m)
	}
}

func TestReasonsAreSharedAndBounded(t *testing.T) {
	r := reasonInterner{}
	long := fmt.Sprintf("status %d and much more", 200)
	one := r.intern(long[:10])
	if two := r.intern(fmt.Sprintf("status %d", 200)); unsafe.StringData(one) != unsafe.StringData(two) || one != "status 200" {
		t.Errorf("%q and %q do not share their bytes", one, two)
	}
	if unsafe.StringData(one) == unsafe.StringData(long) {
		t.Error("the larger text is kept")
	}
	for i := range 10 * maxReasons {
		if s := fmt.Sprint(i); r.intern(s) != s {
			t.Fatalf("%q became another", s)
		}
	}
	if len(r) > maxReasons {
		t.Errorf("%d reasons", len(r))
	}
}

func TestFindTarget(t *testing.T) {
	var ts []rota.Target
	for i := range 100 {
		ts = append(ts, rota.Target{ID: rota.TargetID(fmt.Sprintf("%03d", 2*i))})
	}
	l := &targetList{opinions: make([]*rota.Opinion, len(ts))}
	for i, t := range ts {
		l.opinions[i] = &rota.Opinion{Target: t.ID}
	}
	random := testhelp.Rand(t)
	for range 200 {
		i := random.IntN(220)
		place, found := l.find(rota.TargetID(fmt.Sprintf("%03d", i)))
		if found != (i%2 == 0 && i < 200) || found && place != i/2 {
			t.Errorf("%d: %d, %v", i, place, found)
		}
	}
}
