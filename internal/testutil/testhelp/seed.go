package testhelp

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// SeedVariable is the environment variable that chooses another seed. `test/all --nightly` sets it to a random number.
const SeedVariable = "ROTA_TESTS_SEED"

const defaultSeed = 1

// Seed returns the seed from which tests derive their random choices. It is the same in every run, so that a correct
// change does not fail because of a rare input that has nothing to do with it.
func Seed() uint64 {
	text := os.Getenv(SeedVariable)
	if text == "" {
		return defaultSeed
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil || seed == 0 { // the library rapid takes 0 as an order to draw a seed
		panic(fmt.Sprintf("%s is %q, but it must be a positive whole number", SeedVariable, text))
	}
	return seed
}

// Rand returns a generator that depends only on [Seed] and the name of the test. Several goroutines may use it.
func Rand(t testing.TB) *rand.Rand {
	name := fnv.New64a()
	name.Write([]byte(t.Name()))
	return rand.New(&lockedSource{source: rand.NewPCG(Seed(), name.Sum64())})
}

type lockedSource struct {
	mu     sync.Mutex // guards source
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
