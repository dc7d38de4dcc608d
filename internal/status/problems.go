package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// maxProblems limits how many problems are returned. The last one says how many more there are.
const maxProblems = 200

// situation finds the problems of one moment, and puts them into words.
type situation struct {
	state         *state.State
	now           time.Time
	publishers    publishers
	view          *View          // says what vantages see, and what clients get
	cluster       *ClusterStatus // nil: this node runs alone
	freeze        FreezeView
	vantages      VantageList
	proof         *Proof // nil: this node does not query the name servers
	faults        dnsFaults
	history       func() []explain.Record
	overridden    func() map[rota.EndpointID]*rota.Override // see lastOverrides
	shared        func() *sharedFindings
	sitesAllDown  *sync.Map                  // of bool, by site; see isAllDown
	downAddresses func() map[netip.Addr]bool // see findDownAddresses
	sitesHalfDown *sync.Map                  // of bool, by site; see isHalfDown
	sample        *sample                    // nil: all services are examined

	subject         *rota.Service    // the only service of interest; nil: all are
	subjectFailover *ServiceFailover // its judgment; may be nil

	hasNameServer bool
}

// Finding is a problem whose texts may be missing. They cost much more than finding it, so Complete writes only those that are shown.
type Finding struct {
	problem.Problem
	About     []string // each thing that it is about, where the subject names only some
	OmitsSome bool     // About may be incomplete, because the leader's report has little room

	// These tell apart the problems of the kind node that have one subject, as Kind and Subject of rota.Trouble do.
	TroubleKind    rota.TroubleKind
	TroubleSubject string

	LostSite   bool // a service has lost all its endpoints in a site
	FailedOver bool // that, or clients get the standby; see setServed

	OnlyContinues bool // receivers are not told of it, but the same problem is not over for those who were told before

	// Prolongs is another problem that is not over while this problem lasts, although it is no longer found. It may be nil.
	Prolongs *Finding

	patience   *time.Duration         // nil: it follows from the kind and the level
	incident   func() int             // nil: not known
	title      func() string          // nil: none
	failure    func() Failure         // nil: none
	state      *state.State           // nil: not known
	write      func(*problem.Problem) // nil: the texts are complete
	group      *troubleGroup          // nil: it is not about the endpoints of services
	shift      *rota.ClientShift      // nil: it is not about the end of a shift
	undone     []UndoneOutage         // by another writer
	server     string                 // the name server at fault; may be empty
	writeError string                 // why a publisher fails, as the heading of an incident
	inDNS      bool                   // another DNS keeps a dead address that rota does not want there

	crashing       []string         // the servers that are up, but count as down: see crashLoopProblems
	movedByCrashes []serviceTrouble // with crashing: all services that such servers keep at their standbys

	lacksOnlyLeader bool // this node decides alone, and neither its disk nor its votes are the reason
}

// Urgent reports whether people must know of it at once, although most problems of its kind can wait.
func (f *Finding) Urgent() bool { return f.FailedOver || f.Escalated() }

// Incident returns a number that the findings of one moment have in common if one alert is enough for them: see
// alertNumbers. It is negative if that is not known.
func (f *Finding) Incident() int {
	if f.incident == nil {
		return -1
	}
	return f.incident()
}

// Title returns a clause that says more about the problem than its subject and its kind do, or "".
func (f *Finding) Title() string {
	if f.title == nil {
		return ""
	}
	return f.title()
}

// Servers identifies the servers that one of About has chosen for its clients, if that is a service. The result changes
// with a failover or a failback, but not if one of several active servers leaves. It is empty while no server works.
func (f *Finding) Servers(about string) string {
	if f.state == nil {
		return ""
	}
	name := rota.Name(about + ".")
	sel := f.state.Selection(name)
	if sel == nil {
		return ""
	}
	var priorities []uint16
	var primaries []netip.Addr
	for _, m := range sel.Candidates() {
		if m.Serves() && m.EffectiveHealth() == rota.Up {
			priorities, primaries = append(priorities, m.Priority), append(primaries, m.Address)
		}
	}
	switch {
	case len(priorities) == 0:
		return ""
	case f.Kind == problem.KindUnexpected: // These servers may have the same priority.
		return fmt.Sprint(primaries[0])
	}
	return fmt.Sprint(slices.Max(priorities))
}

// Failure returns the words for a message that also has a Briefing.
func (f *Finding) Failure() Failure {
	if f.failure == nil {
		return Failure{}
	}
	return f.failure()
}

// Labels returns the labels of one of About, if that is a service.
func (f *Finding) Labels(about string) map[string]string {
	if f.state != nil {
		if svc := f.state.Service(rota.Name(about + ".")); svc != nil {
			return svc.Labels
		}
	}
	return nil
}

// Complete returns the problem with its texts.
func (f *Finding) Complete() problem.Problem {
	if f.write != nil {
		f.write(&f.Problem)
	}
	f.write = nil
	f.Subject, f.By = text.Clean(f.Subject), text.Clean(f.By)
	for _, s := range []*string{&f.Text, &f.Cause, &f.Effect, &f.Advice} {
		*s = text.Clean(humanize.CheckText(*s))
	}
	return f.Problem
}

// problemsIn returns the problems as they are, without writing texts.
func problemsIn(found []Finding) []problem.Problem {
	out := make([]problem.Problem, len(found))
	for i := range found {
		out[i] = found[i].Problem
	}
	return out
}

// Problems returns the worst problems with their texts. If there are more, the last one counts them.
func (v *View) Problems() []problem.Problem {
	in := v.situation()
	return limited(in.problems(in.classes()))
}

// ProblemsOf is problems without those that only concern other services.
func (v *View) ProblemsOf(svc *rota.Service) []problem.Problem {
	return limited(v.situationOf(svc).problems(classOf(svc)))
}

// ProblemClass is what the metric of problems tells apart.
type ProblemClass struct {
	Kind    problem.Kind
	Level   problem.Level
	Trouble rota.TroubleKind // of the kind node
}

// CountProblems counts all problems, without writing their texts.
func (v *View) CountProblems() map[ProblemClass]int {
	in := v.situation()
	counts := map[ProblemClass]int{}
	for _, f := range in.problems(in.classes()) {
		counts[ProblemClass{f.Kind, f.Level, f.TroubleKind}]++
	}
	return counts
}

// Findings returns all that is wrong, the worst first, for notifications.
func (v *View) Findings() []Finding {
	in := v.situation()
	classes := in.classes()
	found := slices.Concat(in.problems(classes), in.heldFailovers(classes), in.expiredCertificates())
	// This looks at each failing endpoint, and is only needed for a message.
	incidents := sync.OnceValue(func() map[*Finding]int { return alertNumbers(in.byCause(found)) })
	for i := range found {
		f := &found[i]
		f.state, f.incident = v.State, func() int { return incidents()[f] }
		f.failure = func() Failure { return in.failureOf(f) }
		if f.title == nil {
			f.title = func() string {
				return in.withDeadSites(f, cmp.Or(in.failoverTitle(f.group), f.outageTitle(), f.group.title()))
			}
		}
		switch {
		case f.Kind == problem.KindNode: // a node may have several at the same time
			f.About = []string{f.Subject + ": " + f.Text}
		case f.About == nil:
			f.About = []string{f.Subject}
		}
		f.Subject = text.Clean(f.Subject)
	}
	return found
}

func (v *View) situation() *situation {
	in := situation{
		state: v.State, now: v.Now, publishers: v.Publishers, view: v,
		freeze: *v.Freeze(), vantages: v.Vantages(nil), history: sync.OnceValue(v.history), hasNameServer: v.sources.NameServer != nil,
	}
	in.overridden = sync.OnceValue(func() map[rota.EndpointID]*rota.Override { return lastOverrides(in.history()) })
	if v.sources.Cluster != nil {
		in.cluster = new(v.sources.Cluster())
	}
	in.sitesAllDown, in.sitesHalfDown = new(sync.Map), new(sync.Map)
	in.downAddresses = sync.OnceValue(in.findDownAddresses)
	in.shared = sync.OnceValue(in.sharedProblems)
	in.proof = v.proof()
	in.faults = findDNSFaults(in.state, in.proof)
	return &in
}

// situationOf is situation for questions about one service, or about all if svc is nil.
func (v *View) situationOf(svc *rota.Service) *situation {
	in := v.situation()
	if svc != nil {
		in.subject, in.subjectFailover = svc, v.FailoverOf(svc)
	}
	return in
}

// ownProblems returns the problems that are found by a look at each service.
func (in *situation) ownProblems(of []*serviceClass) []Finding {
	services := firstOfEach(of) // one with a problem of the other kinds has no others in its class
	return withDefaults(
		in.serviceProblems(of), in.policyProblems(services), in.pathProblems(services), in.tieProblems(services),
		in.shiftProblems(services), in.routeProblems(services), in.crashLoopProblems(of),
	)
}

// sharedFindings has the problems that are not found by a look at one service.
type sharedFindings struct {
	found []Finding
	named map[string]bool // services
	zones []rota.Name     // of their scopes, the longest first
}

// closestZone returns a number that is equal for services that are in the same scopes by their names.
func (s *sharedFindings) closestZone(n rota.Name) int { return slices.IndexFunc(s.zones, n.In) }

func (in *situation) sharedProblems() *sharedFindings {
	out := &sharedFindings{named: map[string]bool{}}
	out.found = withDefaults(
		in.clusterProblems(), in.geoIPProblems(), in.siteVantageProblems(), in.freezeProblems(),
		in.publisherProblems(), in.nameServerProblems(), maintenanceProblems(in.state, in.now), in.removedProblems(),
		signatureProblems(in.state.Revision().Signed(), in.now), in.unreadyProblems(), in.view.lineProblems(),
		in.missingRootProblems(),
	)
	for i := range out.found {
		for _, name := range out.found[i].Named() {
			out.named[name] = true
		}
		spareSubzones(&out.found[i].Problem, in.publishers)
		for _, z := range slices.Concat(out.found[i].Zones, out.found[i].ExceptZones) {
			out.zones = append(out.zones, rota.Name(z+"."))
		}
	}
	slices.SortFunc(out.zones, func(a, b rota.Name) int { return len(b) - len(a) })
	return out
}

func withDefaults(lists ...[]Finding) []Finding {
	found := slices.Concat(lists...)
	for i := range found {
		f := &found[i]
		if f.Kind == problem.KindNode {
			f.Level = cmp.Or(f.Level, troubleRowOf(f.TroubleKind).level)
		}
		f.SetDefaults()
	}
	return found
}

// problems returns what is wrong, the worst first: by level, then those that make clients fail, then by kind, and of one
// kind the newest first. Of the problems that only concern services, it has those of the given ones.
func (in *situation) problems(of []*serviceClass) []Finding {
	found := append(in.ownProblems(of), in.shared().found...)
	harmless := func(f *Finding) int {
		if f.ClientsFail() || f.ZonesFail() {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(found, func(a, b Finding) int {
		return cmp.Or(
			a.Level.Compare(b.Level),
			cmp.Compare(harmless(&a), harmless(&b)),
			a.Kind.Compare(b.Kind),
			b.Since.Compare(a.Since),
			cmp.Compare(a.Subject, b.Subject),
		)
	})
	return found
}

// limited returns the first problems with their texts.
func limited(found []Finding) []problem.Problem {
	var rest []Finding
	if len(found) > maxProblems {
		found, rest = found[:maxProblems-1], found[maxProblems-1:]
	}
	out := make([]problem.Problem, 0, len(found)+1)
	for i := range found {
		out = append(out, found[i].Complete())
	}
	if len(rest) > 0 {
		out = append(out, problem.Problem{
			Kind: rest[0].Kind, Level: rest[0].Level, Scope: problem.ScopeCluster,
			Subject: fmt.Sprintf("%d more problems", len(rest)), Next: "rota get services",
			Text: "These problems are not listed, because they are older or less severe than those above.",
		})
	}
	return out
}
