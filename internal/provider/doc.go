// Package provider defines what rota needs of a DNS that it writes to: a Backend with its Capabilities, the Fence
// record that says who may write, and the Reason of a failure. Each provider has a folder below this one.
// internal/publish decides what is written and when; no provider imports it.
//
// DESIGN.md explains how each provider refuses a late write, and how to add one.
//
// # Files
//
//   - What a provider implements: backend.go, trial.go, requestcost.go, settings.go, reason.go, refusals.go
//   - The fence record: fence.go
//   - Records and changes: records.go, changes.go, effect.go, routed.go, addresslimit.go, protections.go
//   - What backends get from the node: command.go, tsig.go, servicestatus.go, urgency.go, writer.go
package provider
