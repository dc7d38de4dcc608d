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

// DrainedStandbysStayOut keeps a drained standby of a strict failback from serving as the last resort.
const DrainedStandbysStayOut Feature = 14

// LastResortKeepsExpectUp limits an answer with a last resort to the number of endpoints that expect_up allows.
const LastResortKeepsExpectUp Feature = 14

// WarmUpAwaitsAll makes a first answer wait for all verdicts, even if as many endpoints are up as expect_up says.
const WarmUpAwaitsAll Feature = 14

// FailbackHasRequestTime lets an event say since when its failback has waited for verdicts.
const FailbackHasRequestTime Feature = 14

// In reports whether a format has the feature.
func (f Feature) In(format int) bool { return format >= int(f) }
