// Package zonekeys keeps the private keys of signed zones, passes them between nodes, and lets the leader take the steps that dnssec.SignedZone decides.
//
// # Files
//
//   - One key, and BIND's files for it: key.go
//   - The keys of a node: store.go, stored.go, sources.go, backup.go, restored.go
//   - Between nodes: fetch.go
//   - Renewal and rollovers: leader.go
package zonekeys
