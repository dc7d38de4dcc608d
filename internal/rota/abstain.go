package rota

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// AbstainCause is why a vantage abstains. It is a label of a metric.
type AbstainCause string

// The causes.
const (
	AbstainUplink     AbstainCause = "uplink"     // its uplink checks fail
	AbstainResource   AbstainCause = "resource"   // no descriptor, port or memory is left
	AbstainPermission AbstainCause = "permission" // it has lost a permission that probes need
	AbstainUnroutable AbstainCause = "unroutable" // it has no route any more
	AbstainStopped    AbstainCause = "stopped"    // it did not run
	AbstainClock      AbstainCause = "clock"      // its wall clock jumped
)

// AbstainCauses lists them all.
var AbstainCauses = []AbstainCause{AbstainUplink, AbstainResource, AbstainPermission, AbstainUnroutable, AbstainStopped, AbstainClock}

// Abstention says why a vantage abstains. While it abstains, its opinions do not count. The zero value means that it does not.
type Abstention struct {
	Cause AbstainCause
	Text  string // for people
}

// Limits of abstaining.
const (
	AbstainLeast = 5 * time.Second // at least this long, so that it does not begin and end all the time
	abstainMost  = time.Minute     // after a stop, and while it checks again what failed because of itself

	// If the process did not run for this long (it was stopped, or the machine slept), its earlier results do not count any more. Shorter
	// stops happen on every busy machine.
	stopLeast = 5 * time.Second

	// A vantage abstains if at least this many of its targets, and this share, cannot be probed because of a problem on its own machine. It
	// stops abstaining when the share is below half of unableShare.
	unableLeast = 3
	unableShare = 0.5

	// If the wall clock jumps by clockStepLeast or more, valid certificates may look expired, so the vantage abstains for clockStepHold. Then
	// it believes the clock, which may have been corrected by the jump.
	clockStepLeast = time.Hour
	clockStepHold  = 5 * time.Minute

	// unnoticed is how long a fault may have lasted before the vantage notices it. Targets that failed in this time are checked again too.
	unnoticed = 5 * time.Second
)

// UplinkTiming is the timing of uplink checks. One failure counts, so a vantage knows that it is cut off before its opinion on an endpoint changes, which
// takes several.
func UplinkTiming() Timing {
	return Timing{Interval: time.Second, FastInterval: time.Second, Timeout: time.Second, Fall: 1, Rise: 2, OK: 1}
}

// CutOff decides whether a vantage abstains because its uplink checks fail: down of its checks are down, and need must be up. which lists
// those that are down.
func CutOff(down, checks, need int, which string) Abstention {
	if checks-down >= need {
		return Abstention{}
	}
	return Abstention{AbstainUplink, fmt.Sprintf("cut off: %d of its %d uplink checks fail, and %d must succeed: %s", down, checks, need, which)}
}

// CannotProbe decides whether a vantage abstains because it cannot probe some of its targets any more. class is the problem on its own
// machine: ClassResource, ClassPermission or ClassUnroutable. why is the reason of the latest probe. While the problem lasts, the text stays
// the same, although the numbers change with every probe. Missing routes count only if no target is left: a vantage that has lost IPv6 still votes on IPv4.
func CannotProbe(last Abstention, class Class, unable, targets int, why string) Abstention {
	cause := map[Class]AbstainCause{
		ClassResource: AbstainResource, ClassPermission: AbstainPermission, ClassUnroutable: AbstainUnroutable,
	}[class]
	share := float64(unable) / math.Max(float64(targets), 1)
	switch {
	case class == ClassUnroutable && unable < targets:
		return Abstention{}
	case unable > 0 && last.Cause == cause && share >= unableShare/2:
		return last
	case unable < unableLeast || share < unableShare:
		return Abstention{}
	}
	return Abstention{cause, fmt.Sprintf("%d of %d targets cannot be probed from here: %s", unable, targets, why)}
}

// AfterStop decides whether a vantage abstains after its process did not run, and for how long: until it has probed all its targets again.
func AfterStop(stopped time.Duration, targets []Target) (Abstention, time.Duration) {
	if stopped < stopLeast {
		return Abstention{}, 0
	}
	longest := time.Duration(0)
	for _, t := range targets {
		longest = max(longest, t.Check.Interval+t.Check.Timeout)
	}
	text := fmt.Sprintf("it did not run for %v, and first checks all targets again", stopped.Round(100*time.Millisecond))
	return Abstention{AbstainStopped, text}, max(min(longest, abstainMost), AbstainLeast)
}

// AfterClockStep decides whether a vantage abstains after its wall clock jumped, and for how long.
func AfterClockStep(step time.Duration) (Abstention, time.Duration) {
	if step.Abs() < clockStepLeast {
		return Abstention{}, 0
	}
	text := fmt.Sprintf("its wall clock was set by %v, so certificates may look expired that are not", step.Round(time.Second))
	return Abstention{AbstainClock, text}, clockStepHold
}

// Recheck lets a vantage abstain a little longer than its fault lasts: until it has probed again the targets that failed during the fault. The
// zero value is ready to use.
type Recheck struct {
	cause    AbstainCause
	from, to time.Time // of the fault; to is zero while it lasts
}

// Next returns why the vantage abstains now. is says why it abstains without the recheck. leftover reports whether a target is still down
// because of failures between two times. If the fault has just ended, the targets that failed since probe must be probed again soon; otherwise
// probe is the zero time.
func (r *Recheck) Next(now time.Time, is Abstention, leftover func(from, to time.Time) bool) (next Abstention, probe time.Time) {
	switch {
	case slices.Contains([]AbstainCause{AbstainUplink, AbstainStopped, AbstainClock}, is.Cause):
		if r.cause == "" {
			r.from = now.Add(-unnoticed)
		}
		r.cause, r.to = is.Cause, time.Time{}
		return is, probe
	case is.Cause != "" || r.cause == "":
		return is, probe
	case r.to.IsZero():
		r.to, probe = now, r.from
	}
	if now.Sub(r.to) < abstainMost && leftover(r.from, r.to) {
		return Abstention{r.cause, "it first checks again the targets that failed during its own fault"}, probe
	}
	*r = Recheck{}
	return is, probe
}
