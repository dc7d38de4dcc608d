// Package probe checks targets and reports the opinions of one vantage about them.
//
// A Prober runs a scheduler: one goroutine with a queue of targets by due time. At most Options.Concurrency probes are
// in flight. A target that waits needs no goroutine, no timer and, unless its check keeps a connection, no socket. On
// Linux most probes run in an event loop on the scheduler's goroutine, elsewhere each has a goroutine.
//
// Each kind of check has a probe function; see kinds.go. It connects only to the address of its target, or runs
// a command that gets this address. It has one deadline and bounded memory, whatever the target sends. Its result is an
// observation: up, down, draining, or unknown if this machine failed. rota.Streak turns observations into an opinion,
// and the report has the opinions of all targets.
//
// DESIGN.md beside this file explains the decisions and their trade-offs.
//
// # Files
//
//   - The Prober and what it tells: probe.go, lastprobes.go, evidence.go, stats.go, lateness.go, visibility.go, history.go, trace.go, votelog.go
//   - When to probe: scheduler.go, queue.go, slots.go, phases.go, pacer.go, overlap.go, contact.go, alternatives.go, ratelimit.go
//   - The state of targets: target*.go, entry.go, addresslist.go, places.go, opinion.go, typicaltime.go, loads.go, routes.go
//   - What outlasts a restart: seentargets.go, allowances.go, keptfile.go
//   - Targets with the same port: closedport.go, sharedfailures.go
//   - The event loop, and goroutines without it: engine.go, plainengine.go, eventloop*.go, loop*.go, task_linux.go, sleeper_linux.go
//   - System calls: syscall_linux.go, sockopt*.go, descriptorlimit*.go
//   - One probe: kinds.go, checkplan.go, proberun.go, finding.go, classify.go, sharedtext.go
//   - Connections: dial.go, source*.go, quickack.go, keepalive.go, tcpclose.go, tls*.go, starttls.go, certificate.go, certcache.go
//   - Secrets: secrets.go, redact.go
//   - Kinds of checks: tcp.go, udp.go, http*.go, grpc.go, icmp*.go, dns.go, exec.go, agentcheck.go
//   - The kind node_exporter: nodeexporter.go; the package exporter reads its pages and applies its rules
package probe
