package readiness

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// Judge judges services. It remembers what many services share, so it is not safe for concurrent use.
type Judge struct {
	facts *Facts

	quorum   rota.Quorum
	vantages []rota.Vantage

	downIfSilent map[rota.TargetID]bool // see state.Catalog.DownIfSilent

	nodesAt map[netip.Addr]nodeSet // the nodes whose machines have an address
	zones   map[zoneKey]*Zone
	outlets map[zoneKey]*outlet
}

// NewJudge returns a judge of facts, which must not change while the judge is in use.
func NewJudge(facts *Facts) *Judge {
	spec := facts.State.SpecWithoutServices()
	j := &Judge{
		facts: facts, quorum: spec.Quorum, vantages: spec.Vantages,
		downIfSilent: facts.State.Catalog().DownIfSilent(),
		nodesAt:      map[netip.Addr]nodeSet{}, zones: map[zoneKey]*Zone{}, outlets: map[zoneKey]*outlet{},
	}
	for i := range facts.Nodes {
		for _, a := range facts.Nodes[i].Addresses {
			j.nodesAt[a] = j.nodesAt[a].with(&facts.Nodes[i])
		}
	}
	for _, p := range facts.Publishers {
		for i := range p.Zones {
			j.zones[zoneKey{p.Name, p.Zones[i].Name}] = &p.Zones[i]
		}
	}
	return j
}

// Service judges one service of the state.
func (j *Judge) Service(v *rota.Service) Service {
	if !hasFailover(v) && j.nameWithoutMachine(v) == "" {
		return Service{State: NoFailover}
	}
	s, ok := j.newService(v)
	if !ok {
		return Service{State: Unknown}
	}
	s.judgeChecks()
	s.judgeVerdicts()
	s.judgeCertificates()
	s.judgeStandbys()
	s.judgeAddresses()
	s.judgeNodes()
	s.judgeNameServers()
	s.judgePublishers()
	s.judgeDelay()
	s.listOmittedTrials()
	return s.judgment()
}

// All judges all services. If each is not nil, All also calls it with the judgment of every service.
func (j *Judge) All(each func(rota.Name, Service)) *Report {
	t := newTally()
	for v := range j.facts.State.ServiceList().All() {
		judgment := j.Service(v)
		t.add(v.Name, judgment)
		if each != nil {
			each(v.Name, judgment)
		}
	}
	return t.finish()
}

// hasFailover reports whether clients are meant to be sent anywhere else. One IPv4 and one IPv6 address are one server,
// unless one address has the priority of a standby.
func hasFailover(v *rota.Service) bool {
	if v.Safety.OnAllDown == rota.OnAllDownFallback && len(v.Endpoints) > 0 {
		return true
	}
	var count4, count6 int
	var aliases []rota.Name
	for i := range v.Endpoints {
		switch e := &v.Endpoints[i]; {
		case e.Alias && slices.Contains(aliases, e.Name):
		case e.Alias:
			aliases = append(aliases, e.Name)
		case e.Address.Is4():
			count4++
		default:
			count6++
		}
	}
	hasStandby := len(v.Endpoints) == 2 && v.Endpoints[0].Priority != v.Endpoints[1].Priority
	return hasStandby || max(count4, count6)+len(aliases) > 1
}

// compareFindings puts the findings first that need a person most.
func compareFindings(a, b Finding) int {
	return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(conditionOrder[a.Condition], conditionOrder[b.Condition]))
}

var conditionOrder = func() map[rota.FailoverCondition]int {
	order := map[rota.FailoverCondition]int{}
	for i, c := range rota.FailoverConditions() {
		order[c] = i
	}
	return order
}()

func (f Finding) rank() int {
	switch {
	case f.Result == NotTried:
		return 4
	case f.Accepted:
		return 3
	case f.Severity == Risk:
		return 2
	case !f.Never:
		return 1
	}
	return 0
}

// row returns what the table of risks says about the cause.
func (c Cause) row() rota.Risk { return rota.RiskInDoctor(string(c)) }

func risk(cause Cause, subject, evidence, cure string) Finding {
	return Finding{
		Condition: cause.row().Condition, Result: Fails, Severity: Risk, Cause: cause,
		Subject: subject, Evidence: evidence, Cure: cure,
	}
}

func defect(cause Cause, subject, evidence, cure string) Finding {
	f := risk(cause, subject, evidence, cure)
	f.Severity = Defect
	return f
}

func notTried(c rota.FailoverCondition, subject, why string) Finding {
	return Finding{Condition: c, Result: NotTried, Subject: subject, Evidence: why}
}

// from notes the evidence that a finding repeats.
func (f Finding) from(e Evidence) Finding {
	f.From = e
	return f
}

// plannedIf turns a defect into a risk if it is or may be intended, because a person's choice must not page anybody.
func (f Finding) plannedIf(planned bool) Finding {
	if planned {
		f.Severity, f.Never = Risk, false
	}
	return f
}

// neverIf marks a defect that no recovery of a server would end.
func (f Finding) neverIf(never bool) Finding {
	f.Never = never
	return f
}

// listed returns the first three names for a sentence. The pure packages cannot import humanize.
func listed(names []string) string {
	const most = 3
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, " and ")
}
