package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// troubleRow says how a trouble counts when it becomes a problem of the kind node.
type troubleRow struct {
	level    problem.Level
	scope    troubleScope
	patience time.Duration // as Kind.Patience
}

// unknownTrouble is the row for a kind that only another release knows. It warns too much rather than too little.
var unknownTrouble = troubleRow{problem.LevelWarning, harmsAll, problem.DoubtPatience}

// troubleRows has every kind of trouble that is not in troublesShownAs.
var troubleRows = map[rota.TroubleKind]troubleRow{
	rota.TroubleTiedVotes:    {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleMissingVotes: {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleTwoClusters:  {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleStillAlone:   {problem.LevelWarning, harmsAll, 0}, // a note until it is overdue; see markAsWait
	rota.TroubleUnfitLeader:  {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleOrderDropped: {problem.LevelWarning, harmsAll, problem.DoubtPatience},

	rota.TroubleSilent: {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleStale:  {problem.LevelWarning, harmsNone, problem.DoubtPatience},

	rota.TroubleWasCutOff:         {problem.LevelWarning, harmsNone, 0}, // only receivers hear of it, when it is over
	rota.TroubleProbesLate:        {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleDuplicateReporter: {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleHealthd:           {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleSiteVantages:      {problem.LevelNote, harmsNone, problem.DoubtPatience},
	rota.TroubleClock:             {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleWallClock:         {problem.LevelWarning, harmsAll, problem.DoubtPatience},

	rota.TroubleNotAdded:       {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleJoinFailed:     {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleAwaitsVote:     {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleForeignCluster: {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleDuplicateID:    {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleMemberData:     {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleMissingEvents:  {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleOlderNode:      {problem.LevelWarning, harmsAll, problem.DoubtPatience},

	rota.TroubleEventLog:     {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleStateFile:    {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleIdentityFile: {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleSnapshot:     {problem.LevelWarning, harmsNone, problem.DoubtPatience}, // a disk that fills up becomes the trouble event_log
	rota.TroubleDamagedFile:  {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleLogFile:      {problem.LevelWarning, harmsNone, problem.DoubtPatience},

	rota.TroubleConfigRefused:        {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleConfigIncludeMissing: {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleConfigNeedsRestart:   {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleConfigPartial:        {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleConfigDiffers:        {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleAddedMisfits:         {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},

	rota.TroubleNodeCertificate:     {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleCertificateFiles:    {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleCAFiles:             {problem.LevelWarning, harmsNone, problem.DoubtPatience}, // only nodes and agents that want to join need them
	rota.TroubleCAReplaced:          {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleCAChange:            {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleCAChangeInterrupted: {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleACMENoCertificate:   {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleACMERenewal:         {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleAPICertificate:      {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleAPIListen:           {problem.LevelWarning, harmsNone, problem.DoubtPatience},
	rota.TroubleReceiver:            {problem.LevelWarning, harmsNone, problem.DoubtPatience},

	rota.TroubleDNSAddressAbsent: {problem.LevelWarning, harmsOwnNameServer, problem.DoubtPatience},
	rota.TroubleStrictCatchingUp: {problem.LevelNote, harmsNone, problem.DoubtPatience},
	rota.TroubleStrictUnknown:    {problem.LevelOutage, harmsConcerned, 0}, // the node reports it only after an ordinary start would be over
	rota.TroubleZonesRefused:     {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleZoneDiffers:      {problem.LevelWarning, harmsOwnNameServer, problem.DoubtPatience}, // likewise
	rota.TroubleTransfersHeld:    {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},
	rota.TroubleDNSSECKeyFile:    {problem.LevelWarning, harmsSignedZones, problem.DoubtPatience},
	rota.TroubleDNSSECKeyMissing: {problem.LevelWarning, harmsSignedZones, problem.DoubtPatience},
	rota.TroubleSignatures:       {problem.LevelWarning, harmsSignedZones, problem.DoubtPatience},
	rota.TroubleGeoIP:            {problem.LevelNote, harmsNone, problem.DoubtPatience},

	rota.TroubleCannotWrite:      {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},
	rota.TroublePublisherMissing: {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},
	rota.TroublePublisherDiffers: {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},

	rota.TroubleOverwritten: {problem.LevelWarning, harmsNone, problem.DoubtPatience},

	rota.TroubleAliasesDown:       {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},
	rota.TroubleLookupFailed:      {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},
	rota.TroubleUnusableAddresses: {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},
	rota.TroubleTargetFiles:       {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},
	rota.TroubleUnusedTargets:     {problem.LevelWarning, harmsNone, problem.DoubtPatience}, // another definition of each name is in force
	rota.TroubleSourceDiffers:     {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},

	rota.TroubleKubernetesAccess:     {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleKubernetesUnreadable: {problem.LevelWarning, harmsConcerned, problem.DoubtPatience},
	rota.TroubleKubernetesNamesTaken: {problem.LevelWarning, harmsNone, problem.DoubtPatience}, // the objects get no service, and the owner of each name is not disturbed
	rota.TroubleLease:                {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleLeadFailed:           {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleStateUnreadable:      {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleStateNotStored:       {problem.LevelWarning, harmsAll, problem.DoubtPatience},
	rota.TroubleStateTooLarge:        {problem.LevelWarning, harmsAll, problem.DoubtPatience},
}

// troublesShownAs has the troubles that become problems of another kind, and so have that kind's row in kinds.
var troublesShownAs = map[rota.TroubleKind]problem.Kind{
	rota.TroubleUndecided:            problem.KindUndecided,
	rota.TroubleNoQuorum:             problem.KindUndecided,
	rota.TroubleFrozen:               problem.KindFrozen,
	rota.TroubleAbstains:             problem.KindSilent,
	rota.TroubleDead:                 problem.KindDead,
	rota.TroubleLeaderCannotWrite:    problem.KindFailing,
	rota.TroubleLeaderLacksPublisher: problem.KindFailing,
}

func troubleRowOf(kind rota.TroubleKind) troubleRow { return cmp.Or(troubleRows[kind], unknownTrouble) }

// A problem changes the level only of the names that it can harm. The level of the whole node counts every problem.

// troubleScope says which names a trouble of the answering node can harm. A trouble of another node harms none, because the
// remaining nodes do its work.
type troubleScope int

const (
	harmsAll           troubleScope = iota // the node probes, decides and writes for every name
	harmsNone                              // checks, decisions and answers work as before
	harmsOwnNameServer                     // the names that rota's own name server answers
	harmsSignedZones                       // those of them that are in a zone with DNSSEC
	harmsConcerned                         // the names that follow from rota.Trouble.Concerns
)

// maxHarmedServices limits the services that a trouble names, because brief lists show each of them. A trouble with
// more services counts for all.
const maxHarmedServices = 1000

// setHarm sets the scope of a problem to the names that a trouble of this node can harm.
func setHarm(p *problem.Problem, st *state.State, t rota.Trouble) {
	p.Scope = problem.ScopeAll
	switch troubleRowOf(t.Kind).scope {
	case harmsNone:
		p.Scope = problem.ScopeCluster
	case harmsOwnNameServer:
		p.Scope, p.Publisher = problem.ScopePublisher, rota.Embedded
	case harmsSignedZones:
		p.Scope, p.Publisher = problem.ScopePublisher, rota.Embedded
		for _, z := range st.Revision().Signed() {
			p.Zones = append(p.Zones, z.Name.Short())
		}
	case harmsConcerned:
		if t.Concerns != nil {
			setConcerned(p, st, t.Concerns)
		}
	}
}

func setConcerned(p *problem.Problem, st *state.State, c *rota.Concerned) {
	if c.Publisher != "" {
		p.Scope, p.Publisher, p.Zones = problem.ScopePublisher, c.Publisher, rota.ShortNames(c.Zones)
		return
	}
	switch names := concernedServices(st, c); {
	case len(names) == 0: // for example, a source that has not found a service yet
		p.Scope = problem.ScopeCluster
	case len(names) <= maxHarmedServices:
		p.Scope, p.Services = problem.ScopeServices, humanize.Distinct(rota.ShortNames(names))
	}
}

// concernedServices returns the services that a trouble names, that its source has found, or that use its host names.
// It stops soon after maxHarmedServices.
func concernedServices(st *state.State, c *rota.Concerned) (names []rota.Name) {
	add := func(n rota.Name) {
		if len(names) <= maxHarmedServices && st.ServiceList().Has(n) {
			names = append(names, n)
		}
	}
	for _, n := range c.Services {
		add(n)
	}
	for _, found := range st.Catalog().Discovered() {
		if found.Source == c.Source {
			add(found.Service.Name)
		}
	}
	if len(c.HostNames) == 0 {
		return names
	}
	isConcerned := func(e rota.Endpoint) bool { return slices.Contains(c.HostNames, e.Name) }
	for svc := range st.ServiceList().Like(func(svc *rota.Service) bool { return slices.ContainsFunc(svc.ByName, isConcerned) }) {
		if add(svc.Name); len(names) > maxHarmedServices {
			break
		}
	}
	return names
}

// The troubles are part of a node's health, which must also pass a network that loses large packets.
const (
	maxWriteTroubles = 3
	maxSubjectBytes  = 200
)

// leaderTroubleKinds has the kinds that LeaderTroubles returns.
var leaderTroubleKinds = []rota.TroubleKind{
	rota.TroubleNoQuorum, rota.TroubleTiedVotes, rota.TroubleOverwritten, rota.TroubleDead,
	rota.TroubleLeaderCannotWrite, rota.TroubleLeaderLacksPublisher,
}

// LeaderTroubles returns what only the leader can know and the other nodes must not deny: that too few vantages vote,
// that votes are tied, that another DNS keeps a dead address or has another writer, and that a publisher cannot write.
// They are for ClusterHealth.Others of those nodes, whose alerts and metrics must not depend on LeaderFacts. It is cheap while nothing is wrong.
func (v *View) LeaderTroubles() []rota.Trouble {
	if !v.HasAllReports {
		return nil
	}
	var out []rota.Trouble
	in := v.situation()
	if found := in.vantageProblems(); len(found) > 0 && found[0].Kind == problem.KindUndecided {
		votes := votesText(&in.vantages, "but")
		out = append(out, rota.Troublef(rota.TroubleNoQuorum, "%s: too few vantages vote; %s", rota.NothingDecided, votes))
	}
	if v.anyVoteAgainstUp() {
		if ties := in.tieProblems(ServicesAmong(v.State, v.disputedServices())); len(ties) > 0 {
			out = append(out, rota.Trouble{Kind: rota.TroubleTiedVotes, Cause: strings.TrimSuffix(ties[0].Complete().Cause, ".")})
		}
	}
	out = append(out, in.foreignTroubles()...)
	stopped := func(p PublisherStatus) bool {
		return slices.ContainsFunc(p.Zones, func(z PublishedZone) bool { return z.Drift+len(z.Held) > 0 || z.State == ZoneFailing })
	}
	if !slices.ContainsFunc(v.Publishers, stopped) {
		return out
	}
	return slices.Concat(out, in.deadTroubles(), v.writeTroubles())
}

// deadTroubles returns one trouble if other DNS keep dead addresses. Its text describes the first problem, and its
// subject names the first services of all.
func (in *situation) deadTroubles() []rota.Trouble {
	found := immutable.Filter(in.serviceProblems(in.classes()), func(f Finding) bool { return f.inDNS })
	if len(found) == 0 {
		return nil
	}
	var names []string
	for i := range found {
		names = append(names, found[i].Named()...)
	}
	services, namesAll := subjectOf(names)
	p := found[0].Complete()
	reason := p.Subject + ": " + strings.TrimSuffix(p.Effect, ".")
	return []rota.Trouble{{
		Kind:    rota.TroubleDead,
		Subject: services,
		Cause:   "clients get a dead address: " + reason + ";",
		Advice:  "on this node, " + NextText(p.Next, p.Ends),
		Facts:   rota.TroubleFacts{Reason: reason, Command: p.Next, Ends: p.Ends, NamesAll: namesAll},
	}}
}

// subjectOf returns as many names as fit into the subject of a trouble, and whether these are all.
func subjectOf(names []string) (subject string, hasAll bool) {
	hasAll = true
	for _, name := range names {
		if len(subject)+len(name) <= maxSubjectBytes {
			subject += name + " "
		} else {
			hasAll = false
		}
	}
	return strings.TrimSpace(subject), hasAll
}

// writeTroubles returns a trouble for each of the first publishers that cannot write a whole zone. Its subject is the
// publisher, followed by the first failing zones unless several zones fail and none works.
func (v *View) writeTroubles() []rota.Trouble {
	var out []rota.Trouble
	for _, p := range v.Publishers {
		failing := immutable.Filter(p.Zones, func(z PublishedZone) bool { return z.State == ZoneFailing && len(z.Names) == 0 })
		if len(failing) == 0 || len(out) == maxWriteTroubles {
			continue
		}
		z := &failing[0]
		why := text.CleanReason("%s", strings.TrimPrefix(z.Error, shortName(z.Zone)+": "))
		t := rota.Trouble{Kind: rota.TroubleLeaderCannotWrite, Subject: p.Publisher}
		t.Cause = "rota cannot write to " + p.Publisher + ": " + why
		t.Facts = rota.TroubleFacts{Publisher: p.Publisher, Reason: why}
		if z.Code == codeMissing {
			t.Kind = rota.TroubleLeaderLacksPublisher
		}
		if len(failing) == 1 || len(failing) < len(p.Zones) {
			t.Subject += zonesForSubject(failing)
		}
		out = append(out, t)
	}
	return out
}

// zonesForSubject returns as many zones as fit into a subject, each after a space.
func zonesForSubject(zones []PublishedZone) (names string) {
	for _, z := range zones {
		if z.Zone != "" && (names == "" || len(names)+len(z.Zone) <= maxSubjectBytes) {
			names += " " + z.Zone.Short()
		}
	}
	return names
}

// failingZones returns the zones that a trouble of writeTroubles names. None means all zones of the publisher.
func failingZones(t rota.Trouble) []string {
	return strings.Fields(strings.TrimPrefix(t.Subject, t.Facts.Publisher))
}

// deadAtLeader returns the problem for a trouble of deadTroubles, in words for another node.
func deadAtLeader(leader string, t rota.Trouble) problem.Problem {
	p := problem.Problem{Kind: problem.KindDead, Scope: problem.ScopePublisher, Subject: "the leader " + leader, Node: leader}
	p.Services = strings.Fields(t.Subject)
	if t.Facts.NamesAll {
		p.Scope = problem.ScopeServices
	}
	p.AddEffect(t.Facts.Reason + "; on " + leader + ", " + NextText(t.Facts.Command, t.Facts.Ends) + ".")
	return p
}

// failingAtLeader returns the problem for a trouble of writeTroubles. It has the same kind, subject and level as on the
// leader.
func (v *View) failingAtLeader(leader string, t rota.Trouble) problem.Problem {
	publisher := t.Facts.Publisher
	p := problem.Problem{Kind: problem.KindFailing, Subject: t.Subject, Publisher: publisher, Node: leader, Next: "rota cluster status"}
	affected := "this DNS"
	if zones := failingZones(t); len(zones) > 0 {
		p.Zones = zones
		affected = humanize.Names(p.Zones, 3) + " in this DNS"
	}
	if len(p.Zones) == 1 {
		p.Zone = p.Zones[0]
	}
	p.AddCause("It cannot write: " + strings.TrimSuffix(t.Facts.Reason, ".") + ".")
	p.AddEffect("No failover reaches " + affected + " while the leader " + leader + " cannot write.")
	if t.Kind == rota.TroubleLeaderLacksPublisher && v.Publishers.Has(publisher) {
		p.AddAdvice("The file of " + v.node + " has the publisher.")
	}
	return p
}

// aboutFailingZones returns the Finding.About that failingProblem would give to the zones of p, so that earlier alerts
// about these zones stay open. A problem without zones concerns all zones of its publisher.
func (v *View) aboutFailingZones(p *problem.Problem) (about []string) {
	for _, zone := range p.Zones {
		about = append(about, p.Publisher+" "+zone)
	}
	if len(about) > 0 {
		return about
	}
	for _, z := range v.Publishers.zonesOf(p.Publisher) {
		if z.Zone != "" {
			about = append(about, p.Publisher+" "+z.Zone.Short())
		}
	}
	return about
}
