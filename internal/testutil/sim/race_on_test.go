//go:build race

package sim

// raceDetector: with it, goroutines run in a random order, so a seed does not always give the same result.
const raceDetector = true
