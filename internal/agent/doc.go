// Package agent is for vantages that are not nodes of the cluster.
//
// Agent is rota's own agent: it gets targets from a node, lets a prober probe them, and reports. Server is the part of
// a node that serves such agents. Healthd accepts reports of NectGmbH's healthagents, and Relay sends these to the
// leader. HealthdClient lets rota's agent report to an existing healthd.
//
// The package does not probe targets or count votes. The caller passes the prober, HTTP clients with TLS, and functions
// that return who leads and which agent sent a request.
//
// # Files
//
//   - The agent: agent.go, contact.go, upstream.go
//   - The node that agents report to: server.go, relay.go
//   - What they send each other: protocol.go, refusal.go
//   - The healthd and healthagent of dnslb: healthd.go, healthdclient.go, monitors.go, tlsfiles.go
package agent
