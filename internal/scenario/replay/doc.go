// Package replay writes what a node remembers of a time as a test file, with a configuration on which it runs.
//
// The source is the events: all nodes have the same, and they have the kind of each failure, the orders and the answers. The history of states adds when
// vantages were silent, and what was down before the oldest event. Expectations are the answers that were recorded, never those of a simulation.
//
// Both files are built from chosen values, and each name in them passes through one type, names. So no secret, person or reason can be in them.
//
// # Files
//
//   - Input and output: replay.go, verify.go
//   - The configuration of that time: services.go, config.go
//   - Steps: failures.go, silences.go, orders.go, shifts.go
//   - Expectations: answers.go
//   - The text: text.go, names.go
package replay
