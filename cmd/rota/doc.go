// Command rota does load balancing and failover with DNS. `rota run` is the service. Most other commands use the API of a running rota; some only read or
// write files. A command parses flags, calls and prints. Its constructor gets the console and the global flags, if it needs them.
//
// # Files
//
//   - What all commands share: main.go, input.go, output.go, help.go, habits.go, man*.go, libdns*.go
//   - First steps: demo.go, init.go, doctor.go, migrate.go
//   - Running: run.go, agent.go
//   - Status: status.go, explain.go, whatif.go, check.go, top.go, get.go, events.go, incidents.go, replay.go, propagation.go, dig.go, login.go
//   - Overrides and freezes: override.go, drain.go, reboot.go, failover.go, shift.go, freeze.go
//   - Configuration and descriptions: config.go, service.go, validate.go, reload.go, notify.go, secret.go, schema.go, version.go
//   - Simulated failures: test*.go
//   - Records in the DNS: apply.go, records.go, ownership.go, remove.go, provider*.go, dnssec*.go
//   - The cluster: cluster.go, clustersystemd.go, membership.go, token.go, rotateca.go, downgrade.go, snapshot.go
//   - Commands for the hosts of endpoints: register.go, report.go
package main
