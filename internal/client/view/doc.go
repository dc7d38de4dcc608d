// Package view decides what commands say about the answers of the API: what comes first, what is bad, and what to type next. Only the functions
// whose names begin with Read send requests, and none prints.
//
// # Files
//
//   - The first two lines during an outage: headline.go
//   - The status of all services for people, and for scripts: terminal.go, overview.go, servicetable.go
//   - Findings, and steps that people paste: findings.go
//   - The status of some services: selection.go
//   - Parts of a status: service.go, problems.go, failover.go, proof.go, freeze.go, drains.go, shift.go, dnssec.go
//   - Sites and clients in an explanation: places.go
//   - What clients would get: forecast.go
//   - Plans of publishers: plan.go, replacements.go
//   - Suggested commands: hints.go
//   - Text and tables that fit a terminal: screen.go, table.go
//   - Findings, and steps that people paste: findings.go
//   - Times and names: format.go
package view
