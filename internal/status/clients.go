package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// This file judges what the clients of a name get. It uses two facts: which addresses the DNS gives now, and whether
// each of these addresses works. The word for the name, its recorded history, and the levels and messages of its
// endpoints' problems follow from the result. An incident takes its level from the problems, but derives its impact from
// the times of the failover. Answers in the caches of resolvers are no part of the result.

// Served is what the clients of a name get: the worst result of its address families and places.
type Served struct {
	Gets    problem.Gets `json:"gets" enum:"planned,unknown,fewer,standby,some_dead,nothing" doc:"planned: every address works, and only people or the configuration have left any out; unknown: there is no verdict; fewer: a failure has removed some of the preferred endpoints; standby: a failure, or the hold after it, has moved clients to other endpoints; some_dead: dead addresses beside working ones; nothing: no address works, the answer is empty or the fallback, or the zone does not resolve."`
	Family  string       `json:"family,omitempty" enum:"IPv4,IPv6" doc:"The address family, if the other family is better off."`
	Place   string       `json:"place,omitempty" doc:"The clients, in words for people, if the clients of other places are better off."`
	Read    bool         `json:"read" doc:"This node answers the name itself, or has read every DNS. Otherwise the value judges the answer that rota wants."`
	Since   time.Time    `json:"since,omitzero"`
	Cause   []string     `json:"cause,omitempty" doc:"The endpoints whose failure is the cause, at most 100."`
	Drained []string     `json:"drained,omitempty" doc:"Endpoints that are drained, but work and serve because no other endpoint is left. Do not stop them. At most 100."`
	TTL     uint32       `json:"ttl" doc:"Of the answer, in seconds. Another program may have written a longer TTL than the service has."`
}

// IsLastResort reports whether clients are served, but only because rota uses endpoints that are drained.
func (s *Served) IsLastResort() bool { return len(s.Drained) > 0 && !s.Gets.IsOutage() }

// failsForAll reports whether no client gets an address that works.
func (s *Served) failsForAll() bool {
	return s.Gets == problem.GetsNothing && s.Family == "" && s.Place == ""
}

// IsOnStandby reports whether the clients of all places have failed over to a standby that is meant to serve.
func (s *Served) IsOnStandby() bool {
	return s.Gets == problem.GetsStandby && s.Place == "" && !s.IsLastResort()
}

// Served returns what the clients of a service get from its own records. ServiceView.Served also considers whether the
// zone resolves.
func (v *View) Served(svc *rota.Service) Served {
	t := v.examine(&serviceClass{Service: svc})
	return v.withReading(&t, v.isWritten(svc))
}

// withReading completes the value with the fields that differ within a serviceClass. written is as isWritten returns it.
func (v *View) withReading(t *serviceTrouble, written bool) Served {
	s := t.served
	s.Read = t.isRead(written)
	s.TTL = v.answerTTL(t.Service)
	return v.withNodeFaults(t.Service, s)
}

// isRead is Served.Read without regard to the faults of nodes.
func (t *serviceTrouble) isRead(written bool) bool { return written || t.isFromReading() }

// withNodeFaults adds what a node's name server does differently from the state. That node's own problem already has
// the level outage, so the problems of the service keep their levels.
func (v *View) withNodeFaults(svc *rota.Service, s Served) Served {
	gets, found := v.NodeFaults()[svc.Name]
	if !found || !slices.Contains(svc.Publish, rota.Embedded) {
		return s
	}
	if len(svc.Publish) > 1 {
		gets = problem.GetsSomeDead
	}
	if gets.Compare(s.Gets) >= 0 {
		return s
	}
	return Served{Gets: gets, Read: true, Drained: s.Drained, TTL: s.TTL}
}

// NodeFaults returns the names whose clients fail at a node's name server, whatever rota has chosen. They get
// GetsNothing if this node answers SERVFAIL for longer than a start takes, and GetsSomeDead if another node is frozen
// with a dead address. The result must not be changed.
func (v *evidence) NodeFaults() map[rota.Name]problem.Gets { return v.nodeFaults }

// readNodeFaults collects what the troubles of the nodes say about the answers of their name servers.
func (v *evidence) readNodeFaults(troubles []rota.Trouble) {
	v.nodeFaults, v.withheld = map[rota.Name]problem.Gets{}, map[rota.Name]bool{}
	for _, t := range troubles {
		isStrict := t.Kind == rota.TroubleStrictUnknown || t.Kind == rota.TroubleStrictCatchingUp
		switch {
		case t.Kind == rota.TroubleFrozen:
			v.frozenNodes = append(v.frozenNodes, t.Node)
			for name := range strings.FieldsSeq(t.Subject) {
				n := rota.Name(name + ".")
				v.nodeFaults[n] = cmp.Or(v.nodeFaults[n], problem.GetsSomeDead)
			}
		case t.Kind == rota.TroubleDead:
			v.deadInDNS = &t
		case troublesShownAs[t.Kind] == problem.KindFailing:
			v.failedWrites = append(v.failedWrites, t)
		case isStrict && t.Concerns != nil: // only this node's own troubles have Concerns
			for _, n := range t.Concerns.Services {
				v.withheld[n] = true
				if t.Kind == rota.TroubleStrictUnknown {
					v.nodeFaults[n] = problem.GetsNothing
				}
			}
		}
	}
}

// Outcome is what the history records of a service.
type Outcome struct {
	Status  selection.ServiceState // as in ServiceView; empty: the service has no answer yet
	AnyUp   bool                   // an endpoint passes its checks
	Fails   bool                   // requests of clients fail
	Settled bool                   // the passing of time alone does not change Fails
}

// Outcome judges a service as Served does. It is cheap while all endpoints are up.
func (v *View) Outcome(svc *rota.Service) Outcome {
	sel := v.State.Selection(svc.Name)
	if sel == nil {
		return Outcome{Settled: true}
	}
	word, health, _ := countService(v.State, svc, sel, v.Now)
	out := Outcome{Status: word, AnyUp: health.Up > 0, Settled: true}
	wasDown := func(m selection.Candidate) bool { return m.Health == rota.Down }
	isFrozenInFailure := v.State.Frozen() != nil && slices.ContainsFunc(sel.Candidates(), wasDown)
	if health.Up == health.Total() && !isFrozenInFailure && !sel.HasPanicMode() && v.nodeFaults[svc.Name] == "" {
		return out
	}
	t := v.examine(&serviceClass{Service: svc})
	served := v.withReading(&t, v.isWritten(svc))
	out.Status, out.Fails = v.statusWord(&t, &served, word, health), served.Gets.IsOutage()
	out.Settled = out.Fails || served.Read || v.Now.Sub(rota.Later(sel.At, t.since)) >= problem.PassingFor
	return out
}

// isFromReading reports whether the value rests on records that this node has read, and that differ from rota's answer.
func (t *serviceTrouble) isFromReading() bool { return t.allStalled || t.dead != nil && t.dead.seen }

// answerTTL returns the longest TTL that a DNS gives the records of a service.
func (v *View) answerTTL(svc *rota.Service) uint32 {
	ttl := svc.TTL
	for _, publisher := range svc.Publish {
		for _, set := range v.Publishers.zoneOf(publisher, svc).recordsOf(svc.Name) {
			if isAnswerType(set.Type) {
				ttl = max(ttl, set.TTL)
			}
		}
	}
	return ttl
}

func isAnswerType(t rota.Type) bool {
	return t == rota.TypeA || t == rota.TypeAAAA || t == rota.TypeCNAME
}

// givenAnswer has the endpoints that clients get, by whether they work.
type givenAnswer struct {
	working, dead, unjudged []*rota.Endpoint

	drained []*rota.Endpoint // of working: the last resort
	lost    []*rota.Endpoint // not given, because of a failure or the hold after it
}

// judgeServed sets what the clients of an examined service get, without the fields of withReading.
func (v *View) judgeServed(t *serviceTrouble) {
	if t.sel == nil {
		t.served = Served{Gets: problem.GetsUnknown}
		return
	}
	if t.isWhollyUp() {
		t.served = Served{Gets: problem.GetsPlanned, Since: t.sel.At}
		return
	}
	a := v.givenAnswer(t)
	t.hasOnlyUncheckedLeft = t.onlyUncheckedAreLeft(&a)
	s := Served{Since: t.sel.At, Drained: firstAddresses(a.drained)}
	s.Gets, s.Family, s.Place = v.classify(t, &a)
	switch {
	case t.dead != nil:
		s.Cause, s.Since = firstAddresses(a.dead), t.dead.since
	case s.Gets.IsOutage():
		s.Cause, s.Since = firstAddresses(t.failing), cmp.Or(t.since, t.sel.At)
	case s.Gets == problem.GetsStandby || s.Gets == problem.GetsFewer:
		s.Cause = firstAddresses(a.lost)
	}
	t.served = s
}

// isWhollyUp is the quick path: all endpoints are up, and no earlier failure keeps any of them out.
func (t *serviceTrouble) isWhollyUp() bool {
	if t.up == 0 || t.up < len(t.Endpoints) || t.dead != nil || t.sel.FailedOverTo() != 0 || t.sel.Panic() != nil {
		return false
	}
	isKeptOut := func(m selection.Candidate) bool { return m.Cause.Origin() == selection.ByHealth }
	return !slices.ContainsFunc(t.sel.V4.Candidates, isKeptOut) && !slices.ContainsFunc(t.sel.V6.Candidates, isKeptOut)
}

// givenAnswer sorts the endpoints of a service by whether clients get them, and whether they work.
func (v *View) givenAnswer(t *serviceTrouble) (a givenAnswer) {
	stalled, allStalled := v.stalledOutlets(t)
	t.allStalled = allStalled
	isDead := map[*rota.Endpoint]bool{}
	for _, f := range cmp.Or(t.dead, &deadAnswer{}).failures {
		isDead[f.Endpoint] = true
	}
	isFailing := map[*rota.Endpoint]bool{}
	for _, e := range t.failing {
		isFailing[e] = true
	}
	inPanic := t.sel.Panic() != nil
	for i := range t.Endpoints {
		e := &t.Endpoints[i]
		m := t.sel.Candidate(e.Address)
		if m == nil {
			continue
		}
		isKept := slices.ContainsFunc(stalled, func(o outlet) bool { return o.hasRecordOf(m) })
		isGiven := isKept || m.Serves() && !allStalled
		isOut, health := v.isTakenOut(t.Name, e), m.Health
		if v.State.Frozen() != nil {
			health = v.State.PresentHealth(t.Name, e, health)
		}
		switch {
		case isDead[e]:
			a.dead = append(a.dead, e)
		case !m.Serves() && aliasServes(t.sel, m.Alias): // clients get the alias, which another address keeps alive
		case !isGiven:
			isAfterFailure := isFailing[e] || !isOut && (isHeldAfterFailure(m) || m.Cause == selection.CauseDisputed || isUnrouted(e, m))
			awaitsPerson := !isPlaced(t.Service) && e.Priority < t.sel.Family(rota.AddressType(e.Address)).FailedOverTo
			awaitsThaw := !isOut && m.Health == rota.Down && health == rota.Up
			t.hasRecoveredEndpoint = t.hasRecoveredEndpoint || awaitsThaw
			if isAfterFailure || awaitsPerson || awaitsThaw {
				a.lost = append(a.lost, e)
			}
		case health == rota.Down && m.Serves() && inPanic && !v.isBehindBrokenLine(t.Service, e):
			a.dead = append(a.dead, e) // although no DNS has it yet, or no vote confirms the verdict
		case health == rota.Down, health == rota.Unknown:
			a.unjudged = append(a.unjudged, e)
		default:
			a.working = append(a.working, e)
			if inPanic && m.Serves() && (isOut || health == rota.Draining) {
				a.drained = append(a.drained, e)
			}
		}
	}
	return a
}

// stalledOutlets returns the outlets that will not follow rota's answer within seconds, so that their last reading says
// what clients get. All other outlets count as having the answer. So does a reading without any endpoint, because rota
// cannot judge its records.
func (v *View) stalledOutlets(t *serviceTrouble) (stalled []outlet, all bool) {
	outlets := v.outlets(t.Service)
	for _, o := range outlets {
		if !o.known || o.lags != "" {
			continue
		}
		_, passing := v.keeperInDNS(t.Service, &o)
		if !passing && slices.ContainsFunc(t.sel.Candidates(), func(m selection.Candidate) bool { return o.hasRecordOf(&m) }) {
			stalled = append(stalled, o)
		}
	}
	return stalled, len(stalled) > 0 && len(stalled) == len(outlets)
}

// isTakenOut reports whether a person or the configuration keeps an endpoint from serving.
func (v *evidence) isTakenOut(n rota.Name, e *rota.Endpoint) bool {
	o := v.State.Override(rota.EndpointID{Service: n, Address: e.Address})
	return v.State.IsActive(o, v.Now) && o.Action != rota.ActionForceUp
}

// isHeldAfterFailure reports whether min_hold keeps out an endpoint that has failed, rather than announced a drain.
func isHeldAfterFailure(m *selection.Candidate) bool {
	return m.Cause == selection.CauseDelayed && m.Left.Sub(m.Fell) < FailoverAfter
}

// classify returns the worst that any clients get. It names their address family or place if other clients are better off.
func (v *View) classify(t *serviceTrouble, a *givenAnswer) (gets problem.Gets, family, place string) {
	usable := slices.Concat(a.working, a.unjudged)
	isUndecided := t.sel.WarmingUp() || len(t.sel.Replaced()) > 0 || !t.sel.DisabledSince.IsZero()
	switch lostFamily := cmp.Or(t.sel.LostFamily(), familyWithout(usable, a.dead)); {
	case len(usable)+len(a.dead) == 0 && isUndecided && len(t.Endpoints) > 0:
		return problem.GetsUnknown, "", ""
	case len(usable) == 0:
		return problem.GetsNothing, "", ""
	case lostFamily != "":
		return problem.GetsNothing, lostFamily, ""
	case t.panicked.who != "" && !anyServes(t.panicked.sel, usable):
		return problem.GetsNothing, "", t.panicked.who
	case len(a.dead) > 0:
		return problem.GetsSomeDead, "", t.panicked.who
	case len(a.lost) > 0 && len(a.drained) > 0, servesInPlaceOf(t.sel, usable, a.lost):
		return problem.GetsStandby, "", ""
	}
	if sites := v.leftSites(t, usable, a.lost); sites != "" {
		return problem.GetsStandby, "", sites
	}
	switch {
	case includesPreferred(a.lost, usable):
		return problem.GetsFewer, "", ""
	case len(a.unjudged) > 0:
		return problem.GetsUnknown, "", ""
	}
	return problem.GetsPlanned, "", ""
}

// familyWithout returns the address family that has dead addresses and no usable address, or "".
func familyWithout(usable, dead []*rota.Endpoint) string {
	for _, t := range rota.AddressTypes {
		isOfFamily := func(e *rota.Endpoint) bool { return !e.Alias && rota.AddressType(e.Address) == t }
		if slices.ContainsFunc(dead, isOfFamily) && !slices.ContainsFunc(usable, isOfFamily) {
			return rota.FamilyName(t)
		}
	}
	return ""
}

func anyServes(sel *selection.Selection, endpoints []*rota.Endpoint) bool {
	return slices.ContainsFunc(endpoints, func(e *rota.Endpoint) bool {
		m := sel.Candidate(e.Address)
		return m != nil && m.Serves()
	})
}

// preference orders endpoints as the selection does, the preferred first: by priority, and then spares of weight 0 last.
func preference(a, b *rota.Endpoint) int {
	return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(rota.OneIf(a.Weight == 0), rota.OneIf(b.Weight == 0)))
}

// servesInPlaceOf reports whether clients get an endpoint that is less preferred than a lost endpoint of its family.
// The target of a shift does not count, because a person has sent the clients there.
func servesInPlaceOf(sel *selection.Selection, given, lost []*rota.Endpoint) bool {
	for _, t := range rota.AddressTypes {
		isOfFamily := func(e *rota.Endpoint) bool { return e.Alias || rota.AddressType(e.Address) == t }
		lostHere := immutable.Filter(lost, isOfFamily)
		if len(lostHere) == 0 {
			continue
		}
		best := slices.MinFunc(lostHere, preference)
		isStandby := func(e *rota.Endpoint) bool {
			return isOfFamily(e) && preference(e, best) > 0 && sel.Candidate(e.Address).Shift == 0
		}
		if slices.ContainsFunc(given, isStandby) {
			return true
		}
	}
	return false
}

// includesPreferred reports whether one of the lost endpoints would serve beside the given endpoints. A standby would not.
func includesPreferred(lost, given []*rota.Endpoint) bool {
	return len(lost) > 0 && preference(slices.MinFunc(lost, preference), slices.MaxFunc(given, preference)) <= 0
}

// leftSites names the clients that a failure has moved to another site, or returns "".
func (v *View) leftSites(t *serviceTrouble, given, lost []*rota.Endpoint) string {
	if !isPlaced(t.Service) {
		return ""
	}
	serving := map[string]bool{}
	for _, e := range given {
		serving[e.Site] = true
	}
	var left []string
	for _, e := range lost {
		if !serving[e.Site] && !t.sel.Candidate(e.Address).Left.IsZero() {
			left = append(left, e.Site)
		}
	}
	switch {
	case len(left) > 0:
		return "the clients of " + sitesText(siteNames(left))
	case t.sel.FailedOverTo() != 0:
		return "the clients that wait for a failback"
	}
	return ""
}

func firstAddresses(endpoints []*rota.Endpoint) []string {
	if len(endpoints) == 0 {
		return nil
	}
	return addressesOf(endpoints[:min(len(endpoints), rota.MaxAnswer)])
}

// replicas returns the endpoints that are down as expect_up expects, such as the replicas of a database. They stay
// replicas when the primary dies: if one endpoint is missing, only the endpoint that went down last has failed. If no
// endpoint has ever passed, rota cannot tell them apart, and all count as failed. So does a stopped replica.
func replicas(st *state.State, svc *rota.Service, sel *selection.Selection) func(*selection.Candidate) bool {
	expected := st.ExpectationOf(svc, sel)
	missing := expected.Missing()
	if missing == 0 {
		return expected.Down
	}
	var fell []time.Time
	for _, m := range sel.Candidates() {
		if m.Health == rota.Down && !m.New && !expected.Down(&m) {
			fell = append(fell, m.Fell)
		}
	}
	if len(fell) < missing {
		return expected.Down
	}
	slices.SortFunc(fell, time.Time.Compare)
	troubleBegan := fell[len(fell)-missing]
	return func(m *selection.Candidate) bool {
		if m == nil || m.Health != rota.Down || expected.Stopped[m.Address] {
			return false
		}
		hasClients := m.Serves() && sel.Family(rota.AddressType(m.Address)).Mode == selection.ModeKeep
		wasIdleBefore := m.Fell.Before(troubleBegan) && !hasClients
		return expected.Down(m) || m.New || wasIdleBefore
	}
}
