// Package incident remembers what went wrong: one entry for each cause, with its time line. It judges nothing. internal/status says what is wrong at one
// moment, and this package follows that over time. It has no clock, input or output. See DESIGN.md beside this file.
//
// # Files
//
//   - What is remembered: journal.go, entry.go, rows.go
//   - From moments to entries: observe.go, durations.go, episode.go, events.go, observerows.go, planned.go
//   - Between nodes, and over a restart: exchange.go
//   - What people read: report.go, report_name.go, find.go, impacts.go, limited.go, tally.go
package incident
