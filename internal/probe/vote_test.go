package probe

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/rota-dns/rota/internal/rota"
)

// What an endpoint reports about itself changes the opinion with one probe.
func TestScheduleEndpointStatusActsAtOnce(t *testing.T) {
	for name, said := range map[string]finding{
		"draining": {status: rota.Draining, class: rota.ClassSaid, reason: "it drains"},
		"down":     {status: rota.Down, class: rota.ClassSaid, reason: "maint", sure: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
				ts := targets(1)
				w.answer = func(_ rota.TargetID, n int) finding {
					if n == 5 {
						return said
					}
					return finding{status: rota.Up, class: rota.ClassOK, reason: "fine", weight: uint8(30 + n%2)}
				}
				p.Set(ts)
				for p.Stats().Kinds == nil || probes(w, ts[0].ID) < 6 {
					time.Sleep(100 * time.Millisecond)
					synctest.Wait()
					if o := p.Report().Opinions; len(o) == 1 && o[0].Status == rota.Up && o[0].Weight != 30 {
						t.Fatalf("%+v", o[0])
					}
				}
				time.Sleep(20 * time.Millisecond)
				synctest.Wait()
				o := p.Report().Opinions[0]
				if o.Status != said.status || o.Reason != said.reason || o.Weight != 0 {
					t.Errorf("with the answer: %+v", o)
				}
				time.Sleep(30 * time.Second)
				synctest.Wait()
				if o := p.Report().Opinions[0]; o.Status != rota.Up || o.Weight != 30 {
					t.Errorf("after successes: %+v", o)
				}
				if n := p.Stats().Kinds[0].Changes; n != 3 {
					t.Errorf("%d changes of opinion, want up, %s, up", n, name)
				}
			})
		})
	}
}

func probes(w *fakeNetwork, id rota.TargetID) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.started[id])
}

// lines collects log lines.
type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, string(b))
	return len(b), nil
}

// Flapping without a change of opinion is counted and logged once for all targets, not for each failure.
func TestDampedFlappingIsLogged(t *testing.T) {
	var log lines
	inBubble(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, func(p *Prober, w *fakeNetwork) {
		w.answer = func(_ rota.TargetID, n int) finding {
			if n%6 == 5 {
				return down(rota.ClassTimeout, "no answer")
			}
			return up("fine")
		}
		p.Set(targets(100))
		time.Sleep(10 * time.Minute)
		synctest.Wait()
	})
	said, opinions := 0, 0
	for _, line := range log.all {
		if strings.Contains(line, "flapping damped") {
			said++
		}
		if strings.Contains(line, "vote changed") {
			opinions++
		}
	}
	if said < 5 || said > 11 || opinions != 100 {
		t.Errorf("%d lines of damped flapping in ten minutes, %d changed opinions of 100 targets", said, opinions)
	}
}

func TestForgivenFailuresAreCounted(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		w.answer = func(_ rota.TargetID, n int) finding {
			if n == 4 || n == 5 || n == 20 {
				return down(rota.ClassTimeout, "no answer")
			}
			return up("fine")
		}
		p.Set(targets(3))
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		if s := p.Stats().Kinds[0]; s.Forgiven != 6 || s.Changes != 3 {
			t.Errorf("forgiven %d times, %d changes, want two of each target and its first opinion", s.Forgiven, s.Changes)
		}
	})
}

// An opinion ends after three intervals without a result; for lazy targets and those that were down for long these are
// slow intervals.
func TestScheduleSlowOpinionsLast(t *testing.T) {
	for name, lazy := range map[string]bool{"lazy": true, "long down": false} {
		inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
			began := time.Now()
			w.answer = func(rota.TargetID, int) finding {
				switch {
				case time.Since(began) > time.Hour:
					return unknown(rota.ClassResource, "no descriptor left here")
				case lazy:
					return up("fine")
				}
				return down(rota.ClassRefused, "connect: refused")
			}
			ts := targets(1)
			ts[0].Lazy = lazy
			ts[0].Check.SlowInterval = time.Minute
			p.Set(ts)
			for _, c := range []struct {
				at   time.Duration
				lost bool
			}{
				{time.Hour, false},
				{time.Hour + 2*time.Minute, false}, // two probes had no result
				{time.Hour + 5*time.Minute, true},
			} {
				time.Sleep(time.Until(began.Add(c.at)))
				synctest.Wait()
				if o := p.Report().Opinion(ts[0].ID); (o.Status == rota.Unknown) != c.lost {
					t.Errorf("%s: after %v: %+v", name, c.at, o)
				}
			}
		})
	}
}

func TestNextOpinion(t *testing.T) {
	timing := rota.Timing{Fall: 2, Rise: 1, OK: 2}
	ok := rota.Observation{Status: rota.Up, Class: rota.ClassOK, Reason: "status 200"}
	bad := rota.Observation{Status: rota.Down, Class: rota.ClassStatus, Reason: "status 500"}
	own := rota.Observation{Class: rota.ClassResource, Reason: "no descriptor"}
	drains := rota.Observation{Status: rota.Draining, Class: rota.ClassSaid, Reason: "drains"}
	sure := rota.Observation{Status: rota.Down, Class: rota.ClassSaid, Reason: "maint", Sure: true}
	for _, c := range []struct {
		name string
		in   []rota.Observation
		want string
		new  bool // the last observation made a new opinion
	}{
		{"first own failure says why", []rota.Observation{own}, "unknown resource no descriptor", true},
		{"up", []rota.Observation{ok}, "up ok status 200", true},
		{"up again", []rota.Observation{ok, ok}, "up ok status 200", false},
		{"one failure", []rota.Observation{ok, ok, bad}, "up status status 500", true},
		{"own failure", []rota.Observation{ok, ok, own}, "up ok status 200", false},
		{"a success that forgives nothing yet", []rota.Observation{ok, ok, bad, ok}, "up status status 500", false},
		{"forgiven", []rota.Observation{ok, ok, bad, ok, ok}, "up ok status 200", true},
		{"down", []rota.Observation{ok, ok, bad, bad}, "down status status 500", true},
		{"still down", []rota.Observation{ok, ok, bad, bad, bad}, "down status status 500", false},
		{"says that it drains", []rota.Observation{ok, drains}, "draining said drains", true},
		{"says so again", []rota.Observation{ok, drains, drains}, "draining said drains", false},
		{"comes back", []rota.Observation{ok, drains, ok}, "up ok status 200", true},
		{"is down for sure", []rota.Observation{ok, sure}, "down said maint", true},
	} {
		o, s, moved := &rota.Opinion{}, rota.Streak{}, false
		for _, x := range c.in {
			next := s.Observe(x, timing)
			n := o.Next(s, next)
			moved, o, s = n != o, n, next
		}
		if got := fmt.Sprintf("%v %s %s", o.Status, o.Class, o.Reason); got != c.want || moved != c.new {
			t.Errorf("%s: %q, new %v; want %q, %v", c.name, got, moved, c.want, c.new)
		}
	}
}

func TestVotesOfALargeOutageAreCounted(t *testing.T) {
	var log lines
	inBubble(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, func(p *Prober, _ *fakeNetwork) {
		p.Set(targets(maxLoggedVotes + 50))
		time.Sleep(voteLogPeriod + time.Second)
	})
	if last := log.all[len(log.all)-1]; len(log.all) != maxLoggedVotes+1 || !strings.Contains(last, "votes=50") {
		t.Errorf("%d lines, and the last is %s", len(log.all), last)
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
