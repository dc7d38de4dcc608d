package notify

import (
	"testing"
	"time"
)

// restart runs a process for 40 seconds, which needs 5 of them to find its problems.
func (w *world) restart(t *testing.T, problems ...string) {
	t.Helper()
	w.problems = nil
	w.run(t, func(*Notifier) {
		time.Sleep(4 * time.Second)
		w.set(func() { w.problems = problems })
		time.Sleep(35 * time.Second)
	})
}

func TestRestartsRenewNoPatience(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for range 10 {
			w.restart(t, "failing bind")
		}
		w.expect(t, "3m38s bind cannot be written")
	})
}

func TestProblemThatPassesBetweenRestartsIsNotTold(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for range 4 {
			w.restart(t, "failing bind")
		}
		w.problems = nil
		w.run(t, func(*Notifier) { time.Sleep(5 * time.Minute) })
		w.restart(t, "failing bind") // it begins anew
		w.expect(t)
	})
}

// After an hour without rota, the stored patience is used up. But many problems appear for a moment at each start.
func TestMomentAfterAStartDoesNotUseStoredPatience(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.restart(t, "failing bind")
		time.Sleep(time.Hour)
		w.run(t, func(*Notifier) {
			time.Sleep(6 * time.Second)
			w.set(func() { w.problems = nil })
			time.Sleep(time.Hour)
		})
		w.expect(t)
	})
}

func TestRestartDoesNotEndAWarningAboutThePast(t *testing.T) {
	for commandAfter, want := range map[time.Duration]string{
		0:                "1h1m15s Over: bind had another writer",
		10 * time.Minute: "10m18s Over: bind had another writer",
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.restart(t, "overwritten bind")
			w.expect(t, "21s bind has another writer")
			w.problems = nil
			w.run(t, func(*Notifier) {
				if commandAfter > 0 {
					time.Sleep(commandAfter)
					w.set(func() { w.command = time.Now() })
				}
				time.Sleep(2 * time.Hour)
			})
			w.expect(t, want)
		})
	}
}
