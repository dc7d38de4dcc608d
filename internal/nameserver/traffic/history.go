package traffic

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Record reads the counters at the end of each second, until ctx ends.
func (m *Meter) Record(ctx context.Context, now func() time.Time) {
	for i := 1; clock.Pause(ctx, time.Second-time.Duration(now().Nanosecond()), nil) == nil; i++ {
		m.sample(now().Add(-time.Second / 2).Truncate(time.Second))
		if i%int(chooseEvery/time.Second) == 0 {
			m.chooseBusiest()
		}
	}
}

// sample adds the answers since the last call to the second that begins at a time.
func (m *Meter) sample(at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if at.Before(m.sampled) {
		at = m.sampled
	}
	t := m.counters.collect()
	m.size = 0
	for _, r := range m.recorded {
		r.since = cmp.Or(r.since, at)
		r.sample(t, m.sampled, at)
		m.size += len(r.series)
	}
	m.sampled = at
}

// Query asks for the history of a service. Nodes send it to each other.
type Query struct {
	Service rota.Name     `json:"service"`
	Span    time.Duration `json:"span_ns"` // one of Spans
	Until   time.Time     `json:"until"`
}

// NewQuery returns a query up to the last second that all nodes have recorded.
func NewQuery(service rota.Name, span time.Duration, now time.Time) Query {
	return Query{service, span, now.Add(-time.Second / 4).Truncate(time.Second).UTC()}
}

// Step returns the length of a step.
func (q Query) Step() time.Duration { return q.Span / Steps }

// From returns the beginning of the first step. The last one ends at Until, so it may be shorter.
func (q Query) From() time.Time { return q.Until.Add(-1).Truncate(q.Step()).Add(q.Step() - q.Span) }

// History is what one node has recorded of a service.
type History struct {
	Since     time.Time         `json:"since,omitzero"` // zero: the node does not answer for the service
	Endpoints []EndpointAnswers `json:"endpoints"`      // those with answers, in any order
}

// EndpointAnswers has the answers that began with one endpoint.
type EndpointAnswers struct {
	Endpoint string   `json:"endpoint" doc:"An address, or the name of an alias or fallback. Empty: the sum of removed endpoints beyond the last 16."`
	Site     string   `json:"site,omitempty"`
	Total    uint64   `json:"total" doc:"Since the nodes started."`
	Answers  []uint64 `json:"answers" nullable:"false" doc:"In each step, oldest first."`
}

// History answers a query. A service that was not recorded is from now on.
func (m *Meter) History(q Query) (History, error) {
	span := slices.Index(Spans[:], q.Span)
	if span < 0 {
		return History{}, fmt.Errorf("this node records answers for %v, not for %v", Spans, q.Span)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.counters.collect()
	r := m.open(q.Service, t)
	if r == nil {
		return History{}, nil
	}
	out := History{Since: cmp.Or(r.since, q.Until).UTC()}
	add := func(name string, s *series, total uint64) {
		if total > 0 {
			out.Endpoints = append(out.Endpoints, EndpointAnswers{name, s.site, total, m.steps(s, span, q.From())})
		}
	}
	for _, s := range r.series {
		add(s.String(), s, t.count(s.key))
	}
	add("", &r.earlier, r.earlier.total)
	return out, nil
}

// steps returns the answers of a series in the steps from a time on.
func (m *Meter) steps(s *series, span int, from time.Time) []uint64 {
	out := make([]uint64, Steps)
	first, newest := stepAt(from, span), stepAt(m.sampled, span)
	for step := max(first, newest-ringSize+1); step <= min(first+Steps-1, newest) && s.rings != nil; step++ {
		out[step-first] = uint64(s.rings[span][step%ringSize])
	}
	return out
}
