// Package state has the events and the state that they make. State.Apply takes an Event and returns the next State.
//
// What this package computes, with all that it imports, must be the same on every node and in every later release:
// nodes apply the same events, and old logs are applied again. A changed rule needs a new format (rota.NewestFormat).
//
// A State never changes, so any number of goroutines may read it. DESIGN.md beside this file gives the reasons.
//
// # Files
//
//   - The state and its events: state.go, event.go, actor.go, apply.go, changedservices.go, localstate.go, keptanswers.go, earlyreturns.go,
//     localdns.go
//   - Storing it: snapshot.go, restore.go, backup*.go, format*.go, writtenkeys.go, writtenonerror.go
//   - The configuration: specedit.go, validate.go, differences.go, confighashes.go, zones.go, dnssec.go
//   - The catalog of services and targets: compile*.go, definition.go, servicelist.go, targetset.go, lazytargets.go, ownprobes.go,
//     packed*.go, match.go
//   - Sources, requests and updates: added*.go, discover.go, sourceinput.go, sharedname.go, resolved.go, formeraddresses.go, srvowners.go, update*.go
//   - Registered hosts: register*.go, claims.go, taken.go
//   - Health and load: health.go, trial.go, endpointreport.go, load.go, balanced.go
//   - What people decide: override.go, endpointstate.go, failover.go, failback.go, starting.go, alternatives.go, keptholds.go, shift*.go,
//     lateorders.go, following.go, maintenance.go, freeze.go, instruction.go
//   - Answers and records: decide.go, records.go, supposed.go, unusualservices.go, serial.go, transferred.go, leftovers*.go
//   - The cluster: node*.go, authority.go, told.go
package state
