package state_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The main site has failed during the trouble, and what arrives after it would bring the clients back there.
func TestAnswerWaitsForANewProbe(t *testing.T) {
	commit := func(lines ...string) func(*localNode) { return func(n *localNode) { n.commit(lines...) } }
	play := func(steps string) func(*localNode) { return func(n *localNode) { n.play(steps) } }
	mainDown, bothDown := map[string]rota.Status{localMain: rota.Down}, map[string]rota.Status{localMain: rota.Down, localStandby: rota.Down}
	for name, x := range map[string]struct {
		attributes    string
		before, after func(*localNode)
	}{
		"a verdict":           {"", commit("verdict 192.0.2.1 down"), commit("verdict 192.0.2.1 up")},
		"the end of min_hold": {"", commit("verdict 192.0.2.1 down", "verdict 192.0.2.1 up"), commit()},
		"a failback":          {"manual", play("there fail"), play("there failback")},
		"the end of a drain":  {"", play("there drain"), play("there lift")},
		"a snapshot":          {"", commit("verdict 192.0.2.1 down"), commit("verdict 192.0.2.1 up", "restart")},
	} {
		for result, then := range map[string]struct {
			found             map[string]rota.Status
			withholds, stalls bool
			after             time.Duration
			want              string
		}{
			"the probe passes":              {want: localMain},
			"the probe fails":               {found: mainDown, after: 10 * time.Second, want: localStandby},
			"the probe and the line fail":   {found: mainDown, stalls: true, after: time.Hour, want: localStandby},
			"only this node finds it down":  {found: mainDown, after: time.Minute, want: localMain},
			"no probe ends":                 {found: mainDown, withholds: true, after: 15 * time.Second, want: localMain},
			"the standby has failed, too":   {found: bothDown, withholds: true, want: localMain},
			"the standby fails a new probe": {found: bothDown, want: localMain},
		} {
			for _, withoutLeader := range []rota.WithoutLeader{rota.WithoutLeaderFailover, rota.WithoutLeaderKeep} {
				if x.attributes == "manual" && withoutLeader == rota.WithoutLeaderFailover && result == "only this node finds it down" {
					continue // the node fails over alone, and that waits for a person
				}
				t.Run(fmt.Sprint(name, "/", result, "/", withoutLeader), func(t *testing.T) {
					n := newLocalNode(t, x.attributes, func(s *rota.Spec) {
						s.Services[0].Policy.WithoutLeader, s.Services[0].Safety.MinHold = withoutLeader, 30*time.Second
					})
					x.before(n)
					n.returnWithMainDown(localStandby)
					x.after(n)
					for range 2 {
						if err := n.apply(state.Event{Kind: state.EventTick, At: n.now}); err != nil || n.state.Records(localName).Addresses()[0].String() != localMain {
							t.Fatalf("the leader has not returned to the main site; error: %v", err)
						}
						n.answersAfter(time.Second, localStandby)
					}
					if n.withholds, n.found = then.withholds, then.found; then.stalls {
						n.in.StalledSince = n.now
					}
					n.in.Confirmed = true
					n.answersAfter(then.after, then.want)
				})
			}
		}
	}
}

// returnWithMainDown ends a stall. The prober learns of that a moment later.
func (n *localNode) returnWithMainDown(want string) {
	n.t.Helper()
	n.found[localMain] = rota.Down
	n.answersAfter(time.Minute, want)
	n.in.StalledSince = time.Time{}
	n.answersAfter(0, want)
	n.withholds = true
	n.answersAfter(0, want)
}

func TestWhatEndsAKeptAnswer(t *testing.T) {
	const third, v6 = "192.0.2.3", "2001:db8::1"
	for name, x := range map[string]struct{ attributes, before, line, want string }{
		"force up":                     {"", localStandby, "force-up www.example.org/192.0.2.1 1h work", localMain},
		"a drain of the only good one": {"", localStandby, "drain www.example.org/192.0.2.2 1h work", localStandby},
		"a drain beside a good one":    {"192.0.2.3,priority=1 192.0.2.4,priority=1", third + " 192.0.2.4", "drain www.example.org/192.0.2.4 1h work", localMain + " " + third},
		"IPv6 fails everywhere":        {v6, localStandby + " " + v6, "verdict 2001:db8::1 down", localStandby + " " + v6},
		"an edit":                      {"", localStandby, "load", localMain},
	} {
		t.Run(name, func(t *testing.T) {
			n := newLocalNode(t, x.attributes, nil)
			for _, e := range n.spec.Services[0].Endpoints[2:] {
				n.commit(fmt.Sprint("verdict ", e.Address, " up"))
			}
			n.commit("verdict 192.0.2.1 down")
			n.found[v6] = rota.Down
			n.returnWithMainDown(x.before)
			n.commit("verdict 192.0.2.1 up")
			n.answersAfter(0, x.before)
			n.spec.Services[0].TTL *= 2 // for load
			n.commit(x.line)
			n.answersAfter(0, x.want)
		})
	}
}

func TestKeptAnswerIsJudgedByFamily(t *testing.T) {
	const v6 = "2001:db8::1"
	n := newLocalNode(t, v6, nil)
	n.commit("verdict "+v6+" up", "verdict 192.0.2.1 down")
	n.returnWithMainDown(localStandby + " " + v6)
	n.commit("verdict 192.0.2.1 up", "drain www.example.org/192.0.2.2 1h work")
	n.answersAfter(0, localStandby+" "+v6)
}

func TestFamilyWithoutStandbyEndsNoKeptAnswer(t *testing.T) {
	n := newLocalNode(t, "2001:db8::1,priority=1 manual", nil)
	n.commit("verdict 2001:db8::1 up", "verdict 192.0.2.1 down", "verdict 2001:db8::1 down", "verdict 192.0.2.1 up", "verdict 2001:db8::1 up")
	n.returnWithMainDown(localStandby)
	n.play("there failback")
	n.answersAfter(0, localStandby)
}

func TestDeadAnswerIsNotKept(t *testing.T) {
	n := newLocalNode(t, "192.0.2.3,priority=1 192.0.2.4,priority=1", func(s *rota.Spec) {
		s.Services[0].Policy.WithoutLeader, s.Services[0].Safety.FailOpenBelow = rota.WithoutLeaderKeep, 0
	})
	n.commit("verdict 192.0.2.3 up", "verdict 192.0.2.4 down", "verdict 192.0.2.1 down", "verdict 192.0.2.2 down")
	n.found["192.0.2.3"] = rota.Down
	n.returnWithMainDown("192.0.2.3")
	n.commit("verdict 192.0.2.1 up", "verdict 192.0.2.4 up")
	n.answersAfter(0, "192.0.2.1 192.0.2.3 192.0.2.4")
}

// The main site is out of the committed answer for another reason, so the node has not stored its failure.
func TestOrderAfterARestartWaitsForTheFirstProbe(t *testing.T) {
	for _, x := range []struct{ attributes, before, order string }{
		{"manual", "there fail", "here failback"},
		{"manual", "there fail", "there failback"},
		{"", "there drain", "here lift"},
		{"", "there drain", "there lift"},
	} {
		for found, want := range map[rota.Status]string{rota.Up: localMain, rota.Down: localStandby, rota.Unknown: localMain} {
			t.Run(fmt.Sprint(x.order, "/", found), func(t *testing.T) {
				n := newLocalNode(t, x.attributes, failOverAlone)
				n.play(x.before)
				n.restartProcess()
				n.answersAfter(leader.LocalAfter, localStandby)
				n.play(x.order)
				n.answersAfter(0, localStandby)
				if n.found[localMain] = found; found != rota.Unknown {
					n.answersAfter(0, want)
				}
				n.answersAfter(15*time.Second, want)
			})
		}
	}
}

func TestFailoverAfterARestartWaitsForNoProbe(t *testing.T) {
	for _, line := range []string{"verdict 192.0.2.1 down", "drain www.example.org/192.0.2.1 1h work"} {
		n := newLocalNode(t, "", nil)
		n.commit("drain www.example.org/192.0.2.2 1s work")
		n.restartProcess()
		n.answersAfter(leader.LocalAfter, localMain)
		n.commit(line)
		n.answersAfter(0, localStandby)
	}
}

func TestOwnFailoverAfterARestartWaitsForTheFirstProbe(t *testing.T) {
	const third = "192.0.2.3"
	for _, attributes := range []string{"", " manual"} {
		for found, want := range map[rota.Status]string{rota.Up: localStandby, rota.Down: third, rota.Unknown: localStandby} {
			t.Run(fmt.Sprint(found, attributes), func(t *testing.T) {
				n := newLocalNode(t, third+",priority=3"+attributes, failOverAlone)
				n.commit("verdict " + third + " up")
				n.restartProcess()
				n.found[localMain] = rota.Down
				if n.answersAfter(leader.LocalAfter, localMain); !n.local.State().AwaitsFirstProbe(localName) {
					t.Error("people are not told why it waits")
				}
				if n.found[localStandby] = found; found != rota.Unknown {
					n.answersAfter(0, want)
				}
				n.answersAfter(15*time.Second, want)
			})
		}
	}
}

func TestRecoveryEndsNoWaitForTheFirstProbe(t *testing.T) {
	n := newLocalNode(t, "", func(s *rota.Spec) { s.Services[0].Safety.MinHold = time.Minute })
	n.restartProcess()
	n.found[localMain] = rota.Down
	n.answersAfter(leader.LocalAfter, localMain)
	n.found[localMain] = rota.Up
	n.answersAfter(time.Second, localMain)
}
