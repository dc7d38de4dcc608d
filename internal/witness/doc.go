// Package witness checks from outside what the DNS answers. It finds all authoritative addresses of a zone. After every
// change it asks each of them over UDP and TCP until all show it, and it repeats this regularly.
//
// From the answers it computes how long a change took to be visible on all servers, and until when caches may hold
// removed data. It reports problems with a stable code, the server and the time. If something cannot be checked from
// this machine, it is not reported as a problem.
//
// The package changes nothing in the DNS. DESIGN.md beside this file explains the proofs and their limits.
//
// # Files
//
//   - The loops: witness.go, zone.go, once.go
//   - Finding the name servers: delegation.go, parent.go, ds.go, dnskey.go
//   - Asking them: query.go, queryround.go, wildcard.go, hidden.go, onlyservers.go
//   - Comparing answers: agreement.go, disagreement.go, reach.go, delegationadvice.go
//   - Following changes: changes.go, propagation.go, await.go
//   - Results: status.go, lastseen.go, removal.go, proof.go, findings.go, otheranswers.go, summary.go, enum_generated.go
package witness
