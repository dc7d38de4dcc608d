package traffic

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Steps is the number of steps in each span of the history.
const Steps = 120

// Spans are the lengths of the history, the shortest first.
var Spans = [...]time.Duration{2 * time.Minute, 2 * time.Hour, 24 * time.Hour}

// stepAt returns the number of the step that has a time, for an index of Spans.
func stepAt(t time.Time, span int) int64 {
	return max(t.Unix(), 0) / int64(Spans[span]/Steps/time.Second)
}

// ringSize has some more steps, because a query ends a little before the last sample.
const ringSize = Steps + 8

// rings has the answers in the last steps of each span, by the number of the step modulo ringSize.
type rings [len(Spans)][ringSize]uint32

// series is the history of one endpoint.
type series struct {
	endpoint
	former bool   // the service no longer has it
	total  uint64 // its counter at the last sample
	rings  *rings // nil: it has no answers yet
}

func (s *series) add(span int, step int64, answers uint64) {
	if answers == 0 {
		return
	}
	if s.rings == nil {
		s.rings = new(rings)
	}
	count := &s.rings[span][step%ringSize]
	*count = uint32(min(uint64(*count)+answers, math.MaxUint32))
}

// sample adds the answers since the last sample to the steps at now.
func (s *series) sample(total uint64, last, now time.Time) {
	if s.rings == nil && total == s.total {
		return
	}
	for span := range Spans {
		newest := stepAt(now, span)
		for step := max(stepAt(last, span), newest-ringSize) + 1; step <= newest && s.rings != nil; step++ {
			s.rings[span][step%ringSize] = 0
		}
		s.add(span, newest, total-s.total)
	}
	s.total = total
}

func (s *series) addAll(o *series) {
	s.total += o.total
	if o.rings == nil {
		return
	}
	for span := range o.rings {
		for step, answers := range o.rings[span] {
			s.add(span, int64(step), uint64(answers))
		}
	}
}

// formerEndpoints limits the series of a service for endpoints that it no longer has. The addresses of a host name may change every minute.
const formerEndpoints = 16

// recording is the history of one service.
type recording struct {
	since   time.Time // zero: before the first sample
	series  []*series // the oldest first
	earlier series    // the sum of those beyond formerEndpoints
}

// follow gives each endpoint a series.
func (r *recording) follow(endpoints []endpoint, t *table) {
	known := make(map[Key]*series, len(r.series))
	for _, s := range r.series {
		known[s.key], s.former = s, true
	}
	for _, e := range endpoints {
		s := known[e.key]
		if s == nil {
			e.alias = copied(e.alias)
			s = &series{endpoint: e, total: t.count(e.key)}
			r.series = append(r.series, s)
		}
		if s.former = false; e.site != "" { // an endpoint that is being replaced has none any more
			s.site = strings.Clone(e.site)
		}
	}
}

// sample is series.sample for all series. Then it joins the oldest of too many former ones.
func (r *recording) sample(t *table, last, now time.Time) {
	r.earlier.sample(r.earlier.total, last, now)
	former := 0
	for _, s := range r.series {
		s.sample(t.count(s.key), last, now)
		if s.former {
			former++
		}
	}
	r.series = slices.DeleteFunc(r.series, func(s *series) bool {
		if !s.former || former <= formerEndpoints {
			return false
		}
		former--
		r.earlier.addAll(s)
		t.add(s.key, -s.total) // if the endpoint returns, these answers are not in two totals
		return true
	})
}

// copied returns a name that does not keep the memory of an old State in use.
func copied(n rota.Name) rota.Name { return rota.Name(strings.Clone(string(n))) }
