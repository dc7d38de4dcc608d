package state

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// State is the result of all events. It never changes: Apply returns the next one, which shares all unchanged parts. The zero value is the
// state before the first event.
type State struct {
	index uint64
	at    time.Time
	lead  Lead
	seen  []AppliedEvent // events with an id, oldest first

	spec       *Catalog // nil: there is no configuration yet
	specIndex  uint64   // of the event that put the configuration in force, for SpecEdit.Of
	lacksMarks bool     // those of format 7: see Revision.MarksFormat
	zones      SharedZones
	signed     dnssec.SignedZones
	hosts      Hosts
	updates    Updates
	inputs     SourceInputs
	resolved   rota.ResolvedNames

	secretTexts SecretTextsBySource

	health     Health
	overrides  overrideSet
	shifts     immutable.Map[rota.Name, *rota.ClientShift] // the running or last shift of each service
	keptHolds  immutable.Map[rota.Name, []selection.KeptHold]
	lastOrders immutable.Map[Subject, time.Time]
	selections immutable.Map[rota.Name, selection.Packed]
	waiting    immutable.Map[rota.Name, time.Time] // services to decide again, and when
	lazy       immutable.Map[rota.TargetID, struct{}]
	load       loadState

	members    Members
	serials    serials
	publishing Publishing
	told       receivers

	local localCopy
}

// Catalog returns what is configured, found by sources and registered. It is the same pointer until something of that changes.
func (s *State) Catalog() *Catalog {
	if s.spec == nil {
		return noSpec
	}
	return s.spec
}

// Index returns the index of the last event.
func (s *State) Index() uint64 { return s.index }

// At returns the time of the last event.
func (s *State) At() time.Time { return s.at }

// Lead returns the latest leader and its term.
func (s *State) Lead() Lead { return s.lead }

// Spec returns the current configuration, without registered hosts. Its slices must not be changed. Each call makes the services anew.
func (s *State) Spec() rota.Spec {
	spec := s.Catalog().spec
	if l := s.Catalog().configured; l.Len() > 0 {
		spec.Services = ServiceList{l}.Services()
	}
	return spec
}

// SpecWithoutServices returns the same without the services, which takes no time.
func (s *State) SpecWithoutServices() rota.Spec { return s.Catalog().spec }

// AppliedEvent is an event with an id that was applied.
type AppliedEvent struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"`
}

// Limits for the ids of events.
const (
	MaxSeen    = 256 // how many ids a State remembers, the newest
	MaxEventID = 64  // bytes
)

// AppliedAt returns the index of the event with this id, if the state remembers it (MaxSeen).
func (s *State) AppliedAt(id string) (index uint64, ok bool) {
	for i := len(s.seen) - 1; i >= 0 && id != ""; i-- {
		if s.seen[i].ID == id {
			return s.seen[i].Index, true
		}
	}
	return 0, false
}

// HasForgottenID reports whether the event at an index is too old for AppliedAt.
func (s *State) HasForgottenID(index uint64) bool {
	return len(s.seen) >= MaxSeen && s.seen[0].Index > index
}

// ServiceList returns all services, also those of sources and registered hosts.
func (s *State) ServiceList() ServiceList { return s.Catalog().ServiceList() }

// SameServices reports whether two states have the same services, vantages and quorum, because nothing of them was changed in between.
func (s *State) SameServices(o *State) bool { return s.Catalog() == o.Catalog() }

// Service returns a service by name, or nil. It must not be changed.
func (s *State) Service(n rota.Name) *rota.Service { return s.Catalog().service(n) }

// EndpointExists returns a function that reports whether a service has an endpoint. The function keeps the index of the
// last service, so that consecutive questions about a large pool stay fast.
func (s *State) EndpointExists() func(rota.EndpointID) bool {
	var last *rota.IndexedService
	return func(id rota.EndpointID) bool {
		if last == nil || last.Name != id.Service {
			v := s.Service(id.Service)
			if v == nil {
				return false
			}
			last = v.Indexed()
		}
		return last.ByAddress.Find(id.Address) != nil
	}
}

// PlaceholderName returns the name of an alias whose address is only a rota.Placeholder. It is empty for other endpoints.
func (s *State) PlaceholderName(id rota.EndpointID) string {
	if v := s.Service(id.Service); v != nil && v.HasAliases() {
		if e := v.Endpoint(id.Address); e != nil && e.OnlyMonitored() {
			return e.AddressText()
		}
	}
	return ""
}

// Targets returns all targets, sorted by id, or nil before the first configuration. Each call makes them anew.
func (s *State) Targets() []rota.Target { return s.TargetSet().Targets() }

// Target returns a target by id, and false if there is none.
func (s *State) Target(id rota.TargetID) (rota.Target, bool) {
	t := s.Catalog().usedTarget(id)
	if t == nil {
		return rota.Target{}, false
	}
	return s.TargetSet().complete(t), true
}

// Verdict returns the verdict on a target. If there is none, it is Unknown and has no votes.
func (s *State) Verdict(t rota.TargetID) rota.Verdict {
	return verdictOn(s.health.verdicts, t)
}

// Selection returns the answer of a service and how it was chosen, or nil if there is no such service.
func (s *State) Selection(n rota.Name) *selection.Selection {
	return immutable.Value(s.selections, n).Read(n)
}

// WarmedUp reports whether a service exists and has enough verdicts for its first answer. Unlike Selection it copies nothing.
func (s *State) WarmedUp(n rota.Name) bool { return immutable.Value(s.selections, n).WarmedUp() }

// Undecided returns a service without a selection, and false if all have one.
func (s *State) Undecided() (rota.Name, bool) {
	if s.selections.Len() == s.Catalog().services.Len() { // only services have selections
		return "", false
	}
	for p := range immutable.Items(s.Catalog().services) {
		if _, ok := immutable.Get(s.selections, p.name); !ok {
			return p.name, true
		}
	}
	return "", false
}

// Deadline returns when the next EventTick is necessary, or the zero time. During a freeze, time does not change answers.
func (s *State) Deadline() time.Time {
	var next time.Time
	sooner := func(t time.Time) {
		if next.IsZero() || t.Before(next) {
			next = t
		}
	}
	for _, x := range s.publishing.instructed {
		if x.Verb != VerbRelease {
			sooner(x.Until)
		}
	}
	if s.health.freeze != nil {
		return next
	}
	for _, t := range immutable.All(s.waiting) {
		sooner(t)
	}
	if s.IsLocal() { // what could be renewed does not expire
		return next
	}
	for _, o := range immutable.All(s.overrides.strictest) {
		sooner(o.Expires)
	}
	for at := range s.shiftDeadlines {
		sooner(at)
	}
	for at := range s.keptHoldDeadlines {
		sooner(at)
	}
	for i := range s.updates.Records {
		if end := s.updates.Records[i].Expires; !end.IsZero() {
			sooner(end)
		}
	}
	for _, h := range s.hosts.all {
		if end := s.hosts.Expires(&h.Registration); end.After(s.at) {
			sooner(end)
		}
	}
	return next
}
