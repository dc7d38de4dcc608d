// Package scenario runs a whole installation in one goroutine, with the time as a variable: probes, opinions, reports, verdicts, selection, safety limits
// and plans. Every decision is made by the code that a node uses. Only what waits in a node is modelled here: when probes run, when reports arrive, how
// long an election and a write take. The same options and calls always give the same result.
//
// A Run is rota; its caller says what probes find. An Outage is a Run together with the failures around it, as people write them for `rota test`.
//
// # Files
//
//   - A run, its time and its events: scenario.go, timeline.go, chance.go, resume.go
//   - Elections and the leader: leader.go, handover.go
//   - A node that cannot commit: local.go
//   - Probes and reports: vantage.go, ports.go, contact.go, uplink.go
//   - Publishers: publisher.go, pair.go
//   - From a configuration to an outage: installation.go, machines.go, outage.go
//   - What happens: step.go, environment.go, targets.go, faults.go, results.go, commands.go, shift.go
//   - What clients get: answer.go, routing.go, effects.go
package scenario
