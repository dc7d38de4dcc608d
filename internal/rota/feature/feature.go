// Package feature lists the rules that came with the newest format of events.
//
// All nodes of a cluster must get the same state from an event, and a node of the previous release would ignore fields
// that it does not know. Each leader therefore says in its first event which format all nodes support. Until that is the
// newest format, its events are refused, and the previous rules apply.
//
// A new kind of event, a new field that State.Apply uses, or a changed rule of State.Apply needs a constant of the type
// Feature here, and a case in state.Event.Format. If rota.NewestFormat is released, first raise rota.OldestFormat to it,
// delete its constants with the old rules behind them, and then increase rota.NewestFormat.
package feature

// Feature is a rule that nodes follow only if all of them know it. Its value is the first format that has it.
type Feature int

// ReportedPrimaries lets a node tell the next leader to which endpoints it has moved a service with expect_up.
const ReportedPrimaries Feature = 12

// OwnStandbys lets a person's order at a node without a leader use a standby that only this node finds up.
const OwnStandbys Feature = 12

// ClosedLeaveInPanic takes endpoints that accept no connection out of a panic's answer: see rota.Verdict.Closed.
const ClosedLeaveInPanic Feature = 12

// DeadIPv6Leaves removes the AAAA records of a name whose IPv6 endpoints are all down while IPv4 works.
const DeadIPv6Leaves Feature = 12

// In reports whether a format has the feature.
func (f Feature) In(format int) bool { return format >= int(f) }
