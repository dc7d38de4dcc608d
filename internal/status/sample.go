package status

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A node looks for faults all the time, also if nobody asks. To examine 100,000 services with different addresses would take more memory than the state.
const (
	sampledClasses = 200 // after so many, services count as similar although their addresses differ
	maxSampled     = 500 // services that are like no other
	sampledNames   = 20  // of each class
)

// sample limits the services that are examined. Its methods accept nil, which is no limit.
type sample struct {
	watched map[rota.Name]bool // each is examined
	singles int
	newest  map[*serviceClass]rota.Name // of the others of a class, the one that failed last
	folded  bool                        // a class has services with different addresses
	skipped bool                        // services are in no class

	siteMayWork map[string]bool // results of situation.siteMayWork
}

func (s *sample) watches(n rota.Name) bool { return s != nil && s.watched[n] }

// takesSingle reports whether a service that is like no other is examined. Many harmless ones, such as those of a drained host, take no room.
func (s *sample) takesSingle(in *situation, n rota.Name) bool {
	switch {
	case s == nil || s.watched[n]:
		return true
	case s.singles >= maxSampled:
		s.skipped = true
		return false
	case s.singles >= sampledClasses:
		if !in.state.WarmedUp(n) || !slices.ContainsFunc(in.ownProblems(classOf(in.state.Service(n))), in.isFault) {
			return false
		}
	}
	s.singles++
	return true
}

// fold returns a time that takes the place of the addresses in the key of a class, or false if there is room for more classes. Classes that follow each
// other are within sameMoment.
func (s *sample) fold(classes int, since time.Time) (moment int64, ok bool) {
	if s == nil || classes < sampledClasses {
		return 0, false
	}
	s.folded = true
	return since.Truncate(sameMoment / 2).Unix(), true
}

// add adds a further service to a class.
func (s *sample) add(c *serviceClass, u *state.UnusualService) {
	if s != nil && u.Since.After(c.othersSince) {
		s.newest[c] = u.Name
	}
	if c.othersSince = laterOf(c.othersSince, u.Since); s != nil && len(c.others) >= sampledNames {
		c.unlisted++
	} else {
		c.others = append(c.others, member{u.Name, u.Position})
	}
}

// sampledClasses is classes with a sample. The last failure in a class is examined too, because it says when the failover was complete.
func (in *situation) sampledClasses() []*serviceClass {
	in.sample.newest = map[*serviceClass]rota.Name{}
	out := in.classes()
	for _, c := range out {
		n, ok := in.sample.newest[c]
		if !ok {
			continue
		}
		if i := slices.IndexFunc(c.others, func(m member) bool { return m.name == n }); i >= 0 {
			c.others = slices.Delete(c.others, i, i+1)
		} else {
			c.unlisted--
		}
		out = append(out, &serviceClass{Service: in.state.Service(n)})
	}
	return out
}
