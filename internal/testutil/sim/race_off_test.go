//go:build !race

package sim

// raceDetector: without it, goroutines run in the order in which they became ready.
const raceDetector = false
