// Package status says what a node knows at one moment: the state of services, endpoints and vantages, what clients get,
// and what is wrong. It has no input or output: Sources gives it the values, and the API, the pages, the commands and
// the notifications show the results. See DESIGN.md beside this file.
//
// # Files
//
//   - The view of one moment: view.go; with the leader's facts: leaderfacts.go; on a node that decides alone: withoutleader.go
//   - The parts of an installation: services*.go, endpoints.go, checks.go, vantages.go, publishers*.go
//   - What clients get: clients*.go, freeze.go, maxrecords.go, balancing.go, places.go, explain.go
//   - Failovers: failover.go, failback*.go, crashloop.go; whether the next one would work: readiness.go
//   - Planned work: maintenance.go, shift.go, removedservices.go
//   - Problems, with their causes and timing: problems*.go; how bad they are: levels.go
//   - The faults that nodes report: troubles.go
//   - What the page and `rota status` begin with: summary.go, headline.go
//   - What notifications and incidents are made from: notifications*.go, incidents*.go, firstfailure.go
//   - Past changes of answers: events_changes.go
//   - The words for the states, and phrases that many texts share: wording.go, enum_generated.go
package status
