package status

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A node looks for faults all the time, also if nobody asks. To examine 100,000 services with different addresses would
// take more memory than the state.
const (
	sampledClasses = 200 // after so many, services count as similar although their addresses differ
	maxSampled     = 500 // services that are like no other
	sampledNames   = 20  // of each class

	// alikeWithin is how close the failures of services must be, so that the times of one service count for the others.
	alikeWithin = sameMoment / 2
)

// sample limits the services that are examined. Its methods accept nil, which is no limit.
type sample struct {
	watched map[rota.Name]bool // each is examined
	singles int
	newest  map[*serviceClass]rota.Name // of the others of a class, the one that failed last
	folded  bool                        // a class has services with different addresses
	down    map[rota.Name][]netip.Addr  // the failed addresses of the services in such classes
	skipped map[netip.Addr][]rota.Name  // the services that are in no class, by each of their failed addresses

	skippedOthers bool // some of these services have no failed address, but may have another problem
}

func newSample(watched map[rota.Name]bool) *sample {
	return &sample{
		watched: watched, newest: map[*serviceClass]rota.Name{}, down: map[rota.Name][]netip.Addr{},
		skipped: map[netip.Addr][]rota.Name{},
	}
}

func (s *sample) watches(n rota.Name) bool { return s != nil && s.watched[n] }

// takesSingle reports whether a service that is like no other is examined. down has its failed addresses. Many harmless
// services, such as those of a drained host, take no room.
func (s *sample) takesSingle(in *situation, n rota.Name, down []netip.Addr) bool {
	switch {
	case s == nil || s.watched[n]:
		return true
	case s.singles >= maxSampled:
		s.skippedOthers = s.skippedOthers || len(down) == 0
		for _, address := range down {
			s.skipped[address] = append(s.skipped[address], n)
		}
		return false
	case s.singles >= sampledClasses:
		if !in.state.WarmedUp(n) || !slices.ContainsFunc(in.ownProblems(classOf(in.state.Service(n))), in.isFault) {
			return false
		}
	}
	s.singles++
	return true
}

// sampleKey has what must also be equal in a class of a sample, because an incident records it for each service.
type sampleKey struct {
	moment int64
	ttl    uint32
	class  rota.Class
	folded bool
}

func (s *sample) keyOf(u *state.UnusualService) sampleKey {
	if s == nil {
		return sampleKey{}
	}
	return sampleKey{moment: u.Since.Truncate(alikeWithin).Unix(), ttl: u.TTL, class: u.Class}
}

// folds reports whether a service must share a class with other addresses, because there is no room for more classes.
func (s *sample) folds(classes int, u *state.UnusualService) bool {
	if s == nil || classes < sampledClasses {
		return false
	}
	s.folded, s.down[u.Name] = true, slices.Clone(u.Down)
	return true
}

// add adds a further service to a class.
func (s *sample) add(c *serviceClass, u *state.UnusualService) {
	if s != nil && u.Since.After(c.othersSince) {
		s.newest[c] = u.Name
	}
	c.othersSince = rota.Later(u.Since, c.othersSince)
	if s != nil && len(c.others) >= sampledNames {
		c.unlisted = append(c.unlisted, u.Name)
	} else {
		c.others = append(c.others, member{u.Name, u.Position})
	}
}

// sampledClasses is classes with a sample. The last failure in a class is examined too, because it says when the failover
// was complete.
func (in *situation) sampledClasses() []*serviceClass {
	out := in.classes()
	for _, c := range out {
		newest, ok := in.sample.newest[c]
		if !ok {
			continue
		}
		c.others = slices.DeleteFunc(c.others, func(m member) bool { return m.name == newest })
		c.unlisted = slices.DeleteFunc(c.unlisted, func(n rota.Name) bool { return n == newest })
		out = append(out, &serviceClass{Service: in.state.Service(newest)})
	}
	return out
}
