package probe

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// silence lets the probes of some targets time out from now on, and all other probes pass.
func (w *fakeNetwork) silence(silent ...rota.TargetID) { w.silenceAs(rota.ClassTimeout, silent...) }

// silenceAs is like silence, but the probes report another class after their timeout.
func (w *fakeNetwork) silenceAs(class rota.Class, silent ...rota.TargetID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answer = func(id rota.TargetID, _ int) finding {
		if slices.Contains(silent, id) {
			return down(class, "no answer")
		}
		return up("fine")
	}
	w.wait = func(id rota.TargetID) time.Duration {
		if slices.Contains(silent, id) {
			return rota.DefaultTiming().Timeout
		}
		return time.Millisecond
	}
}

// withMainAndStandby runs a test for each second of the check's interval, with two alternatives that are up.
func withMainAndStandby(t *testing.T, test func(p *Prober, w *fakeNetwork, main, standby rota.TargetID)) {
	both := targets(2)
	ids := []rota.TargetID{both[0].ID, both[1].ID}
	options := Options{Alternatives: func(rota.TargetID) []rota.TargetID { return ids }}
	for phase := time.Duration(0); phase < rota.DefaultTiming().Interval; phase += time.Second {
		inBubble(t, options, func(p *Prober, w *fakeNetwork) {
			p.Set(slices.Clone(both))
			time.Sleep(time.Minute + phase)
			test(p, w, ids[0], ids[1])
		})
	}
}

// firstVotesFor waits until the report has votes for a status, and returns their number.
func firstVotesFor(status rota.Status, p *Prober) int {
	for deadline := time.Now().Add(time.Hour); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if n := votesFor(status, p.Report()); n > 0 {
			return n
		}
	}
	return 0
}

func TestAlternativesFallAndReturnTogether(t *testing.T) {
	for _, lasting := range []time.Duration{time.Second, 80 * time.Second, time.Hour} {
		withMainAndStandby(t, func(p *Prober, w *fakeNetwork, main, standby rota.TargetID) {
			w.silence(main, standby)
			if n := firstVotesFor(rota.Down, p); n != 2 {
				t.Errorf("%d of 2 targets went down first", n)
			}
			time.Sleep(lasting)
			w.silence()
			if n := firstVotesFor(rota.Up, p); n != 2 {
				t.Errorf("after %v, %d of 2 targets returned first", lasting, n)
			}
		})
	}
}

// A plugin for a database ends with an exit code if it cannot connect.
func TestAlternativesWithCommandsFallAndReturnTogether(t *testing.T) {
	withMainAndStandby(t, func(p *Prober, w *fakeNetwork, main, standby rota.TargetID) {
		w.silenceAs(rota.ClassExit, main, standby)
		if n := firstVotesFor(rota.Down, p); n != 2 {
			t.Errorf("%d of 2 targets went down first", n)
		}
		time.Sleep(time.Minute)
		w.silence()
		if n := firstVotesFor(rota.Up, p); n != 2 {
			t.Errorf("%d of 2 targets returned first", n)
		}
	})
}

func TestWorkingAlternativeDelaysNoFailover(t *testing.T) {
	withMainAndStandby(t, func(p *Prober, w *fakeNetwork, main, _ rota.TargetID) {
		w.silence(main)
		n := firstVotesFor(rota.Down, p)
		if delay := time.Since(p.Report().Opinion(main).Since); n != 1 || delay > 20*time.Millisecond {
			t.Errorf("%d targets were reported down, %v after the last probe", n, delay)
		}
	})
}

func TestDeadAlternativeDelaysReturnByTwoTimeoutsAtMost(t *testing.T) {
	withMainAndStandby(t, func(p *Prober, w *fakeNetwork, main, standby rota.TargetID) {
		w.silence(main, standby)
		time.Sleep(time.Minute)
		w.silence(main)
		n := firstVotesFor(rota.Up, p)
		if delay := time.Since(p.Report().Opinion(standby).Since); n != 1 || delay > 2*rota.DefaultTiming().Timeout {
			t.Errorf("%d targets were reported up, %v after the last probe", n, delay)
		}
	})
}

func TestRemovedAlternativeHidesNoFailure(t *testing.T) {
	withMainAndStandby(t, func(p *Prober, w *fakeNetwork, main, standby rota.TargetID) {
		w.silence(main, standby)
		time.Sleep(8 * time.Second)
		p.Set(targets(1))
		time.Sleep(rota.DefaultTiming().DetectionTime())
		if vote := p.Report().Opinion(main); vote.Status != rota.Down {
			t.Errorf("the vote on the silent target is %v", vote.Status)
		}
	})
}

func TestSlowCheckOfTheMainServerDelaysNoFailover(t *testing.T) {
	all := targets(2)
	slow := rota.Check{Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
	slow.Fall = 10
	all = append(all, rota.NewTarget(all[0].Address, slow))
	quickMain, standby, slowMain := all[0].ID, all[1].ID, all[2].ID
	for layout, alternatives := range map[string][]rota.TargetID{
		"the standby has a check":  {quickMain, standby, slowMain},
		"the standby has no check": {quickMain, slowMain},
	} {
		options := Options{Alternatives: func(rota.TargetID) []rota.TargetID { return alternatives }}
		inBubble(t, options, func(p *Prober, w *fakeNetwork) {
			p.Set(slices.Clone(all))
			time.Sleep(time.Minute)
			w.silence(quickMain, slowMain)
			if n := firstVotesFor(rota.Down, p); n != 1 {
				t.Errorf("%s: %d checks were reported down first, want only the quick check", layout, n)
			}
		})
	}
}

func TestMainServersFallNoSoonerThanTheirSharedStandby(t *testing.T) {
	all := targets(40)
	standby := all[0].ID
	var ids []rota.TargetID
	for _, target := range all {
		ids = append(ids, target.ID)
	}
	options := Options{Alternatives: func(id rota.TargetID) []rota.TargetID { return []rota.TargetID{id, standby} }}
	for phase := time.Duration(0); phase < rota.DefaultTiming().Interval; phase += time.Second {
		inBubble(t, options, func(p *Prober, w *fakeNetwork) {
			p.Set(slices.Clone(all))
			time.Sleep(time.Minute + phase)
			w.silence(ids...)
			firstVotesFor(rota.Down, p)
			if vote := p.Report().Opinion(standby); vote.Status != rota.Down {
				t.Errorf("a main server is down, but the standby is %v", vote.Status)
			}
		})
	}
}
