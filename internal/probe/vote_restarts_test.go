package probe

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
)

func quickName() []rota.Target {
	quick := nameCheck(-1)
	quick.Interval, quick.Timeout = 2*time.Second, 2*time.Second
	return []rota.Target{rota.NewTarget(crowdedPort.Addr(), quick)}
}

// mostDown lets some time pass, and returns the highest counts of countDown.
func (s *crowdedServer) mostDown(mode serverMode, d time.Duration) (all, shared int) {
	const step = 100 * time.Millisecond
	for range d / step {
		s.runs(mode, step)
		nowAll, nowShared := s.countDown()
		all, shared = max(all, nowAll), max(shared, nowShared)
	}
	return all, shared
}

func TestFifthFailureIsNotForgiven(t *testing.T) {
	for name, c := range map[string]struct {
		targets []rota.Target
		mode    serverMode
	}{
		"many names, refused": {namesOnServer(200), serverRefuses},
		"one name, refused":   {quickName(), serverRefuses},
		"one name, errors":    {quickName(), serverAnswers500},
	} {
		t.Run(name, func(t *testing.T) {
			withCrowdedServer(t, c.targets, func(t *testing.T, s *crowdedServer) {
				began := time.Now()
				for i := 1; i <= 6; i++ {
					repeats := i > patience.Forgiven
					all, shared := s.mostDown(c.mode, 4900*time.Millisecond)
					if want := rota.OneIf(repeats) * len(c.targets); all != want || shared > 0 {
						t.Errorf("failure %d: %d targets are down, want %d; %d would get no longer hold", i, all, want, shared)
					}
					if got := s.prober.FailingRepeatedly()[crowdedPort.Addr()]; got != repeats {
						t.Errorf("failure %d: fails repeatedly: %v", i, got)
					}
					stillFails := s.prober.StillFailing()
					if got := stillFails != nil; got != (i > patience.Forgiven+1) {
						t.Errorf("failure %d: is still failing: %v", i, got)
					}
					if stillFails != nil && stillFails(c.targets[0]).Sub(began).Abs() > 5*time.Second {
						t.Errorf("the failures began at %v, want %v", stillFails(c.targets[0]), began)
					}
					otherPort := rota.NewTarget(crowdedPort.Addr(), rota.Check{Kind: rota.KindTCP, Port: 8080})
					if stillFails != nil && !stillFails(otherPort).IsZero() {
						t.Errorf("failure %d counts for another port", i)
					}
					s.runs(serverWorks, time.Minute)
				}
				s.runs(serverWorks, patience.Window)
				s.prober.mu.Lock()
				defer s.prober.mu.Unlock()
				if left := len(s.prober.allowances.byKey); left > 0 {
					t.Errorf("%d allowances are still in memory", left)
				}
			})
		})
	}
}

func TestStrayErrorsUseNothingUp(t *testing.T) {
	for name, targets := range map[string][]rota.Target{"one name": quickName(), "many names": namesOnServer(40)} {
		for _, mode := range []serverMode{serverRefuses, serverAnswers500} {
			withCrowdedServer(t, targets, func(t *testing.T, s *crowdedServer) {
				for range 9 {
					for before := s.dials.Load(); s.dials.Load() == before; {
						s.runs(mode, 10*time.Millisecond)
					}
					s.runs(serverWorks, 40*time.Second)
				}
				if down, _ := s.mostDown(mode, 4900*time.Millisecond); down > 0 || len(s.prober.FailingRepeatedly()) > 0 {
					t.Errorf("%s, mode %d: a restart after stray errors was not forgiven; %d targets are down", name, mode, down)
				}
			})
		}
	}
}

// Each of these targets gets a single error in each crash. Only together do they show that it is no stray error.
func TestErrorsCountOverAllTargetsOfAPort(t *testing.T) {
	withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
		for range patience.Forgiven + 1 {
			s.runs(serverAnswers500, 1500*time.Millisecond)
			s.runs(serverWorks, nameCheck(0).Interval-1500*time.Millisecond)
		}
		if len(s.prober.FailingRepeatedly()) == 0 {
			t.Error("five crashes have not used up the allowance of any target")
		}
	})
}

// Only a new failure renews the hold of an endpoint, so every target must be found up between the crashes now and then.
func TestQuickCrashLoopRenewsEveryHold(t *testing.T) {
	const minHold = 30 * time.Second
	withCrowdedServer(t, namesOnServer(60), func(t *testing.T, s *crowdedServer) {
		for crash := range 20 {
			s.runs(serverRefuses, 4*time.Second)
			for _, o := range s.prober.Report().Opinions {
				if crash > patience.Forgiven && (o.Status != rota.Down || time.Since(o.Since) >= minHold) {
					t.Fatalf("in crash %d, %s has been %v for %v", crash, o.Target, o.Status, time.Since(o.Since))
				}
			}
			s.runs(serverWorks, 3*time.Second)
		}
	})
}

// The jitter of probes must not add a fast interval to the wait.
func TestForgivingKeepsTheDetectionTime(t *testing.T) {
	withCrowdedServer(t, quickName(), func(t *testing.T, s *crowdedServer) {
		limit := quickName()[0].Check.DetectionTime() + 150*time.Millisecond // the jitter of the regular probe
		for range 100 {
			s.runs(serverAnswers500, limit)
			if all, _ := s.countDown(); all != 1 {
				t.Fatalf("the target is still up after %v", limit)
			}
			s.runs(serverWorks, 4*time.Minute+123*time.Millisecond)
		}
	})
}

func TestSlowSuccessDoesNotSplitAFailure(t *testing.T) {
	withCrowdedServer(t, namesOnServer(200), func(t *testing.T, s *crowdedServer) {
		s.runs(serverHangs, 3*time.Second) // these probes have connected, and end during the restart
		s.runs(serverRefuses, 4*time.Second)
		if len(s.prober.FailingRepeatedly()) > 0 {
			t.Error("one restart has used up the allowance of the port")
		}
	})
}
