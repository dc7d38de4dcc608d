// Package client finds the rota that a command is meant for and asks its API: the address or data directory that was named, else the service or the
// user's own node on this machine. Errors say what to do, and have the exit code that the command ends with.
//
// # Files
//
//   - Requests and their errors: client.go, tls.go
//   - Finding the node: directory.go
//   - Services and their problems: status.go
//   - Plans and instructions: publishers.go
//   - Failbacks: failback.go
//   - Reloads: reload.go
//   - The verification of a cluster: verify.go
package client
