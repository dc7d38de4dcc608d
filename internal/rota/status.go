package rota

import "time"

// StatusCounts says how many endpoints, or targets, have each status.
type StatusCounts struct {
	Up, Down, Draining, Unknown int
	ExpectedDown                int  // of Down: see Expectation.Down
	TooFew                      bool // fewer are up than Policy.ExpectUp
}

// Add counts one endpoint or target.
func (c *StatusCounts) Add(s Status) {
	switch s {
	case Up:
		c.Up++
	case Down:
		c.Down++
	case Draining:
		c.Draining++
	default:
		c.Unknown++
	}
}

// Total returns the sum.
func (c StatusCounts) Total() int { return c.Up + c.Down + c.Draining + c.Unknown }

// Status is up, down, draining or unknown. The zero value is Unknown and never counts for or against an endpoint.
type Status uint8

// The values of a Status.
const (
	Unknown Status = iota
	Up
	Down
	Draining // the endpoint announces that it will stop
)

func (s Status) String() string {
	switch s {
	case Up:
		return "up"
	case Down:
		return "down"
	case Draining:
		return "draining"
	}
	return "unknown"
}

// MarshalText writes the status in words.
func (s Status) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a status. Words of later versions become Unknown.
func (s *Status) UnmarshalText(b []byte) error {
	switch string(b) {
	case "up":
		*s = Up
	case "down":
		*s = Down
	case "draining":
		*s = Draining
	default:
		*s = Unknown
	}
	return nil
}

// Class is the reason of an observation for machines, such as metrics and filters. People read Reason.
type Class string

// The classes of observations. ClassOK goes with Up; those that are Inconclusive go with Unknown; the others go with Down.
const (
	ClassNone        Class = ""
	ClassOK          Class = "ok"
	ClassTimeout     Class = "timeout"
	ClassRefused     Class = "refused"
	ClassReset       Class = "reset"
	ClassUnreachable Class = "unreachable" // an ICMP error from a router or the target, or a route that is gone
	ClassTLS         Class = "tls"         // handshake failed
	ClassCertificate Class = "certificate" // not trusted, wrong name, expired, or expires soon
	ClassStatus      Class = "status"
	ClassHeader      Class = "header"
	ClassBody        Class = "body"
	ClassRedirect    Class = "redirect"
	ClassProtocol    Class = "protocol" // the answer breaks the protocol
	ClassLoss        Class = "loss"
	ClassThreshold   Class = "threshold"
	ClassDNS         Class = "dns"      // wrong response code or data
	ClassExit        Class = "exit"     // the command's exit code
	ClassSaid        Class = "said"     // reported by the endpoint or by somebody else for it
	ClassExporter    Class = "exporter" // the metrics cannot be read or compared: Unknown, unless the check says that this means down
	ClassStale       Class = "stale"    // the last report is too old: Unknown
	ClassPermission  Class = "permission"
	ClassResource    Class = "resource" // no file descriptor, port or memory on this machine
	ClassUnroutable  Class = "unroutable"
	ClassCancelled   Class = "cancelled"
)

// OwnFailure reports whether the probe failed because of the machine that probes, so it says nothing about the target.
func (c Class) OwnFailure() bool {
	switch c {
	case ClassPermission, ClassResource, ClassUnroutable, ClassCancelled:
		return true
	}
	return false
}

// Inconclusive reports whether the probe has ended without a result about the target.
func (c Class) Inconclusive() bool { return c.OwnFailure() || c == ClassExporter || c == ClassStale }

// Unreachable reports whether the probe failed because nothing answered at the address, or nothing listens there.
func (c Class) Unreachable() bool {
	return c == ClassTimeout || c == ClassRefused || c == ClassUnreachable || c == ClassLoss
}

// Observation is the result of one probe.
type Observation struct {
	Status Status        `json:"status"`
	Class  Class         `json:"class,omitempty"`
	Reason string        `json:"reason,omitempty"` // one line for people, at most MaxReason bytes, no control characters
	Sure   bool          `json:"sure,omitempty"`   // with Down: the endpoint announced it, so it counts at once, without waiting for Fall
	Weight uint8         `json:"weight,omitempty"` // percent of its weight that the endpoint asks for, 1 to 100; 0: not reported
	At     time.Time     `json:"at"`               // when the probe ended
	Took   time.Duration `json:"took_ns"`
}
