package rota

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Spec is the part of the configuration that decisions depend on: services, vantages and the quorum.
type Spec struct {
	Services []Service `json:"services"`
	Vantages []Vantage `json:"vantages"`
	Quorum   Quorum    `json:"quorum"`

	Sites []Site `json:"sites,omitempty"` // sorted by name

	Registers []RegisterTemplate `json:"registers,omitempty"` // for hosts that register

	Maintenance []Window `json:"maintenance,omitempty"` // planned

	// Offer is a hash of the parts of the configuration with which requests are built. Empty: requests can add nothing.
	Offer string `json:"offer,omitempty"`

	// Static is a hash of the other records of rota's own name server. If it changes while the state has no zones, all serials change.
	Static string `json:"static,omitempty"`
}

// Service is a domain name with the endpoints that may be in its answer.
type Service struct {
	Name      Name              `json:"name"`
	TTL       uint32            `json:"ttl"` // seconds, 0 to 2^31-1 (RFC 2181 §8)
	Endpoints []Endpoint        `json:"endpoints"`
	Publish   []string          `json:"publish,omitempty"` // publishers by name; Embedded is rota's own name server
	Zone      Name              `json:"zone,omitempty"`    // empty: found by the publisher
	Safety    Safety            `json:"safety"`
	Policy    Policy            `json:"policy"`
	Labels    map[string]string `json:"labels,omitempty"`

	Records *DerivedRecords `json:"records,omitempty"` // nil: none

	// SameAs is another service with the same endpoints. Its overrides count for this service, too, and this one has none of its own.
	SameAs Name `json:"same_as,omitempty"`

	// Namespace is the Kubernetes namespace that asks for the name; empty: none does.
	Namespace string `json:"namespace,omitempty"`

	// Shared allows one service with the endpoints of all that ask for the name and have Shared, too.
	Shared bool `json:"shared,omitempty"`

	// RemovalDelay is how long an endpoint stays after it was drained. The status of a Kubernetes Service needs an address for as long as clients have it
	// from a DNS name.
	RemovalDelay time.Duration `json:"removal_delay_ns,omitempty"`

	// ByName has the endpoints that are configured by host name, without Address. In a State, Endpoints has one for each address of the names.
	ByName []Endpoint `json:"by_name,omitempty"`

	// Disabled keeps the answer: neither verdicts nor time change it, and its targets are probed at the slow interval. Overrides and changes
	// of its endpoints in the configuration still count.
	Disabled bool `json:"disabled,omitempty"`

	// AcceptRisks lists the conditions of a failover whose risks are not reported. It never changes an answer.
	AcceptRisks []FailoverCondition `json:"accept_risks,omitempty"`
}

// Embedded is the publisher name of rota's own name server.
const Embedded = "dns"

// Endpoint is one address of a service.
type Endpoint struct {
	Address  netip.Addr        `json:"address"`          // with a zone id it is probed but never published
	Name     Name              `json:"name,omitempty"`   // host name that has the address; empty: the address is configured
	Monitor  netip.Addr        `json:"monitor,omitzero"` // probed instead of Address
	Weight   uint32            `json:"weight"`           // share of the answers within its priority; 0: only if no other has a weight
	Priority uint16            `json:"priority"`         // lower is preferred
	Site     string            `json:"site,omitempty"`   // location
	Labels   map[string]string `json:"labels,omitempty"` // for Matcher.Match
	Agent    string            `json:"agent,omitempty"`  // name of the token that may report its status for checks of KindAgent; empty: only operators may
	Checks   []Use             `json:"checks"`           // without a check it counts as up

	Conditions Conditions `json:"conditions,omitzero"`

	// Alias means that clients get a CNAME to Name. Its addresses are only probed.
	Alias bool `json:"alias,omitempty"`

	// Flattened stands in place of Alias at the apex of a zone, which can have no CNAME. Clients get the addresses of Name, and these share Weight.
	Flattened bool `json:"flattened,omitempty"`

	// MonitorName is the host that is configured as monitor. Each check that it counts for has it, too.
	MonitorName Name `json:"monitor_name,omitempty"`

	// State is ActionDrain or ActionMaintenance if the definition takes the endpoint out. See ConfiguredOverride.
	State Action `json:"state,omitempty"`
}

// SameSettings compares all fields but Address and Checks.
func (e *Endpoint) SameSettings(o *Endpoint) bool {
	return e.Name == o.Name && e.Monitor == o.Monitor && e.Weight == o.Weight && e.Priority == o.Priority &&
		e.Flattened == o.Flattened && e.MonitorName == o.MonitorName && e.State == o.State &&
		e.Site == o.Site && e.Agent == o.Agent && e.Alias == o.Alias && e.Conditions == o.Conditions && maps.Equal(e.Labels, o.Labels)
}

// Use is a check of an endpoint.
type Use struct {
	Check   *Check `json:"check"`             // never nil; must not be changed, because endpoints share it
	Observe bool   `json:"observe,omitempty"` // the result is shown but does not count

	// Monitor is probed instead of the endpoint. In a State, a check with MonitorName is repeated for each address of that host, in ascending order.
	Monitor     netip.Addr `json:"monitor,omitzero"`
	MonitorName Name       `json:"monitor_name,omitempty"`
}

// SameSettings compares all fields but Check.
func (u Use) SameSettings(o Use) bool {
	u.Check = o.Check
	return u == o
}

// Target returns the target for a check of the endpoint.
func (e Endpoint) Target(u Use) Target { return NewTargetWithKey(e.Probed(u), u.Check, u.Check.Key()) }

// Label returns the address of the endpoint, or the host name of one that is configured by name.
func (e *Endpoint) Label() string {
	if e.Address.IsValid() {
		return e.Address.String()
	}
	return e.Name.Short()
}

// Probed returns the address that a check of the endpoint probes. It is the zero value if the check is Unresolved.
func (e *Endpoint) Probed(u Use) netip.Addr {
	if u.HasMonitor() {
		return u.Monitor
	}
	return cmp.Or(e.Monitor, e.Address)
}

// OnAllDown says what a service answers during a panic.
type OnAllDown string

// The answers during a panic.
const (
	OnAllDownKeep     OnAllDown = "keep"     // the last good answer
	OnAllDownAll      OnAllDown = "all"      // every endpoint
	OnAllDownFallback OnAllDown = "fallback" // a CNAME, if no endpoint is up
	OnAllDownNone     OnAllDown = "none"     // nothing, if no endpoint is up
)

// Safety limits how health may change the answer of a service.
type Safety struct {
	MinPublished  int           `json:"min_published"`      // if fewer endpoints are up, health is ignored; at least 1
	FailOpenBelow float64       `json:"fail_open_below"`    // if a smaller share is up, health is ignored; 0 to 1
	OnAllDown     OnAllDown     `json:"on_all_down"`        //
	Fallback      Name          `json:"fallback,omitempty"` // the CNAME of OnAllDownFallback
	MinHold       time.Duration `json:"min_hold_ns"`        // shortest time between the removal of an endpoint by health and its return
	MaxChange     MaxChange     `json:"max_change"`         // how much may be removed from a zone at once; the zero value becomes DefaultMaxChange
	MaxSites      int           `json:"max_sites"`          // health may remove endpoints of at most this many sites at once; 0: no limit

	// The configuration has the key, even if with the default value. A limit that a person wrote makes no exception for a lost site or host.
	FailOpenBelowSet bool `json:"fail_open_below_set,omitempty"`
	MaxChangeSet     bool `json:"max_change_set,omitempty"`
}

// ExceptsLostSites reports whether the endpoints of a lost site count on neither side of FailOpenBelow.
func (s Safety) ExceptsLostSites() bool {
	return !s.FailOpenBelowSet && s.FailOpenBelow == DefaultSafety().FailOpenBelow
}

// CountsCauses reports whether MaxChange counts the causes of removals before it counts records.
func (s Safety) CountsCauses() bool { return !s.MaxChangeSet && s.MaxChange == DefaultMaxChange() }

// MaxChange limits how many records may be removed from a zone within a time. Publishers delay the others until a person confirms them.
type MaxChange struct {
	Share      float64       `json:"share"`       // of the records that rota keeps in the zone, 0 to 1; 1: no limit
	Per        time.Duration `json:"per_ns"`      // the time; above 0, at most MaxChangePer
	MinRecords int           `json:"min_records"` // a zone with fewer records has no limit; at least 0
}

// MaxChangePer is the largest MaxChange.Per.
const MaxChangePer = 24 * time.Hour

// DefaultMaxChange is the default for services.
func DefaultMaxChange() MaxChange {
	return MaxChange{Share: 0.30, Per: 10 * time.Minute, MinRecords: 10}
}

// DefaultSafety is the default for services.
func DefaultSafety() Safety {
	return Safety{MinPublished: 1, FailOpenBelow: 0.5, OnAllDown: OnAllDownKeep, MinHold: 30 * time.Second, MaxChange: DefaultMaxChange()}
}

// Pick says which of the serving endpoints an answer has.
type Pick string

// The kinds of Pick.
const (
	PickRotate   Pick = "rotate"   // all, in alternating order
	PickWeighted Pick = "weighted" // by weight
	PickSticky   Pick = "sticky"   // one, and the same for each network of clients
)

// Placement says whether the answer depends on where the client is.
type Placement string

// PlaceNearest gives each client the endpoints of the site that serves it: see Site.
const PlaceNearest Placement = "nearest"

// Families says whether IPv4 and IPv6 use endpoints of the same priority.
type Families string

// The values of Families.
const (
	FamiliesSeparate Families = "separate"
	FamiliesTogether Families = "together" // if too few endpoints of one family are up, the other one changes its priority, too
)

// Failback says when a service returns to a better priority that is up again.
type Failback string

// The values of Failback.
const (
	FailbackAutomatic Failback = ""
	FailbackManual    Failback = "manual" // after EventFailback, or when no standby can serve
	FailbackStrict    Failback = "strict" // only after EventFailback
)

// TakesPerson reports whether a failover begins a hold, which EventFailback ends.
func (f Failback) TakesPerson() bool { return f != FailbackAutomatic }

// IsStrict reports whether held endpoints stay out of the answer even if no other endpoint works.
func (f Failback) IsStrict() bool { return f == FailbackStrict }

// Policy says which of the serving endpoints an answer has.
type Policy struct {
	Answers int  `json:"answers,omitempty"` // largest number of addresses in an answer, for each family; 0: no limit
	Pick    Pick `json:"pick,omitempty"`    // empty: weighted if weights differ, otherwise rotate

	Families Families `json:"families,omitempty"` // which endpoints IPv4 and IPv6 use; empty: FamiliesSeparate

	// SlowStart is the time until an endpoint that returns after a failure has its whole weight again. It gets a tenth at once and another
	// tenth in each step. 0: the whole weight at once; otherwise MinSlowStart to MaxSlowStart. It has no effect with PickRotate.
	SlowStart time.Duration `json:"slow_start_ns,omitempty"`

	Failback      Failback      `json:"failback,omitempty"`
	WithoutLeader WithoutLeader `json:"without_leader,omitempty"`

	// ExpectUp is how many endpoints of each family pass the checks when all is well, such as the one primary of a database. At most so many
	// serve, and there is no panic while one is up. 0: all.
	ExpectUp int `json:"expect_up,omitempty"`

	Place Placement `json:"place,omitempty"` // empty: all clients get the same
	Stay  bool      `json:"stay,omitempty"`  // clients use only their own site and its Next, also when these are down

	Balance    string  `json:"balance,omitempty"`     // the measured load that weights even out; empty: none
	SpillAbove float64 `json:"spill_above,omitempty"` // load of a site above which some of its clients go to their next site; 0: none do
}

// Bounds of Policy.SlowStart. Each step is an event.
const (
	MinSlowStart = time.Second
	MaxSlowStart = 24 * time.Hour
)

// Complete returns a list of services sorted by name, with the fields that older versions do not have. It changes only a copy.
func Complete(services []Service) []Service {
	done := true
	for i := range services {
		done = done && services[i].Safety.MaxChange != (MaxChange{}) && (i == 0 || services[i-1].Name <= services[i].Name)
	}
	if done {
		return services
	}
	services = slices.Clone(services)
	for i := range services {
		if m := &services[i].Safety.MaxChange; *m == (MaxChange{}) {
			*m = DefaultMaxChange()
		}
	}
	slices.SortFunc(services, func(a, b Service) int { return cmp.Compare(a.Name, b.Name) })
	return services
}

// VantageErrors returns the errors in the list of vantages and the quorum.
func (s Spec) VantageErrors() []error {
	var errs []error
	if slices.ContainsFunc(s.Vantages, func(v Vantage) bool { return v.Name == OwnAgent }) {
		errs = append(errs, fmt.Errorf("a vantage has the name %s, which is reserved", OwnAgent))
	}
	if len(s.Vantages) > 0 {
		// Too few vantages are no error: a cluster grows node by node, and shrinks when a node is lost.
		if _, err := s.Quorum.Needed(s.Quorum.VotesOf(s.Vantages)); err != nil && !errors.Is(err, ErrTooFewVantages) {
			errs = append(errs, err)
		}
	}
	if of := s.Quorum.Of; of != "" && of != "nodes" && of != "sites" {
		errs = append(errs, fmt.Errorf("quorum of %q: want nodes or sites", of))
	}
	if s.Quorum.MaxAge < 0 {
		errs = append(errs, fmt.Errorf("quorum: max_age %v is negative", s.Quorum.MaxAge))
	}
	seen := map[string]bool{}
	for _, v := range s.Vantages {
		if v.Name == "" || seen[v.Name] {
			errs = append(errs, fmt.Errorf("vantage %q is configured twice or has no name", v.Name))
		}
		seen[v.Name] = true
	}
	return errs
}

// maxTTL is the largest TTL in seconds (RFC 2181 §8).
const maxTTL = 1<<31 - 1

// WithoutLeader says what a node that cannot commit does with a service. Empty: WithoutLeaderKeep if the failback
// takes a person, because such a service must not run at two sites; otherwise WithoutLeaderFailover.
type WithoutLeader string

// The values of Policy.WithoutLeader.
const (
	WithoutLeaderFailover WithoutLeader = "failover" // its own answers leave out what it finds down
	WithoutLeaderKeep     WithoutLeader = "keep"     // only a person changes them
)
