// Package agent is the process of `rota agent`: it joins a cluster, probes and reports. The protocol is in internal/agent.
//
// # Files
//
//   - Start, and the nodes to report to: agent.go, nodes.go
//   - Secrets and programs that checks may use: checks.go
//   - Registration of its host: register.go
package agent
