package rota

import (
	"net/netip"
	"testing"
)

func TestWorstDecides(t *testing.T) {
	e := &Endpoint{Address: netip.MustParseAddr("192.0.2.1")}
	for _, path := range []string{"/a", "/b", "/watched"} {
		e.Checks = append(e.Checks, Use{Check: &Check{Kind: KindHTTP, Path: path}, Observe: path == "/watched"})
	}
	const n Name = "www.example.org."
	id := func(i int) TargetID { return e.Target(e.Checks[i]).ID }
	for _, c := range []struct {
		a, b    Status
		onTrial int // 1: a, 2: b, 3: both
		want    int // position of the check that decides
		health  Status
	}{
		{Up, Up, 0, 0, Up},
		{Up, Unknown, 0, 1, Unknown},
		{Unknown, Draining, 0, 1, Draining},
		{Down, Draining, 0, 0, Down},
		{Draining, Down, 0, 1, Down},
		{Down, Down, 0, 0, Down},
		{Unknown, Down, 2, 1, Unknown},
		{Down, Down, 1, 1, Down},
		{Down, Draining, 1, 1, Draining},
		{Down, Up, 1, 0, Unknown},
		{Down, Down, 3, 0, Unknown},
		{Draining, Up, 1, 0, Draining},
	} {
		s := &State{spec: &Catalog{}}
		var targets []replacement[usedTarget]
		for i := range 2 {
			targets = append(targets, replacement[usedTarget]{item: usedTarget{id: id(i), check: &keyedCheck{e.Checks[i].Check, e.Checks[i].Check.Key()}}})
		}
		s.spec.targets = s.spec.targets.with(targets)
		var trial []string
		for i, status := range []Status{c.a, c.b, Down} {
			if status != Unknown {
				s.health.verdicts.Put(id(i), &Verdict{Target: id(i), Status: status})
			}
			if c.onTrial&(i+1) != 0 && i < 2 {
				trial = append(trial, e.Checks[i].Check.Key())
			}
		}
		if len(trial) > 0 {
			s.health.trials.Put(n, trial)
		}
		v, onTrial, ok := s.DecidingVerdict(n, e)
		if wantTrial := c.onTrial != 0 && c.health == Unknown; !ok || v.Target != id(c.want) || onTrial != wantTrial {
			t.Errorf("%+v: check %q decides, on trial %v", c, v.Target, onTrial)
		}
		var got endpointState
		asked := []askedTarget{askedIn(s.health.verdicts, id(0)), askedIn(s.health.verdicts, id(1))}
		if got.setHealth(s.spec, asked, trial); got.health != c.health {
			t.Errorf("%+v: health %v", c, got.health)
		}
	}
	if _, _, ok := (&State{}).DecidingVerdict(n, &Endpoint{Checks: e.Checks[2:]}); ok {
		t.Error("a check that decides nothing decides")
	}
}
