// Package leader finds out which events come next: verdicts from the votes in reports, shares from load, and ticks.
// Local does the same for a node that cannot commit. Only the events reach other nodes, so the rules here may change
// between releases.
//
// # Files
//
//   - The next events: leader.go, changedtargets.go, seenreports.go
//   - Who leads: handover.go, publishermodes.go
//   - From votes to a verdict: ballot.go, voter.go, count.go, lonevote.go, verdict.go
//   - Details of a verdict: disputes.go, regions.go, starting.go, withdrawn.go
//   - Other questions about votes: confirm.go, missingvotes.go, vantagecomparison.go
//   - Load: loadreports.go, balance.go, spill.go
//   - A node that cannot commit: local.go, localorders.go, promotions.go, proposal.go, withheld.go
package leader
