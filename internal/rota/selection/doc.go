// Package selection chooses the answer of a service from its endpoints and their health, and turns it into records.
// Start reading at Input.Select and chooseOnce. The package state calls this package, so all nodes and all later
// releases must get the same result. DESIGN.md beside this file explains the rules.
//
// # Files
//
//   - Input and result: input.go, selection.go, causes.go, unusual.go, expectup.go, outline.go
//   - The phases, for both address families: choose.go, fallback.go, rules.go
//   - One address family: family.go, candidates.go, mode.go, timers.go
//   - Which priorities can serve: priorities.go, lostsites.go, failedsites.go, hostnames.go, conditions.go, disputes.go
//   - The steps: steps.go, weights.go, slowstart.go, limit.go
//   - New endpoints: warmup.go, replaced.go
//   - Panic: panic.go, trouble.go, recovery.go
//   - The delay after a failure: minhold.go, failures.go
//   - The hold until a failback: hold*.go, strict.go, held.go, kepthold.go
//   - A node without a leader: local.go
//   - Places and aliases: place*.go, alias.go, routing.go, spill.go
//   - Shifts: shift*.go
//   - Records: records.go, answer.go, unproven.go, sticky.go, derived.go, wants.go
//   - In memory and in snapshots: packed*.go, stored.go
package selection
