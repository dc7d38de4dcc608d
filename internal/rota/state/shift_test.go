package state_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// shift orders a shift of the first service. If the line has a text in quotes, the order must be refused with that text.
func (w *scenario) shift(line string) error {
	words, _, mustFail := strings.Cut(line, `"`)
	o := rota.ShiftOrder{Service: w.service("")}
	for word := range strings.FieldsSeq(words) {
		switch key, value, _ := strings.Cut(word, "="); {
		case key == "back":
			o.Back = true
		case key == "over":
			o.Over, _ = time.ParseDuration(value)
		case key == "for":
			o.For, _ = time.ParseDuration(value)
		case strings.HasSuffix(word, "%"):
			o.Percent, _ = rota.ParsePercent(word)
		default:
			o.To = append(o.To, word)
		}
	}
	err := w.apply(state.Event{Kind: state.EventShift, Actor: "ann", Reason: "canary", Shift: &o})
	if mustFail {
		return holds(fmt.Sprint(err), line)
	}
	return err
}

func (w *scenario) expectShift(line string) error {
	return holds(explain.Shift(w.state, w.service("")), line)
}

// observed returns the event for a verdict of the check that only observes an address.
func (w *scenario) observed(address, word string) state.Event {
	check := statetest.Check
	check.Port = 81
	status, _ := sayingOf(word)
	verdict := rota.Verdict{Target: rota.NewTarget(netip.MustParseAddr(address), check).ID, Status: status}
	return state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{verdict}}
}

// sidesText writes records, with the percentage after each record of a shift's target.
func sidesText(records selection.Records) string {
	var out []string
	for _, set := range records {
		for _, rr := range set.RRs {
			out = append(out, strings.TrimSuffix(fmt.Sprint(rr.String(), "=", rr.Shift), "=0"))
		}
	}
	return strings.Join(out, " ")
}

func (w *scenario) play(lines ...string) *state.State {
	w.t.Helper()
	for _, line := range lines {
		if err := w.do(line); err != nil {
			w.t.Fatalf("%s: %v", line, err)
		}
	}
	return w.state
}

func withShift(t *testing.T, order string) *scenario {
	w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
	w.begin()
	w.play("service www.test 192.0.2.1 192.0.2.2,priority=2,observe", "load", "verdict all up", "shift 192.0.2.2 "+order)
	return w
}

func wantSides(t *testing.T, when string, records selection.Records, want string) {
	t.Helper()
	if got := sidesText(records); got != want {
		t.Errorf("%s: clients get %q, want %q", when, got, want)
	}
}

func TestShiftInBackup(t *testing.T) {
	const www = "www.test."
	w := withShift(t, "30%")
	running := w.state
	failed := w.play("verdict 192.0.2.2 down", "verdict all up")
	empty := emptyMachine(t, w.now)
	wantSides(t, "on an empty machine", withBackup(t, empty, running).Records(www), "192.0.2.1 192.0.2.2=30")
	wantSides(t, "after its failure", withBackup(t, failed, running).Records(www), "192.0.2.1")
	wantSides(t, "with an older backup", withBackup(t, w.play("shift 192.0.2.2 100%"), failed).Records(www), "192.0.2.2")
}

func TestRemovedServiceRemembersTheTargetOfItsShift(t *testing.T) {
	w := withShift(t, "30%")
	w.spec.Services[0].Publish = []string{"route53"}
	w.play("load")
	w.spec.Services = nil
	if left := fmt.Sprint(w.play("load").Snapshot().Unmanaged); !strings.Contains(left, "192.0.2.1 192.0.2.2") {
		t.Errorf("`rota remove` would remove only %s", left)
	}
}

func TestShiftWithoutLeader(t *testing.T) {
	const www = "www.test."
	w := withShift(t, "100% over=99m for=2h")
	later := w.now.Add(3 * time.Hour)
	copyWith := func(old *state.State, verdicts ...rota.Verdict) *state.State {
		return w.state.LocalCopy(later, nil, verdicts, func(*state.State) []rota.Verdict { return nil }, old)
	}
	ticked, err := copyWith(nil).ApplyLocally(state.Event{Kind: state.EventTick, At: later})
	if err != nil {
		t.Fatal(err)
	}
	wantSides(t, "as time passes", ticked.Records(www), "192.0.2.1 192.0.2.2=1")
	ended := copyWith(nil, w.observed("192.0.2.2", "down").Verdicts...)
	wantSides(t, "after a failure", ended.Records(www), "192.0.2.1")
	wantSides(t, "after the recovery", copyWith(ended).Records(www), "192.0.2.1")
	var allDown []rota.Verdict
	for _, target := range w.state.Targets() {
		allDown = append(allDown, rota.Verdict{Target: target.ID, Status: rota.Down})
	}
	wantSides(t, "without a network", copyWith(nil, allDown...).Records(www), "192.0.2.1 192.0.2.2=1")
}

func TestShiftAlsoMovesSpilledClients(t *testing.T) {
	const www = "www.test."
	w := &scenario{t: t, now: statetest.Epoch, state: &state.State{}}
	w.begin()
	w.play("site ams default next=fra,sto", "site fra DE", "site sto SE",
		"service www.test 192.0.2.1,site=ams 192.0.2.2,site=fra 192.0.2.3,site=sto nearest")
	w.spec.Services[0].Policy.Balance, w.spec.Services[0].Policy.SpillAbove = "cpu", 80
	w.play("load", "verdict all up", "shift site:sto 5%")
	spill := rota.Spill{Place: "ams", From: []string{"ams"}, To: []string{"fra"}, Percent: 20}
	w.state = withEvents(t, w.state, state.Event{Kind: state.EventLoad, Balances: []rota.Balance{{Service: www, By: "cpu", Spills: []rota.Spill{spill}}}})
	wantSides(t, "spilled", w.state.SpillsFor(www, rota.DefaultPlace)[0].Records, "192.0.2.2 192.0.2.3=5")
	if got := w.play("shift site:sto 100%").SpillsFor(www, rota.DefaultPlace); got != nil {
		t.Errorf("at 100 %% some clients get %v", got)
	}
}

// In any state, a shift gives clients only endpoints that are up, both of its sides have records, and a restart keeps it.
func TestShiftsInRandomStates(t *testing.T) {
	shifted := 0
	property.Check(t, func(t *rapid.T) {
		randomstate.WalkAll(t, func(s *state.State) {
			for n := range s.ServiceList().Names() {
				if s.IsShifted(n) {
					shifted++
					checkShifted(t, s, n)
				}
			}
		})
	})
	if t.Logf("%d shifted selections", shifted); shifted == 0 {
		t.Error("no state had a shift")
	}
}

func checkShifted(t *rapid.T, s *state.State, n rota.Name) {
	restarted, err := state.Restore(throughJSON(t, s.Snapshot()))
	if err != nil || !s.Shift(n).Runs() || textOf(t, restarted.Snapshot()) != textOf(t, s.Snapshot()) {
		t.Fatalf("the shift %+v has ended, or differs after a restart: %v", s.Shift(n), err)
	}
	for p := range s.Catalog().SiteMap().Places() {
		isDead := func(m selection.Candidate) bool { return m.Shift != 0 && m.EffectiveHealth() != rota.Up }
		if all := s.Selection(n).OfPlace(p).Candidates(); slices.ContainsFunc(all, isDead) {
			t.Fatalf("a target is not up: %+v", all)
		}
		records := s.RecordsFor(n, p)
		if got := sidesText(restarted.RecordsFor(n, p)); got != sidesText(records) {
			t.Fatalf("a restart changes %s to %s", sidesText(records), got)
		}
		for _, set := range records {
			if len(set.RRs) > 0 && len(set.OfSide(selection.SideRest).RRs) == 0 {
				t.Fatalf("one side is empty: %s", sidesText(records))
			}
		}
	}
}

func TestShiftThatANodeHasEndedAloneStaysEnded(t *testing.T) {
	failure := func(n *localNode) {
		n.found[localStandby] = rota.Down
		n.answersAfter(time.Minute, localMain)
		n.found[localStandby] = rota.Up
		n.answersAfter(time.Minute, localMain)
	}
	for name, x := range map[string]struct {
		alone func(*localNode)
		want  rota.ShiftState
	}{
		"the target fails and recovers": {failure, rota.ShiftFailed},
		"the node restarts after that": {func(n *localNode) {
			failure(n)
			n.restartProcess()
			n.answersAfter(time.Second, localMain)
		}, rota.ShiftFailed},
		"the target is drained and ready again": {func(n *localNode) {
			n.answersAfter(time.Minute, localStandby)
			lift := n.orderOf("ann", "lift")
			if err := n.drain(localStandby); err != nil {
				t.Fatal(err)
			}
			n.answersAfter(time.Second, localMain)
			lift.Lift[0].Address, lift.At, lift.Given = lift.Lift[0].Address.Next(), n.now, n.now
			if err := n.local.Order(n.state, lift); err != nil {
				t.Fatal(err)
			}
			n.answersAfter(time.Second, localMain)
		}, rota.ShiftCanceled},
		"a person orders the shift again at the leader": {func(n *localNode) {
			failure(n)
			n.commit("shift 192.0.2.2 100%")
		}, rota.ShiftRunning},
	} {
		t.Run(name, func(t *testing.T) {
			n := newLocalNode(t, "", nil)
			n.commit("shift 192.0.2.2 100%")
			x.alone(n)
			n.proposeAll()
			if got := n.state.Shift(localName); got.State != x.want || got.Runs() != (n.committedAnswer() == localStandby) {
				t.Errorf("the shift is %s and the answer is %s, want the state %s", got.State, n.committedAnswer(), x.want)
			}
		})
	}
}

// The holder of a Lease loses the events that it could not store.
func TestUnstoredEndOfAShiftReachesTheNextLeader(t *testing.T) {
	w := withShift(t, "30%")
	stored := w.state
	unstored := w.play("verdict 192.0.2.2 down", "verdict all up").FailoversSince(stored)
	next := withEvents(t, stored, state.Event{Kind: state.EventHold, Failovers: unstored})
	wantSides(t, "in the next term", next.Records("www.test."), "192.0.2.1")
}

func TestConsequences(t *testing.T) {
	const (
		service = "service www.example.org 192.0.2.1 192.0.2.2 192.0.2.3"
		moved   = "; load; verdict all up; shift 192.0.2.3 100%"
		off     = "; verdict 192.0.2.1 down; verdict 192.0.2.2 down"
		pair    = "service www.example.org 192.0.2.1,priority=1 192.0.2.2,priority=2"
		drain   = "drain www.example.org/192.0.2.1 1h work"
	)
	for name, x := range map[string]struct{ story, change, want string }{
		"a drain of the target":   {service + moved, "drain www.example.org/192.0.2.3 1h work", "[shift_ends]"},
		"a drain of another":      {service + moved, drain, "[]"},
		"an edit":                 {service + moved + "; " + pair, "load", "[shift_ends]"},
		"the old servers are off": {service + moved + off, "shift back", "[shift_ends]"},
		"with on_all_down: all":   {service + " on_all_down all" + moved + off, "shift back", "[shift_ends failed_addresses_return]"},
		"during a freeze":         {service + moved + "; freeze now" + off, "shift back", "[shift_ends failed_addresses_return]"},
		"a strict name":           {pair + " strict; load; verdict all up", drain, "[needs_failback]"},
		"a manual name":           {pair + " manual; load; verdict all up", drain, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := afterStory(t, x.story)
			before := w.state
			var codes []string
			for _, c := range explain.Consequences(before, w.play(x.change)) {
				codes = append(codes, c.Code)
			}
			if got := fmt.Sprint(codes); got != x.want {
				t.Errorf("the consequences are %s, want %s", got, x.want)
			}
		})
	}
}

func TestEndOfAFullShiftAddsNoFailedAddress(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		one := func(of ...string) string { return rapid.SampledFrom(of).Draw(r, "word") }
		service := "service www.example.org 192.0.2.1 192.0.2.2 192.0.2.3" + one("", ",priority=2") +
			" 192.0.2.4" + one("", ",priority=2", ",priority=3", ",weight=0") +
			one("", " hold 30s") + one("", " min_published 2") + one("", " slow_start 1m") + one("", " answers 1")
		w := afterStory(t, service+"; load; verdict all up; shift 192.0.2.4 100% for=10m")
		r.Log(service)
		for w.state.Shift(localName).Runs() {
			w.now = w.now.Add(time.Duration(rapid.IntRange(1, 90).Draw(r, "seconds")) * time.Second)
			old := "verdict 192.0.2." + one("1", "2", "3")
			line := one(old+" down", old+" down", old+" unreachable", old+" up", old+" unknown", "tick",
				one("shift back", "verdict 192.0.2.4 down", "verdict all down", "drain www.example.org/192.0.2.4 1h work"))
			r.Log(line)
			before := w.state
			for _, c := range explain.Consequences(before, w.play(line)) {
				if c.Code == explain.FailedAddressesReturn {
					r.Fatal(c.Text)
				}
			}
		}
	})
}
