package selection

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/addrlist"
)

// A family selects among the endpoints of one address family. It lives for one decision.
type family struct {
	// prepare sets these inputs. safety and policy are the settings of the service, adjusted for this decision.
	*Decision
	service *rota.Service
	safety  rota.Safety
	policy  rota.Policy
	prev    previousPick

	// add fills both lists, so that endpoints[i] belongs to candidates[i].
	candidates []Candidate
	endpoints  []*EndpointState
	count      healthCount

	// Each of these values is declared in the file that has its rules.
	hold       failbackHold
	priorities []priorityState
	disputes   disputes
	plan       plan

	facts        facts
	joint        jointDecisions
	nextDecision time.Time
}

// previousPick is the result of the previous decision for a family.
type previousPick struct {
	*FamilyPick
	byAddress addrlist.Index[Candidate]
	noneWasUp bool // The family was in a panic, and no endpoint was up.
}

// facts are what a family finds out about its endpoints before it chooses a mode.
type facts struct {
	unready    map[netip.Addr]bool // These endpoints have no ready pod, or their host name does not resolve.
	checkWorks bool                // Drained endpoints pass the check, so the failures of other endpoints are real.
	replaced   []Candidate         // These endpoints still serve, although an edit has removed them.
	fullShift  *FullShift          // This shift has moved all clients of the family. It may be nil.
}

// jointDecisions are what the chooser decides for a family after it has looked at both families.
type jointDecisions struct {
	choice          *priorityChoice    // Both families use this priority. If it is nil, each family chooses alone.
	fallbackAllowed bool               // The fallback may answer; prepareFallback has the conditions.
	emptied         bool               // This family is dead, and leaves its clients to the other family.
	yieldsToIPv4    bool               // IPv6 is dead, and the IPv4 answer works; leaveOutDeadIPv6 has the conditions.
	standsBy        bool               // With a strict failback, the other family serves from a better priority.
	standbyIsGone   bool               // An edit has removed the last standby of a strict hold.
	preferredHosts  map[rota.Name]bool // The limit prefers these hosts, because the other family answers with them.
}

// prepare sets the inputs of the family.
func (f *family) prepare(c *chooser, prev *FamilyPick) {
	f.Decision, f.service = &c.Decision, c.service
	f.prev = previousPick{FamilyPick: prev, byAddress: prev.Index()}
	f.prev.noneWasUp = prev.Mode.Panic() && !slices.ContainsFunc(prev.Candidates, Candidate.passesChecks)
	f.candidates = make([]Candidate, 0, len(prev.Candidates))
	f.endpoints = make([]*EndpointState, 0, len(prev.Candidates))
	f.adjustSettings()
	f.hold = failbackHold{failback: f.policy.Failback}
}

// adjustSettings copies the settings of the service, and overrules those that do not apply to this decision.
func (f *family) adjustSettings() {
	f.safety, f.policy = f.service.Safety, f.service.Policy
	// A node without a leader may have lost its own network, so it must not remove all addresses from the answer.
	if f.Local && f.safety.OnAllDown != rota.OnAllDownAll && !f.prev.Mode.givesNoAddresses() {
		f.safety.OnAllDown = rota.OnAllDownKeep
	}
	// With expect_up, most endpoints are meant to be down, which is no reason for a panic.
	if f.policy.ExpectUp > 0 {
		f.safety.FailOpenBelow = 0
		f.safety.MinPublished = 1
	}
}

// assess finds out which priorities can serve. On the way, it drops pending, surplus and disputed endpoints.
func (f *family) assess() {
	f.facts.fullShift = f.findFullShift()
	f.dropPending()
	f.dropUnexpected()
	f.assessPriorities()
	f.dropDisputed()
	f.endHoldOnReturn()
	f.keepDrainedStandby()
	f.facts.replaced = f.replacedEndpoints()
}

// selectEndpoints returns the answer of the family, together with what the next decision needs to know.
func (f *family) selectEndpoints() FamilyPick {
	mode := f.decide()
	f.applyLoadShares()
	f.noteRemovals()
	pick := FamilyPick{Mode: mode, Since: f.Now, Candidates: f.candidates, FailedOverTo: f.hold.standby}
	if mode == f.prev.Mode && !f.prev.Since.IsZero() {
		pick.Since = f.prev.Since
	}
	return pick
}

// decide drops the candidates that do not serve, and returns the mode. The special cases come first, and skip the steps.
func (f *family) decide() Mode {
	switch {
	case len(f.candidates) == 0:
		return f.withdraw()
	case f.joint.standsBy:
		return f.standBy()
	case len(f.facts.replaced) > 0:
		return f.serveReplaced()
	case f.allBarred():
		return f.modeWithoutStandby()
	case f.count.allAreLeaving():
		return f.serveLeaving()
	case f.awaitFirstVerdicts():
		return f.warmUp()
	}
	f.plan.mode = f.chooseMode()
	f.runSteps()
	f.noteFailoverInPanic()
	f.delayRemovals()
	return f.plan.mode
}

func (f *family) runSteps() {
	for _, step := range steps {
		if step.drop != nil {
			step.drop(f)
		}
	}
}

// withdraw handles a family without endpoints. It remembers the former addresses, which publishers must remove.
func (f *family) withdraw() Mode {
	if f.prev.Mode == ModeAbsent {
		return ModeAbsent
	}
	f.candidates = slices.Clone(f.prev.Candidates)
	for i := range f.candidates {
		f.candidates[i].drop(StepEligible, CauseRemoved)
	}
	return ModeWithdrawn
}
