package status

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/witness"
)

// Only the leader runs the publishers and receives the reports. Another node gets a copy of these facts, puts them in the
// place of its own sources, and then draws the same conclusions with the same code.

// LeaderFacts is what the leader knows beside the state. It must not be changed.
type LeaderFacts struct {
	Leader   string    // its name
	Index    uint64    // of its state; the facts were read after this event
	Now      time.Time // by the clock that has stamped the reports
	LedSince time.Time

	Reports      []*rota.Report
	VantageStats []cluster.VantageStats
	Members      []cluster.Member
	Publishers   []PublisherStatus
	Proof        Proof

	// LastSeen has the results of Sources.LastSeen that a View uses, by publisher and name. It is empty while the
	// publishers can read their zones, and the name servers follow.
	LastSeen map[string]map[rota.Name][]witness.LastAnswer
}

// LeaderFacts returns the facts for the other nodes. It returns nil unless this node leads, and shows the committed state.
func (v OwnView) LeaderFacts() *LeaderFacts {
	if !v.Leads || v.State.IsLocal() {
		return nil
	}
	f := &LeaderFacts{
		Leader: v.node, Index: v.State.Index(), Now: v.Now, LedSince: v.ledSince(),
		Reports: v.reports, VantageStats: v.VantageStats(), Publishers: v.Publishers, LastSeen: v.neededLastSeen(),
	}
	if v.sources.Cluster != nil {
		f.Members = v.sources.Cluster().Members
	}
	if proof := v.proof(); proof != nil {
		f.Proof = *proof
	}
	return f
}

// neededLastSeen returns what the name servers answer wherever that may differ from the publishers' records.
func (v *View) neededLastSeen() map[string]map[rota.Name][]witness.LastAnswer {
	hasUnreadable := func(p PublisherStatus) bool {
		return slices.ContainsFunc(p.Zones, func(z PublishedZone) bool { return z.isUnreadable() })
	}
	if !v.anyFinding() && !slices.ContainsFunc(v.Publishers, hasUnreadable) {
		return nil
	}
	out := map[string]map[rota.Name][]witness.LastAnswer{}
	for svc := range v.State.ServiceList().All() {
		for _, publisher := range svc.Publish {
			ask := v.stuckServers
			if z := v.Publishers.zoneOrSearch(publisher, svc); z != nil && z.isUnreadable() {
				ask = v.lastSeen
			}
			seen := ask(publisher, svc.Name)
			if len(seen) == 0 {
				continue
			}
			if out[publisher] == nil {
				out[publisher] = map[rota.Name][]witness.LastAnswer{}
			}
			out[publisher][svc.Name] = seen
		}
	}
	return out
}

// CopiedFacts returns the facts of this node's present leader, or nil if there is no copy that fits a state.
func (s *Sources) CopiedFacts(st *state.State) *LeaderFacts {
	if s.Leader == nil || s.Cluster == nil || st.IsLocal() {
		return nil
	}
	f := s.Leader(st)
	if f == nil {
		return nil
	}
	c := s.Cluster()
	if follows := c.Leader == f.Leader && !c.Leading && c.AloneSince.IsZero(); !follows {
		return nil
	}
	return f
}

// with returns the sources with the leader's facts in the place of this node's. What concerns this node's own name
// server stays.
func (s *Sources) with(f *LeaderFacts) *Sources {
	next := *s
	next.Reports = func() []*rota.Report { return f.Reports }
	next.VantageStats = func() []cluster.VantageStats { return f.VantageStats }
	next.Publishers = func() []PublisherStatus { return f.Publishers }
	next.Proof = func() Proof {
		out := f.Proof
		out.Zones = immutable.Filter(out.Zones, func(z witness.ProofZone) bool { return !isOwnZone(z) })
		if s.Proof != nil {
			out.Zones = slices.Concat(out.Zones, immutable.Filter(s.Proof().Zones, isOwnZone))
		}
		return out
	}
	next.LastSeen = func(publisher string, name rota.Name) []witness.LastAnswer {
		if publisher == rota.Embedded && s.LastSeen != nil {
			return s.LastSeen(publisher, name)
		}
		return slices.Clone(f.LastSeen[publisher][name])
	}
	next.Cluster = func() ClusterStatus {
		c := s.Cluster()
		c.Troubles = immutable.Filter(c.Troubles, func(t rota.Trouble) bool { return !f.replaces(t) })
		return c
	}
	return &next
}

func isOwnZone(z witness.ProofZone) bool { return z.Publisher == rota.Embedded }

// replaces reports whether a trouble only sums up these facts, and may be some seconds older.
func (f *LeaderFacts) replaces(t rota.Trouble) bool {
	return t.Node == f.Leader && slices.Contains(leaderTroubleKinds, t.Kind)
}

// WithContacts returns the members with the leader's last contact to each of them.
func (f *LeaderFacts) WithContacts(members []cluster.Member) []cluster.Member {
	out := slices.Clone(members)
	for i := range out {
		if j := slices.IndexFunc(f.Members, func(m cluster.Member) bool { return m.ID == out[i].ID }); j >= 0 {
			out[i].LastContact, out[i].Trailing = f.Members[j].LastContact, f.Members[j].Trailing
		}
	}
	return out
}

// ledSince returns when the present leader began to lead, as far as its history reaches back.
func (v *View) ledSince() time.Time {
	if v.copied != nil {
		return v.copied.LedSince // a standby under a Lease has no history
	}
	for _, r := range slices.Backward(v.history()) {
		if r.Event.Kind == state.EventLead {
			return r.Event.At
		}
	}
	return time.Time{}
}
