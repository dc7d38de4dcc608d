package selection

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Mode says how one address family of a service got its answer.
type Mode uint8

// The modes. In ModeAbsent and ModeWarmup publishers get no records for the family and do not change the DNS.
const (
	ModeAbsent    Mode = iota // no endpoint of this family can be published
	ModeWarmup                // too few endpoints have a verdict yet
	ModeNormal                // health decides
	ModeKeep                  // panic: the last good answer and all endpoints that are up, or draining if none is up
	ModeAll                   // panic: all endpoints
	ModeFallback              // panic: the service's CNAME
	ModeNone                  // panic: an empty answer, as configured or because only the other family works
	ModeWithdrawn             // the last endpoint of this family was removed from the configuration
)

var modeNames = [...]string{"absent", "warmup", "normal", "panic-keep", "panic-all", "panic-fallback", "panic-none", "withdrawn"}

func (m Mode) String() string { return text.EnumName(modeNames[:], int(m)) }

// Panic reports whether health is ignored.
func (m Mode) Panic() bool { return m >= ModeKeep && m <= ModeNone }

// MarshalText writes the mode in words.
func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText reads a mode in words.
func (m *Mode) UnmarshalText(b []byte) error {
	i, err := text.EnumValue(modeNames[:], string(b))
	*m = Mode(i)
	return err
}

// usesHealth reports whether health decides which endpoints serve.
func (m Mode) usesHealth() bool { return m == ModeNormal || m == ModeNone }

func (m Mode) givesNoAddresses() bool { return m == ModeFallback || m == ModeNone }

// A plan is what chooseMode decides, and what the steps then carry out.
type plan struct {
	mode          Mode
	priorityKnown bool           // This is false without verdicts, if too few endpoints are up, and while recovering.
	choice        priorityChoice // The choice is valid only if priorityKnown is set.

	// The remaining fields are for ModeKeep.
	recovering    bool                  // Enough endpoints are up again, but the panic waits for the other endpoints.
	standbyFailed bool                  // The standby has failed after `rota failover`, and the drained main site works.
	beforeTrouble func(*Candidate) bool // If it is set, this function defines the last good answer.

	othersMayBeReplicas bool // With expect_up, a last resort works, so the endpoints that are down must not join it.
}

// chooseMode decides between a normal answer and a panic. For a normal answer, it also chooses the priority.
func (f *family) chooseMode() Mode {
	if !f.count.anyUpOrDown() {
		return ModeNormal // Without verdicts, all endpoints of the best priority serve.
	}
	choice, found := f.healthyPriority()
	// Drains alone cause no panic, so min_published applies only if an endpoint is down.
	tooFewAreLeft := f.count.down > 0 && f.count.up < f.safety.MinPublished
	if !found || tooFewAreLeft {
		return f.choosePanicMode()
	}
	f.plan.choice = choice
	if f.awaitRecovery() {
		f.plan.recovering = true
		return ModeKeep
	}
	f.plan.priorityKnown = true
	f.noteFailover(choice.priority)
	return ModeNormal
}

// healthyPriority returns the priority that should serve, and false if no priority has enough endpoints up.
func (f *family) healthyPriority() (priorityChoice, bool) {
	if f.joint.choice != nil {
		return *f.joint.choice, true
	}
	return f.chooseAlone()
}

// choosePanicMode applies on_all_down when too few endpoints are up.
func (f *family) choosePanicMode() Mode {
	if f.joint.yieldsToIPv4 {
		return ModeNone
	}
	switch f.safety.OnAllDown {
	case rota.OnAllDownNone:
		if f.count.up > 0 {
			return ModeNormal // The few endpoints that are up serve alone.
		}
		return ModeNone
	case rota.OnAllDownAll:
		f.readmitLastResort()
		return ModeAll
	case rota.OnAllDownFallback:
		if f.joint.fallbackAllowed {
			return ModeFallback
		}
		if f.joint.emptied {
			return ModeNone
		}
	}
	// This is the rule for `on_all_down: keep`, and for a fallback that may not answer.
	return f.keepLastGoodAnswer()
}

// setMode sets the mode, and the time since which the family has been in that mode.
func (p *FamilyPick) setMode(mode Mode, prev *FamilyPick, now time.Time) {
	p.Mode, p.Since = mode, now
	if mode == prev.Mode {
		p.Since = prev.Since
	}
}
