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
//   - Names and records: name.go, rrset*.go, answersize.go, srv_https.go, zones.go
//   - The configuration: spec.go, service*.go, endpoint*.go, sites*.go, maintenance.go
//   - Checks, and what they measure: check*.go, target.go, probe.go, load.go
//   - From probes to verdicts: health.go, vote*.go, vantage.go, abstain.go, report.go, quorum.go, verdict.go
//   - Sources of endpoints: discover*.go, register*.go
//   - What people decide: override.go, shift.go, freeze.go, refusal.go
//   - What a failover depends on, and how the commands count its risks: risks.go
//   - What nodes say about themselves: nodestatus.go, trouble.go, histogram.go
//   - The newest format of events, and the spellings of earlier formats: format.go, stored_*.go
//   - Counting and sorting by conditions: oneif.go
//   - The earlier and the later of two times: times.go
package rota
