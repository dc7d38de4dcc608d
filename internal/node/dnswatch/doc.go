// Package dnswatch watches what name servers really answer. It turns the state and the events of a node into the
// answers that package witness expects, and adds to its findings what the publishers and the own name server know.
//
// It sends no queries, which package witness does, and changes no records.
//
// # Files
//
//   - The loop that keeps the witness up to date: watch.go
//   - Which answers and changes are expected: expectations.go, ownzones.go
//   - What people are told: propagation.go, disagreements.go, secondaries.go
//   - Who is asked for the DS records of a zone: parentds.go
//   - Which name servers have ever answered: nameserversfile.go
package dnswatch
