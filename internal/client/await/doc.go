// Package await asks the API again and again until a change has its effect, and decides from the answers what is still missing.
//
// # Files
//
//   - The first state of a node, and removed records: await.go
//   - Endpoints that leave the DNS, and return to it: drained.go, ready.go
package await
