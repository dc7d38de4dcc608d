package status

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/witness"
)

// evidence is what this node knows of the health of endpoints at one moment: the verdicts, and the votes of the vantages.
type evidence struct {
	State    *state.State
	Now      time.Time
	reports  []*rota.Report
	node     string                             // name of this node
	unstable func() map[rota.TargetID]int       // as in Sources
	crashing func() func(rota.Target) time.Time // as in Sources
	dissent  *dissent                           // nil: not needed yet

	aloneFor      []string // as in ClusterHealth
	Leads         bool     // this node leads, or is in no cluster
	HasAllReports bool     // it leads, or the view has a copy of the leader's facts
	leader        string   // the node that leads, if it is another one; empty: there is no leader
	Removed       bool     // this node was removed from the cluster
	undecided     string   // why no new verdict reaches this node, after "because"; empty: they do
	alone         bool     // this node decides alone, so the former votes of others do not count
	takesNoOrders bool     // with undecided: overrides do not reach it either

	members      []cluster.Member           // none under a Lease
	frozenNodes  []string                   // the other nodes that are frozen alone
	failedWrites []rota.Trouble             // what the leader reports of its publishers
	deadInDNS    *rota.Trouble              // likewise, of dead addresses in another DNS; nil: nothing
	withheld     map[rota.Name]bool         // the names for which this node answers SERVFAIL
	nodeFaults   map[rota.Name]problem.Gets // see NodeFaults
}

// Sources are what a node knows. State and Now are required. For each other function that is nil, there is no such thing.
type Sources struct {
	Node string // name of this node
	Now  func() time.Time

	State   func() *state.State     // the copy of a node that decides alone, or else the committed state
	Records func() []explain.Record // the remembered events, oldest first
	Reports func() []*rota.Report   // on the leader, the newest report of each vantage; else only this node's own
	Cluster func() ClusterStatus

	// Leader returns a recent copy of the leader's facts that fits a state, or nil. It then replaces what this node knows
	// of the reports, the publishers and their name servers. An OwnView never has this copy.
	Leader func(*state.State) *LeaderFacts

	VantageStats func() []cluster.VantageStats // counters of the vantages that have reported to this node

	Publishers   func() []PublisherStatus // sorted by name
	NameServer   func() NameServer
	Proof        func() Proof
	Agreement    func(rota.Name) witness.Agreement
	LastSeen     func(publisher string, name rota.Name) []witness.LastAnswer
	Removal      func(publisher string, key rota.Key, data string) witness.Removal
	Unstable     func() map[rota.TargetID]int // targets that are up, and of which this node has seen many probes fail lately
	Probes       func(rota.TargetID) (TargetProbes, bool)
	FirstFailure func(rota.TargetID) time.Time // as probe.Prober.FirstFailure

	// Cuts returns what a publisher of this node's file leaves out at a name, also if the publisher does not run here.
	Cuts func(st *state.State, name rota.Name, publisher string) []Cut

	CutOff    func() time.Time                   // as notify.Notifier.CutOffSince
	Repeating func() map[netip.Addr]bool         // the addresses that have failed more often than this node forgives
	Crashing  func() func(rota.Target) time.Time // as probe.Prober.StillFailing

	Frozen   func() *rota.Freeze // the freeze of this node alone, or nil
	Answered func() *state.State // with such a freeze: the state from which its name server answers

	Failover func() *FailoverReport                              // the last report of the leader, or nil; it must not be changed
	Judge    func(*state.State, *rota.Service) readiness.Service // judges one service with the facts that this node has now
	OldTTLs  func() readiness.OldTTLs

	OrdersHere bool // this node takes orders with --here

	SiteCountries func() map[string]rota.Area // from this node's file, because the state has no coordinates
}

// View compares the evidence with what is in the DNS. It is made for one request.
type View struct {
	evidence
	sources    *Sources
	copied     *LeaderFacts // nil: the view has only what this node knows itself
	Publishers publishers

	proof      func() *Proof // nil: this node does not query the name servers
	anyFinding func() bool   // in it

	failover *FailoverReport // nil: there is none yet

	repeating func() map[netip.Addr]bool // as in Sources

	rewrites func() map[rota.Name]time.Time       // see lastRewrites
	workEnds func() map[rota.EndpointID]time.Time // see endsOfPlannedWork

	nodeFreeze *rota.Freeze // of this node alone
	answered   *state.State // with nodeFreeze: the state from which its name server answers

	serviceView func(*rota.Service) ServiceView // nil: not needed yet
}

// OwnView is a view without the copy of the leader's facts. Code that decides, records or notifies takes this type,
// because the copy exists only while somebody asks. Only Sources.OwnView makes a usable value.
type OwnView struct{ *anyView }

// anyView keeps the field of an OwnView unexported, so that no other package can put a view with the copy into it.
type anyView = View

// View returns the view for functions that work with either kind.
func (v OwnView) View() *View { return v.anyView }

// OwnView returns what this node knows by itself at this moment.
func (s *Sources) OwnView() OwnView { return OwnView{s.view(s.State(), nil)} }

// View returns what this node shows at this moment. That includes the copy of the leader's facts, if there is one.
func (s *Sources) View() *View {
	st := s.State()
	return s.view(st, s.CopiedFacts(st))
}

func (s *Sources) view(st *state.State, copied *LeaderFacts) *View {
	if copied != nil {
		s = s.with(copied)
	}
	v := &View{evidence: evidence{State: st, Now: s.Now(), node: s.Node}, sources: s, copied: copied}
	if v.unstable = func() map[rota.TargetID]int { return nil }; s.Unstable != nil {
		v.unstable = sync.OnceValue(s.Unstable)
	}
	if v.repeating = func() map[netip.Addr]bool { return nil }; s.Repeating != nil {
		v.repeating = sync.OnceValue(s.Repeating)
	}
	if v.crashing = func() func(rota.Target) time.Time { return nil }; s.Crashing != nil {
		v.crashing = sync.OnceValue(s.Crashing)
	}
	v.proof = sync.OnceValue(func() *Proof {
		if s.Proof == nil {
			return nil
		}
		return new(s.Proof())
	})
	v.anyFinding = sync.OnceValue(func() bool {
		return v.proof() != nil && slices.ContainsFunc(v.proof().Zones, func(z witness.ProofZone) bool { return len(z.Findings) > 0 })
	})
	v.rewrites = sync.OnceValue(func() map[rota.Name]time.Time { return lastRewrites(v.history()) })
	v.workEnds = sync.OnceValue(func() map[rota.EndpointID]time.Time { return endsOfPlannedWork(v.history(), v.Now) })
	if s.Reports != nil {
		v.reports = s.Reports()
	}
	if s.Publishers != nil {
		v.Publishers = s.Publishers()
	}
	if s.Failover != nil {
		v.failover = s.Failover()
	}
	v.readCluster(s.Cluster)
	v.HasAllReports = v.Leads || copied != nil
	if s.Frozen != nil && s.Answered != nil {
		v.nodeFreeze, v.answered = s.Frozen(), s.Answered()
	}
	return v
}

// WithState returns the view as it would be with another state.
func (v *View) WithState(st *state.State) *View {
	next := *v
	next.State, next.serviceView, next.dissent = st, nil, nil
	return &next
}

func (v *View) probes(id rota.TargetID) (TargetProbes, bool) {
	if v.sources.Probes == nil {
		return TargetProbes{}, false
	}
	return v.sources.Probes(id)
}

func (v *View) lastSeen(publisher string, name rota.Name) []witness.LastAnswer {
	if v.sources.LastSeen == nil {
		return nil
	}
	return v.sources.LastSeen(publisher, name)
}

// stuckServers is lastSeen for the servers that do not follow the changes.
func (v *View) stuckServers(publisher string, name rota.Name) []witness.LastAnswer {
	if !v.anyFinding() { // it is asked for each service
		return nil
	}
	return slices.DeleteFunc(v.lastSeen(publisher, name), func(a witness.LastAnswer) bool { return !a.Stuck })
}

func (v *View) history() []explain.Record {
	if v.sources.Records == nil {
		return nil
	}
	return v.sources.Records()
}

// Records returns the remembered events, oldest first.
func (v *View) Records() []explain.Record { return v.history() }

// HasCopy reports whether the view has a copy of the leader's facts.
func (v *View) HasCopy() bool { return v.copied != nil }

// VantageStats returns the counters of the vantages that have reported to the leader.
func (v *View) VantageStats() []cluster.VantageStats {
	if v.sources.VantageStats == nil {
		return nil
	}
	return v.sources.VantageStats()
}

// Node returns the name of this node.
func (v *View) Node() string { return v.node }

// NameServer returns rota's own name server, or nil.
func (v *View) NameServer() *NameServer {
	if v.sources.NameServer == nil {
		return nil
	}
	return new(v.sources.NameServer())
}

// Freeze returns what is frozen.
func (v *View) Freeze() *FreezeView {
	out := &FreezeView{Cluster: v.State.Committed().Frozen(), Others: v.frozenNodes}
	if v.sources.Frozen != nil {
		out.Node = v.sources.Frozen()
	}
	return out
}

// tooFewVotes is a reason why there is no new verdict.
const tooFewVotes = "too few vantages vote"

// readCluster sets what follows from the role of this node.
func (v *evidence) readCluster(cluster func() ClusterStatus) {
	if cluster == nil {
		v.Leads = true
		return
	}
	c := cluster()
	v.Leads, v.Removed = c.Leading, c.Removed
	v.members = c.Members
	v.readNodeFaults(c.Troubles)
	v.alone, v.aloneFor = !c.AloneSince.IsZero(), c.AloneFor
	if c.Leader != c.Node {
		v.leader = c.Leader
	}
	p, noQuorum := nodeState(&c, nil, v.Now, false)
	if p == nil || !p.StopsVerdicts() {
		return
	}
	switch v.takesNoOrders = !noQuorum; {
	case noQuorum:
		v.undecided = tooFewVotes
	case p.Kind == problem.KindOutdated:
		v.undecided = "this node receives no new decisions"
	case c.Leader == "":
		v.undecided = "no node leads"
	default:
		v.undecided = "the cluster cannot decide"
	}
}

// unknownReason says which node to ask for what this one does not know.
func (v *evidence) unknownReason() string {
	if v.leader == "" {
		return "there is no leader to ask"
	}
	return "only the leader " + v.leader + " knows this"
}

// hearsFrom reports whether this node receives the reports of a vantage.
func (v *evidence) hearsFrom(vantage string) bool { return v.HasAllReports || vantage == v.node }

// votes returns the vote of each vantage on a target. Without the leader's reports, this node has only its own, and
// returns the other votes as they were at the time of the verdict.
func (v *evidence) votes(id rota.TargetID) []rota.Vote {
	out := leader.NewBallot(v.State, v.reports, v.Now).Votes(id)
	if v.HasAllReports || v.alone {
		return out
	}
	then := v.State.Verdict(id).Votes
	for i := range out {
		if out[i].Vantage == v.node {
			continue
		}
		if j := slices.IndexFunc(then, func(x rota.Vote) bool { return x.Vantage == out[i].Vantage }); j >= 0 {
			out[i] = then[j]
			continue
		}
		out[i] = rota.Vote{Vantage: out[i].Vantage, Site: out[i].Site, Reason: v.unknownReason()}
	}
	return out
}

// ClusterStatus is the state of this node and of the cluster.
type ClusterStatus struct {
	rota.NodeStatus
	ClusterHealth // embedded too, since OpenAPI lists embedded fields after the others
}

// ClusterHealth says what is wrong with this node and the others, and who they are.
type ClusterHealth struct {
	Healthy     bool     `json:"healthy" doc:"The state is current, there is a leader and no trouble."`
	Trouble     []string `json:"trouble,omitempty" doc:"What is wrong although the node serves."`
	Others      []string `json:"others,omitempty" doc:"What is wrong with other nodes, as they say or as their silence does."`
	TwoClusters bool     `json:"two_clusters,omitempty" doc:"There is another cluster with the id of this one; trouble says whom the DNS belongs to."`
	YieldsTo    []string `json:"yields_to,omitempty" doc:"Nodes of the other cluster with the id of this one, when that one has the DNS: this one writes to none and refuses changes."`
	Advice      []string `json:"advice,omitempty" doc:"What could be better about this node, and is no trouble."`
	Decides     bool     `json:"decides" doc:"What is to be decided can be, as far as this node knows."`

	TroubleKinds []rota.TroubleKind `json:"trouble_kinds,omitempty" doc:"The kind of each entry of trouble, in the same order. With undecided or no_quorum, the node cannot decide."`

	AloneSince time.Time `json:"alone_since,omitzero" doc:"Since when this node decides alone; absent: it does not."`
	AloneFor   []string  `json:"alone_for,omitempty" doc:"With alone_since, if it also writes to publishers without a leader: these, and dns for its own name server."`

	Members []cluster.Member `json:"members" nullable:"false" doc:"The nodes of the cluster as this node knows them, sorted by name."`

	Troubles     []rota.Trouble `json:"-"` // Trouble and Others as values; only inside the node
	StalledUntil time.Time      `json:"-"` // when this node was last unable to commit; likewise
}

// SetTroubles sets what is wrong with this node and with the others.
func (h *ClusterHealth) SetTroubles(own, others []rota.Trouble) {
	h.Trouble, h.Others, h.Troubles = humanize.Strings(own), humanize.Strings(others), slices.Concat(own, others)
	h.TroubleKinds = immutable.Mapped(own, func(t rota.Trouble) rota.TroubleKind { return t.Kind })
}

// NameServer is rota's own name server.
type NameServer struct {
	Addresses []string    `json:"addresses" nullable:"false" doc:"host:port it listens on."`
	Zones     []rota.Name `json:"zones" nullable:"false" doc:"Zones it is authoritative for."`
	ECS       bool        `json:"ecs,omitempty" doc:"It answers by the client subnet of a query (dns.ecs)."`
}

// Proof is what this node sees when it queries the DNS servers of published zones.
type Proof struct {
	Index         uint64                 `json:"index"`
	At            time.Time              `json:"at"`
	Zones         []witness.ProofZone    `json:"zones" nullable:"false"`
	Disagreements []witness.Disagreement `json:"disagreements" nullable:"false" doc:"Publishers of one service whose DNS do not hold the same; empty while the node has no answer from a leader."`
}

// FreezeView says what is frozen.
type FreezeView struct {
	Node    *rota.Freeze `json:"node,omitempty" doc:"This node by itself: it publishes nothing, and its name server's answers stand."`
	Cluster *rota.Freeze `json:"cluster,omitempty" doc:"The whole cluster: neither verdicts nor time change an answer; what a person says of endpoints and services still does."`
	Others  []string     `json:"others,omitempty" doc:"The other nodes that are frozen by themselves."`
	Event   uint64       `json:"event,omitempty" doc:"Index of the event that this request became."`
	Trouble string       `json:"trouble,omitempty" doc:"Why the cluster was not frozen."`
}
