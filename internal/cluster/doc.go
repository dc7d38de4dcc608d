// Package cluster replicates events with raft and holds the state that results from them. The log contains values of
// state.Event; each is applied with State.Apply. A single node is a raft cluster of one, without an open port. Reports
// of vantages are not in the log: only the verdicts that they change are.
//
// The data directory contains the raft log, snapshots and the last applied state. A node answers from that state as
// soon as it starts. An event that Append has returned without an error survives any end of the process.
//
// See DESIGN.md for the files and the reasons.
//
// # Files
//
//   - The node, which connects the parts: node.go, network.go, status.go, concurrency.go
//   - Events: append.go, history.go, and how events and states are encoded: encoding_*.go
//   - The state, its file, and its copies from a leader or under a Lease: state_*.go
//   - The data directory, with the log and its snapshots: datadir.go, identity.go, eventlog_*.go
//   - Start and recovery: start*.go, recover.go, backup.go
//   - Raft, its messages and its connections: raft*.go
//   - Members, how they join, and their addresses: members*.go
//   - Nodes of older versions, and the common format of events: versions*.go
//   - Leadership, elections and transfers: leader*.go
//   - Hanging disks, stalled leaders and wrong clocks: stalls.go, clocks.go
//   - Reports of vantages and of endpoints, and the verdicts from them: reports*.go, verdicts.go
package cluster
