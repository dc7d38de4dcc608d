package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Problem is something that is wrong, in words for people.
type Problem struct {
	Kind      string    `json:"kind" enum:"outdated,undecided,frozen,down,panic,dead,unexpected,failing,differs,overwritten,unreachable,degraded,held,failback,returned,aborted,unrouted,unready,silent,node,warmup,removed" doc:"outdated: the state of this node may be old; undecided: nothing can be decided now; frozen: somebody stopped all automatic changes, or those of one node, which is an outage if another node reports a dead address in its answers; panic: too few endpoints of a service are up, so health is ignored; down: no endpoint of a service, or of one of its address families, is up, or it has none; dead: clients get an address that fails its checks, for another reason than these two; unexpected: more endpoints are up than expect_up; failing: a publisher cannot write; differs: name servers do not answer what is wanted; overwritten: within the last hour, rota has undone a change that somebody else made to its records; unreachable: a site is up, but the vantages of another one cannot reach it, or the votes on an endpoint are tied, or two nodes have lost only their connection; degraded: some endpoints are down; held: a safety limit delays a change, or removed addresses serve because no new one is up; failback: a better priority or a nearer site is up again, and waits for a person; returned: within the last hour, a manual failback has ended without a person because the standby failed; aborted: within the last hour, rota has ended a shift early, for example because a check of its target failed; unrouted: an address in Kubernetes has no route for /, although another address of the name has such a route, and no HTTP check asks the first address; unready: something that the next failover needs does not work, or will soon stop working, and no other problem shows that; silent: a vantage does not vote; node: anything else that is wrong with a node, its GeoIP database, or the vantages of a site; warmup: there is no verdict yet; removed: a service was removed from the configuration, and its records stay in another DNS."`
	Subject   string    `json:"subject" doc:"What it is about, such as www.example.org, or bind example.org."`
	Text      string    `json:"text" doc:"What happens, who sees it and what clients get meanwhile, in a few short sentences."`
	Next      string    `json:"next,omitempty" doc:"A command that says more, or helps."`
	Ends      bool      `json:"ends,omitempty" doc:"That command ends the problem."`
	Dead      []string  `json:"dead,omitempty" doc:"Addresses that clients get although they fail their checks, at most 100. The effect says why. Such problems come first."`
	Since     time.Time `json:"since,omitzero" doc:"Since when it is as the text says; absent: not known."`
	By        string    `json:"by,omitempty" doc:"Who caused it, if a person did."`
	Service   string    `json:"service,omitempty" doc:"The service, if it is about one."`
	Services  []string  `json:"services,omitempty" doc:"The services, if several have the same problem for the same reason, such as a host that is down."`
	Publisher string    `json:"publisher,omitempty"`
	Zone      string    `json:"zone,omitempty"`
	Vantage   string    `json:"vantage,omitempty"`
	Node      string    `json:"node,omitempty"`
	OnlyPlace bool      `json:"only_place,omitempty" doc:"Failover works, but clients may not get the best site."`
	Bogus     bool      `json:"bogus,omitempty" doc:"Resolvers that validate DNSSEC answer SERVFAIL for the whole zone. Such problems come first, too."`
	Alone     bool      `json:"alone,omitempty" doc:"The node decides alone, so the verdicts are its own."`

	ProtectsAll bool `json:"protects_all,omitempty" doc:"With alone: the node only lacks a leader, and every name still fails over."`
	OnStandby   bool `json:"on_standby,omitempty" doc:"rota has chosen the standby for some of the services."`
	LastResort  bool `json:"last_resort,omitempty" doc:"Some of the services work only because a drained endpoint serves."`

	StandbyUnread bool `json:"standby_unread,omitempty" doc:"With gets standby: this node has not read the standby in every DNS."`

	Gets Gets `json:"gets,omitempty" enum:"planned,unknown,fewer,standby,some_dead,nothing" doc:"For a problem of endpoints, or of a zone that does not resolve: the worst that the clients of its services get, as in the field served of a service."`

	Level  Level    `json:"level,omitempty" enum:"outage,warning,unknown,note" doc:"How bad it is. outage: clients fail, or their answer does not follow the checks; warning: something is broken or waits for a person; unknown: there is no verdict yet; note: failover works, and nothing is urgent."`
	Scope  Scope    `json:"scope,omitempty" enum:"services,zones,publisher,all,cluster" doc:"The services that it affects. services: those in service or services; zones: those in zones, and unless they are bogus, of the publisher if one is named; publisher: those of the publisher, or of any if none is named, and with zones only in these; cluster: none."`
	Zones  []string `json:"zones,omitempty" doc:"The zones of the scope."`
	Cause  string   `json:"cause,omitempty" doc:"The part of the text that says what is broken."`
	Effect string   `json:"effect,omitempty" doc:"The part of the text that says what follows from that."`
	Advice string   `json:"advice,omitempty" doc:"The part of the text that says what helps."`

	ExceptZones []string `json:"except_zones,omitempty" doc:"Zones below those in zones that are not in the scope."`

	// Judged is the finding of readiness, with its cause and subject, that the problem puts into words. It may be nil.
	Judged *readiness.Finding `json:"-"`
}

// SetDefaults sets the level and the scope from the kind, unless they are set.
func (p *Problem) SetDefaults() {
	k := KindOf(p.Kind)
	if len(p.Named()) > 0 {
		k.Scope = ScopeServices
	}
	p.Level, p.Scope = cmp.Or(p.Level, k.Level), cmp.Or(p.Scope, k.Scope)
}

// Named returns the services that the problem names.
func (p *Problem) Named() []string {
	if p.Service != "" {
		return []string{p.Service}
	}
	return p.Services
}

// Word returns the kind in a word or two for people.
func (p *Problem) Word() string {
	switch {
	case p.Alone && p.StopsVerdicts():
		return "alone"
	case p.OnStandby:
		return "failover"
	case p.IsWaitingChange():
		return "waiting"
	}
	return cmp.Or(KindOf(p.Kind).Word, p.Kind)
}

// IsWaitingChange reports whether a change is held only by a wait that ends by itself, and is not overdue.
func (p *Problem) IsWaitingChange() bool { return p.Kind == problemHeld && p.Level == LevelNote }

// Brief returns the problem in one line, without a full stop.
func (p *Problem) Brief() string {
	what := strings.TrimSuffix(cmp.Or(p.Cause, p.Effect, p.Subject), ".")
	if rest, ok := strings.CutPrefix(what, "It "); ok {
		what = p.Subject + " " + rest
	}
	word := p.Word()
	if p.By != "" {
		word += " by " + p.By
	}
	return word + ": " + what
}

// StopsVerdicts reports whether the problem means that verdicts are only remembered, whatever the checks find now; or with Alone, that they are only those of this node.
func (p *Problem) StopsVerdicts() bool {
	return p.Kind == problemOutdated || p.Kind == problemUndecided
}

// IsOwnState reports whether the problem is about rota's nodes and vantages, and not about services or their DNS.
func (p *Problem) IsOwnState() bool {
	return p.StopsVerdicts() || p.Kind == problemSilent || p.Kind == problemNode
}

// ClientsFail reports whether clients get an address that fails its checks.
func (p *Problem) ClientsFail() bool {
	atFrozenNode := p.Kind == problemFrozen && p.Level == LevelOutage
	return len(p.Dead) > 0 || p.Kind == problemDead || atFrozenNode
}

// ZonesFail reports whether resolvers get no answer for any name in Zones.
func (p *Problem) ZonesFail() bool { return p.Level == LevelOutage && p.Scope == ScopeZones }

// Escalated reports whether the problem is an outage, although most of its kind are none.
func (p *Problem) Escalated() bool {
	return p.Level == LevelOutage && KindOf(p.Kind).Level != LevelOutage
}

// addText adds whole sentences to the text.
func (p *Problem) addText(s string) { p.Text = joinSentences(p.Text, s) }

// addCause is addText for what is broken. The first cause is the main one.
func (p *Problem) addCause(s string) {
	p.addText(s)
	p.Cause = cmp.Or(p.Cause, strings.TrimSpace(s))
}

// addEffect is addText for what follows. The first effect is the main one.
func (p *Problem) addEffect(s string) {
	p.addText(s)
	p.Effect = cmp.Or(p.Effect, strings.TrimSpace(s))
}

// addAdvice is addText for what helps.
func (p *Problem) addAdvice(s string) {
	p.addText(s)
	p.Advice = joinSentences(p.Advice, s)
}

// maxProblems limits how many problems are returned. The last one says how many more there are.
const maxProblems = 200

// situation finds the problems of one moment, and puts them into words.
type situation struct {
	state      *state.State
	now        time.Time
	publishers publishers
	view       *View          // says what vantages see, and what clients get
	cluster    *ClusterStatus // nil: this node runs alone
	freeze     FreezeView
	vantages   VantageList
	proof      *Proof // nil: this node does not query the name servers
	faults     dnsFaults
	history    func() []explain.Record
	overridden func() map[rota.EndpointID]*rota.Override // see lastOverrides
	shared     func() *sharedFindings
	sample     *sample // nil: all services are examined

	subject         *rota.Service    // the only service of interest; nil: all are
	subjectFailover *ServiceFailover // its judgment; may be nil

	hasNameServer bool
}

// Finding is a problem whose texts may be missing. They cost much more than finding it, so Complete writes only those that are shown.
type Finding struct {
	Problem
	About     []string // each thing that it is about, where the subject names only some
	OmitsSome bool     // About may be incomplete, because the leader's report has little room

	// These tell apart the problems of the kind node that have one subject, as Kind and Subject of rota.Trouble do.
	TroubleKind    rota.TroubleKind
	TroubleSubject string

	LostSite   bool // a whole site is down
	FailedOver bool // that, or clients get the standby; see setServed

	OnlyContinues bool // receivers are not told of it, but the same problem is not over for those who were told before

	// Prolongs is another problem that is not over while this problem lasts, although it is no longer found. It may be nil.
	Prolongs *Finding

	patience   *time.Duration    // nil: it follows from the kind and the level
	incident   func() int        // nil: not known
	title      func() string     // nil: none
	failure    func() Failure    // nil: none
	state      *state.State      // nil: not known
	write      func(*Problem)    // nil: the texts are complete
	group      *troubleGroup     // nil: it is not about the endpoints of services
	shift      *rota.ClientShift // nil: it is not about the end of a shift
	undone     []UndoneOutage    // by another writer
	server     string            // the name server at fault; may be empty
	writeError string            // why a publisher fails, as the heading of an incident
	inDNS      bool              // another DNS keeps a dead address that rota does not want there

	crashing       []string         // the servers that are up, but count as down: see crashLoopProblems
	movedByCrashes []serviceTrouble // with crashing: all services that such servers keep at their standbys

	lacksOnlyLeader bool // this node decides alone, and neither its disk nor its votes are the reason
}

// Urgent reports whether people must know of it at once, although most problems of its kind can wait.
func (f *Finding) Urgent() bool { return f.FailedOver || f.Escalated() }

// Incident returns a number that the findings of one moment have in common if they have the same cause. It is negative if that is not known.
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
	case f.Kind == problemUnexpected: // These servers may have the same priority.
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
func (f *Finding) Complete() Problem {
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
func problemsIn(found []Finding) []Problem {
	out := make([]Problem, len(found))
	for i := range found {
		out[i] = found[i].Problem
	}
	return out
}

// Problems returns the worst problems with their texts. If there are more, the last one counts them.
func (v *View) Problems() []Problem {
	in := v.situation()
	return limited(in.problems(in.classes()))
}

// ProblemsOf is problems without those that only concern other services.
func (v *View) ProblemsOf(svc *rota.Service) []Problem {
	return limited(v.situationOf(svc).problems(classOf(svc)))
}

// ProblemClass is what the metric of problems tells apart.
type ProblemClass struct {
	Kind    string
	Level   Level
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
	incidents := sync.OnceValue(func() map[*Finding]int { // it looks at each failing endpoint, and is only needed for a message
		out := map[*Finding]int{}
		for i, symptoms := range in.byCause(found) {
			for _, s := range symptoms {
				out[s.Finding] = i
			}
		}
		return out
	})
	for i := range found {
		f := &found[i]
		f.state, f.incident = v.State, func() int { return incidents()[f] }
		f.failure = func() Failure { return in.failureOf(f) }
		if f.title == nil {
			f.title = func() string { return cmp.Or(in.failoverTitle(f.group), f.outageTitle(), f.group.title()) }
		}
		switch {
		case f.Kind == problemNode: // a node may have several at the same time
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
		out.found[i].spareSubzones(in.publishers)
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
		if f.Kind == problemNode {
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
			cmp.Compare(kindIndex(a.Kind), kindIndex(b.Kind)),
			b.Since.Compare(a.Since),
			cmp.Compare(a.Subject, b.Subject),
		)
	})
	return found
}

// limited returns the first problems with their texts.
func limited(found []Finding) []Problem {
	var rest []Finding
	if len(found) > maxProblems {
		found, rest = found[:maxProblems-1], found[maxProblems-1:]
	}
	out := make([]Problem, 0, len(found)+1)
	for i := range found {
		out = append(out, found[i].Complete())
	}
	if len(rest) > 0 {
		out = append(out, Problem{
			Kind: rest[0].Kind, Level: rest[0].Level, Scope: ScopeCluster,
			Subject: fmt.Sprintf("%d more problems", len(rest)), Next: "rota get services",
			Text: "These problems are not listed, because they are older or less severe than those above.",
		})
	}
	return out
}
