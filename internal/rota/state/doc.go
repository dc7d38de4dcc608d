// Package state has the events and the state that they make. State.Apply takes an Event and returns the next State.
//
// What this package computes, with all that it imports, must be the same on every node, also while two releases run side by
// side, because all nodes apply the same events. A changed rule needs a new format (rota.NewestFormat).
//
// A State never changes, so any number of goroutines may read it. DESIGN.md beside this file gives the reasons.
//
// # Files
//
//   - The state and its events: state.go, event.go, apply.go
//   - From health to answers and records: health*.go, load.go, decide.go, records.go, withoutleader*.go
//   - The configuration, and the catalog of services and targets: config.go, catalog*.go, targets.go, packed.go, secrettexts.go
//   - Other sources of services and addresses: apiservices.go, discover.go, register*.go, hostnames.go
//   - What people decide: override*.go, maintenance*.go, failback*.go, shift.go, freeze*.go, lateorders.go, patterns.go
//   - rota's own name server: zones*.go, dynamicupdates.go
//   - What publishers and receivers need: publishers*.go, notifications.go
//   - The cluster: nodes*.go
//   - Storing the state, and its format: snapshot.go, backup.go, format.go
//   - The spellings and rules of stored data: stored_*.go
//   - Questions about services: changedservices.go, replicas.go, unusualservices.go, whatif.go
package state
