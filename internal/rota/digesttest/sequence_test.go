package digesttest

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A sequence is the random history of a cluster with one service.
type sequence struct {
	t       *testing.T
	random  *rand.PCG
	results io.Writer
	format  int

	now     time.Time
	spec    rota.Spec
	state   *state.State
	earlier *state.State // a past state, which serves as a backup and as the state of another node
}

func newSequence(t *testing.T, format, seed int, results io.Writer) *sequence {
	q := &sequence{
		t: t, random: rand.NewPCG(uint64(format), uint64(seed)), results: results, format: format,
		now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), state: new(state.State),
	}
	q.record("seed", seed)
	q.lead(format)
	q.earlier = q.state
	return q
}

// below returns a random number from 0 to n-1. It uses the generator directly, whose output no release of Go changes.
func (q *sequence) below(n int) int { return int(q.random.Uint64() % uint64(n)) }

func (q *sequence) oneIn(n int) bool { return q.below(n) == 0 }

func pick[T any](q *sequence, values ...T) T { return values[q.below(len(values))] }

// wait lets one of the given numbers of seconds pass.
func (q *sequence) wait(seconds ...time.Duration) {
	q.now = q.now.Add(pick(q, seconds...) * time.Second)
}

// record adds a line to the results.
func (q *sequence) record(values ...any) {
	if err := json.NewEncoder(q.results).Encode(values); err != nil {
		q.t.Fatal(err)
	}
}

// apply applies an event. As in a cluster, it drops an event that needs a newer format.
func (q *sequence) apply(e state.Event) {
	if e.Format() > q.format {
		return
	}
	e.Index, e.At = q.state.Index()+1, q.now
	next, err := q.state.Apply(e)
	q.state = next
	fmt.Fprintln(q.results, e.Index, e.Kind, err == nil)
}

func (q *sequence) lead(format int) {
	q.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n0", Term: q.state.Lead().Term + 1, Format: format}})
}
