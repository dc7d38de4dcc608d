package selfcheck

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// selfCheckTest is a Check in virtual time, with clocks that the test sets.
type selfCheckTest struct {
	*Check
	t             *testing.T
	log           bytes.Buffer
	seen          clock.WallClock // for the next read of the clocks; each step is reported once
	eyes          probe.VisibilityLoss
	staleFailures bool // a target is still down because of old probes
	rechecks      int  // how often new probes were requested
}

func testSelfCheck(t *testing.T, f func(s *selfCheckTest)) {
	synctest.Test(t, func(t *testing.T) {
		s := &selfCheckTest{t: t}
		s.Check = &Check{
			Clocks: func() clock.WallClock {
				now := s.seen
				s.seen.Step, s.seen.Suspended = 0, 0
				return now
			},
			Log: slog.New(slog.NewTextHandler(&s.log, nil)),
			Targets: func() []rota.Target {
				return []rota.Target{{Check: &rota.Check{Timing: rota.Timing{Interval: 10 * time.Second, Timeout: 3 * time.Second}}}, {Check: &rota.Check{}}}
			},
			Prober: s,
		}
		f(s)
	})
}

func (s *selfCheckTest) RecheckPending(time.Time, time.Time) bool { return s.staleFailures }

func (s *selfCheckTest) Recheck(time.Time) { s.rechecks++ }

// run lets time pass, and checks that the vantage abstains for this cause all the time.
func (s *selfCheckTest) run(d time.Duration, want rota.AbstainCause) {
	s.t.Helper()
	for range int(d / Every) {
		s.Update(s.VisibilityAbstention(s.eyes))
		if got := s.Abstention().Cause; got != want {
			s.t.Fatalf("it abstains for %q, want %q\n%s", got, want, s.log.String())
		}
		time.Sleep(Every)
	}
}

// P20. A process that was stopped abstains until it has probed everything again, beginning with its first report.
func TestP20_StoppedProcess(t *testing.T) {
	for name, stop := range map[string]func(s *selfCheckTest){
		"stopped": func(*selfCheckTest) { time.Sleep(time.Minute) },
		"asleep":  func(s *selfCheckTest) { s.seen.Suspended = time.Minute },
	} {
		t.Run(name, func(t *testing.T) {
			testSelfCheck(t, func(s *selfCheckTest) {
				s.run(time.Minute, "")
				stop(s)
				if w := s.Abstention(); w.Cause != rota.AbstainStopped || !strings.Contains(w.Text, "did not run for ") {
					t.Errorf("its first word after the stop: %+v", w)
				}
				s.run(13*time.Second, rota.AbstainStopped)
				s.run(time.Minute, "")
				if n := s.ClockState().Stops; n != 1 {
					t.Errorf("%d stops, want 1", n)
				}
				for _, want := range []string{"this process or its machine was suspended", "this vantage abstains", "this vantage no longer abstains"} {
					if strings.Count(s.log.String(), want) != 1 {
						t.Errorf("%q is not in the log once:\n%s", want, s.log.String())
					}
				}
				if n := s.CountLongStops(); n != 1 {
					t.Errorf("%d lapses, want 1", n)
				}
				time.Sleep(4 * time.Second) // as on busy machines
				if n := s.CountLongStops(); n != 2 {
					t.Errorf("%d lapses after a short one, want 2", n)
				}
				s.run(time.Minute, "")
			})
		})
	}
}

// P21. A step of the wall clock is reported. While it may be temporary, expired certificates do not count.
func TestP21_ClockSteps(t *testing.T) {
	testSelfCheck(t, func(s *selfCheckTest) {
		s.run(time.Minute, "")
		s.seen = clock.WallClock{Step: 2 * time.Second, Ahead: 2 * time.Second}
		s.run(time.Minute, "")
		const far = 25 * 365 * 24 * time.Hour
		s.seen = clock.WallClock{Step: far, Ahead: far, Ignored: true}
		s.run(5*time.Minute, rota.AbstainClock)
		s.run(time.Minute, "")
		s.seen = clock.WallClock{Step: -2 * far, Ahead: -far, Ignored: true}
		s.run(time.Minute, rota.AbstainClock)
		s.seen, s.staleFailures = clock.WallClock{Step: far}, true
		s.run(10*time.Second, rota.AbstainClock) // targets with certificates that seemed expired are down until the next probe
		s.staleFailures = false
		s.run(time.Minute, "")
		if s.rechecks != 2 {
			t.Errorf("told %d times to look again, want once after each of two faults", s.rechecks)
		}
		s.seen = clock.WallClock{Step: 10 * time.Minute, Ahead: 10 * time.Minute, Ignored: true}
		s.run(time.Minute, "")
		if got := s.ClockState(); got.Steps != 5 || !got.Ignored {
			t.Errorf("%+v", got)
		}
		if text := fmt.Sprint(s.Troubles()); !strings.Contains(text, "differs by 10m0s") || !strings.Contains(text, "restart rota") {
			t.Error(text)
		}
		if n := strings.Count(s.log.String(), "the wall clock was set"); n != 5 {
			t.Errorf("said %d times, want 5:\n%s", n, s.log.String())
		}
	})
}

// P19. A vantage that lacks resources of its own machine abstains with the reason, and does not switch back and forth.
func TestP19_OwnResources(t *testing.T) {
	testSelfCheck(t, func(s *selfCheckTest) {
		const full = "connect: no descriptor left here"
		s.eyes = probe.VisibilityLoss{Seen: 1000, Lost: 499, Class: rota.ClassResource, Reason: full}
		s.run(time.Minute, "")
		s.eyes.Lost = 812
		s.run(time.Minute, rota.AbstainResource)
		if w := s.Abstention(); w.Text != "812 of 1000 targets cannot be probed from here: "+full {
			t.Errorf("it says %q", w.Text)
		}
		said := s.Abstention()
		s.eyes.Lost, s.eyes.Reason = 300, "sending: no memory left here"
		s.run(time.Minute, rota.AbstainResource)
		if s.Abstention() != said {
			t.Errorf("its report changes while nothing happens: %+v", s.Abstention())
		}
		s.eyes.Class, s.eyes.Lost = rota.ClassPermission, 900
		s.run(time.Minute, rota.AbstainPermission)
		s.eyes.Lost = 100
		s.run(time.Minute, "")
		s.eyes.Lost = 600
		s.run(Every, rota.AbstainPermission)
		s.eyes.Lost = 0
		s.run(rota.AbstainLeast-2*Every, rota.AbstainPermission)
		time.Sleep(2 * Every)
		s.run(time.Minute, "")
		s.eyes = probe.VisibilityLoss{Seen: 2, Lost: 2, Class: rota.ClassUnroutable}
		s.run(time.Minute, "")
		s.eyes = probe.VisibilityLoss{}
		s.run(time.Minute, "")
	})
}
