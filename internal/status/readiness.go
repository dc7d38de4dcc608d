package status

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/text"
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
	return s.Gets == GetsFewer || s.Gets == GetsStandby && !s.IsLastResort()
}

// followsFromFailovers reports whether a failover explains each lack of an endpoint, or has happened while this node
// decides alone. Repeats are left out by their cause, so one failover would otherwise hide the dead standby of another name.
func (v *View) followsFromFailovers(entries []readiness.Entry) bool {
	lacks := where(entries, func(e readiness.Entry) bool { return e.Cause == readiness.StandbyDown && e.Counts() })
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
	case v.failover == nil && v.HasAllReports:
		return "this node has not judged the services yet"
	case v.failover == nil && v.leader != "":
		return "the leader " + v.leader + " has not sent its judgment; it may run an older version of rota"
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
	var old readiness.OldTTLs
	if v.sources.OldTTLs != nil {
		old = v.sources.OldTTLs()
	}
	left := old.Longest(svc.Name, svc.Publish, v.Now).Left(v.Now)
	for _, m := range others {
		left = max(left, old.Longest(m.name, svc.Publish, v.Now).Left(v.Now))
	}
	return readiness.Delay{TTL: v.answerTTL(svc), OldTTLLeft: left}.Total()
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
