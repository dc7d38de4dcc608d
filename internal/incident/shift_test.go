package incident

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func (n *night) shiftToStandby() {
	order := rota.ShiftOrder{Service: statustest.API + ".", To: []string{standby}, Percent: 30}
	n.Must(n.T, state.Event{At: n.now(), Kind: state.EventShift, Actor: "ann", Reason: "canary", Shift: &order})
	n.wait(time.Minute)
	n.want(0)
}

func TestFailureEndsShift(t *testing.T) {
	n := newNight(t)
	n.shiftToStandby()
	n.fail(0, standby)
	n.wait(time.Minute)
	n.repair(4*time.Minute, standby)
	n.want(1, standby+" failed", "ann gave the order to shift 30 % of api.example.org", "ended at 30 %", "does not resume", "Duration: 5m\n")
}

// addObservingCheck gives the standby a check that only observes, and returns its target.
func (n *night) addObservingCheck() rota.TargetID {
	spec := n.State().Spec()
	e := &spec.Services[0].Endpoints[2]
	check := *e.Checks[0].Check
	check.Name, check.Port = "errors", 9100
	observing := rota.Use{Check: &check, Observe: true}
	e.Checks = []rota.Use{e.Checks[0], observing}
	n.Must(n.T, state.Event{At: n.now(), Kind: state.EventSpec, Spec: &spec})
	return e.Target(observing).ID
}

func TestObservedFailureEndsShift(t *testing.T) {
	n := newNight(t)
	target := n.addObservingCheck()
	observe := func(s rota.Status) {
		n.Must(t, state.Event{At: n.now(), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: target, Status: s}}})
		n.wait(0)
	}
	n.shiftToStandby()
	observe(rota.Down)
	n.wait(5 * time.Minute)
	n.want(1, "ended at 30 %", "failed the check errors", "not over")
	observe(rota.Up)
	n.want(1, "Duration: 5m\n")
}

// The state has the whole name of the check that ended a shift, and receivers get a problem as it is written.
func TestFailedShiftShowsNoArguments(t *testing.T) {
	n := newNight(t)
	spec := n.State().Spec()
	e := &spec.Services[0].Endpoints[2]
	check := rota.Check{Kind: rota.KindExec, Command: []string{"check_db", "-p", "hush"}, Timing: rota.DefaultTiming()}
	check.Name = check.Describe()
	observing := rota.Use{Check: &check, Observe: true}
	e.Checks = []rota.Use{e.Checks[0], observing}
	n.Must(t, state.Event{At: n.now(), Kind: state.EventSpec, Spec: &spec})
	n.shiftToStandby()

	failure := rota.Verdict{Target: e.Target(observing).ID, Status: rota.Down}
	n.Must(t, state.Event{At: n.now(), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{failure}})
	n.wait(time.Minute)
	n.want(1, "failed the check exec check_db ***. The shift does not resume")
}
