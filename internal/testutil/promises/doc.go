// Package promises judges a recorded story by nine promises to clients and to the people on call. The stories are in
// test/nodes, and contributing/stories.md describes them.
//
// A Record has only what an observer outside rota knows: what the machines did, what the DNS answered, what the receiver
// got, and what the incidents say in the end. The package imports nothing of rota, so it cannot share rota's mistakes.
//
// # Files
//
//   - What happened: record.go, times.go, timeline.go
//   - What follows from that, for the world and for the receiver: world.go, faults.go, alerts.go
//   - The promises: judge.go, clients.go, told.go, truthful.go, incidents.go
//   - Breaches that are known, and the table of a run: causes.go
package promises
