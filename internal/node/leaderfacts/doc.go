// Package leaderfacts brings status.LeaderFacts from the leader to another node, when somebody asks that node. The copy
// serves only what people and programs read. DESIGN.md explains when a copy counts, and why it is small.
//
// # Files
//
//   - When a node asks, and how long the copy counts: copier.go
//   - The request and the reply, and how the leader answers: exchange.go
//   - The two long lists, which travel only where they differ: records.go, opinions.go
package leaderfacts
