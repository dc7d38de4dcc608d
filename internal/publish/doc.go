// Package publish writes the records that the state wants to other DNS servers. A Publisher runs while this node is
// the leader, with one goroutine for each zone: it reads the zone, plans the changes, limits them, writes them and reads
// them back. A provider.Backend writes to one kind of DNS. Each write requires that the RRsets and the zone's fence
// record are still as they were read.
//
// DESIGN.md explains the fence record, the failures that it prevents, and the trade-offs.
//
// # Files
//
//   - The publisher, its status, and the instructions of operators: publisher.go, status.go, instructions.go
//   - Which records are wanted, and the rules for each kind: records*.go
//   - What a DNS cannot take, and its own routing records: providerlimits*.go, import_routing.go
//   - Whether a discovered or registered name may become a service: newnames*.go
//   - Planning the changes, also without a DNS: plan*.go, simulation.go
//   - Safety limits, and stops of all writes: safety*.go, freeze_dryrun.go
//   - One zone, how it is found, its rounds and the pauses between them: zone*.go
//   - Reading a zone, and noticing changes by other programs: read.go, foreignchanges.go
//   - Writing, and refused writes: write*.go
//   - Reading back, repairing, and recording what was written: readback*.go
//   - Who may write a zone: fence*.go
//   - Two voters without a leader: withoutleader*.go
//   - Whether this node could write: access*.go
package publish
