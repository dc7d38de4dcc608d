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

// EventsCarrySecretTexts lets events and snapshots say which parts of checks came from secret variables.
const EventsCarrySecretTexts Feature = 15

// PromotionOverridesDrain lets a drained replica serve as the last resort if it is promoted after its primary is lost.
const PromotionOverridesDrain Feature = 15

// In reports whether a format has the feature.
func (f Feature) In(format int) bool { return format >= int(f) }
