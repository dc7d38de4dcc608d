// Package selection chooses the answer of a service from its endpoints and their health, and turns it into records.
// Start reading at Input.Select and chooseOnce. The package state calls this package, so all nodes must
// get the same result. DESIGN.md beside this file explains the rules.
//
// # Files
//
//   - Input and result: input.go, selection.go, candidates.go, causes.go, status.go, servicestate.go, enum_generated.go
//   - The phases, for both address families: phases.go
//   - One address family: family.go, mode.go, timers.go
//   - Which priorities can serve: priorities.go, lostsites.go, hostnames.go, kubernetes.go, disputes.go
//   - Only some endpoints are meant to be up: expectup.go, secondprimary.go
//   - The steps: steps.go, weights.go, slowstart.go, limit.go
//   - New endpoints: warmup.go, replacedendpoints.go
//   - Too few endpoints are up: panic.go, fallback.go, deadipv6.go
//   - The delay after a failure: minhold.go
//   - The hold until a failback: failback*.go
//   - A node without a leader: withoutleader.go
//   - Places, aliases and shifts: place*.go, alias.go, shift.go
//   - Records for the name server and the publishers: records*.go, sticky.go
//   - In memory and in snapshots: packed.go, stored_selection.go, stored_rules.go, restored.go
package selection
