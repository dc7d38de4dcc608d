// Package rota has the values of the domain: names and records, services with their endpoints and checks, reports, verdicts
// and overrides. They know nothing of a state, so every package may use them.
//
// The packages below it make all decisions, from the lowest to the highest:
//
//   - rule, settings: the languages of rules, and the declared keys of publishers and receivers
//   - clients, dnssec: which place a client belongs to, and the steps of a zone's keys
//   - patience: which failures of a server a vantage forgives
//   - selection: from endpoints and health to an answer and its records
//   - state: events, and the state that they make
//   - reportwire: reports as bytes
//   - leader: which events come next
//   - explain, readiness: sentences about a state, and whether the next failover would work
//
// All are pure: no goroutine, no input or output, no clock, no logger and no DNS library. The time is an argument.
//
// # Files
//
//   - Names and records: name.go, rrset.go, answer.go, derived.go, zones.go
//   - Configuration: spec.go, service.go, sites.go, area.go, maintenance.go, format.go
//   - What a failover depends on, and how the commands count its risks: failovercondition.go, risks.go
//   - Checks: check*.go, gauge.go
//   - Sources of endpoints: filesource.go, kubernetes.go, conditions.go, resolved.go, monitor.go, register.go, hostname.go
//   - From probes to verdicts: status.go, streak.go, sharedfailure.go, probe*.go, report.go, abstain.go, contact.go, verdict.go, load.go
//   - What people decide: override.go, endpointstate.go, shift.go, freeze.go, refusal.go
//   - What nodes say about themselves: nodestatus.go, trouble.go, troublekinds.go, heldchange.go, foreignchange.go, histogram.go, signoflife.go
//   - Facts that older nodes send only as text: older.go
//   - Helpers: compare.go
package rota
