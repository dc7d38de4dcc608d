package explain

import "github.com/rota-dns/rota/internal/rota/selection"

// Timer is a rule with a time limit. It can change an answer although no check and no person has caused an event.
type Timer string

// The timers.
const (
	TimerMinHold          Timer = "min_hold"
	TimerOverride         Timer = "override"
	TimerMaintenanceEnd   Timer = "maintenance_end"
	TimerMaintenanceBegin Timer = "maintenance_begin"
	TimerSlowStart        Timer = "slow_start"
	TimerRemovalDelay     Timer = "removal_delay"
)

var timerTexts = map[Timer]string{
	TimerMinHold:          "checks pass, and min_hold is over",
	TimerOverride:         "an override expired",
	TimerMaintenanceEnd:   "maintenance ended",
	TimerMaintenanceBegin: "maintenance began",
	TimerSlowStart:        "slow start ended",
	TimerRemovalDelay:     "the delay before the removal ended",
}

// Text says in a few words what the timer has done. It is empty for a timer that this version does not know.
func (t Timer) Text() string { return timerTexts[t] }

// timerBetween returns the timer that explains the difference between two picks, or "". It prefers an endpoint that has
// joined or left the answer, because several timers can end at the same moment.
func timerBetween(before, after *selection.FamilyPick) Timer {
	var unmoved Timer
	present := after.Index()
	for i := range before.Candidates {
		old := &before.Candidates[i]
		now := present.Find(old.Address)
		timer := timerOf(old, now)
		moved := old.Serves() != (now != nil && now.Serves())
		if timer != "" && moved {
			return timer
		}
		if unmoved == "" && now != nil {
			unmoved = timer
		}
	}
	return unmoved
}

// timerOf returns the timer that has begun or ceased to apply to an endpoint. now is nil if the endpoint is gone.
func timerOf(old, now *selection.Candidate) Timer {
	switch {
	case !old.Until.IsZero() && (now == nil || !now.Serves()):
		return TimerRemovalDelay
	case now == nil, now.Cause == old.Cause:
		return ""
	case now.Cause == selection.CauseMaintenance:
		return TimerMaintenanceBegin
	}
	switch old.Cause {
	case selection.CauseDelayed, selection.CauseDelayIgnored:
		return TimerMinHold
	case selection.CauseMaintenance:
		return TimerMaintenanceEnd
	case selection.CauseDrained, selection.CauseForcedDown, selection.CauseForcedUp:
		return TimerOverride
	case selection.CauseHandingBack:
		return TimerSlowStart
	}
	return ""
}
