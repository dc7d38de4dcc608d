// Package leader finds out which events come next: verdicts from the votes in reports, shares from load, and ticks.
// Local does the same for a node that cannot commit. Only the events reach other nodes, so the rules here may change
// between releases.
//
// # Files
//
//   - The next events: leader.go, changedtargets.go, seenreports.go
//   - Who leads: handover.go, publishermodes.go
//   - Votes: ballot.go, count.go, confirm.go, disputes.go, lonevote.go, missingvotes.go, regions.go, vantagecomparison.go,
//     starting.go, withdrawn.go
//   - Load: loadreports.go, balance.go, spill.go
//   - A node that cannot commit: local.go, localorders.go, proposal.go, withheld.go
package leader
