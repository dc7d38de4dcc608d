// Package scenario runs a whole installation in one goroutine, with the time as a variable: probes, opinions, reports, verdicts, selection, safety limits
// and plans. Every decision is made by the code that a node uses. Only what waits in a node is modelled here: when probes run, when reports arrive, how
// long an election and a write take. The same options and calls always give the same result.
//
// # Files
//
//   - The time, the leader and its events: scenario.go
//   - Probes and reports: vantage.go
//   - The publisher and its zone: zone.go
package scenario
