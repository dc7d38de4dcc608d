// Package chance draws the jitter of timers, in a way that tests can repeat. Its numbers are not for secrets or
// for ids, because they are easy to guess.
package chance

import (
	"math/rand/v2"
	"time"
)

// Seed decides the jitter. The zero value, which rota itself uses, gives random numbers.
type Seed uint64

// Float64 returns a number from 0 up to 1. With a seed, the number depends only on the seed, the key and the time. A
// sequence of numbers would not repeat, because goroutines would take their numbers in another order in each run. The
// key separates the numbers that are drawn at the same time.
func (s Seed) Float64(key uint64) float64 {
	if s == 0 {
		return rand.Float64()
	}
	first := rand.NewPCG(uint64(s), key).Uint64()
	return rand.New(rand.NewPCG(first, uint64(time.Now().UnixNano()))).Float64()
}
