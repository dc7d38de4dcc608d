package rota

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ShiftOrder asks that some endpoints of a service, the target, get a share of its answers.
type ShiftOrder struct {
	Service Name          `json:"service"`
	To      []string      `json:"to,omitempty" doc:"The target: each element is ADDRESS, HOST, site:NAME or label:KEY=VALUE."`
	Percent int           `json:"percent,omitempty" doc:"The share of the answers that the target gets in the end."`
	Over    time.Duration `json:"over_ns,omitempty" doc:"The time in which the share reaches percent. Absent: at once."`
	For     time.Duration `json:"for_ns,omitempty" doc:"The time from the beginning to the end. Absent: no limit."`
	Back    bool          `json:"back,omitempty" doc:"Only in events: the order ends the shift of the service."`
}

// ParsePercent reads a share such as 5%. It requires the sign, because 1 could also mean all clients.
func ParsePercent(text string) (int, error) {
	number, hasSign := strings.CutSuffix(text, "%")
	percent, err := strconv.Atoi(number)
	if !hasSign || err != nil || percent < 1 || percent > 100 {
		return 0, fmt.Errorf("share %q: want a whole percentage from 1%% to 100%%, such as 5%%", text)
	}
	return percent, nil
}

// Validate returns an error if no service could follow the order.
func (o ShiftOrder) Validate() error {
	switch {
	case o.Back:
		return nil
	case len(o.To) == 0:
		return errors.New("a shift needs a target, such as --to site:fra")
	case o.Percent < 1 || o.Percent > 100:
		return errors.New("a shift needs a share from 1% to 100%, such as 5%")
	case min(o.Over, o.For) < 0 || max(o.Over, o.For) > MaxOverride:
		return errors.New("--over and --for must be above 0 and at most 366d")
	case o.For != 0 && o.For <= o.Over:
		return &Refusal{Remedy: ShiftForLonger}
	}
	return nil
}

// CheckDNS returns an error if a DNS of the service cannot divide its answers as the order needs it. routes reports
// whether the DNS of a publisher chooses among records by weight or area. zones has the known zones of the publishers.
func (o ShiftOrder) CheckDNS(v *Service, routes func(publisher string) bool, zones []Name, hasSecondaries bool) error {
	if o.Back || o.Percent == 100 && o.Over == 0 { // this only replaces records
		return nil
	}
	refuse := func(why, otherWay string) error {
		cause := fmt.Sprintf("%s, so only all clients of %s can move together", why, v.Name.Short())
		return &Refusal{Cause: cause, Remedy: ShiftAtOnce, Addition: ", or " + otherWay}
	}
	move := "delegate the name to rota's own name server"
	if v.Name == v.Zone || slices.Contains(zones, v.Name) { // the apex of a zone cannot be delegated alone
		move = "move the whole zone to rota's own name server"
	}
	move += ", as docs/guides/publishing.md describes"
	for _, p := range v.Publish {
		switch {
		case p == Embedded && hasSecondaries:
			return refuse("secondary name servers get no weights", "put the name into a zone without `transfer`")
		case p == Embedded:
		case !routes(p):
			return refuse("publisher "+p+" writes no weights", move+" (at Route 53, set `routing: true` instead)")
		case v.IsPlaced():
			return refuse("publisher "+p+" cannot combine weights with `place`", move)
		}
	}
	return nil
}

// Target names the target for people.
func (o ShiftOrder) Target() string { return strings.Join(o.To, ", ") }

// ShiftState says whether a shift runs, or how it has ended.
type ShiftState string

// The states of a shift.
const (
	ShiftRunning  ShiftState = "running"
	ShiftEnded    ShiftState = "ended"    // by a person, after its time, or because only the target is left
	ShiftFailed   ShiftState = "failed"   // a check of the target has failed
	ShiftCanceled ShiftState = "canceled" // an edit or a drain has made it impossible
)

// ClientShift is a ShiftOrder and what has become of it.
type ClientShift struct {
	ShiftOrder
	Author string    `json:"author"`
	Reason string    `json:"reason"`
	Began  time.Time `json:"began"`

	State ShiftState `json:"state" enum:"running,ended,failed,canceled" doc:"ended: as planned, or by a person; failed: a check of the target failed; canceled: an edit or a drain made the shift impossible."`
	Share int        `json:"share" doc:"The percentage that the shift has reached, or had reached when it ended."`

	From     int       `json:"from,omitempty" doc:"Of a gradual shift: the percentage at its beginning."`
	Step     int       `json:"step,omitempty" doc:"Of a gradual shift: how many steps it has taken."`
	NextStep time.Time `json:"next_step,omitzero" doc:"When the share changes next."`

	Ended        time.Time  `json:"ended,omitzero"`
	Why          string     `json:"why,omitempty" doc:"Why it has ended, in words for people."`
	Failed       netip.Addr `json:"failed_endpoint,omitzero" doc:"The endpoint whose check failed."`
	Acknowledged bool       `json:"acknowledged,omitempty" doc:"A person has ended the warning about its end."`
}

// Runs reports whether there is a shift and it has not ended.
func (s *ClientShift) Runs() bool { return s != nil && s.State == ShiftRunning }

// Aborted reports whether there is a shift and rota has ended it early.
func (s *ClientShift) Aborted() bool {
	return s != nil && (s.State == ShiftFailed || s.State == ShiftCanceled)
}

// IsRecent reports whether there is a shift that runs, or that has ended within the last hour.
func (s *ClientShift) IsRecent(now time.Time) bool {
	return s.Runs() || s != nil && now.Sub(s.Ended) < time.Hour
}

// Warns reports whether there is a shift and it is still a problem that rota has ended it early.
func (s *ClientShift) Warns(now time.Time) bool {
	return s.Aborted() && !s.Acknowledged && s.IsRecent(now)
}

// Expires returns when the shift ends as planned, or zero if it has no limit.
func (s *ClientShift) Expires() time.Time {
	if s.For == 0 {
		return time.Time{}
	}
	return s.Began.Add(s.For)
}

// minShiftStep limits how often a gradual shift changes the share, because each step is an event.
const minShiftStep = 2 * time.Second

// steps returns the number of steps of a gradual shift: one for each percent, if there is time for that.
func (s *ClientShift) steps() int {
	distance := max(s.Percent-s.From, s.From-s.Percent)
	return max(1, min(distance, int(s.Over/minShiftStep)))
}

func (s *ClientShift) stepLength() time.Duration { return s.Over / time.Duration(s.steps()) }

// Begin starts the shift. from is the percentage that the target has now.
func (s *ClientShift) Begin(now time.Time, from int) {
	s.State, s.Began, s.Share = ShiftRunning, now, s.Percent
	from = max(from, 1)
	if s.Over > 0 && from != s.Percent {
		s.From, s.Share = from, from
		s.NextStep = now.Add(s.stepLength())
	}
}

// Advance takes one step. Missed steps are not made up for, so the target gets no sudden load after a freeze or after
// a time without a leader.
func (s *ClientShift) Advance(now time.Time) {
	s.Step++
	s.Share = s.From + (s.Percent-s.From)*s.Step/s.steps()
	s.NextStep = s.NextStep.Add(s.stepLength())
	switch {
	case s.Step >= s.steps():
		s.Share, s.NextStep = s.Percent, time.Time{}
	case !s.NextStep.After(now):
		s.NextStep = now.Add(s.stepLength())
	}
}

// LastStep returns when a gradual shift will reach its percentage, or zero if no step is left.
func (s *ClientShift) LastStep() time.Time {
	if s.NextStep.IsZero() {
		return time.Time{}
	}
	return s.NextStep.Add(time.Duration(s.steps()-s.Step-1) * s.stepLength())
}

// Summary says in one clause how far the shift is, or why it has ended.
func (s *ClientShift) Summary() string {
	if s.Runs() {
		return fmt.Sprintf("the shift to %s is at %d %%", s.Target(), s.Share)
	}
	return fmt.Sprintf("the shift to %s ended at %d %%, because %s", s.Target(), s.Share, s.Why)
}
