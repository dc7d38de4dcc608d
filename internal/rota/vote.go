package rota

import "time"

// Streak is the opinion of one vantage on one target, with the results that may change it.
//
// Failures are added up: a single success does not reset them, only OK successes in a row do. So a target that fails every third probe becomes
// down, and one that alternates keeps its status. If the endpoint itself announces draining, or says that it is down, this counts at once.
// Coming back always needs Rise successes, but if the very first probe succeeds, the target is up at once.
// Without new results, the opinion becomes unknown after StaleAfter, or after three intervals if that
// is longer.
type Streak struct {
	Status    Status      `json:"status"`
	Since     time.Time   `json:"since,omitzero"` // of the last change of Status
	Failures  int         `json:"failures"`       // since they were last reset; at most Fall
	Successes int         `json:"successes"`      // in a row; at most the larger of Rise and OK
	Last      Observation `json:"last"`
	Seen      time.Time   `json:"seen,omitzero"` // time of the last observation that was not unknown
}

// StaleAfter is how long an opinion lasts without a result. After that the target is unknown.
const StaleAfter = 45 * time.Second

// Observe returns the streak after one more observation. t.Interval is the present interval of the target, which may be the slow one. An
// unknown observation is stored in Last, and changes nothing else except that an old opinion expires.
func (s Streak) Observe(o Observation, t Timing) Streak {
	s.Last = o
	if o.Status != Unknown {
		s.Seen = o.At
	}
	switch o.Status {
	case Unknown:
		if s.Status != Unknown && o.At.Sub(s.Seen) > max(StaleAfter, 3*t.Interval) {
			s.Status, s.Since, s.Failures, s.Successes = Unknown, o.At, 0, 0
		}
	case Up:
		first := s.Status == Unknown && s.Since.IsZero() && s.Failures+s.Successes == 0
		s.Successes = min(s.Successes+1, max(t.Rise, t.OK))
		if s.Successes >= t.OK {
			s.Failures = 0
		}
		if s.Status != Up && (first || s.Successes >= t.Rise) {
			s.Status, s.Since, s.Failures = Up, o.At, 0
		}
	case Down:
		s.Successes = 0
		s.Failures = min(s.Failures+1, t.Fall)
		if o.Sure {
			s.Failures = t.Fall
		}
		if s.Status != Down && s.Failures >= t.Fall {
			s.Status, s.Since = Down, o.At
		}
	case Draining:
		s.Successes = 0
		if s.Status != Draining {
			s.Status, s.Since, s.Failures = Draining, o.At, 0
		}
	}
	return s
}

// Pending reports whether the opinion may be about to change, so the next probe comes after the fast interval. Unknown observations do not
// cause faster probes.
func (s Streak) Pending(t Timing) bool {
	switch s.Status {
	case Up:
		return s.Failures > 0 && s.Successes < t.OK
	case Down, Draining: // a draining endpoint is expected to fail, so this is not urgent
		return s.Successes > 0
	}
	return s.Failures > 0 || s.Successes > 0 || s.Last.At.IsZero()
}

// Urgent reports whether the next probe comes after the fast interval. A failure of the machine that probes is no reason for that.
func (s Streak) Urgent(t Timing) bool { return s.Pending(t) && s.Last.Status != Unknown }

// ProbesAtOnce returns how many probes of a target may be in flight. After a timeout, those that are still needed for Fall start
// Timing.OverlapInterval apart, also if the one before still waits. Otherwise a silent host would be noticed only after Fall timeouts. A command may fail if it runs twice at once.
func (c *Check) ProbesAtOnce(s Streak) int {
	if s.Last.Status != Down || s.Last.Class != ClassTimeout || !s.Pending(c.Timing) || c.Kind == KindExec {
		return 1
	}
	return max(1, c.Fall-s.Failures)
}

// DetectionTime returns the longest time that probes need to find a silent host down.
func (t Timing) DetectionTime() time.Duration {
	return t.Interval + time.Duration(t.Fall)*t.FastInterval + t.Timeout
}

// OverlapInterval returns the time between the starts of probes that overlap: the fast interval, or less, so that the last one ends within
// Fall × FastInterval + Timeout after the first failed probe began. But it is at least a quarter of the fast interval, so that they never come together: with
// the default timing the last one ends after 6.25 s.
func (t Timing) OverlapInterval() time.Duration {
	left := time.Duration(t.Fall)*t.FastInterval - t.Timeout
	return min(max(left/time.Duration(max(t.Fall-2, 1)), t.FastInterval/4), t.FastInterval)
}

// Slow reports whether the target has been down for SlowAfter without a success, so the next probe comes after the slow interval. It compares
// the times of observations, which have monotonic readings, so a jump of the clock does not matter.
func (s Streak) Slow() bool {
	return s.Status == Down && s.Successes == 0 && s.Last.At.Sub(s.Since) >= SlowAfter
}

// Opinion is the opinion of one vantage on one target. It never changes: a new status, class or reason makes a new Opinion, so equal pointers
// mean that nothing has changed. There may be several for each target, so the small fields are together.
type Opinion struct {
	Target TargetID  `json:"target"`
	Since  time.Time `json:"since,omitzero"`
	Class  Class     `json:"class,omitempty"`
	Reason string    `json:"reason,omitempty"`
	Cause  VoteCause `json:"cause,omitempty"`
	Status Status    `json:"status"`
	Weight uint8     `json:"weight,omitempty"` // percent of its weight that the endpoint asks for, 1 to 100; 0: nothing was said
}

// Next returns the opinion after an observation; the same pointer if nothing in it has changed. The reason is
// that of the observation that changed the status, of the last failure, or of the success that reset the failure count.
// The weight is that of the last success.
func (o *Opinion) Next(was, is Streak) *Opinion {
	seen := is.Last
	next := *o
	next.Status, next.Since = is.Status, is.Since
	switch {
	case is.Status != was.Status,
		seen.Status == Down,
		is.Status == Unknown,
		was.Failures > 0 && is.Failures == 0:
		next.Class, next.Cause, next.Reason = seen.Class, seen.Cause, seen.Reason
	}
	switch {
	case next.Status != Up:
		next.Weight = 0
	case seen.Status == Up:
		next.Weight = RoundWeight(o.Weight, seen.Weight)
	}
	sameFinding := next.Class == o.Class && next.Cause == o.Cause && next.Reason == o.Reason
	if next.Status == o.Status && sameFinding && next.Weight == o.Weight {
		return o
	}
	changed := next // declared here, so that an unchanged opinion needs no memory
	return &changed
}

// weightStep is the step of weights in opinions, in percent. Measured weights always change a little, and each change of a verdict is an
// event.
const weightStep = 5

// RoundWeight rounds a weight in percent to steps of 5. If it differs from the last one by less than a step, it stays the same, so that it
// does not alternate between two steps. 0 means that no weight was reported, and stays 0. Weights above 100 become 100.
func RoundWeight(last, weight uint8) uint8 {
	if weight == 0 {
		return 0
	}
	weight = min(weight, 100)
	if d := int(weight) - int(last); last != 0 && -weightStep < d && d < weightStep {
		return last
	}
	return max((weight+weightStep/2)/weightStep*weightStep, weightStep)
}

// BeforeFirstProbe returns the opinion of a vantage that has not probed a target yet.
func BeforeFirstProbe(id TargetID) *Opinion {
	return &Opinion{Target: id, Cause: CauseNotProbed, Reason: NotProbedReason}
}

// NotProbed reports whether the vantage has not probed the target since it started.
func (o *Opinion) NotProbed() bool { return o.Cause.Has(CauseNotProbed) }

// IsPending reports whether the vantage has not finished its first probes of the target. o may be nil.
func (o *Opinion) IsPending() bool { return o == nil || o.Status == Unknown && o.Since.IsZero() }

// Reasons of opinions that no probe has given.
const (
	NotProbedReason = "not probed yet"
	NotToldReason   = "too many targets have different problems to report every reason"
)

// Vote is the opinion of one vantage in a verdict. If the vantage is silent, its report is too old, or it abstains, the vote is Unknown and
// Cause says which of these holds.
type Vote struct {
	Vantage string    `json:"vantage"`
	Site    string    `json:"site"`
	Status  Status    `json:"status"`
	Cause   VoteCause `json:"cause,omitempty"`
	Class   Class     `json:"class,omitempty"`
	Reason  string    `json:"reason,omitempty"`
	Since   time.Time `json:"since,omitzero"`
	Weight  uint8     `json:"weight,omitempty"` // percent of its weight that the endpoint asks for; 0: nothing was said
}

// IsShared reports whether the vote says down although the target's own probes have not failed Fall times.
func (v Vote) IsShared() bool { return v.Status == Down && v.Cause.Has(CauseFoundByOthers) }
