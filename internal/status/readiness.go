package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/witness"
)

// FailoverReport says for all services whether the next failover would work. The leader judges them, and the other
// nodes show a copy of its report.
type FailoverReport struct {
	Node    string    `json:"node,omitempty" doc:"The leader that has judged the services. Absent: this node has no report yet."`
	Changed time.Time `json:"changed,omitzero" doc:"When the report last changed."`

	Repeats []readiness.Cause `json:"repeats,omitempty" doc:"The causes that only repeat the problem behind a failover that has just happened. Summaries leave them out."`

	readiness.Report
}

// ServiceFailover says whether the next failover of one service would work.
type ServiceFailover struct {
	State    readiness.State     `json:"state" enum:"ready,not_ready,no_failover,unknown" doc:"ready: no condition fails, apart from accepted risks; no_failover: the service has only one endpoint; unknown: see why_unknown."`
	Why      string              `json:"why_unknown,omitempty" doc:"Why this node cannot call the service ready, although it knows of no failing condition."`
	Findings []readiness.Finding `json:"findings,omitempty" doc:"The conditions that fail, followed by those that were not tried. All other conditions hold."`
	Repeats  []readiness.Cause   `json:"repeats,omitempty" doc:"The causes that only repeat the problem behind a failover that has just happened. Summaries leave them out."`
}

// Failover returns the report on all services.
func (v *View) Failover() FailoverReport {
	if v.failover == nil {
		return FailoverReport{Report: readiness.Report{Unknown: v.State.ServiceList().Len(), Entries: []readiness.Entry{}}}
	}
	out := *v.failover
	if affected := out.Ready + out.NotReady; v.undecided != "" && affected > 0 {
		cannotDecide := readiness.Entry{Finding: v.cannotDecide(), Count: affected, Names: []rota.Name{}}
		out.Entries = slices.Concat([]readiness.Entry{cannotDecide}, out.Entries)
		out.Ready, out.NotReady = 0, affected
	}
	if v.followsFromFailovers(out.Entries) {
		out.Repeats = afterFailover
	}
	return out
}

// afterFailover has the causes that a failover brings along: the main server is down, and perhaps the node on it too.
// Both have their own problems, and the standby works, so "not ready" would be a second entry for one cause.
var afterFailover = []readiness.Cause{readiness.StandbyDown, readiness.NodesDown}

// isRepeat reports whether a finding only repeats the problem behind a failover.
func isRepeat(f readiness.Finding, repeats []readiness.Cause) bool {
	return f.Counts() && slices.Contains(repeats, f.Cause)
}

// hasFailedOver reports whether the standby of a service serves, with or without a manual failback, or whether
// one of its active servers has taken over from another.
func (v *View) hasFailedOver(n rota.Name) bool {
	svc := v.State.Service(n)
	if svc == nil {
		return false
	}
	s := v.examine(&serviceClass{Service: svc}).served
	return s.Gets == problem.GetsFewer || s.Gets == problem.GetsStandby && !s.IsLastResort()
}

// followsFromFailovers reports whether a failover explains each lack of an endpoint, or has happened while this node
// decides alone. Repeats are left out by their cause, so one failover would otherwise hide the dead standby of another name.
func (v *View) followsFromFailovers(entries []readiness.Entry) bool {
	lacks := immutable.Filter(entries, func(e readiness.Entry) bool { return e.Cause == readiness.StandbyDown && e.Counts() })
	if len(lacks) == 0 {
		return v.alone && slices.ContainsFunc(v.State.LocalServices(), v.hasFailedOver)
	}
	isUnexplained := func(e readiness.Entry) bool { return !slices.ContainsFunc(e.Names, v.hasFailedOver) }
	return !slices.ContainsFunc(lacks, isUnexplained)
}

// cannotDecide is the finding of all services while no verdict can change. The judge does not find it, because its facts
// say neither whether there is a leader nor whose reports arrive.
func (v *View) cannotDecide() readiness.Finding {
	return readiness.Finding{
		Condition: rota.ConditionNode, Result: readiness.Fails, Severity: readiness.Defect, Cause: readiness.NodesDown,
		Evidence: "no verdict can change, because " + v.undecided,
		Cure:     "run `rota cluster status`, and restore the nodes and agents that are missing",
	}
}

// FailoverOf judges one service now. It returns nil if this node judges nothing.
func (v *View) FailoverOf(svc *rota.Service) *ServiceFailover {
	if v.sources.Judge == nil {
		return nil
	}
	own := v.sources.Judge(v.State, svc)
	out := &ServiceFailover{State: own.State, Findings: own.Findings}
	if own.State == readiness.NoFailover {
		return out
	}
	if v.hasCopyOfFailover() {
		for _, e := range v.failover.Entries {
			if e.Counts() && slices.Contains(e.Names, svc.Name) {
				out.addFailure(e.Finding)
			}
			if e.Pending && slices.Contains(e.Names, svc.Name) && !out.hasPending() {
				out.Findings = append(out.Findings, e.Finding)
			}
		}
	}
	if v.undecided != "" {
		out.addFailure(v.cannotDecide())
	}
	if out.State == readiness.NotReady {
		if v.hasFailedOver(svc.Name) {
			out.Repeats = afterFailover
		}
		return out
	}
	if out.Why = v.whyNotCalledReady(out); out.Why != "" {
		out.State = readiness.Unknown
	}
	return out
}

// hasCopyOfFailover reports whether the report comes from another node, which may know more than this node.
func (v *View) hasCopyOfFailover() bool { return v.failover != nil && v.failover.Node != v.node }

// addFailure adds a failing condition, unless the service has the same cause with the same subject already.
func (s *ServiceFailover) addFailure(f readiness.Finding) {
	same := func(x readiness.Finding) bool { return x.Counts() && x.Cause == f.Cause && x.Subject == f.Subject }
	if !slices.ContainsFunc(s.Findings, same) {
		s.State = readiness.NotReady
		s.Findings = slices.Concat([]readiness.Finding{f}, s.Findings)
	}
}

func (s *ServiceFailover) hasPending() bool {
	return slices.ContainsFunc(s.Findings, readiness.Finding.IsPending)
}

// whyNotCalledReady returns why a service without a failing condition is not known to be ready, or "".
func (v *View) whyNotCalledReady(s *ServiceFailover) string {
	switch {
	case s.hasPending():
		pending := s.Findings[slices.IndexFunc(s.Findings, readiness.Finding.IsPending)]
		return text.Clean(pending.Evidence)
	case s.State == readiness.Unknown:
		return "the service is waiting for its first verdicts"
	case v.failover == nil && v.Leads:
		return "this node has not judged the services yet"
	case v.failover == nil && v.leader != "":
		return "the leader " + v.leader + " has not sent its judgment yet"
	case v.failover == nil, !v.HasAllReports && v.leader == "":
		return "there is no leader"
	case v.hasCopyOfFailover() && len(v.failover.NotReadyNames()) < v.failover.NotReady:
		return "the leader's report lists only some of the names that are not ready; ask the leader " + v.failover.Node
	case v.hasCopyOfFailover() && slices.ContainsFunc(v.failover.Entries, isPendingForUnlistedNames):
		return "the leader's report lists only some of the names that wait for a name server; ask the leader " + v.failover.Node
	}
	return ""
}

func isPendingForUnlistedNames(e readiness.Entry) bool { return e.Pending && e.Count > len(e.Names) }

// cachedFor returns for how long resolvers may keep the answer that a service, or others like it, have now.
func (v *View) cachedFor(svc *rota.Service, others []member) time.Duration {
	return v.caching(svc, others).Total()
}

// caching returns the parts of cachedFor.
func (v *View) caching(svc *rota.Service, others []member) readiness.Delay {
	var old readiness.OldTTLs
	if v.sources.OldTTLs != nil {
		old = v.sources.OldTTLs()
	}
	left := old.Longest(svc.Name, svc.Publish, v.Now).Left(v.Now)
	for _, m := range others {
		left = max(left, old.Longest(m.name, svc.Publish, v.Now).Left(v.Now))
	}
	return readiness.Delay{TTL: v.answerTTL(svc), OldTTLLeft: left}
}

// NotReadyNames returns the services that the report lists as not ready, sorted. NotReady also counts the others.
func (r *FailoverReport) NotReadyNames() []rota.Name {
	var names []rota.Name
	for _, e := range r.Entries {
		if e.Counts() {
			names = append(names, e.Names...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// The commands and the pages say the same about the next failover, so its words are here.

// Heading returns the state for people, or "" for a service that has no failover, or that is not ready only because it
// has just failed over.
func (s *ServiceFailover) Heading() string {
	if s.onlyRepeats() {
		return ""
	}
	switch s.State {
	case readiness.NoFailover:
		return ""
	case readiness.Ready:
		return "Failover: ready"
	case readiness.NotReady:
		return "Failover: not ready"
	}
	return "Failover: unknown, because " + s.Why
}

// onlyRepeats reports whether all failing conditions repeat the problem behind a failover.
func (s *ServiceFailover) onlyRepeats() bool {
	isOther := func(f readiness.Finding) bool { return f.Counts() && !isRepeat(f, s.Repeats) }
	return len(s.Repeats) > 0 && !slices.ContainsFunc(s.Findings, isOther)
}

// FailoverLine is a failing condition, or a reason why a condition was not tried, in words for people.
type FailoverLine struct {
	Level problem.Level // warning for a defect, note for a risk, and unknown for what was not tried
	Label string        // such as "defect (standby)"
	Text  string
}

// Lines returns a line for each failing condition, followed by a line for each reason why a condition was not tried.
func (s *ServiceFailover) Lines() []FailoverLine {
	if s.onlyRepeats() {
		return nil
	}
	var out []FailoverLine
	untried := map[rota.FailoverCondition][]string{}
	for _, f := range s.Findings {
		switch {
		case isRepeat(f, s.Repeats):
		case f.Result == readiness.Fails:
			out = append(out, failureLine(f))
		default:
			untried[f.Condition] = append(untried[f.Condition], f.Evidence)
		}
	}
	for _, c := range rota.FailoverConditions() {
		for _, why := range humanize.Distinct(untried[c]) {
			out = append(out, FailoverLine{problem.LevelUnknown, fmt.Sprintf("not tried (%s)", c), findingSentence(why)})
		}
	}
	return out
}

func failureLine(f readiness.Finding) FailoverLine {
	line := FailoverLine{Level: problem.LevelNote, Label: fmt.Sprintf("%s (%s)", f.Severity, f.Condition)}
	line.Text = findingSentence(f.Evidence)
	if f.Accepted {
		line.Label = "accepted " + line.Label
		return line
	}
	if f.Severity == readiness.Defect {
		line.Level = problem.LevelWarning
	}
	line.Text = humanize.JoinSentences(line.Text, findingSentence(f.Cure))
	return line
}

// findingSentence makes a sentence of a text of the judge, which may quote another machine.
func findingSentence(s string) string {
	if s == "" {
		return ""
	}
	return sentence(strings.TrimSuffix(text.ReplaceUnsafe(s, ""), "."))
}

// Heading counts the services that are not ready, or is "" if there are none.
func (r *FailoverReport) Heading() string {
	withFailover := humanize.Count(r.Ready+r.NotReady+r.Unknown, "name")
	if r = r.WithoutRepeats(); r.NotReady == 0 {
		return ""
	}
	out := fmt.Sprintf("Failover: not ready for %d of %s", r.NotReady, withFailover)
	if names := r.NotReadyNames(); len(names) > 0 {
		out += " (" + someOf(rota.ShortNames(names), r.NotReady) + ")"
	}
	return out
}

// Outlook says in one line whether the next failover would work. It is "" if no name has a failover, or if a problem
// in the summary already says why rota is not ready or cannot tell.
func (r *FailoverReport) Outlook(s *Summary) string {
	problems := s.Problems
	isDown := map[rota.Name]bool{}
	for i := range s.Services {
		if x := &s.Services[i]; x.Served.Gets.IsOutage() {
			isDown[rota.Name(x.Service+".")] = true
			for _, similar := range s.Unlisted[x.Service] {
				isDown[similar] = true
			}
		}
	}
	tellsMore := func(e readiness.Entry) bool {
		onlyDownNames := len(e.Names) > 0 && !slices.ContainsFunc(e.Names, func(n rota.Name) bool { return !isDown[n] })
		return e.Counts() && !onlyDownNames
	}
	isExplained := len(r.Repeats)+len(isDown) > 0 || slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.Alone })
	isExplained = isExplained || s.CrashLoop != nil
	hasOtherReason := slices.ContainsFunc(r.WithoutRepeats().Entries, tellsMore)
	mayBeOld := slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.StopsVerdicts() })
	switch notReady := r.Heading(); {
	case isExplained && !hasOtherReason:
		return ""
	case notReady != "":
		return notReady
	case r.Ready+r.Unknown == 0:
		return ""
	case r.Ready == 0 || mayBeOld:
		return "Failover: unknown"
	}
	out := "Failover: ready for " + humanize.Count(r.Ready, "name")
	if r.Unknown > 0 {
		out += fmt.Sprintf(", unknown for %d", r.Unknown)
	}
	if r.NoFailover > 0 {
		out += "; " + humanize.Counted(r.NoFailover, "name", "has", "have") + " no second server"
	}
	return out
}

// awaitedRepair says that names cannot fail over again until the dead hosts work, or returns "". The page leaves this
// out, because it would be a second entry for one cause.
func (r *FailoverReport) awaitedRepair(s *Summary) string {
	lacksServer := func(e readiness.Entry) bool {
		return isRepeat(e.Finding, r.Repeats) && e.Cause == readiness.StandbyDown
	}
	if len(s.HostsDown) == 0 || !slices.ContainsFunc(r.Entries, lacksServer) {
		return ""
	}
	return "Failover: not ready for " + humanize.Count(r.NotReady, "name") + " while " + s.downText()
}

// WithoutRepeats returns the report without the entries that only repeat the problem behind a failover. If an entry
// lists only some of its names, the number of the others that are not ready is unknown, so NotReady stays as it is.
func (r *FailoverReport) WithoutRepeats() *FailoverReport {
	out := *r
	out.Entries = immutable.Filter(r.Entries, func(e readiness.Entry) bool { return !isRepeat(e.Finding, r.Repeats) })
	isShortened := func(e readiness.Entry) bool { return e.Counts() && e.Count > len(e.Names) }
	if len(out.Entries) < len(r.Entries) && !slices.ContainsFunc(out.Entries, isShortened) {
		out.NotReady = len(out.NotReadyNames())
	}
	return &out
}

// maxNotes limits the risks in a summary.
const maxNotes = 10

// Notes returns the first risks that nobody has accepted, and the number of the others. They have the form of problems,
// but are in no list of problems: a risk must not change a level, page anybody or open an incident.
func (r *FailoverReport) Notes() (notes []problem.Problem, more int) {
	risks := slices.DeleteFunc(slices.Clone(r.Entries), func(e readiness.Entry) bool { return !isNews(e.Finding, readiness.Risk) })
	for _, e := range risks[:min(len(risks), maxNotes)] {
		p := entryProblem(e)
		p.Kind, p.Level = problem.KindRisk, problem.LevelNote
		notes = append(notes, p)
	}
	return notes, len(risks) - len(notes)
}

// someOf names the first of count services, of which names may have only some.
func someOf(names []string, count int) string {
	if count <= len(names) {
		return humanize.Names(names, maxNamed)
	}
	shown := names[:min(len(names), maxNamed)]
	return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), count-len(shown))
}

// shownElsewhere has the causes that the status shows without the judge of readiness, and says as what. They make a
// service "not ready", but add no problem and no note, so that nothing is reported twice. See also isShownAsDiffering.
var shownElsewhere = map[readiness.Cause]string{
	readiness.CheckNeverPasses:   "a check on trial, or the problem down",
	readiness.StandbyDown:        "the problem degraded, or an override",
	readiness.CertificateRefused: "the problem degraded or down",
	readiness.NodesDown:          "the problem silent, node or undecided",
	readiness.Frozen:             "the problem frozen, or the status disabled",
	readiness.CannotWrite:        "the problem failing, or the trouble cannot_write of a node",
	readiness.UnmanagedRecord:    "the note on records without failover",
	readiness.Overwritten:        "the problem overwritten",
	readiness.NotPublished:       "the state dry-run, or a service without a publisher",
}

// isNews reports whether a finding has this severity, and would stay unnoticed without the judge.
func isNews(f readiness.Finding, s readiness.Severity) bool {
	return f.Counts() && f.Severity == s && shownElsewhere[f.Cause] == ""
}

// isShownAsDiffering reports whether a finding is about the name servers of a zone that already have a problem. Such causes
// are not in shownElsewhere, because a name server that rota's changes do not reach may still give the right answers.
func (in *situation) isShownAsDiffering(f readiness.Finding) bool {
	isAboutNameServers := f.Cause == readiness.NotDelegated || f.Cause == readiness.SecondaryBehind
	// A server that only refuses TCP, for example, must not hide that the domain has moved.
	isUnrelated := func(x witness.ProofFinding) bool {
		return strings.HasPrefix(x.Code, "unreachable-") || x.Code == "wildcard"
	}
	hasProblem := func(z witness.ProofZone) bool {
		return z.Zone == f.Subject && slices.ContainsFunc(z.Findings, func(x witness.ProofFinding) bool { return !isUnrelated(x) })
	}
	return isAboutNameServers && in.proof != nil && slices.ContainsFunc(in.proof.Zones, hasProblem)
}

// failoverEntries returns the findings of the report. A situation about one service judges that service instead, because
// the report names only the first services of each finding.
func (in *situation) failoverEntries() []readiness.Entry {
	if in.subject == nil {
		return cmp.Or(in.view.failover, &FailoverReport{}).Entries
	}
	var out []readiness.Entry
	for _, f := range cmp.Or(in.subjectFailover, &ServiceFailover{}).Findings {
		out = append(out, readiness.Entry{Finding: f, Count: 1, Names: []rota.Name{in.subject.Name}})
	}
	return out
}

// unreadyProblems returns the defects that no other problem shows. Risks are no problems: see FailoverReport.Notes.
func (in *situation) unreadyProblems() []Finding {
	var out []Finding
	for _, e := range in.failoverEntries() {
		if isNews(e.Finding, readiness.Defect) && !in.isShownAsDiffering(e.Finding) {
			out = append(out, unreadyProblem(e))
		}
	}
	return out
}

// AsLostProtection returns the finding for a receiver that asks only whether the next failover would work, or nil if it
// says nothing about that. A dead standby moves nobody, but the next failure would be an outage.
//
// A server in a crash loop is no news to a receiver that has heard of a failover from that server.
func (f *Finding) AsLostProtection(hearsFailoverOf func(service string) bool) *Finding {
	if f.Kind != problem.KindDegraded || f.group == nil {
		return nil
	}
	known := map[netip.Addr]bool{}
	for _, t := range immutable.Filter(f.movedByCrashes, func(t serviceTrouble) bool { return hearsFailoverOf(t.Name.Short()) }) {
		for _, e := range t.crashing {
			known[e.Address] = true
		}
	}
	isUntold := func(t *serviceTrouble) bool {
		return len(t.crashing) == 0 || slices.ContainsFunc(t.crashing, func(e *rota.Endpoint) bool { return !known[e.Address] })
	}
	if f.group.count(func(t *serviceTrouble) bool { return t.leavesNoStandby() && isUntold(t) }) == 0 {
		return nil
	}
	lasting := *f
	lasting.patience = new(problem.DoubtPatience)
	return &lasting
}

// leavesNoStandby reports whether a failure has left an address family with at most one endpoint that is up.
func (t *serviceTrouble) leavesNoStandby() bool {
	if len(t.crashing) > 0 {
		keptOut := immutable.Filter(t.crashing, func(e *rota.Endpoint) bool { return !t.serves(e) })
		return slices.ContainsFunc(keptOut, func(e *rota.Endpoint) bool {
			family := rota.AddressType(e.Address)
			ofFamily := immutable.Filter(keptOut, func(o *rota.Endpoint) bool { return rota.AddressType(o.Address) == family })
			return t.sel.Family(family).Count().Up-len(ofFamily) <= 1
		})
	}
	if t.refusedCertificates == len(t.failing) { // expiredCertificates continues the warning that receivers already have
		return false
	}
	return slices.ContainsFunc(t.failing, func(e *rota.Endpoint) bool {
		return t.up <= 1 || t.sel.Family(rota.AddressType(e.Address)).Count().Up <= 1
	})
}

// expiredCertificates continues the problem of a certificate after the certificate has expired. From then on the status
// shows an endpoint that is down, which receivers are not told by default. They would only hear that the warning is over.
func (in *situation) expiredCertificates() []Finding {
	var out []Finding
	for _, e := range in.failoverEntries() {
		if e.Counts() && e.Cause == readiness.CertificateRefused {
			e.Cause = readiness.CertificateEnds
			f := unreadyProblem(e)
			f.OnlyContinues = true
			out = append(out, f)
		}
	}
	return withDefaults(out)
}

func unreadyProblem(e readiness.Entry) Finding {
	return Finding{Problem: entryProblem(e), About: []string{aboutFinding(e.Finding)}}
}

// aboutFinding identifies a finding for receivers of notifications. It stays the same when the services or the text change.
func aboutFinding(f readiness.Finding) string {
	return fmt.Sprintf("%s (%s)", cmp.Or(f.Subject, "rota"), f.Cause)
}

// entryProblem puts a failing condition of some services into words.
func entryProblem(e readiness.Entry) problem.Problem {
	names := rota.ShortNames(e.Names)
	p := problem.Problem{Kind: problem.KindUnready, Subject: someOf(names, e.Count), Services: names, Judged: &e.Finding}
	if len(names) > 0 {
		p.Next = "rota status " + text.ShellWord(names[0])
	}
	if len(names) == 1 {
		p.Service, p.Services = names[0], nil
	}
	p.AddCause(findingSentence(e.Evidence))
	p.AddAdvice(findingSentence(e.Cure))
	return p
}
