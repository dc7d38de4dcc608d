package probe

import (
	"math/rand/v2"
	"testing"
)

// The queue returns targets by due time, each once and at its last due time, whatever was changed. A map gives the
// expected order.
func TestQueue(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		const all = 60
		var q queue
		q.changePlaces(placeChange{added: make([]int, all)})
		waits := map[int]int64{}
		now := int64(0)
		for range 400 {
			if r.IntN(10) < 7 { // a target that did not wait, or gets another time
				i := r.IntN(all)
				waits[i] = now + r.Int64N(50)
				q.set(i, waits[i])
			} else {
				now += r.Int64N(20)
				for {
					i, due, ok := q.pop(now)
					if !ok {
						break
					}
					at, waited := waits[i]
					if !waited || at > now || due != at {
						t.Fatalf("seed %d: a target that does not wait, or not yet, or until another time", seed)
					}
					for _, other := range waits {
						if other < at {
							t.Fatalf("seed %d: due at %d before one due at %d", seed, at, other)
						}
					}
					delete(waits, i)
				}
				for _, at := range waits {
					if at <= now {
						t.Fatalf("seed %d: one due at %d is forgotten at %d", seed, at, now)
					}
				}
			}
			first := int64(never)
			for _, at := range waits {
				first = min(first, at)
			}
			if q.first() != first || len(q.heap) != len(waits) {
				t.Fatalf("seed %d: first is %d of %d, want %d of %d", seed, q.first(), len(q.heap), first, len(waits))
			}
		}
	}
}
