package problem

import (
	"cmp"
	"slices"
)

// Gets says what the clients of a name get.
type Gets string

// The values of Gets, the best first.
const (
	GetsPlanned  Gets = "planned"   // every address works, and only people or the configuration have left any out
	GetsUnknown  Gets = "unknown"   // there is no verdict
	GetsFewer    Gets = "fewer"     // a failure has removed some of the preferred endpoints
	GetsStandby  Gets = "standby"   // a failure, or the hold after it, has moved clients to other endpoints
	GetsSomeDead Gets = "some_dead" // dead addresses beside working addresses
	GetsNothing  Gets = "nothing"   // no address that works; a fallback is no working endpoint
)

var getsOrder = []Gets{GetsPlanned, GetsUnknown, GetsFewer, GetsStandby, GetsSomeDead, GetsNothing}

// Compare orders values, the worst first.
func (g Gets) Compare(other Gets) int {
	return cmp.Compare(slices.Index(getsOrder, other), slices.Index(getsOrder, g))
}

// IsOutage reports whether requests of clients fail.
func (g Gets) IsOutage() bool { return g == GetsSomeDead || g == GetsNothing }
