package rota

import "time"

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

// HasOnePrimary reports whether the policy is that of a database, whose clients must never get a server with old data.
func (p Policy) HasOnePrimary() bool { return p.ExpectUp == 1 && p.Failback.IsStrict() }

// TakesPerson reports whether a failover begins a hold, which EventFailback ends.
func (f Failback) TakesPerson() bool { return f != FailbackAutomatic }

// IsStrict reports whether held endpoints stay out of the answer even if no other endpoint works.
func (f Failback) IsStrict() bool { return f == FailbackStrict }

// WithoutLeader says what a node that cannot commit does with a service. Empty: WithoutLeaderKeep if the failback
// takes a person, because such a service must not run at two sites; otherwise WithoutLeaderFailover.
type WithoutLeader string

// The values of Policy.WithoutLeader.
const (
	WithoutLeaderFailover WithoutLeader = "failover" // its own answers leave out what it finds down
	WithoutLeaderKeep     WithoutLeader = "keep"     // only a person changes them
)

// FailsOverLocally reports whether a node that cannot commit may change its answer without a person.
func (p Policy) FailsOverLocally() bool {
	return p.WithoutLeader == WithoutLeaderFailover || p.WithoutLeader == "" && !p.Failback.TakesPerson()
}
