// Package leader finds out which events come next: verdicts from the votes in reports, shares from load, and ticks.
// Local does the same for a node that cannot commit. Only the events reach other nodes, so the rules here may change
// between releases.
package leader
