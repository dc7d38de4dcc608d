// Package size measures the real program with up to 100,000 services: its start, its memory, and what changes of one name cost.
//
// Each service has two endpoints in two sites, a label of its own, and an HTTP check that sends its name every 30 seconds. There are at most 10,000 addresses, on
// loopback. In a cluster the first node is measured, which leads.
//
// BenchmarkSmall measures installations with up to 60 names at rest, beside gdnsd. BenchmarkFollower compares a follower
// with its leader.
//
// Figures are wall-clock times, with the processor time of the program and of the command in brackets. Compare figures of
// one run only: other load on the machine changes them.
package size
