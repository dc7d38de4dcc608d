package forecast

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Present is what a node knows beside the state.
type Present struct {
	Now        time.Time
	Config     *config.Config
	Frozen     bool // this node alone
	Members    []cluster.Member
	Reports    []*rota.Report
	Publishers []status.PublisherStatus
	Writes     []publish.PastWrite // of all leaders, the oldest first
	OldTTLs    readiness.OldTTLs
	Failures   probe.RecentFailures

	HasLeaderFacts bool // Reports and Publishers are those of the leader

	Edit Edit // for a question about a reload
}

// resume begins the outage, with the faults that there are already.
func (s *simulation) resume(p Present) error {
	st := s.question.State
	s.facts = scenario.Facts{Nodes: p.nodes(), Addresses: p.addresses(), Hosts: st.Resolved()}
	in := scenario.FromConfig(&config.Config{Cluster: p.Config.Cluster, Uplink: p.Config.Uplink, Publishers: p.Config.Publishers}, s.facts) // the rest is in the state
	s.notes = in.Assumed
	live := scenario.Live{State: st, Now: p.Now, Past: p.Writes, Failures: p.Failures, Records: map[string][]rota.RRset{}}
	var faults []scenario.Step
	for i := range in.Publishers {
		x := &in.Publishers[i]
		x.Zones = p.zoneNames(x)
		x.ZoneMinTTLs = p.zoneMinTTLs(x.Name)
		live.Records[x.Name] = p.recordsNotInSync(st, x)
		if slices.ContainsFunc(p.zones(x.Name), p.isUnwritable) {
			faults = append(faults, scenario.Step{Verb: scenario.Refuse, Targets: []string{"publisher:" + x.Name}})
			s.note("Publisher %s cannot write now, and is taken to stay so.", x.Name)
		}
	}
	silent := p.silent(st)
	for _, name := range silent {
		live.Reports = append(live.Reports, &rota.Report{Vantage: name, Abstain: "it does not answer"}) // otherwise it would vote until its report is old
		faults = append(faults, scenario.Step{Verb: scenario.Down, Targets: []string{"vantage:" + name}})
	}
	live.Reports = append(live.Reports, p.Reports...)
	s.noteAssumed(p, silent)
	s.outage = scenario.Resume(in, live, scenario.Latest)
	for _, step := range faults {
		if err := s.outage.Do(step); err != nil {
			return err
		}
	}
	return nil
}

func (s *simulation) noteAssumed(p Present, silent []string) {
	st := s.question.State
	if len(silent) > 0 {
		s.note("Not heard now, so taken to be down: %s.", humanize.Names(silent, 5))
	}
	if !p.HasLeaderFacts && (len(p.Publishers) > 0 || len(p.Config.Agents) > 0) {
		s.note("This node takes publishers to be in sync, and agents to report. Only the leader knows that.")
	}
	if p.Frozen {
		s.note("This node alone is frozen, so its name server would keep the answers that it has.")
	}
	for v := range st.ServiceList().Like(func(v *rota.Service) bool { return v.Policy.Balance != "" }) {
		if _, named := slices.BinarySearch(s.question.Names, v.Name); named || s.question.Names == nil {
			s.note("Load is not simulated, so shares by `balance` and `spill_above` would differ.")
			break
		}
	}
}

func (p Present) nodes() (out []scenario.Node) {
	for _, m := range p.Members {
		if m.Self { // a node that runs alone is not in the state
			m.Name, m.Site = p.Config.Node.Name, p.Config.Node.Site
		}
		out = append(out, scenario.Node{Name: m.Label(), Site: m.Site, Nonvoter: !m.Voter})
	}
	return out
}

// addresses returns the addresses of the nodes' machines.
func (p Present) addresses() map[string][]netip.Addr {
	out := map[string][]netip.Addr{}
	for i, n := range p.nodes() {
		if a, ok := scenario.MachineAddress(p.Members[i].Address); ok {
			out[n.Name] = []netip.Addr{a}
		}
	}
	return out
}

// silent returns the nodes that do not answer, and with the leader's facts also the other vantages whose report does not count.
func (p Present) silent(st *state.State) (names []string) {
	for _, m := range p.Members {
		if !m.SilentSince.IsZero() {
			names = append(names, m.Label())
		}
	}
	spec := st.SpecWithoutServices()
	for _, v := range spec.Vantages {
		counts := func(r *rota.Report) bool {
			return r.Vantage == v.Name && p.Now.Sub(r.At) <= cmp.Or(spec.Quorum.MaxAge, rota.DefaultMaxAge)
		}
		if p.HasLeaderFacts && v.Name != p.Config.Node.Name && !slices.ContainsFunc(p.Reports, counts) {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// zones returns what the leader knows of the DNS of a publisher.
func (p Present) zones(publisher string) []status.PublishedZone {
	if i := slices.IndexFunc(p.Publishers, func(x status.PublisherStatus) bool { return x.Publisher == publisher }); i >= 0 && p.HasLeaderFacts {
		return p.Publishers[i].Zones
	}
	return nil
}

func (p Present) isUnwritable(z status.PublishedZone) bool {
	return z.State == status.ZoneFailing && z.Zone != "" && z.Names == nil || p.Frozen
}

// zoneNames adds to the configured zones those that the publisher has found: the change limit counts by zone.
func (p Present) zoneNames(x *scenario.Publisher) []rota.Name {
	names := slices.Clone(x.Zones)
	for _, z := range p.zones(x.Name) {
		names = append(names, z.Zone)
	}
	for _, w := range p.Writes {
		if w.Publisher == x.Name {
			names = append(names, w.Zone)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (p Present) zoneMinTTLs(publisher string) map[rota.Name]uint32 {
	out := map[rota.Name]uint32{}
	for _, z := range p.zones(publisher) {
		out[z.Zone] = z.MinTTL
	}
	return out
}

// recordsNotInSync returns what was last read of the zones that may differ from the state. An empty set comes first for each that is wanted: it may be missing.
func (p Present) recordsNotInSync(st *state.State, x *scenario.Publisher) []rota.RRset {
	var empty, read []rota.RRset
	differs := map[rota.Name]bool{}
	for _, z := range p.zones(x.Name) {
		if z.State != status.ZoneInStep && len(z.Records)+z.Drift > 0 {
			differs[z.Zone], read = true, append(read, z.Records...)
		}
	}
	for w := range st.Wants(x.Name) {
		if differs[cmp.Or(w.Zone, x.ZoneOf(w.Service))] {
			empty = append(empty, rota.RRset{Name: w.Set.Name, Type: w.Set.Type})
		}
	}
	return append(empty, read...)
}
