package rota

import (
	"iter"
	"net/netip"
	"time"
)

// Copies has no use any more.
type Copies struct{}

//go:fix inline
func (*Copies) Service(s *State, n Name) *Service { return s.Service(n) }

//go:fix inline
func (*Copies) Selection(s *State, n Name) *Selection { return s.Selection(n) }

//go:fix inline
func (l ServiceList) Scan(wanted func(*Service) bool) iter.Seq[*Service] { return l.Like(wanted) }

//go:fix inline
func (s *State) Table() *Table { return s.TargetSet().Table(nil) }

//go:fix inline
func (s *State) Services() []Service { return s.ServiceList().Services() }

//go:fix inline
func (s *State) AllServices() iter.Seq[*Service] { return s.ServiceList().All() }

//go:fix inline
func (s *State) ScanServices() iter.Seq[*Service] { return s.ServiceList().All() }

//go:fix inline
func (s *State) ServicesLike(wanted func(*Service) bool) iter.Seq[*Service] {
	return s.ServiceList().Like(wanted)
}

//go:fix inline
func (s *State) CountServices() int { return s.ServiceList().Len() }

//go:fix inline
func (s *State) HasService(n Name) bool { return s.ServiceList().Has(n) }

//go:fix inline
func (s *State) Nodes() []Node { return s.Members().Nodes() }

//go:fix inline
func (s *State) Removed() []Removed { return s.Members().Removed() }

//go:fix inline
func (s *State) WasGivenUp(id string) bool { return s.Members().WasGivenUp(id) }

//go:fix inline
func (s *State) WasRemoved(id string) bool { return s.Members().WasRemoved(id) }

//go:fix inline
func (s *State) HasKey(k NodeKey) bool { return s.Members().HasKey(k) }

//go:fix inline
func (s *State) JoinOf(agent string) (Join, bool) { return s.Members().JoinOf(agent) }

//go:fix inline
func (s *State) LastJoin() Join { return s.Members().LastJoin() }

//go:fix inline
func (s *State) Authority() *Authority { return s.Members().Authority() }

//go:fix inline
func (s *State) Recoveries() uint64 { return s.Members().Recoveries() }

//go:fix inline
func (s *State) NeverHadOtherNodes(members int) bool { return s.Members().NeverHadOtherNodes(members) }

//go:fix inline
func (s *State) Instructions(publisher string, zone Name) []Instructed {
	return s.Publishing().Instructions(publisher, zone)
}

//go:fix inline
func (s *State) Instructed() []Instructed { return s.Publishing().Instructed() }

//go:fix inline
func (s *State) Leftovers() []Leftover { return s.Publishing().Leftovers() }

//go:fix inline
func (s *State) Unmanaged() []Leftover { return s.Publishing().Unmanaged() }

//go:fix inline
func (s *State) Registrations() []Registered { return s.Hosts().Registrations() }

//go:fix inline
func (s *State) Registration(template, host string) (Registered, bool) {
	return s.Hosts().Registration(template, host)
}

//go:fix inline
func (s *State) Expires(r *Registration) time.Time { return s.Hosts().Expires(r) }

//go:fix inline
func (s *State) NeedsEvent(r Registration, now time.Time) bool { return s.Hosts().NeedsEvent(r, now) }

//go:fix inline
func (s *State) Claims() []Claim { return s.Hosts().Claims() }

//go:fix inline
func (s *State) Claim(k Key) *Claim { return s.Hosts().Claim(k) }

//go:fix inline
func (s *State) InputInForce(of SourceInput) SourceInput { return s.SourceInputs().InForce(of) }

//go:fix inline
func (s *State) HasNewerInput(own SourceInput) bool { return s.SourceInputs().HasNewer(own) }

//go:fix inline
func (s *State) AddressesOf(n Name) []netip.Addr { return s.Resolved().AddressesOf(n) }

//go:fix inline
func (s *State) Unresolved(v *Service) []Name { return s.Resolved().Unresolved(v) }

//go:fix inline
func (s *State) ServicesWith(id TargetID) []Name { return s.Catalog().ServicesWith(id) }

//go:fix inline
func (s *State) IsConfigured(n Name) bool { return s.Catalog().ConfiguredServices().Has(n) }

//go:fix inline
func (s *State) CountAllEndpoints() int { return s.Catalog().CountAllEndpoints() }

//go:fix inline
func (s *State) Publishes(n Name, publisher string) bool { return s.Catalog().Publishes(n, publisher) }

//go:fix inline
func (s *State) Discovered() []DiscoveredService { return s.Catalog().Discovered() }

//go:fix inline
func (s *State) NamesOf(n Name) []Name { return s.Catalog().NamesOf(n) }

//go:fix inline
func (s *State) SourceOf(n Name) string { return s.Catalog().SourceOf(n) }

//go:fix inline
func (s *State) Sources() []string { return s.Catalog().Sources() }

//go:fix inline
func (s *State) NamesFor(n Name) []Name { return s.Catalog().NamesFor(n) }

//go:fix inline
func (s *State) ServiceNamed(n Name) *Service { return s.Catalog().ServiceNamed(n) }

//go:fix inline
func (s *State) ReportedTarget(x EndpointReport) (Target, error) {
	return s.Catalog().ReportedTarget(x)
}

//go:fix inline
func (s *State) EndpointsWith(id TargetID) []EndpointID { return s.Catalog().EndpointsWith(id) }

//go:fix inline
func (s *State) QuorumFor(id TargetID) (q Quorum, voices int) { return s.Catalog().QuorumFor(id) }

//go:fix inline
func (s *State) HostNames() []Name { return s.Catalog().HostNames() }

//go:fix inline
func (s *State) ConfiguredServices() ServiceList { return s.Catalog().ConfiguredServices() }

//go:fix inline
func (s *State) TakenNames(source string) map[Name]NameOwner { return s.Catalog().TakenNames(source) }

//go:fix inline
func (s *State) Validate(rest Spec, services ServiceList) error {
	return s.Catalog().Validate(rest, services)
}

//go:fix inline
func (s *State) Match(pattern string) ([]EndpointID, error) { return s.Matcher().Match(pattern) }

//go:fix inline
func (s *State) MatchServices(pattern string) []Name { return s.Matcher().MatchServices(pattern) }

//go:fix inline
func (s *State) Absences(w *Window) []EndpointID { return s.Matcher().Absences(w) }

//go:fix inline
func (s *State) EventFor(rest Spec, services ServiceList) (*Event, error) {
	return s.Revision().EventFor(rest, services)
}

//go:fix inline
func (s *State) KnowsMarks() bool { return s.Revision().KnowsMarks() }

//go:fix inline
func (s *State) LacksMarks() bool { return s.Revision().LacksMarks() }

//go:fix inline
func (s *State) ForAllNodes(e Event) Event { return s.Revision().ForAllNodes(e) }

//go:fix inline
func (s *State) AssumeMarks(services []Service, template Safety) []Service {
	return s.Revision().AssumeMarks(services, template)
}

//go:fix inline
func (s *State) HasInForce(rest Spec, services ServiceList) (bool, error) {
	return s.Revision().HasInForce(rest, services)
}

//go:fix inline
func (s *State) EventForMarks(rest Spec, services ServiceList) (*Event, error) {
	return s.Revision().EventForMarks(rest, services)
}

//go:fix inline
func (s *State) Trials(n Name) []string { return s.Health().Trials(n) }

//go:fix inline
func (s *State) OnTrial(n Name, c *Check) bool { return s.Health().OnTrial(n, c) }

//go:fix inline
func (s *State) Judge(targets []TargetID, reports []*Report, now time.Time) []Verdict {
	return s.Ballot(reports, now).Judge(targets)
}

//go:fix inline
func (s *State) Votes(id TargetID, reports []*Report, now time.Time) []Vote {
	return s.Ballot(reports, now).Votes(id)
}

//go:fix inline
func (s *State) CompareVantages(reports []*Report, now time.Time) VantageComparison {
	return s.Ballot(reports, now).CompareVantages()
}

//go:fix inline
func (s *State) Replaces(o, older *Override, author string) bool {
	return s.OverrideRules().Replaces(o, older, author)
}

//go:fix inline
func (s *State) Lifts(id EndpointID, author string) []*Override {
	return s.OverrideRules().Lifts(id, author)
}

//go:fix inline
func (s *State) AllTakenOut(overrides []Override, author string, now time.Time) []Name {
	return s.OverrideRules().AllTakenOut(overrides, author, now)
}

//go:fix inline
func (s *State) OnlyDownLeft(overrides []Override, author string, now time.Time) []Name {
	return s.OverrideRules().OnlyDownLeft(overrides, author, now)
}
