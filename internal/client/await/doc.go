// Package await asks the API again and again until a change has its effect. The rules that commands share with
// the Terraform provider are in internal/api/progress.
//
// # Files
//
//   - The first state of a node, and removed records: await.go
//   - Endpoints that leave the DNS: drained.go
//   - Endpoints that return to it: ready.go, ready_restart.go, ready_overrides.go, ready_probes.go
package await
