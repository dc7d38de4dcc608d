package probe

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Each new opinion is allocated between values that are soon thrown away. After a start or a large failure, the opinions on very many targets keep twice
// their size from being given back to the system. So they are copied into one piece of memory when such a change is over.
const (
	gatherFrom  = 4096            // new opinions, and a quarter of all
	gatherAfter = 5 * time.Second // in which less than a hundredth of the opinions have changed
)

// scatteredOpinions counts the opinions that were made since all were last in one piece of memory.
type scatteredOpinions struct {
	count   int
	counted int   // count at the last look
	lookAt  int64 // offset of the next look; 0: there are too few
}

// due reports whether the opinions on so many targets are to be gathered now. Otherwise it returns when to ask again, or never. They are not gathered
// while most targets are down: rota needs the most memory then, and the opinions will change again.
func (c *scatteredOpinions) due(now int64, targets int, down func() int) (due bool, again int64) {
	switch {
	case c.count < max(gatherFrom, targets/4):
		return false, never
	case now < c.lookAt:
	case c.lookAt != 0 && c.count-c.counted < targets/100 && down() <= targets/2:
		*c = scatteredOpinions{}
		return true, never
	default:
		c.counted, c.lookAt = c.count, now+int64(gatherAfter)
	}
	return false, c.lookAt
}

// gatherOpinions replaces all opinions by equal ones in one piece of memory.
func (s *scheduler) gatherOpinions() {
	l := s.list
	all, opinions := make([]rota.Opinion, l.len()), make([]*rota.Opinion, l.len())
	for i, o := range l.opinions {
		all[i], opinions[i] = *o, &all[i]
	}
	s.p.mu.Lock()
	l.opinions, l.reported = opinions, false
	for _, e := range l.entries {
		e.opinion = opinions[e.place]
	}
	s.p.mu.Unlock()
	s.reportOutdated = true // the last report has the old ones
}
