package rota

import "time"

// Verdict is the decision of the quorum about one target.
type Verdict struct {
	Target TargetID  `json:"target"`
	Status Status    `json:"status"`
	Since  time.Time `json:"since,omitzero"`   // of the last change of Status
	Need   int       `json:"need"`             // votes that were needed at that time
	Votes  []Vote    `json:"votes"`            // at that time, sorted by vantage
	Weight uint8     `json:"weight,omitempty"` // percent of its weight that the endpoint asks for, 1 to 100; 0: not reported

	// Unreachable means that the target is down, and a quorum gets no connection or no answer (Class.Unreachable).
	Unreachable bool `json:"unreachable,omitempty"`

	// Closed means that the target is down, and a quorum gets no connection at all (IsClosed). Unlike Unreachable, it
	// excludes a late answer, which is what an overloaded server gives.
	Closed bool `json:"closed,omitempty"`

	// UnreachableFrom has the sites whose Site.Vantages agree that the target is down, although it is up.
	UnreachableFrom []string `json:"unreachable_from,omitempty"`

	// Disputed means that half of the votes say up and the other half down, for longer than in an ordinary failure.
	// Status is then still what a quorum said last.
	Disputed bool `json:"disputed,omitempty"`

	// Withdrawn means that the last failure that has ended was short, and that only the failed connections of other
	// targets had proven it. Such a failure does not lengthen the hold of an endpoint.
	Withdrawn bool `json:"withdrawn,omitempty"`

	// Starting means that the target is down, but the node on its machine has only just started: see StartGrace.
	Starting bool `json:"starting,omitempty"`

	// Awaited means that an endpoint that is out must wait until this target is up: the target was down before it became unknown, or its check
	// replaced one that was down. Other targets without a result do not delay an endpoint.
	Awaited bool `json:"awaited,omitempty"`
}
