// Package exporter reads pages of metrics in Prometheus' text format, and applies the rules of a node_exporter check to
// them. It opens no connection and reads no clock: the package probe requests the pages.
//
// [Compile] makes the rules of a check. [Rules.Read] keeps of a page only what they need, and [Rules.Apply] compares
// the values with their limits. A rate, such as the use of the processors, also needs the [Sample] of an earlier page.
//
// # Files
//
//   - Rules: compile.go, rules.go, history.go
//   - Pages: metricstext.go, sample.go, cores.go, memory.go
package exporter
