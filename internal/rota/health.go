package rota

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

// Better returns the better of two statuses. Unknown is no result, so any other status is better.
func Better(a, b Status) Status {
	for _, s := range [...]Status{Up, Draining, Down} {
		if a == s || b == s {
			return s
		}
	}
	return Unknown
}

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
